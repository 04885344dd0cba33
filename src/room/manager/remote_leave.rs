//! Frees a player's seat on whichever server has it. The registry has no index of players, so all servers are asked.

use std::{sync::Arc, time::Duration};

use serde_json::json;

use super::{DistributedRoomManager, local_server::LocalServer, operators::wait_for};
use crate::{
    adapter::{AdapterResult, Freshness},
    model::{EventKind, EventPayload, PlayerId},
    room::{Connection, actor::Leaver},
    util::task::spawn,
};

/// Event kind of the request to free a seat.
pub(super) const LEAVE: &str = "roomraft:leave";
/// Event kind of the reply that confirms that a player's seat was freed.
const LEFT: &str = "roomraft:left";
/// How long to wait for another server to confirm that it freed a player's seat. No server replies if the player has no
/// seat.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

impl DistributedRoomManager {
    /// Removes a player from its room on another server, if any.
    pub(crate) async fn leave_elsewhere(&self, player_id: &PlayerId) -> AdapterResult<()> {
        let adapter = self.adapter().as_ref();
        let servers = adapter.server_list(Freshness::Cached).await?;
        if servers.iter().all(|server| server.server_id == self.options().server_id) {
            return Ok(());
        }
        let mut events = adapter.own_events(None).await?;
        let request = EventPayload::Json(json!({ "playerId": player_id, "request": rand::random::<u32>() }));
        self.parts.local.publish(LEAVE, request.clone()).await?;
        let left = EventKind::from_name(LEFT);
        wait_for(&mut events, RESPONSE_TIMEOUT, |event| (event.kind == left && event.payload == request).then_some(()))
            .await;
        Ok(())
    }
}

/// Handles another server's request to free a player's seat.
pub(super) fn carry_out(local: &Arc<LocalServer>, request: &EventPayload) {
    let EventPayload::Json(fields) = request else { return };
    let Some(Ok(player_id)) = fields["playerId"].as_str().map(PlayerId::new) else { return };
    let Some(room) = local.shared.sessions.room(&player_id) else { return };
    let (local, request) = (Arc::clone(local), request.clone());
    spawn(async move {
        // A connection that asks to leave is not sent `$left`. Make the request from a dummy connection, so that the
        // player's real connection does receive `$left`.
        let (caller, _) = Connection::new(1);
        room.remove_player_and_wait(&player_id, Leaver::Newcomer(caller.id()), "left").await;
        local.shared.seat_releases.flush().await;
        if let Err(error) = local.publish(LEFT, request).await {
            tracing::debug!(%error, "a freed seat could not be reported");
        }
    });
}
