//! Measures one side for a while, and compares the turns of two sides.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use bench_support::{
    child::{Child, processor_time},
    figures::{Figure, count, median},
};

const SETTLING: Duration = Duration::from_secs(1);
const REST: Duration = Duration::from_secs(2);

/// What the servers used and the players received.
pub struct Turn {
    /// CPU use of all servers.
    pub cores: f64,
    /// The same, before they had rooms.
    pub cores_at_rest: f64,
    /// For one player.
    pub states_per_second: f64,
    /// For one player.
    pub bytes_per_second: f64,
}

impl Turn {
    /// Watches the servers with these process ids, and the script that `start` runs for this many players.
    pub fn watch(servers: &[String], start: impl FnOnce() -> Child, players: usize, time: Duration) -> Self {
        let used = || servers.iter().map(|id| processor_time(id)).sum::<f64>();
        sleep(SETTLING);
        let before = used();
        sleep(REST);
        let cores_at_rest = (used() - before) / REST.as_secs_f64();
        let mut script = start();
        // Let Node's JIT warm up.
        sleep(Duration::from_secs(3));
        script.ask("count");
        let (began, before) = (Instant::now(), used());
        sleep(time);
        let [states, bytes]: [f64; 2] = serde_json::from_value(script.ask("count")).expect("two numbers");
        let seconds = began.elapsed().as_secs_f64();
        Self {
            cores: (used() - before) / seconds,
            cores_at_rest,
            states_per_second: states / seconds / count(players),
            bytes_per_second: bytes / seconds / count(players),
        }
    }
}

/// The turns of both sides, under the name of their row.
pub struct Comparison<'a> {
    pub name: &'a str,
    pub ours: &'a [Turn],
    pub theirs: &'a [Turn],
}

impl Comparison<'_> {
    /// The median of each side.
    pub fn figure(&self, case: &str, unit: &'static str, of: impl Fn(&Turn) -> f64) -> Figure {
        let median = |turns: &[Turn]| median(&turns.iter().map(&of).collect::<Vec<_>>());
        Figure {
            case: format!("{}: {case}", self.name),
            ours: median(self.ours),
            peer: Some(median(self.theirs)),
            unit,
        }
    }
}
