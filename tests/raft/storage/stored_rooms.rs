//! A storage with many rooms. It works on the test's thread, so that a copy of its directory shows a single moment.

use std::path::Path;

use openraft::storage::RaftLogStorage;
use roomraft::{
    adapter::EventHub,
    internals::{Entry, EntryPayload, Storage, do_everything_here},
    model::Metadata,
    registry::{Format, Operation},
};
use tempfile::TempDir;

use super::helpers::{append_entries, commit, install, log_id, open, run, save_snapshot, start};
use crate::{
    files::{copy, size},
    rooms::{Rooms, batch},
    time::idle,
};

const OPERATIONS_PER_ENTRY: usize = 4;

pub(crate) struct StoredRooms {
    pub(crate) storage: Storage,
    pub(crate) rooms: Rooms,
    folder: TempDir,
    last_index: u64,
}

impl StoredRooms {
    pub(crate) async fn new(format: Format, count: usize, metadata: Metadata) -> Self {
        do_everything_here();
        let (folder, (rooms, operations)) = (TempDir::new().expect("a folder"), Rooms::new(format, count, metadata));
        let mut this = Self { storage: started(folder.path()).await, rooms, folder, last_index: 0 };
        run(&this.storage, 0, 0).await;
        this.apply(|_| operations).await;
        this
    }

    /// Saves `count` rooms of `size` bytes, and makes a checkpoint.
    pub(crate) async fn saved(count: usize, size: usize) -> Self {
        let mut this = Self::new(Format::NEWEST, count, Metadata::default()).await;
        this.apply(|rooms| rooms.save_all(size)).await;
        this.checkpoint().await;
        this
    }

    /// Appends, commits and applies the operations that `build` returns.
    pub(crate) async fn apply(&mut self, build: impl FnOnce(&mut Rooms) -> Vec<Operation>) {
        let (operations, first) = (build(&mut self.rooms), self.last_index + 1);
        let entry = |(index, chunk)| Entry { log_id: log_id(index), payload: EntryPayload::Normal(batch(chunk)) };
        append_entries(&self.storage, (first..).zip(operations.chunks(OPERATIONS_PER_ENTRY)).map(entry).collect())
            .await;
        self.last_index += operations.len().div_ceil(OPERATIONS_PER_ENTRY) as u64;
        commit(&self.storage, first, self.last_index).await;
    }

    /// Makes a Raft snapshot, and purges the whole log.
    pub(crate) async fn checkpoint(&self) {
        save_snapshot(&self.storage).await;
        self.storage.log().purge(log_id(self.last_index)).await.expect("purged");
    }

    /// Alternates checkpoints and compaction until the packs keep their size, and returns that size.
    pub(crate) async fn settle(&self) -> u64 {
        for _ in 0..20 {
            let before = self.size("packs");
            self.checkpoint().await;
            idle().await;
            if self.size("packs") == before {
                return before;
            }
        }
        panic!("compaction does not end");
    }

    /// Stops cleanly, calls `meanwhile` with the data directory, and starts again.
    pub(crate) async fn restarted(self, meanwhile: impl FnOnce(&Path)) -> Self {
        self.storage.close().await.expect("closed");
        meanwhile(self.folder.path());
        Self { storage: started(self.folder.path()).await, ..self }
    }

    /// Like [`restarted`](Self::restarted), with a crash.
    pub(crate) async fn crashed(self, meanwhile: impl FnOnce(&Path)) -> Self {
        let folder = TempDir::new().expect("a folder");
        copy(self.folder.path(), folder.path());
        meanwhile(folder.path());
        let storage = started(folder.path()).await;
        // A crash may lose the commit index.
        let next = storage.registry().last_applied().map_or(0, |log_id| log_id.index + 1);
        if next <= self.last_index {
            commit(&storage, next, self.last_index).await;
        }
        Self { storage, folder, ..self }
    }

    pub(crate) async fn assert_saved(&self) {
        assert_holds(&self.storage, &self.rooms).await;
    }

    /// Returns the size of a subdirectory in bytes.
    pub(crate) fn size(&self, name: &str) -> u64 {
        size(&self.folder.path().join(name))
    }
}

/// Asserts that a new node holds `rooms` after it has installed a full snapshot.
pub(crate) async fn assert_snapshot_holds(snapshot: &[u8], rooms: &Rooms) {
    let folder = TempDir::new().expect("a folder");
    let storage = open(folder.path()).await.expect("opened");
    install(&storage, snapshot).await;
    assert_holds(&storage, rooms).await;
}

async fn assert_holds(storage: &Storage, rooms: &Rooms) {
    rooms.assert_loaded(async |room_id| storage.registry().load_snapshot(room_id).await).await;
}

/// Uses small log files, so that a purge deletes nearly all entries from the disk.
async fn started(folder: &Path) -> Storage {
    let storage = Storage::open_with_log_files_of(folder, EventHub::default(), 512 * 1024).await.expect("opened");
    start(&storage).await;
    storage
}
