//! Short runs of the simulation. `tests/simulation/run` plays longer campaigns.

mod fast_failover;
mod games;
mod seeds;

use std::process::Command;

fn simulate(arguments: &[&str]) {
    let played = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).status().expect("it was built");
    assert!(played.success(), "a rule was broken with {arguments:?}: see above");
}
