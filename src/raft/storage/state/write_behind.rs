//! The task that writes the state machine's changes to the store, some time after they were applied.
//!
//! Changes are collected for `PAUSE` and written as one batch, together with the last applied entry's log id. Writing
//! each entry separately would compete with the log for the disk. A crash loses nothing, because the store is then
//! rebuilt from the newest Raft snapshot and the log.
//!
//! The same task replaces a bloated store with a compact copy, so that no write can happen during the copy.

use std::{io, path::Path, sync::Arc, time::Duration};

use parking_lot::RwLock;
use tokio::{sync::mpsc, time::timeout};

use super::{
    restore::new_store,
    shared_registry::{Core, Order, Unwritten},
    store::StoreBatch,
};
use crate::util::{open_files::shortage, task::spawn, threads};

/// How long changes are batched before a write.
const PAUSE: Duration = Duration::from_millis(250);

/// Starts the writer on the current runtime; it ends on [`Order::Stop`], or when all senders are dropped.
pub(in crate::raft) fn start(core: Arc<RwLock<Core>>, data_dir: &Path) -> mpsc::UnboundedSender<Order> {
    let (orders, inbox) = mpsc::unbounded_channel();
    spawn(run(core, data_dir.into(), inbox));
    orders
}

async fn run(core: Arc<RwLock<Core>>, data_dir: Arc<Path>, mut inbox: mpsc::UnboundedReceiver<Order>) {
    while let Some(order) = inbox.recv().await {
        let stop = match order {
            Order::Stop(done) => Some(done),
            Order::Changed => match timeout(PAUSE, inbox.recv()).await {
                Ok(Some(Order::Stop(done))) => Some(done),
                Ok(_) | Err(_) => None,
            },
        };
        // sled may panic on a full or broken disk; that must stop the node, not only this task.
        let (changed, data_dir) = (Arc::clone(&core), Arc::clone(&data_dir));
        let work = move || {
            write_pending(&changed)?;
            // If file descriptors have run out, retry the compaction after the next write.
            compact(&changed, &data_dir).or_else(|error| shortage(&error.to_string()).map(drop).ok_or(error))
        };
        let written = threads::blocking(move || std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)));
        let written = written.await.map_err(io::Error::other);
        let written = written.and_then(|written| written.unwrap_or_else(|_| Err(io::Error::other("sled panicked"))));
        if let Err(error) = &written {
            tracing::error!(%error, "the state machine's store cannot be written: this node stops");
            core.write().failure = Some(error.to_string());
        }
        if let Some(done) = stop {
            let _ = done.send(());
            return;
        }
    }
}

fn write_pending(core: &RwLock<Core>) -> io::Result<()> {
    let Some(unwritten) = core.write().take_unwritten() else { return Ok(()) };
    write(&unwritten)?;
    core.write().pending.mark_written();
    Ok(())
}

/// Compacts the store by replacing it with a fresh copy, if it wastes too much disk space.
fn compact(core: &RwLock<Core>, data_dir: &Path) -> io::Result<()> {
    let store = Arc::clone(&core.read().store);
    if !store.is_wasteful()? {
        return Ok(());
    }
    let copy = new_store(data_dir)?;
    store.copy_to(&copy)?;
    tracing::info!(bytes = copy.live_bytes(), "copied the state machine's store, to free disk space");
    let mut core = core.write();
    // Discard the copy if a Raft snapshot install has replaced the store in the meantime.
    if Arc::ptr_eq(&core.store, &store) {
        core.replace_store(copy);
    }
    Ok(())
}

fn write(unwritten: &Unwritten) -> io::Result<()> {
    let Unwritten { batch: pending, registry, applied, store } = unwritten;
    let mut batch = StoreBatch::default();
    let header = registry.header();
    batch.put(header.kind, &header.key, &header.value);
    for change in &pending.dirty {
        match registry.record(change) {
            Some((kind, key, Some(value))) => batch.put(kind, &key, &value),
            Some((kind, key, None)) => batch.remove(kind, &key),
            None => {}
        }
    }
    for ((room_id, index), bytes) in &*pending.saved {
        batch.put_room_bytes(room_id, *index, bytes);
    }
    for (room_id, index) in &pending.dropped {
        batch.remove_room_bytes(room_id, *index);
    }
    batch.put_applied(applied)?;
    store.write(batch)
}
