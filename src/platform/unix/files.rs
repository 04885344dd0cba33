//! File permissions, positioned reads and special files.

use std::{
    fs::{self, DirBuilder, File, OpenOptions, Permissions},
    io,
    os::{
        fd::AsFd,
        unix::fs::{DirBuilderExt, FileExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    },
    path::Path,
    time::{Duration, SystemTime},
};

/// Returns a builder for directories that only their owner can access.
pub(crate) fn private_directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

/// Returns options for creating a file that only its owner can access.
pub(crate) fn private_file() -> OpenOptions {
    let mut options = File::options();
    options.mode(0o600);
    options
}

/// Removes the permissions of the group and of other users.
pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode() & 0o7777;
    let owners = mode & 0o7700;
    if mode == owners { Ok(()) } else { fs::set_permissions(path, Permissions::from_mode(owners)) }
}

/// Writes all bytes at `offset`, whatever the file's position is.
pub(crate) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Duplicates a standard stream's descriptor as an unbuffered `File`.
pub(crate) fn duplicate(stream: impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}

/// When the file or its attributes last changed. Unlike the modification time, no program can set it.
pub(crate) fn changed_at(metadata: &fs::Metadata) -> io::Result<SystemTime> {
    let since_1970 = u64::try_from(metadata.ctime()).ok().zip(u32::try_from(metadata.ctime_nsec()).ok());
    since_1970.map_or_else(
        || metadata.modified(),
        |(seconds, nanos)| Ok(SystemTime::UNIX_EPOCH + Duration::new(seconds, nanos)),
    )
}

/// Whether the path names a stream, even if its metadata describes a regular file.
pub(crate) fn is_stream_name(path: &Path) -> bool {
    ["/dev/fd", "/proc/self/fd", "/dev/stdin", "/dev/stdout", "/dev/stderr"].iter().any(|name| path.starts_with(name))
}

/// Whether standard output goes to this file or pipe. Devices such as `/dev/null` do not count.
pub(crate) fn is_standard_output(path: &Path) -> bool {
    let Ok(named) = fs::metadata(path) else {
        return false;
    };
    let Ok(output) = duplicate(io::stdout()).and_then(|file| file.metadata()) else {
        return false;
    };
    // On macOS, `/dev/fd` entries can report a different device number than the underlying files.
    let same_device = named.dev() == output.dev() || is_stream_name(path);
    same_device && named.ino() == output.ino() && !named.file_type().is_char_device()
}

/// Returns how many more bytes an unprivileged process can write to the file system of `path`.
pub(crate) fn free_bytes(path: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    // Some file systems, such as ramfs, report no size at all.
    if disk.f_blocks == 0 {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Returns an id of the file system of `path` that no other machine has. Linux only.
pub(crate) fn disk_id(path: &Path) -> Option<String> {
    Some(format!("{}/{}", super::machine_name()?, fs::metadata(path).ok()?.dev()))
}

/// Returns numbers that no other file has while this one is open.
pub(crate) fn file_id(metadata: &fs::Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
