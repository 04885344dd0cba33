//! Measures the CPU time that processes use during an interval.

use std::time::Instant;

use super::figures::count;

/// Returns the total CPU time of a process's threads, in seconds. Avoids `/proc/PID/stat`, whose 10 ms resolution is
/// too coarse for an idle server.
fn cpu_time(process: u32) -> f64 {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let times = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")).ok());
    times.filter_map(|line| line.split(' ').next()?.parse::<f64>().ok()).sum::<f64>() / 1e9
}

/// A CPU usage measurement in progress.
pub struct Meter {
    began: Instant,
    before: Vec<(u32, f64)>,
}

/// The CPU usage of a set of processes.
pub struct Usage {
    seconds: f64,
    /// CPU time of each process, in seconds.
    pub cpu: Vec<f64>,
}

impl Meter {
    pub fn start(processes: &[u32]) -> Self {
        Self { began: Instant::now(), before: processes.iter().map(|process| (*process, cpu_time(*process))).collect() }
    }

    pub fn stop(self) -> Usage {
        let cpu = self.before.iter().map(|(process, before)| cpu_time(*process) - before).collect();
        Usage { seconds: self.began.elapsed().as_secs_f64(), cpu }
    }
}

impl Usage {
    /// Total CPU use in percent of one core.
    pub fn percent(&self) -> f64 {
        100.0 * self.cpu.iter().sum::<f64>() / self.seconds
    }

    pub fn percent_of_each(&self) -> Vec<f64> {
        self.cpu.iter().map(|cpu| 100.0 * cpu / self.seconds).collect()
    }

    /// CPU microseconds per join, minus idle usage.
    pub fn per_join(&self, rest: &Self, joins: usize) -> f64 {
        (self.percent() - rest.percent()) * self.seconds * 1e4 / count(joins)
    }
}
