//! Notifies players that their room was rolled back to a copy or snapshot.

use std::collections::BTreeSet;

use serde_json::json;
use tokio::time::Instant;

use crate::{
    model::SeatId,
    protocol::message::{RESTORED, SAVED},
    room::{
        Connection, Outgoing, Player,
        actor::{RoomActor, ownership::begin::MOVE_GRACE},
    },
};

/// Tracks which players must be notified that the room was rolled back to a copy or snapshot.
pub(in crate::room::actor) struct Rollback {
    at: Instant,
    /// Seats of the players who joined before the rollback and have not been notified yet.
    untold: BTreeSet<SeatId>,
}

impl RoomActor {
    /// Marks all current players for a rollback notification. Call once the restored players are in the room.
    pub(in crate::room::actor) fn note_rollback(&mut self) {
        self.context.is_rolled_back = true;
        let untold = self.core().players().iter().map(Player::seat_id).collect();
        self.absent.rollback = Some(Rollback { at: Instant::now(), untold });
    }

    /// Marks a player for a rollback notification. Used for players who had a seat but are missing from the restored
    /// state.
    pub(super) fn include_in_rollback(&mut self, seat_id: SeatId) {
        if let Some(rollback) = &mut self.absent.rollback {
            rollback.untold.insert(seat_id);
        }
    }

    /// Notifies a player of the rollback on its first reconnect. Call after the join response and before the room's
    /// first message.
    pub(super) fn tell_player_of_rollback(&mut self, seat_id: SeatId, connection: &Connection) {
        let epoch = self.core().epoch();
        if let Some(Rollback { untold, .. }) = &mut self.absent.rollback
            && untold.contains(&seat_id)
            && connection.send(Outgoing::message(RESTORED, json!({ "epoch": epoch })))
        {
            untold.remove(&seat_id);
        }
    }

    /// Notifies a spectator of a rollback within the last `MOVE_GRACE`. New spectators are notified too, because the
    /// room does not remember who was watching.
    pub(super) fn tell_spectator_of_rollback(&self, connection: &Connection) {
        if self.absent.rollback.as_ref().is_some_and(|rollback| rollback.at.elapsed() < MOVE_GRACE) {
            connection.send(Outgoing::message(RESTORED, json!({ "epoch": self.core().epoch() })));
        }
    }

    /// Notifies all clients that the room's final state on this server is saved. The next owner cannot send this
    /// notification, because the next owner does not know whether the state changed after the snapshot.
    pub(in crate::room::actor) fn tell_of_last_save(&self) {
        let saved = Outgoing::message(SAVED, json!({}));
        for player in self.core().players().into_iter().chain(self.core().spectators()) {
            player.send_outgoing(&saved);
        }
    }
}
