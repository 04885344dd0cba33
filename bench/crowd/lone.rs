//! A probe player that repeatedly joins and leaves while the crowd arrives, stays and leaves.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::figures::percentile;
use parking_lot::Mutex;
use serde_json::json;
use test_support::player::Player;
use tokio::{
    task::JoinHandle,
    time::{MissedTickBehavior, interval},
};

/// Names of the phases of a round. The last entry labels the summary of all three phases.
pub const PHASES: [&str; 4] = ["come", "stay", "leave", "come, stay or leave"];
/// Time between two joins.
const EVERY: Duration = Duration::from_millis(100);

/// Statistics of the probe player's joins during one phase.
#[derive(Debug, Clone, Copy, Default)]
pub struct Joins {
    pub count: usize,
    pub failed: usize,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

/// Join latencies, grouped by the phase in which each join started. `None` is a failed join.
type Seen = Arc<Mutex<Vec<Vec<Option<Duration>>>>>;

/// The probe player, which stops when dropped.
pub struct Lone {
    seen: Seen,
    task: JoinHandle<()>,
}

impl Lone {
    /// Starts the probe player. Joins count towards the first phase until the phase is advanced.
    pub fn start(gateways: Vec<String>) -> Self {
        let seen: Seen = Arc::new(Mutex::new(vec![Vec::new()]));
        let task = tokio::spawn(join_again_and_again(gateways, Arc::clone(&seen)));
        Self { seen, task }
    }

    pub fn next_phase(&self) {
        self.seen.lock().push(Vec::new());
    }

    /// Returns a summary for each phase, followed by an overall summary.
    pub fn finish(self) -> Vec<Joins> {
        let seen = self.seen.lock();
        seen.iter().map(|joins| summary(joins)).chain([summary(&seen.concat())]).collect()
    }
}

impl Drop for Lone {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn join_again_and_again(gateways: Vec<String>, seen: Seen) {
    let mut beat = interval(EVERY);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for gateway in gateways.iter().cycle() {
        beat.tick().await;
        let phase = seen.lock().len() - 1;
        let joined = match Player::connect(gateway).await {
            Ok(player) => {
                let began = Instant::now();
                match player.join_with(json!({ "roomType": "relay", "reservations": true })).await {
                    Ok((mut player, _)) => {
                        let took = began.elapsed();
                        player.call("LeaveRoom", json!({})).await.ok().map(|_| took)
                    }
                    Err(_) => None,
                }
            }
            Err(_) => None,
        };
        seen.lock()[phase].push(joined);
    }
}

fn summary(joins: &[Option<Duration>]) -> Joins {
    let mut times: Vec<Duration> = joins.iter().copied().flatten().collect();
    times.sort_unstable();
    let at = |thousandth| percentile(&times, thousandth).map_or(0.0, |time| time.as_secs_f64() * 1000.0);
    Joins { count: joins.len(), failed: joins.len() - times.len(), p50_ms: at(500), p99_ms: at(990) }
}

impl std::fmt::Display for Joins {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.0} and {:.0} ms of {} ({} failed)", self.p50_ms, self.p99_ms, self.count, self.failed)
    }
}
