//! Stores values that are too large for sled, one per file.
//!
//! sled rewrites a page of 16 values after every ten changes. It stores a page above 128 KiB in its own file, and
//! deletes the file of the old page only after another megabyte of small writes, or never if the process ends first.
//! Here a value is written once, and its space is free as soon as it is removed.
//!
//! The files are never synced. They are verified when the store is opened, and the store is rebuilt if one is missing
//! or damaged.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use crate::util::{
    hash::sha256_hex,
    private_files::{create_file, create_folder},
};

/// The name of the subdirectory within a store.
pub(super) const FOLDER: &str = "values";

/// A directory with one file per value, named by the hash of the value's key. Every method blocks on the disk.
pub(super) struct LargeValues {
    folder: PathBuf,
}

impl LargeValues {
    /// Opens or creates the directory of large values in `store_folder`.
    pub(super) fn open(store_folder: &Path) -> io::Result<Self> {
        let folder = store_folder.join(FOLDER);
        create_folder(&folder)?;
        Ok(Self { folder })
    }

    /// Writes the value for `key`, which must not exist yet.
    pub(super) fn write(&self, key: &[u8], value: &[u8]) -> io::Result<()> {
        create_file(&self.path(key))?.write_all(value)
    }

    pub(super) fn read(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.path(key)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    pub(super) fn remove(&self, key: &[u8]) -> io::Result<()> {
        fs::remove_file(self.path(key))
    }

    fn path(&self, key: &[u8]) -> PathBuf {
        self.folder.join(sha256_hex(key))
    }
}
