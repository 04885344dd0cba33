//! Frees a player's seat on whichever server has it. The registry has no index of players, so all servers are asked.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;

use super::{DistributedRoomManager, local_server::LocalServer};
use crate::{
    adapter::{AdapterResult, Freshness},
    model::PlayerId,
    room::{
        Connection,
        actor::Leaver,
        peers::{LeaveRequest, PeerMessage, Subject},
    },
    util::task::spawn,
};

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
        let peers = &self.parts.local.shared.peers;
        let request = LeaveRequest { player_id: player_id.clone(), request: rand::random() };
        let (mut replies, _awaiting) = peers.replies(Subject::Leave(request.clone()));
        peers.send(None, &PeerMessage::Leave(request)).await?;
        let _ = timeout(RESPONSE_TIMEOUT, replies.recv()).await;
        Ok(())
    }
}

/// Handles another server's request to free a player's seat.
pub(super) fn carry_out(local: &Arc<LocalServer>, request: LeaveRequest) {
    let Some(room) = local.shared.sessions.room(&request.player_id) else { return };
    let local = Arc::clone(local);
    spawn(async move {
        // A connection that asks to leave is not sent `$left`. Make the request from a dummy connection, so that the
        // player's real connection does receive `$left`.
        let (caller, _) = Connection::new(1);
        room.remove_player_and_wait(&request.player_id, Leaver::Newcomer(caller.id()), "left").await;
        local.shared.seat_releases.flush().await;
        if let Err(error) = local.shared.peers.send(None, &PeerMessage::Left(request)).await {
            tracing::debug!(%error, "a freed seat could not be reported");
        }
    });
}
