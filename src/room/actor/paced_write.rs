//! Writes a room's last snapshot before a stop, on a link that may be too slow for the timeout of a call.

use std::time::Duration;

use tokio::time::sleep;

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, RawSnapshot, retry},
    model::RoomUpdate,
    room::{core::RoomCore, shared::Shared},
};

const POLL: Duration = Duration::from_millis(100);

/// Calls `write` in this snapshot's turn, and repeats it while its error is temporary.
pub(super) async fn write_paced<F: Future<Output = AdapterResult<()>>>(
    shared: &Shared,
    core: &RoomCore,
    snapshot: &RawSnapshot,
    write: impl Fn() -> F,
) -> AdapterResult<()> {
    let _turn = shared.last_saves.turn(snapshot.content.bytes()).await;
    let attempt = || async {
        match write().await {
            // Sending it again at once would slow the link down further.
            Err(AdapterError::Timeout(_)) if arrives_late(shared, core, snapshot.version).await => Ok(()),
            outcome => outcome,
        }
    };
    retry(attempt).await?;
    core.set_saved(snapshot.version);
    shared.last_saves.record_progress();
    Ok(())
}

/// Waits until a write that has timed out is stored, or a later write has overtaken it.
async fn arrives_late(shared: &Shared, core: &RoomCore, version: u64) -> bool {
    let room = &core.room_epoch();
    let is_stored = |consistency| async move {
        let record = shared.adapter.room(&room.room_id, consistency).await.ok().flatten();
        record.is_some_and(|record| record.epoch == room.epoch && record.snapshot_version == Some(version))
    };
    let stored = async {
        while !is_stored(Consistency::Local).await {
            sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        () = stored => true,
        _ = retry(|| shared.adapter.update_room(room, RoomUpdate::default())) => is_stored(Consistency::Linearizable).await,
    }
}
