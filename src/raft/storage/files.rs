//! File changes that survive a power failure: write a temporary file, sync it, rename it, sync its directory.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

use crate::util::private_files::{create_file, create_folder};

/// Creates a directory and any missing parents, and syncs their directory entries. Blocks on I/O.
pub(in crate::raft) fn create_folder_durably(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
    create_folder(path)?;
    path.ancestors().take(missing).try_for_each(sync_parent)?;
    if missing == 0 {
        // Sync even if the directory exists: an earlier process may have died just after creating it. Ignore errors,
        // because this user may lack permission to sync the parent.
        let _ = sync_parent(path);
    }
    Ok(())
}

/// Replaces the content of `path` with `bytes`, atomically. The change is durable on return. Blocks on I/O.
pub(in crate::raft) fn replace_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = create_file(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename_durably(&temporary, path)
}

/// Renames a synced file. The change is durable on return. Blocks on I/O.
pub(in crate::raft) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

/// Removes a file if it exists. The change is durable on return. Blocks on I/O.
pub(in crate::raft) fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Makes the file names in a directory durable. Blocks on I/O.
pub(in crate::raft) fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_folder(parent),
        _ => sync_folder(Path::new(".")),
    }
}
