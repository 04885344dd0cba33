//! The files in `DATA/packs`.

use std::{
    collections::BTreeMap,
    fs, io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    compaction::PackUsage,
    pack::{OpenPack, Pack},
};
use crate::{raft::storage::files::create_folder_durably, util::private_files::create_file};

const SUFFIX: &str = ".pack";

#[derive(Debug)]
pub(super) struct PackFolder {
    path: PathBuf,
    /// Never locked during I/O, since the Raft thread reads it.
    packs: Mutex<BTreeMap<u64, Arc<Pack>>>,
    last_number: AtomicU64,
}

impl PackFolder {
    /// Lists the packs, without reading them. Blocks on I/O.
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        create_folder_durably(&path)?;
        let mut packs = BTreeMap::new();
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let number = entry.file_name().to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse().ok());
            let Some(number) = number else { continue };
            let metadata = fs::metadata(entry.path())?;
            let age = metadata.modified()?.elapsed().unwrap_or_default();
            packs.insert(number, Arc::new(Pack::existing(number, entry.path(), metadata.len(), age)));
        }
        let last_number = packs.keys().next_back().copied().unwrap_or_default().into();
        Ok(Self { path, packs: packs.into(), last_number })
    }

    /// Returns a pack. A missing file counts as empty, and its number is not used again.
    pub(super) fn get(&self, number: u64) -> Arc<Pack> {
        self.last_number.fetch_max(number, Relaxed);
        let missing = || Arc::new(Pack::existing(number, self.path_of(number), 0, Duration::ZERO));
        Arc::clone(self.packs.lock().entry(number).or_insert_with(missing))
    }

    /// Blocks on I/O.
    pub(super) fn create(&self) -> io::Result<OpenPack> {
        let number = self.last_number.fetch_add(1, Relaxed) + 1;
        let pack = Arc::new(Pack::empty(number, self.path_of(number)));
        let file = create_file(&pack.path)?;
        self.packs.lock().insert(number, Arc::clone(&pack));
        Ok(OpenPack { pack, file })
    }

    pub(super) fn usage(&self) -> Vec<PackUsage> {
        let now = Instant::now();
        self.packs.lock().values().map(|pack| pack.usage(now)).collect()
    }

    /// Deletes the packs that nothing refers to. Blocks on I/O.
    pub(super) fn remove_unused(&self) {
        let unused: Vec<_> = self.packs.lock().extract_if(.., |_, pack| Arc::strong_count(pack) == 1).collect();
        for (_, pack) in unused {
            if let Err(error) = fs::remove_file(&pack.path)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(file = %pack.path.display(), %error, "an unused pack is removed at the next start");
            }
        }
    }

    fn path_of(&self, number: u64) -> PathBuf {
        self.path.join(format!("{number:012}{SUFFIX}"))
    }
}
