//! Tells a room's clients that it stops for them.

use serde_json::json;

use crate::{
    connection::Outgoing,
    model::PlayerId,
    protocol::message::SAVED,
    room::{
        Player,
        core::{Ended, RoomCore},
        output::packets::left_message,
    },
};

pub(crate) fn tell_players(core: &RoomCore, reason: &str, can_reconnect: bool) {
    let told = left_message(&core.room_id, reason, can_reconnect);
    // Skip players whose gateway reconnects them transparently.
    let players = core.players().into_iter().filter(|player| !(can_reconnect && player.gateway_reconnects()));
    for player in players {
        player.send_outgoing(&told);
    }
    core.outbox.uncork();
}

/// Notifies all clients that the room's final state on this server is saved. The next owner cannot send this
/// notification, because the next owner does not know whether the state changed after the snapshot.
pub(crate) fn tell_of_last_save(core: &RoomCore) {
    let saved = Outgoing::message(SAVED, json!({}));
    for player in core.players().into_iter().chain(core.spectators()) {
        player.send_outgoing(&saved);
    }
}

pub(crate) fn send_to_next_owner(core: &RoomCore, players: &[Player]) {
    let lost = left_message(&core.room_id, "the room has another owner", true);
    for connection in players.iter().filter_map(Player::connection) {
        connection.send(lost.clone());
    }
}

/// Removes the spectators with this id and sends them the reason.
pub(crate) fn kick_spectator(core: &RoomCore, player_id: &PlayerId, reason: &str) {
    let told = left_message(&core.room_id, reason, false);
    for spectator in core.spectators().iter().filter(|spectator| spectator.id() == player_id) {
        spectator.send_outgoing(&told);
        if let Some(connection) = spectator.connection() {
            core.remove_spectator(connection.id());
        }
    }
}

/// Notifies spectators that the room has ended here, unless their gateway reconnects them to the room's next owner.
pub(crate) fn dismiss_spectators(core: &RoomCore, ended: &Ended) {
    let goes_on = ended.goes_on();
    for spectator in core.spectators() {
        let Some(connection) = spectator.connection() else { continue };
        if !(goes_on && connection.gateway_reconnects()) {
            connection.send(left_message(&core.room_id, &ended.to_string(), goes_on));
        }
        core.remove_spectator(connection.id());
    }
}
