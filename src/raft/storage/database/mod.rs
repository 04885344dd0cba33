//! The sled databases in `DATA/sled`, which hold the registry's records. The functions block on I/O.
//!
//! sled does not survive a power cut while it is open, and a damaged database may open and return wrong data. So a
//! database is only relied on while it is closed, and is checked before sled sees it. Opening a database writes to it,
//! so the checkpoint's own is only ever copied.

mod open;
pub(super) mod pairs;

use std::{
    fs::{self, File},
    io::{self, Read},
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::mpsc,
    thread,
};

use self::pairs::{Pair, Values};
use super::{
    closed_database::{Checksum, Contents, Database, Name},
    data_dir::DataDir,
    error::{StorageError, damaged},
    files::{create_folder_durably, remove_durably, sync_folder},
    snapshots::format::SnapshotItem,
};
use crate::util::private_files::create_folder;

pub(in crate::raft) const FOLDER: &str = "sled";
/// sled's file hardly ever shrinks. It has about twice the size of its contents when new, and later a little over three.
const SIZE_FACTOR_MAX: u64 = 4;
const EMPTY_BYTES_MAX: u64 = 2 * 1024 * 1024;

impl Name {
    pub(super) fn new() -> Self {
        Self(rand::random())
    }

    fn folder(self, dir: &DataDir) -> PathBuf {
        dir.path.join(FOLDER).join(format!("{:016x}", u64::from_be_bytes(self.0)))
    }
}

impl Database {
    /// Makes a database hold exactly `pairs`, durably. It writes only what differs, and creates a missing database.
    pub(super) fn write(dir: &DataDir, name: Name, pairs: &mut dyn Iterator<Item = Pair>) -> io::Result<Self> {
        let folder = name.folder(dir);
        create_folder(&folder)?;
        let contents = open::with_database(&folder, |database| open::update(database, pairs, dir))?;
        for path in tree(&folder)? {
            File::open(path)?.sync_all()?;
        }
        sync_folder(&dir.path.join(FOLDER))?;
        Self::closed(dir, name, contents)
    }

    /// Gives `take` the items of a copy of this database, and also returns the copy. A second thread reads it meanwhile.
    pub(super) fn read<T>(
        &self,
        dir: &DataDir,
        take: impl FnOnce(&mut dyn Iterator<Item = io::Result<SnapshotItem>>) -> T,
    ) -> io::Result<(T, Self)> {
        let (sender, batches) = mpsc::channel();
        let name = self.copy(dir, |from, to| fs::copy(from, to).map(drop))?;
        let scan = move || {
            let contents = open::with_database(&name.folder(dir), |database| open::scan(database, sender))?;
            if contents != self.contents {
                return Err(damaged("sled does not return the records that it was given"));
            }
            Self::closed(dir, name, contents)
        };
        thread::scope(|scope| {
            let scanning = thread::Builder::new().spawn_scoped(scope, scan)?;
            let taken = take(&mut batches.into_iter().flat_map(Values::into_items));
            Ok((taken, scanning.join().unwrap_or_else(|panic| resume_unwind(panic))?))
        })
    }

    pub(super) fn copy(&self, dir: &DataDir, copy_file: impl Fn(&Path, &Path) -> io::Result<()>) -> io::Result<Name> {
        let name = Name::new();
        for Checksum { file, .. } in &self.files {
            let target = name.folder(dir).join(file);
            target.parent().map_or(Ok(()), create_folder)?;
            copy_file(&self.name.folder(dir).join(file), &target)?;
        }
        Ok(name)
    }

    /// Names the first file that is not as it was closed.
    pub(super) fn verify(&self, dir: &DataDir) -> Result<(), StorageError> {
        let folder = self.name.folder(dir);
        self.files.iter().try_for_each(|expected| {
            let found = Checksum::of(&folder, expected.file.clone()).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => {
                    damaged("it is missing, and `sled` holds the only copy of this node's records")
                }
                _ => error,
            });
            let same = |found| if found == *expected { Ok(()) } else { Err(damaged("its checksum does not match")) };
            found.and_then(same).map_err(|error| StorageError::unreadable(&folder.join(&expected.file), &error))
        })
    }

    pub(super) fn paths(&self, dir: &DataDir) -> impl Iterator<Item = PathBuf> {
        self.files.iter().map(|checksum| self.name.folder(dir).join(&checksum.file))
    }

    /// The size of its keys and values.
    pub(super) fn bytes(&self) -> u64 {
        self.contents.bytes
    }

    /// Whether its files are too large for contents of this size.
    pub(super) fn is_wasteful_for(&self, bytes: u64) -> bool {
        self.files.iter().map(|file| file.length).sum::<u64>() > SIZE_FACTOR_MAX * bytes + EMPTY_BYTES_MAX
    }

    fn closed(dir: &DataDir, name: Name, contents: Contents) -> io::Result<Self> {
        let folder = name.folder(dir);
        let paths = tree(&folder)?;
        let files = paths.iter().filter(|path| !path.is_dir()).filter_map(|path| path.strip_prefix(&folder).ok());
        let files = files.map(|file| Checksum::of(&folder, file.to_owned())).collect::<io::Result<_>>()?;
        Ok(Self { name, files, contents })
    }
}

impl Checksum {
    fn of(folder: &Path, file: PathBuf) -> io::Result<Self> {
        let mut source = File::open(folder.join(&file))?;
        let (mut hasher, mut length, mut chunk) = (crc32fast::Hasher::new(), 0, vec![0; 256 * 1024]);
        while let read @ 1.. = source.read(&mut chunk)? {
            hasher.update(&chunk[..read]);
            length += read as u64;
        }
        Ok(Self { file, length, crc32: hasher.finalize() })
    }
}

/// Deletes all databases but these.
pub(super) fn remove_others(dir: &DataDir, kept: &[Name]) -> io::Result<()> {
    // 0.2.0 trusts a database of its own by this file.
    remove_durably(&dir.path.join("sled.clean"))?;
    // Somebody may have deleted it under the running node, which still has all records.
    if !dir.path.join(FOLDER).exists() {
        create_folder_durably(&dir.path.join(FOLDER))?;
    }
    for entry in fs::read_dir(dir.path.join(FOLDER))? {
        let path = entry?.path();
        if path.is_dir() && !kept.iter().any(|name| name.folder(dir) == path) {
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

/// Lists a file, or a directory and all that is in it.
fn tree(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            paths.extend(tree(&entry?.path())?);
        }
    }
    paths.push(path.to_owned());
    Ok(paths)
}
