//! The disk that holds a data directory.

use std::{io, path::Path};

use crate::platform;

/// Returns how many more bytes an unprivileged process can write to the disk that holds `path`. Blocks on I/O.
pub(in crate::raft) fn free_bytes(path: &Path) -> io::Result<u64> {
    platform::files::free_bytes(path)
}
