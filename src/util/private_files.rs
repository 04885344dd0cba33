//! Creates files and directories with owner-only permissions, because a node stores player data.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use crate::platform::files::{make_private, private_directory, private_file};

/// Creates a directory and any missing parents. Blocks.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    private_directory().recursive(true).create(path)
}

/// Creates or truncates a file, and opens it for reading and writing. Blocks.
pub(crate) fn create_file(path: &Path) -> io::Result<File> {
    private_file().read(true).write(true).create(true).truncate(true).open(path)
}

/// Opens a lock file, and creates it if it is missing. Blocks.
pub(crate) fn open_lock(path: &Path) -> io::Result<File> {
    private_file().write(true).create(true).truncate(false).open(path)
}

/// Recursively sets owner-only permissions on the entries of `folder` that `own` lists. Other programs may share
/// `folder`, so `folder` itself is restricted only if it has no other entries. Performs blocking I/O.
pub(crate) fn restrict_to_owner(folder: &Path, own: &[&str]) -> io::Result<()> {
    let mut holds_others = false;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if own.iter().any(|name| entry.file_name() == *name) {
            close(&entry.path())?;
        } else {
            holds_others = true;
        }
    }
    if !holds_others && let Err(error) = make_private(folder) {
        // Not fatal: a mounted volume may belong to another user, and the contents are already private.
        tracing::debug!(folder = %folder.display(), %error, "other users may list the data directory");
    }
    Ok(())
}

fn close(path: &Path) -> io::Result<()> {
    make_private(path)?;
    if !path.is_dir() {
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_type()?.is_symlink() {
            close(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::{fs::Permissions, os::unix::fs::PermissionsExt};

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    fn open_to_all(path: &Path) {
        fs::set_permissions(path, Permissions::from_mode(if path.is_dir() { 0o755 } else { 0o644 })).unwrap();
    }

    #[test]
    fn new_files_and_directories_are_owner_only() {
        let folder = tempfile::tempdir().unwrap();
        let below = folder.path().join("a/b");
        create_folder(&below).unwrap();
        create_folder(&below).unwrap();
        create_file(&below.join("file")).unwrap();
        let modes = ["a", "a/b", "a/b/file"].map(|name| mode(&folder.path().join(name)));
        assert_eq!(modes, [0o700, 0o700, 0o600]);
    }

    #[test]
    fn unrelated_files_in_a_shared_directory_keep_their_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let [log, file, other] = ["log", "log/file", "other"].map(|name| folder.path().join(name));
        fs::create_dir(&log).unwrap();
        for path in [&file, &other] {
            fs::write(path, "text").unwrap();
        }
        let all = [folder.path(), &log, &file, &other];
        all.into_iter().for_each(open_to_all);
        restrict_to_owner(folder.path(), &["log", "missing"]).unwrap();
        assert_eq!(all.map(mode), [0o755, 0o700, 0o600, 0o644]);
        fs::remove_file(&other).unwrap();
        restrict_to_owner(folder.path(), &["log"]).unwrap();
        assert_eq!(mode(folder.path()), 0o700);
    }
}
