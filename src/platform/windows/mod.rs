//! Windows. The items are documented in `unix`; comments here give the differences.
#![expect(clippy::unnecessary_wraps, reason = "the signatures are the same on all systems")]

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

/// On Windows, `Instant` counts suspended time but hides its origin. The one-hour offset keeps values well above zero.
pub(crate) fn boot_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Duration::from_hours(1) + START.elapsed()
}

pub(crate) fn machine_name() -> Option<String> {
    None
}

/// Windows allows rebinding by default. `SO_REUSEADDR` there would let a second server bind a port that is in use.
pub(crate) fn allow_rebind(_: &TcpSocket) -> io::Result<()> {
    Ok(())
}
