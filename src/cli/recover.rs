//! `roomraft recover`: turns a surviving node into a one-node cluster after a permanent loss of quorum.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use super::{Failure, backup::described, output};
use crate::raft::RecoveryReport;

/// Turn a stopped node into a one-node cluster after the majority was permanently lost
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Data directory of the surviving node with the most recent changes
    #[arg(long, env = "ROOMRAFT_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// Only show what would be kept and what may be lost
    #[arg(long, conflicts_with = "yes")]
    check: bool,
    /// Confirm the recovery; the other nodes can then rejoin only with empty data directories
    #[arg(long)]
    yes: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let folder = &arguments.data_dir;
    if !folder.is_dir() {
        return Err(Failure::Configuration(format!("--data-dir: there is no folder {}", folder.display())));
    }
    let runtime = super::runtime()?;
    let outcome = if arguments.yes {
        runtime.block_on(RecoveryReport::recover(folder))
    } else {
        runtime.block_on(RecoveryReport::check(folder))
    };
    let plan = outcome.map_err(|error| Failure::Fault(error.to_string()))?;
    if arguments.json {
        output::json(&json!({ "plan": plan, "done": arguments.yes }));
    } else {
        explain(&plan);
        if arguments.yes {
            output::line(
                "done: start this node again, then the others with empty data directories and it among their --peers",
            );
        }
    }
    if arguments.yes || arguments.check {
        return Ok(());
    }
    Err(Failure::Configuration("nothing was changed: give --yes to do it, or --check to only look".to_owned()))
}

fn explain(report: &RecoveryReport) {
    let RecoveryReport { contents, last_term: term, last_index: index, given_up, last_leader, damaged_rooms } = report;
    let kept = described(contents);
    output::line(&format!(
        "kept: {kept}; the log ends in term {term}, at entry {index}, written by leader {last_leader}"
    ));
    for room_id in damaged_rooms {
        output::line(&format!("damaged: {room_id}"));
    }
    if !damaged_rooms.is_empty() {
        output::line("this node has lost the damaged rooms: prefer another node, and keep the others' folders");
    }
    output::line(&format!("given up: {}", given_up.join(", ")));
    output::line(
        "lost: what the others had beyond that entry. Look at the folder of each node that is left, and take the one with the \
         highest term; if several have it, the highest leader number; if that is equal too, the highest entry",
    );
}
