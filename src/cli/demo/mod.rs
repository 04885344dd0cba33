//! `roomraft demo`: starts a cluster on this machine, lets bots play in it, and kills its leader.
//!
//! Nothing is mocked: the demo uses real processes, QUIC, disks and WebSockets. It checks each guarantee from outside,
//! through the bots and the ops listeners. The only injected fault is `kill -9`.

mod board;
mod bot;
mod cluster;
mod deploy;
mod page;
mod play;
mod progress;
pub(super) mod release;
mod report;
mod watch;

use std::time::Duration;

use clap::Args;

use self::{
    cluster::Cluster,
    page::Page,
    play::{keep_running, play},
    report::Report,
};
use super::{Failure, output};
use crate::node::StopSignals;

/// Start a local cluster with bots, kill the leader, and verify every guarantee
#[derive(Debug, Clone, Args)]
pub(super) struct Arguments {
    /// Number of node processes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=9), allow_negative_numbers = true)]
    nodes: u16,
    /// Number of bots [default: 24, with --deploy 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), allow_negative_numbers = true)]
    players: Option<u16>,
    /// How long the bots play
    #[arg(long, value_name = "S", default_value_t = 20, value_parser = clap::value_parser!(u16).range(3..=3600), allow_negative_numbers = true)]
    seconds: u16,
    /// Keep the cluster running until Ctrl-C, with bots and a page to kill servers
    #[arg(long)]
    keep: bool,
    /// Instead of killing the leader, run a rolling update and a rollback of a game under load, and show how long
    /// players waited
    #[arg(long, conflicts_with_all = ["keep", "seconds"])]
    deploy: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    if let Some(reason) = crate::platform::RAFT_UNSUPPORTED {
        return Err(Failure::Configuration(format!("the demo starts a Raft cluster, but {reason}")));
    }
    let runtime = super::runtime()?;
    runtime.block_on(demo(arguments)).map_err(Failure::Fault)
}

/// Runs the demo, then stops its processes and removes their data, even after an error.
async fn demo(arguments: &Arguments) -> Result<(), String> {
    let mut signals = StopSignals::listen().with_hangup();
    let mut cluster = Cluster::new().map_err(|error| format!("cannot make a temporary folder ({error})"))?;
    if arguments.deploy {
        return show_deployment(cluster, arguments, signals).await;
    }
    let page = Page::open().await.map_err(|error| format!("cannot listen for browsers on loopback ({error})"))?;
    let players = arguments.players.unwrap_or(24).into();
    let play_time = Duration::from_secs(arguments.seconds.into());
    let played = tokio::select! {
        report = play(&mut cluster, &page, arguments.nodes.into(), players, play_time) => report,
        signal = signals.next() => Err(format!("the demo was stopped by {signal}")),
    };
    let is_complete = played.is_ok();
    let mut outcome = played.and_then(|report| print_summary(&report));
    if arguments.keep && is_complete {
        tokio::select! {
            _ = signals.next() => {}
            Err(problem) = keep_running(&mut cluster, &page, players) => outcome = Err(problem),
        }
    }
    let stopped = cluster.stop().await.map_err(|error| format!("cannot remove all nodes and data ({error})"));
    outcome.and(stopped)
}

async fn show_deployment(mut cluster: Cluster, arguments: &Arguments, mut signals: StopSignals) -> Result<(), String> {
    let players = arguments.players.unwrap_or(100).into();
    let impact = tokio::select! {
        impact = deploy::deploy(&mut cluster, arguments.nodes.into(), players) => impact,
        signal = signals.next() => Err(format!("the demo was stopped by {signal}")),
    };
    let stopped = cluster.stop().await.map_err(|error| format!("cannot remove all nodes and data ({error})"));
    let impact = impact?;
    output::line(&format!("\n{impact}"));
    for lost in &impact.lost {
        output::line(&format!("BROKEN: {lost}"));
    }
    if impact.lost.is_empty() {
        output::line("Nobody and nothing was lost.");
        return stopped;
    }
    Err(format!("{} things were lost: see above", impact.lost.len()))
}

/// Prints the summary. Returns an error if a guarantee was violated.
fn print_summary(report: &Report) -> Result<(), String> {
    output::line(&format!("\n{report}"));
    let failures = report.failures();
    for failure in &failures {
        output::line(&format!("BROKEN: {failure}"));
    }
    match failures.len() {
        0 => {
            output::line("Every promise was kept.");
            Ok(())
        }
        count => Err(format!("{count} promises were broken: see above")),
    }
}
