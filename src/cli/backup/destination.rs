//! Where a backup is written. A regular file is replaced atomically; pipes and devices are written in place.

use std::{
    fs::{self, File},
    io::{self, IsTerminal},
    path::{self, Path, PathBuf},
};

use super::{STANDARD_STREAM, is_stream};
use crate::{platform::files, raft::Origin, util::private_files::create_file};

/// The open output of a backup. Dropping it before [`finish`](Self::finish) leaves an existing regular file unchanged.
pub(in crate::cli) struct Destination {
    file: File,
    replacement: Option<Replacement>,
}

struct Replacement {
    part: PathBuf,
    target: PathBuf,
    must_be_new: bool,
}

impl Destination {
    pub(in crate::cli) fn open(path: &Path) -> io::Result<Self> {
        if path.is_dir() || path.to_string_lossy().ends_with(path::is_separator) {
            return Err(io::Error::other("it is a directory: add a file name"));
        }
        let file = if is_standard_output(path) {
            files::duplicate(io::stdout())?
        } else if is_stream(path) {
            File::options().write(true).open(path)?
        } else {
            let target = follow_links(path)?;
            let part = target.with_added_extension("part");
            return Ok(Self {
                file: create_file(&part)?,
                replacement: Some(Replacement { part, target, must_be_new: false }),
            });
        };
        if file.is_terminal() {
            return Err(io::Error::other("it is a terminal, and a backup is binary: redirect it to a file or a pipe"));
        }
        Ok(Self { file, replacement: None })
    }

    /// Like [`open`](Self::open), but never replaces a regular file.
    pub(super) fn open_new(path: &Path) -> io::Result<Self> {
        let mut destination = Self::open(path)?;
        if let Some(replacement) = &mut destination.replacement {
            if replacement.target.try_exists()? {
                return Err(io::Error::other("it exists, and may hold what a partial backup lacks: choose a new name"));
            }
            replacement.must_be_new = true;
        }
        Ok(destination)
    }

    pub(in crate::cli) fn file(&self) -> &File {
        &self.file
    }

    /// The origin of the backup that [`finish`](Self::finish) would replace, if there is one.
    pub(in crate::cli) fn replaced_backup(&self) -> io::Result<Option<Origin>> {
        match &self.replacement {
            Some(Replacement { target, .. }) if target.try_exists()? => Origin::read(File::open(target)?),
            _ => Ok(None),
        }
    }

    pub(in crate::cli) fn finish(mut self) -> io::Result<()> {
        let Some(Replacement { part, target, must_be_new }) = &self.replacement else {
            return sync_if_supported(&self.file);
        };
        self.file.sync_all()?;
        if *must_be_new {
            // Another program may have taken the name during the download.
            File::create_new(target)?;
        }
        fs::rename(part, target)?;
        if let Some(directory) = target.parent() {
            // Ignore errors: a directory cannot be synced on Windows, on some network file systems, or if it is
            // write-only.
            let _ = File::open(directory).and_then(|directory| directory.sync_all());
        }
        self.replacement = None;
        Ok(())
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if let Some(replacement) = &self.replacement {
            // Ignore cleanup errors so that the original error is reported.
            let _ = fs::remove_file(&replacement.part);
        }
    }
}

/// Syncs the output to catch delayed write errors when standard output is redirected to a file.
fn sync_if_supported(file: &File) -> io::Result<()> {
    match file.sync_all() {
        // Pipes and character devices cannot be synced, and the error code varies by platform.
        Err(_) if !file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0) => Ok(()),
        synced => synced,
    }
}

pub(in crate::cli) fn is_standard_output(path: &Path) -> bool {
    path == STANDARD_STREAM || files::is_standard_output(path)
}

/// Resolves symbolic links. Unlike `fs::canonicalize`, accepts a target that does not exist yet.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path::absolute(path)?;
    while path.is_symlink() {
        // `try_exists` fails on a symlink loop, and on a link that the kernel refuses to follow
        // (`fs.protected_symlinks`).
        path.try_exists()?;
        path.set_file_name(fs::read_link(&path)?);
    }
    Ok(path)
}
