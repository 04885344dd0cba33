//! Finds the seats that a queue's previous owner reserved for players who have not joined yet.
//!
//! Only the registry knows these seats, so no server can report them.

use super::matches::Seat;
use crate::{
    adapter::{AdapterResult, Consistency},
    matchmaking::queue::DefinedQueue,
    model::{PlayerId, RoomQuery, RoomRegistration},
    util::task::try_join_all,
};

/// How many rooms are read at the same time.
const READS_MAX: usize = 64;

pub(super) async fn held_seats(queue: &DefinedQueue) -> AdapterResult<Vec<(PlayerId, Seat)>> {
    let query = RoomQuery { room_type: queue.match_type.private(), ..RoomQuery::default() };
    let mut rooms = queue.manager.adapter().rooms(&query, Consistency::Linearizable).await?;
    rooms.retain(|room| room.seat_count > room.player_count && room.metadata.queue() == Some(&queue.name));
    let mut held = Vec::new();
    for rooms in rooms.chunks(READS_MAX) {
        held.extend(try_join_all(rooms.iter().map(|room| held_in(queue, room))).await?.into_iter().flatten());
    }
    Ok(held)
}

async fn held_in(queue: &DefinedQueue, room: &RoomRegistration) -> AdapterResult<Vec<(PlayerId, Seat)>> {
    // If the room has no owner, use this server's id as a placeholder. The first report from the room's next owner
    // replaces the placeholder.
    let server_id = room.server_id.as_ref().unwrap_or(&queue.manager.options().server_id);
    let seat = |seat_id| Seat { server_id: server_id.clone(), room_id: room.room_id.clone(), seat_id };
    let held = queue.manager.adapter().held_seats(&room.room_id).await?.into_iter();
    Ok(held.filter(|(_, seat_id)| seat_id.team().is_some()).map(|(player_id, id)| (player_id, seat(id))).collect())
}
