//! Finds out what has changed in the matches that run on this server.

use std::collections::HashMap;

use crate::{
    matchmaking::wire::{MatchLabel, MatchReport, Update},
    model::{MATCH_LABEL, RoomId, SeatId},
    room::{Player, RoomHandle},
};

pub(super) struct Reports {
    matches: HashMap<RoomId, Watched>,
    server_address: String,
}

struct Watched {
    room: RoomHandle,
    label: MatchLabel,
    /// What the owner was sent in this session.
    reported: Option<MatchReport>,
}

impl Reports {
    pub(super) fn new(server_address: String) -> Self {
        Self { matches: HashMap::new(), server_address }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.matches.is_empty()
    }

    pub(super) fn watch(&mut self, room: RoomHandle) {
        let label = room.metadata().value(MATCH_LABEL).and_then(|label| serde_json::from_value(label.clone()).ok());
        if let Some(label) = label {
            self.matches.insert(room.id().clone(), Watched { room, label, reported: None });
        }
    }

    /// Has all matches reported again.
    pub(super) fn end_session(&mut self) {
        self.matches.retain(|_, watched| !watched.room.has_ended());
        self.matches.values_mut().for_each(|watched| watched.reported = None);
    }

    /// A match's report, ahead of the others, if the player of this seat has left since the last one.
    pub(super) fn departure(&mut self, room_id: &RoomId, seat_id: SeatId) -> Option<Update> {
        let watched = self.matches.get_mut(room_id)?;
        let was_seated = watched.reported.as_ref()?.seats.iter().any(|(_, seat)| *seat == seat_id);
        let has_left = was_seated && watched.room.core().player_on_seat(seat_id).is_none();
        has_left.then(|| watched.change(&self.server_address)).flatten().map(|report| Update::Running(Box::new(report)))
    }

    /// The changes since the last call.
    pub(super) fn changes(&mut self) -> Vec<Update> {
        let mut updates = Vec::new();
        self.matches.retain(|room_id, watched| {
            let has_ended = watched.room.has_ended();
            if has_ended {
                updates.push(Update::Ended(room_id.clone()));
            } else {
                updates.extend(watched.change(&self.server_address).map(|report| Update::Running(Box::new(report))));
            }
            !has_ended
        });
        updates
    }
}

impl Watched {
    fn change(&mut self, server_address: &str) -> Option<MatchReport> {
        let players = self.room.players();
        let seat = |player: &Player| player.team().map(|_| (player.id().clone(), player.seat_id()));
        let seats: Vec<_> = players.iter().filter_map(seat).collect();
        // Nobody is sent to a match that none of its players has come to.
        let is_open = !seats.is_empty() && !self.room.is_locked();
        let max_players = usize::try_from(self.room.max_players()).unwrap_or(usize::MAX);
        let free_seats = if is_open { max_players.saturating_sub(players.len()) } else { 0 };
        let known = self.reported.as_ref().map_or((&[][..], 0), |report| (&report.seats, report.free_seats));
        if known == (&seats, free_seats) {
            return None;
        }
        let (room_id, label) = (self.room.id().clone(), self.label.clone());
        let report = MatchReport { room_id, server_address: server_address.to_owned(), label, seats, free_seats };
        Some(self.reported.insert(report).clone())
    }
}
