//! Observes and stops a server's process. All sizes are in MB.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::mpsc::{RecvTimeoutError, channel},
    time::{Duration, Instant},
};

use bench_support::{child, disk::allocated, figures::count};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

/// The two ways to stop a server, with their names.
pub const STOPS: [(Signal, &str); 2] = [(Signal::SIGKILL, "start after kill -9"), (Signal::SIGTERM, "clean start")];
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_mins(5);

/// A running server.
pub struct Process {
    pub id: u32,
    pub data_dir: PathBuf,
}

impl Process {
    /// Resident memory without mapped files.
    pub fn memory(&self) -> f64 {
        megabytes(child::anonymous(&self.id.to_string()))
    }

    /// The highest resident memory since the start, with mapped files.
    pub fn memory_peak(&self) -> f64 {
        megabytes(child::resident_peak(&self.id.to_string()))
    }

    pub fn cpu_seconds(&self) -> f64 {
        child::processor_time(&self.id.to_string())
    }

    /// What the process has read by system calls, also from the page cache.
    pub fn read(&self) -> f64 {
        self.io("rchar: ")
    }

    pub fn written(&self) -> f64 {
        self.io("write_bytes: ")
    }

    pub fn disk(&self) -> f64 {
        self.disk_of(&["."])
    }

    /// The size of these parts of the data directory, as far as they exist.
    pub fn disk_of(&self, parts: &[&str]) -> f64 {
        parts.iter().map(|part| allocated(&self.data_dir.join(part))).sum::<f64>() / 1e6
    }

    /// Sends a signal, and waits until the process has exited. Its parent must still collect it.
    pub async fn stop(&self, signal: Signal) {
        kill(Pid::from_raw(self.id.cast_signed()), signal).expect("a process of ours");
        wait_for("the exit", async || self.has_exited()).await;
    }

    pub fn has_exited(&self) -> bool {
        self.file("status").contains("(zombie)")
    }

    fn io(&self, field: &str) -> f64 {
        megabytes(self.file("io").lines().find_map(|line| line.strip_prefix(field)?.parse().ok()).expect("a counter"))
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{name}", self.id)).expect("a process of ours")
    }
}

/// Returns the largest size of a directory while `work` runs.
pub async fn disk_peak(directory: &Path, work: impl Future<Output = ()>) -> f64 {
    let (directory, (working, done)) = (directory.to_owned(), channel::<()>());
    let sampler = tokio::task::spawn_blocking(move || {
        let mut peak = allocated(&directory);
        while done.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            peak = peak.max(allocated(&directory));
        }
        peak / 1e6
    });
    work.await;
    drop(working);
    sampler.await.expect("samples")
}

/// Returns how many seconds `work` takes.
pub async fn timed(work: impl Future<Output = ()>) -> f64 {
    let began = Instant::now();
    work.await;
    began.elapsed().as_secs_f64()
}

/// Polls for a condition that may take minutes, less often the longer it takes.
pub async fn wait_for(what: &str, mut is_true: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !is_true().await {
        assert!(began.elapsed() < WAIT_MAX, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(10).max(began.elapsed() / 50)).await;
    }
}

fn megabytes(bytes: u64) -> f64 {
    count(usize::try_from(bytes / 1000).unwrap_or(usize::MAX)) / 1000.0
}
