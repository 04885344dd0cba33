//! Tells players that their room has gone back to a copy or snapshot.

use std::collections::BTreeSet;

use serde_json::json;
use tokio::time::Instant;

use super::{RoomActor, begin::MOVE_GRACE};
use crate::{
    model::SeatId,
    protocol::message::{RESTORED, SAVED},
    room::{Connection, Outgoing, Player},
};

/// Of a room that was restored, and not handed over by a running server.
pub(super) struct Rollback {
    at: Instant,
    /// The seats from before, until their players are told.
    untold: BTreeSet<SeatId>,
}

impl RoomActor {
    /// Call once the players of the restored state are in the room.
    pub(super) fn note_rollback(&mut self) {
        let untold = self.core().players().iter().map(Player::seat_id).collect();
        self.absent.rollback = Some(Rollback { at: Instant::now(), untold });
    }

    /// Adds a player who has had its seat before the rollback, though the restored state does not know it.
    pub(super) fn include_in_rollback(&mut self, seat_id: SeatId) {
        if let Some(rollback) = &mut self.absent.rollback {
            rollback.untold.insert(seat_id);
        }
    }

    /// Tells a player who is back for the first time. Call between the response and the room's first message.
    pub(super) fn tell_player_of_rollback(&mut self, seat_id: SeatId, connection: &Connection) {
        let epoch = self.core().epoch();
        if let Some(Rollback { untold, .. }) = &mut self.absent.rollback
            && untold.contains(&seat_id)
            && connection.send(Outgoing::message(RESTORED, json!({ "epoch": epoch })))
        {
            untold.remove(&seat_id);
        }
    }

    /// The room does not know its former spectators, so it tells all who come while those may return.
    pub(super) fn tell_watcher_of_rollback(&self, connection: &Connection) {
        if self.absent.rollback.as_ref().is_some_and(|rollback| rollback.at.elapsed() < MOVE_GRACE) {
            connection.send(Outgoing::message(RESTORED, json!({ "epoch": self.core().epoch() })));
        }
    }

    /// Tells everybody that the room stops with all saved. Its next owner cannot tell that snapshot from any other.
    pub(super) fn tell_of_last_save(&self) {
        let saved = Outgoing::message(SAVED, json!({}));
        for player in self.core().players().into_iter().chain(self.core().watchers()) {
            player.send_outgoing(&saved);
        }
    }
}
