//! Notifies players that their room was rolled back to a copy or snapshot.

use std::collections::BTreeSet;

use rand::RngExt;
use serde_json::json;
use tokio::time::Instant;

use crate::{
    connection::{Connection, Outgoing},
    model::SeatId,
    protocol::message::SAVED,
    room::{
        Player,
        actor::{RoomActor, ownership::begin::MOVE_GRACE},
        output::packets::restored_message,
    },
    util::test_mode::NodeRng,
};

/// The return to a copy or snapshot with which this run has begun.
pub(in crate::room::actor) struct Rollback {
    /// Lets clients tell a repeated notice from a new one. The room's epoch would not: a panic keeps it.
    id: u64,
    at: Instant,
    /// The seats that are returning, and that the restored state lacks.
    lacking: BTreeSet<SeatId>,
}

impl RoomActor {
    /// Marks all current players for a rollback notification. Call once the restored players are in the room.
    pub(in crate::room::actor) fn note_rollback(&mut self) {
        self.context.is_rolled_back = true;
        let id = new_id();
        self.core().players().iter().for_each(|player| player.set_rollback(Some(id)));
        self.absent.rollback = Some(Rollback { id, at: Instant::now(), lacking: BTreeSet::new() });
    }

    /// Whether this run or an earlier one has begun with a rollback.
    pub(super) fn has_rolled_back(&self) -> bool {
        self.context.is_rolled_back || self.context.recent().lock().is_some_and(|log| log.has_rollback())
    }

    /// The id for a player whose join a rollback has undone, in this run or an earlier one.
    pub(super) fn rollback_id(&self) -> u64 {
        self.absent.rollback.as_ref().map_or_else(new_id, |rollback| rollback.id)
    }

    /// Marks a player for a rollback notification. Used for players who had a seat but are missing from the restored
    /// state.
    pub(super) fn include_in_rollback(&mut self, seat_id: SeatId) {
        if let Some(rollback) = &mut self.absent.rollback {
            rollback.lacking.insert(seat_id);
        }
    }

    /// Notifies a returning player of its seat's latest rollback. Call after the join response and before the room's
    /// first message.
    pub(super) fn tell_player_of_rollback(&mut self, player: &Player, connection: &Connection) {
        if let Some(Rollback { id, lacking, .. }) = &mut self.absent.rollback
            && lacking.remove(&player.seat_id())
        {
            player.set_rollback(Some(*id));
        }
        // Only a client that counts is known to skip repetitions.
        if player.counts().rollback.is_some_and(|id| connection.send(restored_message(id)))
            && !connection.arrival().counts
        {
            player.set_rollback(None);
        }
    }

    /// Notifies a spectator of this run's rollback, or only of a recent one if its client cannot skip repetitions. New
    /// spectators are notified too, because the room does not remember who was watching.
    pub(super) fn tell_spectator_of_rollback(&self, connection: &Connection) {
        let is_due = |rollback: &&Rollback| connection.arrival().counts || rollback.at.elapsed() < MOVE_GRACE;
        if let Some(rollback) = self.absent.rollback.as_ref().filter(is_due) {
            connection.send(restored_message(rollback.id));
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

/// Every client's numbers hold 31 bits.
fn new_id() -> u64 {
    NodeRng.random_range(1..1 << 31)
}
