//! Reports changes in this server's matches to the queue's owner. Ends any match that does not fill in time.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use crate::{
    manager::StartedMatch,
    matchmaking::{
        Queue, Teams,
        wire::{MatchLabel, MatchReport, Update},
    },
    model::{MATCH_LABEL, RoomId, SeatId},
    room::{Player, RoomHandle},
};

/// The reason given to players when a match ends for lack of players. Clients depend on this exact text.
const UNFILLED: &str = "the match has not filled";

pub(super) struct Reports {
    matches: HashMap<RoomId, Watched>,
    server_address: String,
    teams: Teams,
    fill_timeout: Option<Duration>,
}

struct Watched {
    room: RoomHandle,
    label: MatchLabel,
    /// The last report sent to the owner in this session.
    reported: Option<MatchReport>,
    /// Deadline for the match to fill. `None` if the queue has no fill timeout, or once the match has filled or is
    /// locked. Also `None` for a restored match, which may have filled earlier.
    fill_by: Option<Instant>,
}

impl Reports {
    pub(super) fn new(server_address: String, queue: &Queue) -> Self {
        Self { matches: HashMap::new(), server_address, teams: queue.teams, fill_timeout: queue.fill_timeout }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.matches.is_empty()
    }

    pub(super) fn watch(&mut self, StartedMatch { room, is_new }: StartedMatch) {
        let label = room.metadata().value(MATCH_LABEL).and_then(|label| serde_json::from_value(label.clone()).ok());
        if let Some(label) = label {
            let fill_by = self.fill_timeout.filter(|_| is_new).map(|timeout| Instant::now() + timeout);
            self.matches.insert(room.id().clone(), Watched { room, label, reported: None, fill_by });
        }
    }

    /// Resets the reports, so that the next session resends all matches.
    pub(super) fn end_session(&mut self) {
        self.matches.retain(|_, watched| !watched.room.has_ended());
        self.matches.values_mut().for_each(|watched| watched.reported = None);
    }

    /// Checks whether the player in this seat has left since the match was last reported. If so, returns a new report
    /// to send at once.
    pub(super) fn departure(&mut self, room_id: &RoomId, seat_id: SeatId) -> Option<Update> {
        let watched = self.matches.get_mut(room_id)?;
        let has_left = watched.room.core().former_players().iter().any(|(_, seat)| *seat == seat_id);
        has_left.then(|| watched.change(&self.server_address)).flatten()
    }

    /// Returns an update for each match that has changed since the last call.
    pub(super) fn changes(&mut self, now: Instant) -> Vec<Update> {
        let mut updates = Vec::new();
        self.matches.retain(|room_id, watched| {
            let has_ended = watched.room.has_ended();
            if has_ended {
                updates.push(Update::Ended(room_id.clone()));
            } else {
                watched.end_if_unfilled(self.teams, now);
                updates.extend(watched.change(&self.server_address));
            }
            !has_ended
        });
        updates
    }
}

impl Watched {
    fn end_if_unfilled(&mut self, teams: Teams, now: Instant) {
        let Some(fill_by) = self.fill_by else { return };
        let players = self.room.players();
        let has_filled =
            |team| players.iter().filter(|player| player.team() == Some(team)).count() >= teams.players_min;
        if self.room.is_locked() || (0..teams.count).all(has_filled) {
            self.fill_by = None;
        } else if now >= fill_by {
            self.room.dispose(UNFILLED);
        }
    }

    fn change(&mut self, server_address: &str) -> Option<Update> {
        // An admission check can outlast the time for which the queue's owner counts the seat as held.
        let is_admitting = self.room.core().applicants.lock().keys().any(|seat_id| seat_id.team().is_some());
        let players = self.room.players();
        let seat = |player: &Player| player.team().map(|_| (player.id().clone(), player.seat_id()));
        let seats: Vec<_> = players.iter().filter_map(seat).collect();
        // Do not backfill a match while none of its players is there.
        let is_open =
            !seats.is_empty() && players.iter().any(Player::connected) && !self.room.is_locked() && !is_admitting;
        let max_players = usize::try_from(self.room.max_players()).unwrap_or(usize::MAX);
        let free_seats = if is_open { max_players.saturating_sub(players.len()) } else { 0 };
        let core = self.room.core();
        let is_filling = self.fill_by.is_some();
        let known = self.reported.as_ref().map_or((&[][..], 0, None, is_filling), |report| {
            (&report.seats, report.free_seats, report.former.last().map(|(_, seat_id)| *seat_id), report.is_filling)
        });
        if known == (&seats, free_seats, core.last_former_seat(), is_filling) {
            return None;
        }
        let room_id = self.room.id().clone();
        let label = self.label.clone();
        let server_address = server_address.to_owned();
        let former = core.former_players();
        let epoch = self.room.epoch();
        let report = MatchReport { room_id, server_address, label, seats, free_seats, former, is_filling, epoch };
        Some(Update::Running(Box::new(self.reported.insert(report).clone())))
    }
}
