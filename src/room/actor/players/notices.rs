//! Tells a room's clients that it stops for them, and where a lost room goes on.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::Instant;

use crate::{
    adapter::Consistency,
    model::{PlayerId, RoomEpoch, RoomRegistration},
    protocol::message::SAVED,
    room::{
        Connection, Ended, Ending, Environment, Outgoing, Player, RoomCore, left_message,
        output::packets::redirect_message,
    },
    util::task::spawn,
};

/// How long to wait until the room has a new owner.
const OWNER_WAIT: Duration = Duration::from_secs(10);
/// Time between two reads of the room's record.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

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

/// A player that is still connected here.
struct ConnectedPlayer {
    player_id: PlayerId,
    connection: Connection,
    session_token: String,
}

/// A lost room's location according to the registry.
enum RoomLocation {
    Owned(Box<RoomRegistration>),
    /// The new owner is not known yet.
    Unknown,
    Gone,
}

/// Spawns a task that sends players the room's new location once it is known. The task outlives the room.
pub(crate) fn notify_players_of_loss(env: &Arc<Environment>, core: &RoomCore, reason: &str) {
    let connected = |player: Player| {
        let (connection, session_token) = player.connection().zip(player.session_token())?;
        (!connection.gateway_reconnects()).then_some(ConnectedPlayer {
            player_id: player.id().clone(),
            connection,
            session_token,
        })
    };
    let players: Vec<ConnectedPlayer> = core.players().into_iter().filter_map(connected).collect();
    if !players.is_empty() {
        let env = Arc::clone(env);
        let lost = core.room_epoch();
        let reason = reason.to_owned();
        spawn(async move { notify_players(&env, &lost, &reason, &players).await });
    }
}

async fn notify_players(env: &Environment, lost: &RoomEpoch, reason: &str, players: &[ConnectedPlayer]) {
    let deadline = Instant::now() + OWNER_WAIT;
    let mut found = locate_room(env, lost).await;
    while matches!(found, RoomLocation::Unknown) && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
        found = locate_room(env, lost).await;
    }
    let is_elsewhere = |ConnectedPlayer { player_id, connection, .. }: &ConnectedPlayer| {
        let rooms = env.sessions.rooms(player_id);
        rooms.iter().filter_map(|room| room.player(player_id)).any(|player| player.is_on(connection.id()))
    };
    for player in players.iter().filter(|player| !is_elsewhere(player)) {
        let message = match &found {
            RoomLocation::Owned(owner) => redirect_message(owner, player.session_token.clone()),
            RoomLocation::Unknown => left_message(&lost.room_id, reason, true),
            RoomLocation::Gone => match Ending::find(&*env.host.adapter, &player.session_token).await {
                Ok(Some(ending)) => {
                    ending.send_to(&player.connection);
                    continue;
                }
                found => left_message(&lost.room_id, reason, found.is_err()),
            },
        };
        player.connection.send(message);
    }
}

async fn locate_room(env: &Environment, lost: &RoomEpoch) -> RoomLocation {
    match env.host.adapter.room(&lost.room_id, Consistency::Linearizable).await {
        Ok(Some(room)) if room.server_id.is_some() && room.epoch > lost.epoch => RoomLocation::Owned(Box::new(room)),
        Ok(None) => RoomLocation::Gone,
        Ok(Some(_)) | Err(_) => RoomLocation::Unknown,
    }
}
