//! Writes a room's last snapshot before a stop, on a link that may be too slow for the timeout of a call.

use std::{pin::pin, time::Duration};

use tokio::{
    sync::SemaphorePermit,
    time::{Instant, sleep},
};

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, RawSnapshot, retry},
    model::RoomUpdate,
    room::{Environment, RoomCore},
};

const POLL: Duration = Duration::from_millis(100);

/// Writes in this snapshot's turn. A retry needs a new turn, since one Redis master may refuse writes while others work.
pub(super) async fn write_paced(
    env: &Environment,
    core: &RoomCore,
    snapshot: &RawSnapshot,
    write: impl Future<Output = AdapterResult<()>>,
) -> AdapterResult<()> {
    let _writing = core.paced_write.lock().await;
    // A drain must learn of that refusal at once.
    let permit = if env.host.adapter.is_too_large(snapshot) { None } else { wait_for_turn(env, snapshot).await };
    let attempt = async {
        let sent = Instant::now();
        let outcome = write.await;
        env.host.last_saves.adapt(snapshot.content.bytes(), outcome.is_ok().then(|| sent.elapsed()));
        match outcome {
            // Sending it again at once would slow the link down further.
            Err(AdapterError::Timeout(_)) if arrives_late(env, core, snapshot.version).await => Ok(()),
            outcome => outcome,
        }
    };
    env.host.with_permit(permit, &core.room_id, pin!(attempt)).await?;
    core.set_saved(snapshot.version);
    env.host.last_saves.record_progress();
    Ok(())
}

/// Waits for a turn at which the room's shard is not stalled.
async fn wait_for_turn<'a>(env: &'a Environment, snapshot: &RawSnapshot) -> Option<SemaphorePermit<'a>> {
    loop {
        let turn = env.host.last_saves.turn(snapshot.content.bytes()).await;
        if !env.host.adapter.is_room_stalled(&snapshot.room_id).await {
            return turn;
        }
        drop(turn);
        sleep(POLL).await;
        // Only a request finds out that the shard is back.
        let _ = env.host.adapter.room(&snapshot.room_id, Consistency::Local).await;
    }
}

/// Waits until a write that has timed out is stored, or a later write has overtaken it.
async fn arrives_late(env: &Environment, core: &RoomCore, version: u64) -> bool {
    let room = &core.room_epoch();
    let is_stored = |consistency| async move {
        let record = env.host.adapter.room(&room.room_id, consistency).await.ok().flatten();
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
        _ = retry(|| env.host.adapter.update_room(room, RoomUpdate::default())) => is_stored(Consistency::Linearizable).await,
    }
}
