//! Reads how busy this server is, by two measures.
//!
//! The time in which the rooms' threads have work includes their waits for a core, which CPU time leaves out. It lacks
//! slow hooks and restores, which run on threads of their own, and which only the CPU time of the process shows.

use std::time::Duration;

use tokio::{runtime::Handle, time::Instant};

use super::meter::Sample;
use crate::platform::{process::cpu_time, resources::cores};

pub(super) struct Clocks {
    at: Instant,
    workers: Vec<Worker>,
    cpu_time: Option<Duration>,
    cores: Option<f64>,
}

struct Worker {
    busy: Duration,
    /// Counts both parking and waking, so it is even while the worker is awake.
    transitions: u64,
}

impl Clocks {
    pub(super) fn read() -> Self {
        let runtime = Handle::current().metrics();
        let worker = |index| Worker {
            busy: runtime.worker_total_busy_duration(index),
            transitions: runtime.worker_park_unpark_count(index),
        };
        let workers = (0..runtime.num_workers()).map(worker).collect();
        Self { at: Instant::now(), workers, cpu_time: cpu_time(), cores: cores() }
    }

    pub(super) fn sample_since(&self, before: &Self, rooms: u32) -> Sample {
        let passed = self.at - before.at;
        let workers = self.workers.iter().zip(&before.workers);
        let busy: Duration = workers.map(|(now, before)| now.busy_since(before, passed)).sum();
        let cpu_time = self.cpu_time.zip(before.cpu_time).map(|(now, before)| now.saturating_sub(before));
        let of_process = cpu_time.zip(self.cores).map_or(0.0, |(time, cores)| time.as_secs_f64() / cores);
        let busy_seconds = (busy.as_secs_f64() / self.threads()).max(of_process);
        let cpu_seconds = cpu_time.unwrap_or_default().as_secs_f64() / self.usable_cores();
        Sample { seconds: passed.as_secs_f64(), busy_seconds, cpu_seconds, rooms: rooms.into() }
    }

    /// How many cores the rooms can keep busy.
    pub(super) fn usable_cores(&self) -> f64 {
        self.cores.unwrap_or(f64::INFINITY).min(self.threads())
    }

    #[expect(clippy::cast_precision_loss, reason = "there are few")]
    fn threads(&self) -> f64 {
        self.workers.len() as f64
    }
}

impl Worker {
    /// Tokio adds a worker's time only when it parks or after 61 polls, which can take seconds.
    fn busy_since(&self, before: &Self, passed: Duration) -> Duration {
        let has_never_parked = self.transitions == before.transitions && self.transitions.is_multiple_of(2);
        if has_never_parked { passed } else { self.busy.saturating_sub(before.busy).min(passed) }
    }
}
