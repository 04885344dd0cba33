//! Relays a player who cannot follow a redirect, usually because a server's public address is wrong.
//!
//! To a client, a wrong address looks like a dead server. So the gateway relays only to a server that answers it, and
//! otherwise handles the call as if it had not been asked to.

use metrics::counter;

use super::Caller;
use crate::{
    gateway::config::RedirectPolicy,
    model::{ServerEpoch, ServerStatus},
    protocol::JoinRoomInput,
    relay::RelayHost,
    util::log_limit::log_limited,
};

/// What becomes of a call that accepts an offer to relay.
pub(super) enum Fallback {
    /// The call has no offer that this gateway could keep.
    None,
    /// This server is alive, although the player could not reach it.
    Relay(ServerEpoch),
    /// The gateway cannot reach it either.
    ServerLost,
}

impl Caller {
    /// Asks the server that an offer names. Ends early with its registration, so that a failover is not delayed.
    pub(super) async fn check_offer(&self, offer: Option<ServerEpoch>) -> Fallback {
        let manager = &self.shared.manager;
        let relay = &self.shared.relay;
        // A load balancer may have taken the player to that very server.
        let offer = offer.filter(|server| server.server_id != manager.options().server_id);
        let Some(server) = offer else { return Fallback::None };
        let Some(relay) = relay else { return Fallback::None };
        if self.shared.config.redirect != RedirectPolicy::Auto {
            return Fallback::None;
        }
        let answers = async {
            let record = manager.adapter().server_record(&server.server_id).await.ok()??;
            let host = RelayHost::of(&record).filter(|_| record.is_registered_as(&server))?;
            relay.answers(&host).await.then_some(())
        };
        let is_alive = tokio::select! {
            answer = answers => answer.is_some(),
            () = manager.wait_for_end_of(&server) => false,
        };
        if is_alive { Fallback::Relay(server) } else { Fallback::ServerLost }
    }

    /// Counts and logs that the player is relayed, unless that server was only stopping or restarting.
    pub(super) async fn report_fallback(&self, fallback: Fallback) {
        let Fallback::Relay(server) = fallback else { return };
        let host = self.seat.as_ref().and_then(|seat| seat.host.as_ref());
        if !host.is_some_and(|host| host.server_id == server.server_id && host.is_public()) {
            return;
        }
        // The log gets the registry's values, never the client's.
        if let Ok(Some(record)) = self.shared.manager.adapter().server(&server.server_id).await
            && (record.epoch, record.status) == (server.epoch, ServerStatus::Online)
        {
            counter!("roomraft_gateway_redirect_fallbacks_total").increment(1);
            log_limited!(
                warn,
                server = %record.server_id,
                address = %record.player_address(),
                "a player could not reach a running server at its public address, and is relayed instead: check its \
                 --public-address and --public-port"
            );
        }
    }
}

/// Turns a join back into the one that was redirected. Otherwise a room that is lost with its server would be replaced
/// by any of its type, whatever the player had asked for.
pub(super) fn undo_redirect(input: &mut JoinRoomInput) {
    // A seat in a match comes from the queue.
    input.reservation.take_if(|seat_id| seat_id.team().is_none());
    if input.room_type.is_some() {
        input.room_id = None;
    }
}
