//! Short runs of the simulation. `tests/simulation/run` plays longer campaigns.

mod bugs;
mod disks;
mod fast_failover;
mod games;
mod seeds;
mod stops;

use std::process::Command;

/// Runs the simulation binary and returns its report. Panics if the run fails.
fn simulate(arguments: &[&str]) -> String {
    let played = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().expect("it was built");
    let [report, errors] = [&played.stdout, &played.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(played.status.success(), "a rule was broken with {arguments:?}: {report}{errors}");
    report.into_owned()
}
