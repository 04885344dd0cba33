//! Sends players their room's new location after this server has lost the room without a migration.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    adapter::Consistency,
    connection::Connection,
    model::{PlayerId, RoomEpoch, RoomRegistration},
    room::{
        Ending, Player,
        core::RoomCore,
        environment::Environment,
        output::packets::{left_message, redirect_message},
    },
    util::task::spawn,
};

/// How long to wait until the room has a new owner.
const OWNER_WAIT: Duration = Duration::from_secs(10);
/// Time between two reads of the room's record.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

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
