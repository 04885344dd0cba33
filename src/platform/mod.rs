//! Everything that differs between Linux, macOS and Windows.
//!
//! `unix` and `windows` export the same items, so other modules need no platform `cfg`. The exception is the Raft log,
//! whose library does not compile on Windows.

pub(crate) mod allocator;
pub(crate) mod resources;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

#[cfg(feature = "quic")]
pub(crate) use self::system::segments;
pub(crate) use self::system::{
    RAFT_UNSUPPORTED, aborts, allow_rebind, boot_time, files, machine_name, process, signals,
};
