//! File helpers for Windows. They set no permissions: a file inherits its directory's access list, and directories in a
//! user's profile are private.

use std::{
    fs::{DirBuilder, File, OpenOptions},
    io,
    os::windows::{fs::FileExt, io::AsHandle},
    path::{self, Path},
};

pub(crate) fn private_directory() -> DirBuilder {
    DirBuilder::new()
}

pub(crate) fn private_file() -> OpenOptions {
    File::options()
}

pub(crate) fn make_private(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    if file.seek_write(bytes, offset)? == bytes.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
}

pub(crate) fn duplicate(stream: impl AsHandle) -> io::Result<File> {
    stream.as_handle().try_clone_to_owned().map(File::from)
}

/// When the file was last written.
pub(crate) fn changed_at(metadata: &std::fs::Metadata) -> io::Result<std::time::SystemTime> {
    metadata.modified()
}

/// Whether the path is in the device namespace, as `NUL` and named pipes are.
pub(crate) fn is_stream_name(path: &Path) -> bool {
    path::absolute(path).is_ok_and(|path| path.to_string_lossy().starts_with(r"\\.\"))
}

/// Always returns `false`, because Windows has no `/dev/stdout`.
pub(crate) fn is_standard_output(_: &Path) -> bool {
    false
}

/// Always fails. Only the Raft backend asks, and it does not run on Windows.
pub(crate) fn free_bytes(_: &Path) -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn disk_id(_: &Path) -> Option<String> {
    None
}

/// The same for all files. Only the Raft backend asks.
pub(crate) fn file_id(_: &std::fs::Metadata) -> (u64, u64) {
    (0, 0)
}
