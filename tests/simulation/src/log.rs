//! Prints the simulated nodes' logs, prefixed with virtual time and node.

use std::{
    fmt,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use rustix::time::{ClockId, clock_gettime};
use tracing::Level;
use tracing_subscriber::{
    filter::Targets,
    fmt::{format::Writer, time::FormatTime},
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

static NOW_MS: AtomicU64 = AtomicU64::new(0);
static NODE: AtomicUsize = AtomicUsize::new(0);

/// Sets the node for subsequent log lines.
pub(crate) fn set_node(node: usize) {
    NODE.store(node, Ordering::Relaxed);
}

/// Sets the time for subsequent log lines, and for [`wait_for`].
pub(crate) fn set_now_ms(now_ms: u64) {
    NOW_MS.store(now_ms, Ordering::Relaxed);
}

/// A run is stuck if virtual time does not advance for this much CPU time. The check runs simulations at the lowest
/// priority, where the start of the nodes alone can take a minute of real time.
const BUSY_MAX: Duration = Duration::from_mins(1);
/// The limit in real time, since a deadlock uses no CPU.
const BLOCKED_MAX: Duration = Duration::from_mins(15);

/// Waits for a run to finish. Fails if the run is stuck.
pub(crate) fn wait_for<T>(run: &JoinHandle<T>) -> Result<(), ()> {
    while !run.is_finished() {
        let now_ms = NOW_MS.load(Ordering::Relaxed);
        let since = Instant::now();
        let cpu_deadline = cpu_time() + BUSY_MAX;
        while !run.is_finished() && NOW_MS.load(Ordering::Relaxed) == now_ms {
            if cpu_time() > cpu_deadline || since.elapsed() > BLOCKED_MAX {
                return Err(());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    Ok(())
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("CPU time is not negative")
}

struct VirtualTime;

impl FormatTime for VirtualTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let now_ms = NOW_MS.load(Ordering::Relaxed);
        write!(writer, "{:3}.{:03} s{}", now_ms / 1_000, now_ms % 1_000, NODE.load(Ordering::Relaxed))
    }
}

/// Enables logging at `level`.
pub(crate) fn show(level: Level) {
    // openraft is too verbose below WARN.
    let shown = Targets::new().with_default(level).with_target("openraft", level.min(Level::WARN));
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_timer(VirtualTime).with_writer(std::io::stderr);
    tracing_subscriber::registry().with(lines).with(shown).init();
}
