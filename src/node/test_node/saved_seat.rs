//! Lets a player of an imported room return, as it would after an update of the game.

use std::error::Error;

use crate::{
    adapter::Consistency,
    manager::DistributedRoomManager,
    model::{PlayerId, RoomId, RoomUpdate, SeatConfirmation, SeatRequest, SeatTarget},
    room::SessionToken,
};

/// Registers the seat that the room keeps for this player, and returns its token. A file has neither.
///
/// Returns `None` if the room does not wait for this player, or if the registry has its seat already.
pub(super) async fn register(
    manager: &DistributedRoomManager,
    room_id: &RoomId,
    player_id: PlayerId,
) -> Result<Option<String>, Box<dyn Error>> {
    let adapter = manager.adapter();
    let Some(player) = manager.room(room_id).and_then(|room| room.player(&player_id)) else { return Ok(None) };
    if adapter.players(room_id).await?.contains(&player_id) {
        return Ok(None);
    }
    let record = adapter.room(room_id, Consistency::Linearizable).await?.ok_or("the room has ended")?;
    let token = SessionToken::random(player.seat_id());
    let request = SeatRequest {
        seat_id: player.seat_id(),
        player_id,
        target: SeatTarget::Room(room_id.clone()),
        caller: manager.server_epoch().ok_or("the node has stopped")?,
        token: token.hash(),
        hold_ms: 1000,
        address_hash: 0,
    };
    let room = record.room_epoch();
    let lock = |is_locked| RoomUpdate { is_locked: Some(is_locked), ..RoomUpdate::default() };
    adapter.update_room(&room, lock(false)).await?;
    let granted = adapter.reserve_seat(request).await;
    adapter.update_room(&room, lock(record.is_locked)).await?;
    granted?;
    // The seat of a queue's match begins as held.
    adapter.confirm_seat(SeatConfirmation { room, seat_id: player.seat_id(), token: token.hash() }).await?;
    Ok(Some(token.text(room_id)))
}
