//! Runs a write workload on Raft nodes in child processes, and combines their results.

use std::{fmt, time::Duration};

use bench_support::{child::Child, figures, raft_node::RaftCluster, share};
use serde_json::json;

use super::Slice;

/// The callers' workload.
#[derive(Debug, Clone, Copy)]
pub enum Work {
    /// Acquire a lock, release it, acquire it again.
    Locks,
    /// Register a room, remove it, register another.
    Registrations,
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Locks => "locks",
            Self::Registrations => "registrations",
        })
    }
}

/// Runs `work` for `seconds`, with `callers` callers spread over the nodes.
pub fn run(cluster: &mut RaftCluster, work: Work, callers: usize, seconds: usize) -> Slice {
    let count = cluster.nodes.len();
    let processor_time = |nodes: &[Child]| nodes.iter().map(Child::processor_time).sum::<f64>();
    let before = processor_time(&cluster.nodes);
    let answers = cluster.ask_all(|number| json!([work.to_string(), share(callers, count, number), seconds]));
    let times = serde_json::from_value::<Vec<Vec<u64>>>(answers.into()).expect("times in microseconds").concat();
    let processor_us = (processor_time(&cluster.nodes) - before) * 1e6 / figures::count(times.len().max(1));
    Slice { processor_us, ..slice(times, seconds) }
}

/// Computes throughput and latency percentiles from `times`, which are in microseconds.
fn slice(mut times: Vec<u64>, seconds: usize) -> Slice {
    times.sort_unstable();
    let at = |thousandth| {
        let time = figures::percentile(&times, thousandth);
        time.map_or(0.0, |time| Duration::from_micros(time).as_secs_f64() * 1000.0)
    };
    let per_second = figures::count(times.len()) / figures::count(seconds);
    Slice { per_second, p50_ms: at(500), p99_ms: at(990), p999_ms: at(999), processor_us: 0.0 }
}
