//! Platform support for Linux and macOS.

pub(crate) mod aborts;
pub(crate) mod files;
pub(crate) mod process;
#[cfg(feature = "quic")]
pub(crate) mod segments;
pub(crate) mod signals;

use std::{io, time::Duration};

use rustix::time::{ClockId, clock_gettime};
use tokio::net::TcpSocket;

/// The reason why the Raft backend is unsupported on this OS; `None` if it is supported.
pub(crate) const RAFT_UNSUPPORTED: Option<&str> = None;

/// A monotonic clock that keeps counting while the machine is suspended.
pub(crate) fn boot_time() -> Duration {
    // Unlike on Linux, `CLOCK_MONOTONIC` counts suspended time on macOS.
    #[cfg(target_vendor = "apple")]
    let clock = ClockId::Monotonic;
    #[cfg(not(target_vendor = "apple"))]
    let clock = ClockId::Boottime;
    read_clock(clock)
}

/// Returns an id shared by all processes and containers on the same running kernel. Linux only.
pub(crate) fn machine_name() -> Option<String> {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    boot_id.get(..8).map(str::to_owned)
}

/// Lets a restarted server bind its port while old connections are still in `TIME_WAIT`.
pub(crate) fn allow_rebind(socket: &TcpSocket) -> io::Result<()> {
    socket.set_reuseaddr(true)
}

fn read_clock(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}
