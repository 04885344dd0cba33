//! Handles disconnects and departures of players in the room's task.

use crate::{
    model::PlayerId,
    room::{
        ConnectionId, DisconnectCause,
        actor::{Countdown, Hook, Leaver, RoomActor},
    },
};

impl RoomActor {
    /// Handles a closed connection. Does nothing if the player has switched to another connection.
    pub(crate) async fn disconnected(&mut self, player_id: &PlayerId, connection: ConnectionId) {
        self.core().remove_spectator(connection);
        let Some(player) = self.core().player(player_id).filter(|player| player.is_on(connection)) else { return };
        let cause = player.connection().and_then(|closed| closed.close_cause()).unwrap_or(DisconnectCause::Unknown);
        player.disconnect(cause);
        self.env.disconnect_log.write(&player, cause);
        let grace = self.core().config.reconnect_grace;
        if grace.is_zero() {
            return self.remove(player_id, "disconnected").await;
        }
        self.seats.away.insert(player.seat_id(), Countdown::start(grace, &self.env.host.lease));
        self.call_hook(Hook::Disconnected(&player)).await;
    }

    /// Removes the players that did not reconnect in time.
    pub(crate) async fn remove_expired(&mut self) {
        for seat_id in self.seats.expired() {
            self.seats.away.remove(&seat_id);
            if let Some(player) = self.core().player_on_seat(seat_id) {
                if let Some(cause @ DisconnectCause::RoomRestored) = player.disconnect_cause() {
                    self.env.disconnect_log.write(&player, cause);
                }
                self.remove(player.id(), "did not come back in time").await;
            }
        }
    }

    pub(crate) async fn leave(&mut self, player_id: &PlayerId, leaver: Leaver, reason: &str) {
        let present = self.core().player(player_id).and_then(|player| player.connection()).map(|present| present.id());
        match leaver {
            Leaver::Seated(connection) if present.is_some_and(|present| present != connection) => {}
            Leaver::Seated(connection) => {
                // Drop queued messages. If the client joins another room on this connection, they would appear to come
                // from the new room.
                self.core().outbox.discard(connection);
                self.remove(player_id, reason).await;
            }
            Leaver::Anybody => self.remove(player_id, reason).await,
        }
    }

    /// Removes a player permanently.
    pub(crate) async fn remove(&mut self, player_id: &PlayerId, reason: &str) {
        let Some(player) = self.is_still_owner().await.then(|| self.seats.unseat(player_id)).flatten() else { return };
        self.seats.free(player.seat_id());
        self.call_hook(Hook::Leave(&player, reason)).await;
    }
}
