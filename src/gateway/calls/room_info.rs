//! Describes a room on any server: the response to `GetRoomInfo`, and the reason of a refused join.

use std::time::Duration;

use tokio::time::timeout;

use crate::{
    adapter::{AdapterResult, Consistency},
    manager::DistributedRoomManager,
    model::{PlayerId, RoomId, RoomRegistration},
    protocol::{PlayerInfo, RefusalReason, RoomInfo},
};

/// Timeout for reading a room's up-to-date record, which needs a quorum. On timeout, the local copy is used.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Builds the response to `GetRoomInfo`. Returns `None` if the room does not exist.
pub(in crate::gateway) async fn room_info(
    manager: &DistributedRoomManager,
    room_id: &RoomId,
) -> AdapterResult<Option<RoomInfo>> {
    let adapter = manager.adapter();
    let running = manager.room(room_id);
    // A local read may miss a join or a leave that another server has already acknowledged.
    let consistency = if running.is_some() { Consistency::Local } else { Consistency::Linearizable };
    let Some(record) = read(manager, room_id, consistency).await? else { return Ok(None) };
    let mut players: Vec<PlayerId> = match running {
        Some(room) => room.players().iter().map(|player| player.id().clone()).collect(),
        None => adapter.players(room_id).await?,
    };
    players.sort_unstable();
    players.dedup();
    // Take the count from the player list, because the registry's count may be stale.
    let player_count = u32::try_from(players.len()).unwrap_or(u32::MAX);
    let players = Some(players.into_iter().map(|id| PlayerInfo { id }).collect());
    Ok(Some(RoomInfo { player_count, players, ..RoomInfo::from(record) }))
}

/// Reads the room's record to find out why a join was rejected. The join error has no field for the reason.
pub(super) async fn refusal_reason(manager: &DistributedRoomManager, room_id: &RoomId, watches: bool) -> RefusalReason {
    match read(manager, room_id, Consistency::Linearizable).await {
        Ok(Some(record)) if record.is_locked && !watches => RefusalReason::Locked,
        Ok(Some(_)) => RefusalReason::Full,
        Ok(None) | Err(_) => RefusalReason::Unknown,
    }
}

/// What a player reads.
pub(super) fn refusal_sentence(room_id: &RoomId, reason: RefusalReason) -> String {
    match reason {
        RefusalReason::Full => format!("Room {room_id} is full."),
        RefusalReason::Locked => format!("Room {room_id} has already started."),
        _ => format!("There is no room {room_id}."),
    }
}

async fn read(
    manager: &DistributedRoomManager,
    room_id: &RoomId,
    consistency: Consistency,
) -> AdapterResult<Option<RoomRegistration>> {
    let adapter = manager.adapter();
    match timeout(READ_TIMEOUT, adapter.room(room_id, consistency)).await {
        Ok(Ok(record)) => Ok(record),
        _ => match adapter.room(room_id, Consistency::Local).await? {
            None => adapter.room(room_id, Consistency::Linearizable).await,
            record => Ok(record),
        },
    }
}
