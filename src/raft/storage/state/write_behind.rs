//! Writes the state machine's changes to sled, some time after they were applied.
//!
//! Changes are collected for `PAUSE` and written as one batch. Writing each entry separately would compete with the log
//! for the disk. A running node reads only from memory. So a database that is bloated, fails or takes the last space on
//! the disk is deleted, and a new one is filled from memory.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::sleep;

use super::{
    shared_registry::{SharedRegistry, Unwritten},
    store::Store,
    store_folder,
    view::StateView,
};
use crate::raft::storage::data_dir::RESERVE_BYTES;

/// How long changes are batched before a write.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);
/// An estimate of the disk space that a room takes in sled.
const BYTES_PER_ROOM: u64 = 1024;
/// How many items are filled in between two checks for a stop or a full disk.
const ITEMS_PER_CHECK: usize = 20_000;
/// The pause at each check. Nothing waits for a fill, and it follows a start or a transfer, when the node is busy.
const FILL_PAUSE: Duration = Duration::from_secs(1);

/// Keeps sled up to date. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct WriteBehind {
    shared: SharedRegistry,
    /// `None` while there is no complete database.
    store: Arc<Mutex<Option<Store>>>,
}

impl WriteBehind {
    pub(in crate::raft) fn new(shared: SharedRegistry, store: Option<Store>) -> Self {
        Self { shared, store: Arc::new(Mutex::new(store)) }
    }

    /// Runs until it is aborted.
    pub(in crate::raft) async fn run(self) {
        let mut has_failed = false;
        loop {
            sleep(if has_failed { PAUSE_AFTER_FAILURE } else { PAUSE }).await;
            let own = self.clone();
            let written = self.shared.dir.write(move || own.write().map(drop)).await;
            match &written {
                Ok(()) => self.shared.wakeups.store.notified().await,
                Err(_) if has_failed => {}
                Err(error) => tracing::warn!(%error, "sled cannot be written: it is deleted, and rebuilt later"),
            }
            has_failed = written.is_err();
        }
    }

    /// Makes packs and sled durable, and marks the shutdown as clean. No other write may run. Blocks on I/O.
    pub(in crate::raft) fn close(&self) -> io::Result<()> {
        let SharedRegistry { dir, packs, .. } = &self.shared;
        packs.write_queued()?;
        packs.sync()?;
        self.shared.note_moved();
        let written = self.write().inspect_err(|error| tracing::info!(%error, "sled is rebuilt at the next start"));
        let store = self.store.lock().take();
        let Ok(state) = written else { return Ok(()) };
        let Some(store) = store else { return Ok(()) };
        store_folder::close(&dir.path, store, &state)
    }

    /// Returns the state that was written.
    fn write(&self) -> io::Result<StateView> {
        let mut store = self.store.lock();
        let (unwritten, state) = self.shared.take_unwritten();
        let former = store.take();
        // sled may panic on a full or broken disk.
        let written = catch_unwind(AssertUnwindSafe(|| self.update(former, &unwritten, &state)));
        let written = written.unwrap_or_else(|_| Err(io::Error::other("sled panicked")));
        *store = Some(written.inspect_err(|_| drop(store_folder::clear(&self.shared.dir.path)))?);
        Ok(state)
    }

    fn update(&self, former: Option<Store>, unwritten: &Unwritten, state: &StateView) -> io::Result<Store> {
        self.shared.dir.require_free(self.reserve())?;
        if let Some(mut store) = former.filter(|_| !unwritten.is_everything) {
            write_changes(&mut store, unwritten, state)?;
            if !store.is_wasteful()? {
                return Ok(store);
            }
            tracing::info!("sled is rewritten, to free disk space");
        }
        self.fill(state)
    }

    /// Returns the free space that sled leaves to the log and the next checkpoint.
    fn reserve(&self) -> u64 {
        RESERVE_BYTES + self.shared.snapshots.status().current.map_or(0, |file| file.bytes)
    }

    fn fill(&self, state: &StateView) -> io::Result<Store> {
        let dir = &self.shared.dir;
        store_folder::clear(&dir.path)?;
        dir.require_free(self.reserve() + RESERVE_BYTES + state.registry.room_count() as u64 * BYTES_PER_ROOM)?;
        let mut store = store_folder::create(&dir.path)?;
        let mut items = 0_usize;
        let mut check = || {
            items += 1;
            if !items.is_multiple_of(ITEMS_PER_CHECK) {
                return Ok(());
            }
            dir.check_open()?;
            std::thread::sleep(FILL_PAUSE);
            dir.require_free(self.reserve())
        };
        for room in state.rooms.iter() {
            check().and_then(|()| store.set_location(room.index, room.location()))?;
        }
        for record in state.registry.records() {
            check().and_then(|()| store.set_record(record.kind, &record.key, Some(&record.value)))?;
        }
        store.set_applied(&state.applied)?;
        store.note_filled()?;
        Ok(store)
    }
}

fn write_changes(store: &mut Store, unwritten: &Unwritten, state: &StateView) -> io::Result<()> {
    let header = state.registry.header();
    store.set_record(header.kind, &header.key, Some(&header.value))?;
    for (kind, key, value) in unwritten.records.iter().filter_map(|change| state.registry.record(change)) {
        store.set_record(kind, &key, value.as_deref())?;
    }
    for id in &unwritten.private {
        let value = state.registry.private_record(id).map(|record| record.value);
        store.set_record(header.kind, id.as_bytes(), value.as_deref())?;
    }
    for index in &unwritten.locations {
        store.set_location(*index, state.rooms.get(*index).and_then(|room| room.location()))?;
    }
    store.set_applied(&state.applied)
}
