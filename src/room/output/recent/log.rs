//! Numbers the reliable messages of one run of a room, and follows its seats.

use std::sync::Arc;

use rand::RngExt;

use super::{
    kept::{Kept, Receivers, Rollback, Seat, later},
    packet::{RecentPacket, fields_of, with_id},
};
use crate::{
    model::{PlayerId, SeatId},
    protocol::MessageId,
    room::Outgoing,
    util::test_mode::NodeRng,
};

#[derive(Debug)]
pub(crate) struct Log {
    kept: Kept,
    /// The log as it was restored, for the players who have not returned since. The messages of this run wait in their
    /// own buffers, and so displace nothing.
    restored: Option<Box<Kept>>,
    run: Arc<str>,
    /// The numbers of the messages that the running `on_join` has sent.
    of_join: Vec<u64>,
}

impl Log {
    /// Continues a saved log, or an empty one. `is_rollback` says that the room may have lost its latest changes.
    pub(crate) fn new(mut kept: Kept, players: Vec<(PlayerId, SeatId)>, is_rollback: bool) -> Self {
        kept.count_bytes();
        let mut saved = std::mem::take(&mut kept.seats);
        for (id, seat_id) in players {
            let seat = saved.remove(&id).unwrap_or_default();
            kept.seats.insert(id, Seat { id: Some(seat_id), away_after: Some(kept.last), ..seat });
        }
        if is_rollback {
            let missed = kept.rollback.as_ref().and_then(|earlier| {
                later(kept.last_broadcast().filter(|id| id.n > earlier.last), earlier.missed.as_ref()).cloned()
            });
            kept.rollback = Some(Rollback { last: kept.last, missed });
        }
        let restored = (!kept.seats.is_empty()).then(|| Box::new(kept.clone()));
        let run = format!("{:012x}", NodeRng.random::<u64>() >> 16).into();
        Self { kept, restored, run, of_join: Vec::new() }
    }

    /// Keeps a `RoomMessage` packet, and returns it with its id.
    pub(crate) fn add(&mut self, packet: Outgoing, to: Receivers, is_of_join: bool) -> Outgoing {
        let Some(fields) = fields_of(&packet) else { return packet };
        self.kept.last += 1;
        let id = MessageId { n: self.kept.last, run: Arc::clone(&self.run) };
        let numbered = with_id(&id, fields);
        self.kept.push(id, to, fields);
        if is_of_join {
            self.of_join.push(self.kept.last);
        } else if self.of_join.is_empty() {
            self.kept.shrink();
        }
        numbered
    }

    /// Only the messages of an accepted join stay, and displace older ones.
    pub(crate) fn end_join(&mut self, is_accepted: bool) {
        let of_join = std::mem::take(&mut self.of_join);
        if !is_accepted {
            self.kept.retain(|message| of_join.binary_search(&message.id.n).is_err());
        }
        self.kept.shrink();
    }

    /// Call when the buffers of awaited players are emptied too.
    pub(crate) fn drop_all(&mut self) {
        self.kept.drop_all();
        if let Some(restored) = &mut self.restored {
            let mut emptied = self.kept.clone();
            emptied.seats.retain(|id, _| restored.seats.contains_key(id));
            **restored = emptied;
        }
    }

    /// All that the room has for a player.
    pub(crate) fn packet(&self, id: &PlayerId) -> RecentPacket {
        self.kept.packet(id)
    }

    /// Like [`packet`](Self::packet), for a client that is not known yet: see [`without_sent`](super::without_sent).
    pub(crate) fn last_packet(&self, id: &PlayerId) -> RecentPacket {
        let away_after = self.kept.seats.get(id).and_then(|seat| seat.away_after);
        self.packet(id).with_sent(away_after.unwrap_or(self.kept.last))
    }

    /// Like [`last_packet`](Self::last_packet), for a seat whose join the latest rollback has undone.
    pub(crate) fn last_packet_since_rollback(&mut self, id: &PlayerId, seat_id: SeatId) -> RecentPacket {
        self.add_seat(id.clone(), seat_id);
        self.backdate_seat(id);
        let packet = self.last_packet(id);
        self.kept.seats.remove(id);
        packet
    }

    /// A spectator gets no message again, and only learns whether it lacks one.
    pub(crate) fn spectator_packet(&self) -> RecentPacket {
        RecentPacket::new(self.kept.last_broadcast(), std::iter::empty())
    }

    /// Returns what a returning player gets. One that `has_buffer` gets the messages of this run from there. If its
    /// client cannot skip repetitions, it gets only messages that none of its connections has had.
    pub(crate) fn connect(&mut self, id: &PlayerId, has_buffer: bool, skips_repetitions: bool) -> RecentPacket {
        if !skips_repetitions {
            self.kept.drop_sent(id);
            self.restored.iter_mut().for_each(|restored| restored.drop_sent(id));
        }
        let packet = self.restored.as_deref().filter(|_| has_buffer).unwrap_or(&self.kept).packet(id);
        self.stop_awaiting(id);
        if let Some(seat) = self.kept.seats.get_mut(id) {
            seat.away_after = None;
        }
        packet
    }

    pub(crate) fn disconnect(&mut self, id: &PlayerId) {
        if let Some(seat) = self.kept.seats.get_mut(id) {
            seat.away_after.get_or_insert(self.kept.last);
        }
    }

    pub(crate) fn has_seat(&self, id: &PlayerId, seat_id: SeatId) -> bool {
        self.kept.seats.get(id).is_some_and(|seat| seat.id == Some(seat_id))
    }

    pub(crate) fn add_seat(&mut self, id: PlayerId, seat_id: SeatId) {
        self.kept.seats.insert(id, Seat { id: Some(seat_id), joined: self.kept.last, ..Seat::default() });
    }

    /// Gives a new seat the broadcasts since the rollback that has undone its join.
    pub(crate) fn backdate_seat(&mut self, id: &PlayerId) {
        if let Some((seat, rollback)) = self.kept.seats.get_mut(id).zip(self.kept.rollback.as_ref()) {
            seat.joined = rollback.last;
            seat.dropped.clone_from(&rollback.missed);
        }
    }

    pub(crate) fn remove_seat(&mut self, id: &PlayerId) {
        self.kept.seats.remove(id);
        self.kept.retain(|message| !matches!(&message.to, Receivers::Only(receiver) if receiver == id));
        self.stop_awaiting(id);
    }

    pub(crate) fn has_rollback(&self) -> bool {
        self.kept.rollback.is_some()
    }

    pub(crate) fn has_binary(&self) -> bool {
        self.kept.has_binary
    }

    pub(crate) fn note_binary(&mut self) {
        self.kept.has_binary = true;
    }

    pub(super) fn kept(&self) -> &Kept {
        &self.kept
    }

    fn stop_awaiting(&mut self, id: &PlayerId) {
        self.restored.take_if(|restored| restored.seats.remove(id).is_some() && restored.seats.is_empty());
    }
}
