//! File changes that survive a power failure: write a temporary file, sync it, rename it, sync its folder.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

use crate::util::private_files::{create_file, create_folder};

/// Creates a folder, and those above it, if they are missing. Their names are durable when it returns. Blocks.
pub(in crate::raft) fn create_folder_durably(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
    create_folder(path)?;
    path.ancestors().take(missing).try_for_each(sync_parent)?;
    if missing == 0 {
        // The process before may have been killed between the two steps. The folder above may be the system's, which
        // not everybody can sync.
        let _ = sync_parent(path);
    }
    Ok(())
}

/// Replaces the content of `path` with `bytes`, atomically. Durable when it returns. Blocks.
pub(in crate::raft) fn replace_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = create_file(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename_durably(&temporary, path)
}

/// Renames a synced file. Durable when it returns. Blocks.
pub(in crate::raft) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

/// Removes a file if it exists. Durable when it returns. Blocks.
pub(in crate::raft) fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Syncs `folder` and every file and folder in it, except for the folders with the name `skipped`. Blocks.
pub(in crate::raft) fn sync_tree(folder: &Path, skipped: &str) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_type()?.is_dir() {
            File::open(entry.path())?.sync_all()?;
        } else if entry.file_name() != skipped {
            sync_tree(&entry.path(), skipped)?;
        }
    }
    sync_folder(folder)
}

/// Makes the file names in a folder durable. Blocks.
pub(in crate::raft) fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_folder(parent),
        _ => sync_folder(Path::new(".")),
    }
}
