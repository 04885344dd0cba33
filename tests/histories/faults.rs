//! Generates and injects the faults for a seed.

use std::{sync::Arc, time::Duration};

use nix::sys::signal::Signal;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep_until};

use crate::{cluster::Cluster, process::Order};

/// A fault of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub begin: Duration,
    pub end: Duration,
    pub kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Kills the node with SIGKILL, and restarts it when the fault ends.
    Killed,
    /// Pauses the node with SIGSTOP, and resumes it with SIGCONT when the fault ends.
    Paused,
    /// Drops all packets to and from the node.
    CutOff,
    /// Drops the node's outgoing packets.
    Mute,
    /// Drops the node's incoming packets.
    Deaf,
    /// Delays each log flush by this many milliseconds.
    SlowDisk(u64),
}

/// Plans each node's faults in order, all ending within `time`. Some faults affect several nodes at once.
pub fn plan(seed: u64, nodes: usize, time: Duration) -> Vec<Vec<Fault>> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut plan = vec![Vec::new(); nodes];
    let mut now = Duration::ZERO;
    loop {
        now += Duration::from_millis(random.random_range(500..3500));
        let length = Duration::from_millis(random.random_range(50..4000));
        let kind = match random.random_range(0..12) {
            0..3 => Kind::Killed,
            3..6 => Kind::Paused,
            6..8 => Kind::CutOff,
            8 => Kind::Mute,
            9 => Kind::Deaf,
            _ => Kind::SlowDisk(random.random_range(20..800)),
        };
        let end = now + length;
        if end > time {
            return plan;
        }
        let count = if random.random_ratio(1, 3) { random.random_range(2..=nodes) } else { 1 };
        let first = random.random_range(0..nodes);
        for node in first..first + count {
            let faults: &mut Vec<Fault> = &mut plan[node % nodes];
            if faults.last().is_none_or(|last| last.end < now) {
                faults.push(Fault { begin: now, end, kind });
            }
        }
    }
}

/// Injects one node's faults, starting now.
pub async fn happen(cluster: Arc<Cluster>, node: usize, faults: Vec<Fault>) {
    let start = Instant::now();
    for fault in faults {
        sleep_until(start + fault.begin).await;
        begin(&cluster, node, fault.kind);
        sleep_until(start + fault.end).await;
        end(&cluster, node, fault.kind);
    }
}

fn begin(cluster: &Cluster, at: usize, kind: Kind) {
    let node = &cluster.nodes[at];
    match kind {
        Kind::Killed => node.kill(),
        Kind::Paused => node.signal(Signal::SIGSTOP),
        Kind::CutOff => cluster.network.cut_off(&node.address()),
        Kind::Mute => cluster.network.mute(&node.address()),
        Kind::Deaf => cluster.network.deafen(&node.address()),
        Kind::SlowDisk(ms) => {
            node.tell(&Order::SlowDisk { ms });
        }
    }
}

fn end(cluster: &Cluster, at: usize, kind: Kind) {
    let node = &cluster.nodes[at];
    match kind {
        Kind::Killed => node.start(),
        Kind::Paused => node.signal(Signal::SIGCONT),
        Kind::CutOff | Kind::Mute | Kind::Deaf => cluster.network.rejoin(&node.address()),
        Kind::SlowDisk(_) => {
            node.tell(&Order::SlowDisk { ms: 0 });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planned_faults_are_deterministic_and_do_not_overlap_on_a_node() {
        let time = Duration::from_mins(1);
        for seed in 0..100 {
            let chosen = plan(seed, 3, time);
            assert_eq!(chosen, plan(seed, 3, time));
            for faults in chosen {
                assert!(faults.windows(2).all(|two| two[0].end < two[1].begin), "{faults:?}");
                assert!(faults.len() > 2 && faults.iter().all(|fault| fault.end <= time), "{faults:?}");
            }
        }
    }
}
