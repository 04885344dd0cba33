//! `roomraft restore`: creates the first data directory of a new cluster from a backup.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tempfile::NamedTempFile;

use super::{
    Failure,
    backup::{Source, check, described, is_stream},
    output,
};
use crate::{clock::Clock, node::config::stray_text, raft::restore};

/// Restore a backup into an empty data directory, from which the first node of a new cluster starts
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Backup file or pipe, or - for standard input
    #[arg(long, value_name = "FILE")]
    input: PathBuf,
    /// Empty data directory of the new cluster's first node
    #[arg(long, env = "ROOMRAFT_DATA_DIR", value_name = "DIR", required_unless_present = "check")]
    data_dir: Option<PathBuf>,
    /// Only verify the backup in full and show its contents
    #[arg(long)]
    check: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let (backup, folder) = match arguments.data_dir.as_ref().filter(|_| !arguments.check) {
        None => (check(&arguments.input)?, None),
        Some(folder) => {
            if let Some(problem) = stray_text("data-dir", &folder.to_string_lossy()) {
                return Err(Failure::Configuration(format!("--data-dir {problem}: give nothing but the path")));
            }
            let input = arguments.input.as_path();
            let copy = is_stream(input).then(|| Source::open(input)?.spool(NamedTempFile::new)).transpose()?;
            let input = copy.as_ref().map_or(input, NamedTempFile::path);
            let runtime = super::runtime()?;
            let _entered = runtime.enter();
            let restored = restore(input, folder, Clock::system().wall_ms());
            (restored.map_err(|error| Failure::Fault(error.to_string()))?, Some(folder))
        }
    };
    output::warnings(backup.warning().as_slice());
    let contents = backup.contents();
    if arguments.json {
        output::json(&json!({ "contents": contents, "missingRooms": backup.missing, "dataDir": folder }));
        return Ok(());
    }
    output::line(&described(&contents));
    match folder {
        None if backup.missing.is_empty() => output::line("the backup is whole; nothing was changed"),
        None => output::line("the backup is partial, but can be restored; nothing was changed"),
        Some(folder) => {
            let folder = folder.display();
            output::line(&format!(
                "{folder} is the first node of a new cluster. Start it with your usual settings and `--data-dir {folder}`, \
                 then the other nodes with empty data directories and this one among their --peers"
            ));
        }
    }
    Ok(())
}
