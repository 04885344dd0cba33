//! Platform support for Windows. The items are documented in `unix`; comments here describe the differences.
#![expect(clippy::unnecessary_wraps, reason = "the signatures are the same on all systems")]

pub(crate) mod aborts;
pub(crate) mod files;
pub(crate) mod process;
#[cfg(feature = "quic")]
pub(crate) mod segments;
pub(crate) mod signals;

use std::{
    io,
    sync::LazyLock,
    time::{Duration, Instant},
};

use tokio::net::TcpSocket;

pub(crate) const RAFT_UNSUPPORTED: Option<&str> =
    Some("the Raft backend does not run on Windows, because its log needs Unix: use WSL (Windows Subsystem for Linux)");

/// Returns a monotonic time that includes suspended time, as `Instant` does on Windows. `Instant` hides its origin, so
/// this clock starts at one hour, which keeps values well above zero.
pub(crate) fn boot_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Duration::from_hours(1) + START.elapsed()
}

pub(crate) fn machine_name() -> Option<String> {
    None
}

/// Does nothing: Windows allows rebinding by default, and its `SO_REUSEADDR` would let two servers bind the same port.
pub(crate) fn allow_rebind(_: &TcpSocket) -> io::Result<()> {
    Ok(())
}
