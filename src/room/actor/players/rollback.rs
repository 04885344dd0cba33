//! Notifies players that their room was rolled back to a copy or snapshot.

use std::collections::BTreeSet;

use rand::RngExt;
use tokio::time::Instant;

use super::seats::MOVE_GRACE;
use crate::{
    model::SeatId,
    room::{Connection, Player, RoomContext, output::packets::restored_message},
    util::test_mode::NodeRng,
};

/// The return to a copy or snapshot with which this run has begun, if any.
#[derive(Default)]
pub(crate) struct Rollback {
    /// Its id and its time. The id lets clients tell a repeated notice from a new one. The room's epoch would not: a
    /// panic keeps it.
    begun: Option<(u64, Instant)>,
    /// The seats that are returning, and that the restored state lacks.
    lacking: BTreeSet<SeatId>,
}

impl Rollback {
    /// Marks all current players for a notice. Call once the restored players are in the room.
    pub(crate) fn begin(&mut self, context: &mut RoomContext) {
        context.is_rolled_back = true;
        let id = new_id();
        context.players().iter().for_each(|player| player.set_rollback(Some(id)));
        self.begun = Some((id, Instant::now()));
    }

    /// Whether this run or an earlier one has begun with a rollback.
    pub(super) fn has_happened(&self, context: &RoomContext) -> bool {
        self.begun.is_some() || context.recent().lock().is_some_and(|log| log.has_rollback())
    }

    /// Whether a player that the room lacks has joined before, and not only had its seat reserved.
    pub(super) fn has_undone_join(&self, connection: &Connection, context: &RoomContext) -> bool {
        connection.arrival().remembers && self.has_happened(context)
    }

    /// The id for a player whose join a rollback has undone, in this run or an earlier one.
    pub(super) fn id(&self) -> u64 {
        self.begun.map_or_else(new_id, |(id, _)| id)
    }

    /// Marks a player for a notice who had a seat, but is missing from the restored state.
    pub(super) fn include(&mut self, seat_id: SeatId) {
        self.lacking.extend(self.begun.map(|_| seat_id));
    }

    /// Notifies a returning player of its seat's latest rollback. Call after the join response and before the room's
    /// first message.
    pub(super) fn tell_player(&mut self, player: &Player, connection: &Connection) {
        if self.lacking.remove(&player.seat_id()) {
            player.set_rollback(Some(self.id()));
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
    pub(super) fn tell_spectator(&self, connection: &Connection) {
        if let Some((id, _)) = self.begun.filter(|(_, at)| connection.arrival().counts || at.elapsed() < MOVE_GRACE) {
            connection.send(restored_message(id));
        }
    }
}

/// Every client's numbers hold 31 bits.
fn new_id() -> u64 {
    NodeRng.random_range(1..1 << 31)
}
