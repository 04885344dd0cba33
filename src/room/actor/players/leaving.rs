//! Handles disconnects and departures of players in the room's task.

use tokio::time::Instant;

use crate::{
    connection::{ConnectionId, disconnect_cause::DisconnectCause},
    model::{PlayerId, SeatId},
    room::{
        Player,
        actor::{Countdown, Hook, Leaver, RoomActor},
        output::packets::left_message,
    },
};

impl RoomActor {
    /// Handles a closed connection. Does nothing if the player has switched to another connection.
    pub(in crate::room::actor) async fn disconnected(&mut self, player_id: &PlayerId, connection: ConnectionId) {
        self.core().remove_spectator(connection);
        let Some(player) = self.core().player(player_id).filter(|player| player.is_on(connection)) else { return };
        let cause = player.connection().and_then(|closed| closed.close_cause()).unwrap_or(DisconnectCause::Unknown);
        player.disconnect(cause);
        self.env.disconnect_log.write(&player, cause);
        let grace = self.core().config.reconnect_grace;
        if grace.is_zero() {
            return self.remove(player_id, "disconnected").await;
        }
        self.absent.away.insert(player.seat_id(), Countdown::start(grace, &self.env.host.lease));
        self.call_hook(Hook::Disconnected(&player)).await;
    }

    /// Removes the players that did not reconnect in time.
    pub(in crate::room::actor) async fn remove_expired(&mut self) {
        let periods = self.absent.grace_periods();
        let late: Vec<_> =
            periods.filter_map(|(seat, grace)| grace.is_over(&self.env.host.lease).then_some(*seat)).collect();
        for seat_id in late {
            self.absent.away.remove(&seat_id);
            if let Some(player) = self.core().player_on_seat(seat_id) {
                if let Some(cause @ DisconnectCause::RoomRestored) = player.disconnect_cause() {
                    self.env.disconnect_log.write(&player, cause);
                }
                self.remove(player.id(), "did not come back in time").await;
            }
        }
    }

    pub(in crate::room::actor) async fn leave(&mut self, player_id: &PlayerId, leaver: Leaver, reason: &str) {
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

    /// Removes the spectators with this id and sends them the reason.
    pub(in crate::room::actor) fn kick_spectator(&self, player_id: &PlayerId, reason: &str) {
        let told = left_message(&self.core().room_id, reason, false);
        for spectator in self.core().spectators().iter().filter(|spectator| spectator.id() == player_id) {
            spectator.send_outgoing(&told);
            if let Some(connection) = spectator.connection() {
                self.core().remove_spectator(connection.id());
            }
        }
    }

    /// Removes a player permanently.
    pub(in crate::room::actor) async fn remove(&mut self, player_id: &PlayerId, reason: &str) {
        let Some(player) = self.unseat(player_id).await else { return };
        self.free(player.seat_id());
        self.call_hook(Hook::Leave(&player, reason)).await;
    }

    /// Takes a player out of the room. It returns each player once, so `on_leave` runs once.
    pub(super) async fn unseat(&mut self, player_id: &PlayerId) -> Option<Player> {
        self.is_still_owner().await.then_some(())?;
        let player = self.core().remove(player_id)?;
        self.env.sessions.remove(player_id, self.core());
        self.absent.away.remove(&player.seat_id());
        Some(player)
    }

    /// Frees a seat. The room may end if no occupied seats remain.
    pub(super) fn free(&mut self, seat_id: SeatId) {
        self.release(seat_id, 0);
        self.empty.schedule_vacancy_check(Instant::now(), &self.env.host.lease);
    }

    pub(in crate::room::actor) fn release(&self, seat_id: SeatId, away_ms: u64) {
        self.env.host.seat_releases.release(self.core().room_id.clone(), seat_id, away_ms);
    }
}
