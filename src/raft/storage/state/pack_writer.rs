//! Writes new room snapshots to the packs, and compacts the packs.

use std::{io, sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use super::shared_registry::SharedRegistry;
use crate::raft::storage::packs;

/// How long room snapshots are collected before a write.
const PAUSE: Duration = Duration::from_millis(250);
/// The longest time between two rounds. Packs also become unused when a backup ends, and old as time passes.
const IDLE_MAX: Duration = Duration::from_secs(2);
/// Unwritten bytes above which the state machine waits for the disk, as when it replays the log.
const BACKLOG_BYTES: u64 = 16 * 1024 * 1024;
/// Unwritten bytes above which a failing disk stops the node, before memory runs out.
const BACKLOG_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Runs until it is aborted.
pub(in crate::raft) async fn run(shared: SharedRegistry) {
    let mut has_more = false;
    let mut has_failed = false;
    loop {
        if !has_more {
            let _ = timeout(IDLE_MAX, shared.pack_work.notified()).await;
            sleep(PAUSE).await;
        }
        let own = shared.clone();
        let result = shared.dir.write(move || round(&own)).await;
        if let Err(error) = &result
            && !has_failed
        {
            tracing::warn!(%error, "the packs cannot be written: new room snapshots stay in memory and in the log");
        }
        has_failed = result.is_err();
        has_more = result.unwrap_or_default();
    }
}

/// Returns whether there is more to compact.
fn round(shared: &SharedRegistry) -> io::Result<bool> {
    shared.packs.remove_unused();
    shared.dir.measure();
    shared.packs.write_queued()?;
    shared.packs.compact(shared.pack_usage())
}

/// Writes the waiting room snapshots now if they take too much memory.
pub(super) async fn limit_backlog(shared: &SharedRegistry) -> io::Result<()> {
    let backlog = shared.packs.queued_bytes();
    if backlog <= BACKLOG_BYTES {
        return Ok(());
    }
    let packs = Arc::clone(&shared.packs);
    match shared.dir.write(move || packs.write_queued()).await {
        Err(error) if backlog > BACKLOG_BYTES_MAX => {
            shared.dir.fail_writing(packs::FOLDER, &error);
            Err(error)
        }
        _ => Ok(()),
    }
}
