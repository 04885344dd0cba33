//! Translates client requests to adapter calls, and adapter results to answers.

use std::time::Duration;

use roomraft::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter},
    model::{
        LockToken, PlayerId, RoomEpoch, RoomRegistration, RoomSnapshot, RoomType, SeatConfirmation, SeatId,
        SeatRelease, SeatRequest, SeatTarget, TokenHash,
    },
    raft::RaftAdapter,
    registry::Rejection,
};
use serde_json::{Value, json};

use crate::{
    history::{Answer, Call, Object, Request},
    process::{LONG, Registered},
};

/// Placeholder session token for all players.
const TOKEN: TokenHash = TokenHash([7; 32]);

/// Runs a call on this node. Returns `None` if the outcome is unknown.
pub async fn answer_to(call: &Call, adapter: &RaftAdapter, registered: &Registered) -> Option<Answer> {
    let result = match call.object {
        Object::Lock(number) => use_lock(adapter, &format!("lock-{number}"), &call.request).await,
        Object::Snapshot(room) => use_snapshot(adapter, &registered.rooms[room as usize], call).await,
        Object::Seats(room) => use_seats(adapter, registered, &registered.rooms[room as usize], &call.request).await,
    };
    match result {
        Ok(answer) => Some(answer),
        Err(AdapterError::Timeout(_)) => None,
        Err(error @ (AdapterError::Unavailable(_) | AdapterError::Disconnected)) => {
            Some(Answer::Failed(error.to_string()))
        }
        Err(AdapterError::Rejected(Rejection::SnapshotOutdated { kept, .. })) => Some(Answer::Outdated { kept }),
        Err(AdapterError::Rejected(Rejection::RoomFull(_))) => Some(Answer::Full),
        Err(AdapterError::Rejected(Rejection::SeatUnknown(_))) => Some(Answer::NoSeat),
        Err(error) => Some(Answer::Refused(error.to_string())),
    }
}

async fn use_lock(adapter: &RaftAdapter, key: &str, request: &Request) -> AdapterResult<Answer> {
    let is_held = |is_held| if is_held { Answer::Done } else { Answer::NotHeld };
    match request {
        Request::Acquire { ttl_ms } => {
            let token = adapter.acquire_lock(key, Duration::from_millis(*ttl_ms)).await?;
            Ok(token.map_or(Answer::Held, |token| Answer::Acquired { token: token.0 }))
        }
        Request::Extend { token, ttl_ms } => {
            adapter.extend_lock(key, LockToken(*token), Duration::from_millis(*ttl_ms)).await.map(is_held)
        }
        Request::Release { token } => adapter.release_lock(key, LockToken(*token)).await.map(is_held),
        other => panic!("a lock cannot {other:?}"),
    }
}

async fn use_snapshot(adapter: &RaftAdapter, room: &RoomEpoch, call: &Call) -> AdapterResult<Answer> {
    match &call.request {
        Request::Save { version } => {
            let snapshot = RoomSnapshot {
                room_id: room.room_id.clone(),
                room_type: RoomType::new("arena")?,
                state: content(call.number),
                players: Vec::new(),
                was_joined: false,
                version: *version,
                timestamp: 0,
            };
            adapter.save_snapshot(room.epoch, &snapshot).await.map(|()| Answer::Done)
        }
        Request::Load => {
            let Some(snapshot) = adapter.load_snapshot(&room.room_id).await? else { return Ok(Answer::Loaded(None)) };
            let call = snapshot.state["call"].as_u64().and_then(|call| u32::try_from(call).ok());
            match call.filter(|call| snapshot.state == content(*call)) {
                Some(call) => Ok(Answer::Loaded(Some((snapshot.version, call)))),
                None => Ok(Answer::Refused(format!("a snapshot that nobody saved: {snapshot:?}"))),
            }
        }
        Request::Delete => adapter.delete_snapshot(room).await.map(|()| Answer::Done),
        other => panic!("a snapshot cannot {other:?}"),
    }
}

/// The snapshot content for a call, up to 16 KiB.
fn content(call: u32) -> Value {
    json!({ "call": call, "text": "saved ".repeat((call as usize * 7919) % 2700) })
}

async fn use_seats(
    adapter: &RaftAdapter,
    registered: &Registered,
    room: &RoomEpoch,
    request: &Request,
) -> AdapterResult<Answer> {
    let counts = |room: &RoomRegistration| Answer::Seats { taken: room.seat_count, joined: room.player_count };
    match request {
        Request::Reserve { seat, joined } => {
            let caller = if *joined { registered.owner.clone() } else { registered.other.clone() };
            let request = SeatRequest {
                seat_id: seat_id(room, *seat),
                player_id: PlayerId::new(format!("player-{seat}"))?,
                target: SeatTarget::Room(room.room_id.clone()),
                caller,
                token: TOKEN,
                hold_ms: u64::try_from(LONG.as_millis()).expect("five minutes"),
                address_hash: 0,
            };
            adapter.reserve_seat(request).await.map(|grant| counts(&grant.room))
        }
        Request::Join { seat } => {
            let confirmation = SeatConfirmation { room: room.clone(), seat_id: seat_id(room, *seat), token: TOKEN };
            adapter.confirm_seat(confirmation).await.map(|grant| counts(&grant.room))
        }
        Request::Leave { seat } => {
            let release = SeatRelease { room_id: room.room_id.clone(), seat_id: seat_id(room, *seat), away_ms: 0 };
            adapter.release_seats(&registered.owner, vec![release]).await.map(|()| Answer::Done)
        }
        Request::Count => {
            let found = adapter.room(&room.room_id, Consistency::Linearizable).await?;
            Ok(found.map_or_else(|| Answer::Refused("there is no such room".to_owned()), |room| counts(&room)))
        }
        other => panic!("seats cannot {other:?}"),
    }
}

/// Derives a seat id from the room's epoch and the seat number, because seat ids must be unique across rooms.
fn seat_id(room: &RoomEpoch, seat: u32) -> SeatId {
    SeatId(u128::from(room.epoch.0) << 32 | u128::from(seat))
}
