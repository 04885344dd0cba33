//! In-process room managers, each with its own Redis adapter, for running many servers cheaply.

use std::sync::Arc;

use roomraft::{
    model::{Metadata, PlayerId, RoomId, RoomType, SeatId},
    redis::{RedisAdapter, RedisOptions},
    room::{
        Connection, DistributedRoomManager, JoinError, JoinOutcome, JoinRequest, JoinTarget, ManagerOptions, RelayRoom,
        RoomConfig,
    },
};
use serde_json::Value;

/// A seat that is held on another server.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Held {
    pub server: usize,
    room_id: RoomId,
    seat_id: Option<SeatId>,
}

/// Starts the server `s{number}`, with rooms of four seats.
pub async fn start_manager(
    number: usize,
    redis: RedisOptions,
    options: ManagerOptions,
    room_types: &[&str],
) -> DistributedRoomManager {
    let server_id = format!("s{number}").parse().expect("a valid id");
    let options = ManagerOptions { server_id, ..options };
    let manager = DistributedRoomManager::new(Arc::new(RedisAdapter::new(redis)), options);
    for room_type in room_types {
        manager.define(room_type, RoomConfig::new().max_players(4), RelayRoom::default).expect("a valid type");
    }
    manager.start().await.expect("registered");
    manager
}

/// Joins a new player to a room and keeps the player connected. The player takes the seat `held` if given, and
/// otherwise joins any room of `room_type`. If the player is redirected, returns the seat reserved on the other server.
pub async fn join(
    manager: &DistributedRoomManager,
    room_type: &str,
    held: Option<Held>,
) -> Result<Option<Held>, JoinError> {
    let room_type = RoomType::new(room_type).expect("a valid type");
    let (target, reservation) = match held {
        Some(held) => (JoinTarget::Room(held.room_id), held.seat_id),
        None => (JoinTarget::Type { room_type, options: Value::Null, metadata: Metadata::default() }, None),
    };
    let player_id = PlayerId::new(format!("p{}", rand::random::<u64>())).expect("a valid id");
    let (connection, mut queue) = Connection::new(64);
    match manager.join(JoinRequest { reservation, ..JoinRequest::new(target, player_id, connection) }).await? {
        JoinOutcome::Joined(_) => {
            tokio::spawn(async move { while queue.recv().await.is_some() {} });
            Ok(None)
        }
        JoinOutcome::Redirect(redirect) => {
            let server = redirect.server_id.expect("an owner").as_str()[1..].parse().expect("a server's number");
            Ok(Some(Held { server, room_id: redirect.room_id, seat_id: redirect.reservation }))
        }
    }
}

/// Creates a room on this server and saves it.
pub async fn saved_room(manager: &DistributedRoomManager, room_type: &str) -> RoomId {
    let room = manager.create(&RoomType::new(room_type).expect("a valid type"), Value::Null).await.expect("capacity");
    manager.save_snapshot(room.id()).await.expect("saved");
    room.id().clone()
}
