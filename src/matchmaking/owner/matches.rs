//! The queue's running matches: their servers' reports, and the seats that this owner has assigned.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use crate::{
    matchmaking::{
        RunningMatch, Teams,
        resume::VALID_MS,
        ticket::key,
        wire::{HEARTBEAT, MatchReport, TicketId, member_key},
    },
    model::{PlayerId, RoomId, SeatId, ServerId},
    room::FORMER_PLAYERS_MAX,
};

/// How long the queue's owner remembers a match's seats after losing the session with the match's server. During this
/// time, a server may report the match again.
const LOST_MAX: Duration = Duration::from_secs(5);
/// How long a matched player can still resume its ticket.
const RESUME_MAX: Duration = Duration::from_millis(VALID_MS);

pub(super) struct Matches {
    rooms: HashMap<RoomId, Known>,
    /// Each player's current seat, held or joined.
    seats: HashMap<PlayerId, (RoomId, SeatId)>,
    /// The newest ticket with which each player joined a match. Each value holds the ticket's `entered_us` and the time
    /// at which its resume tokens expire.
    used: HashMap<PlayerId, (u64, Instant)>,
    teams: Teams,
    /// Time after which a held seat has either expired or been reported as joined.
    hold: Duration,
}

struct Known {
    room_key: u64,
    server_id: ServerId,
    report: Option<MatchReport>,
    held: Vec<Held>,
    /// Tickets whose players have joined. These stay resumable if the match ends before it fills.
    arrived: Vec<TicketId>,
    /// Players who have left the match. Kept here because the match's server forgets them in a migration.
    former: Vec<PlayerId>,
    /// Deadlines by which missing party members must join the match, keyed by [`member_key`].
    party_members: HashMap<u32, Instant>,
    since: Instant,
    /// The earliest time at which the match may be backfilled.
    open_at: Instant,
    is_being_filled: bool,
    lost_at: Option<Instant>,
}

pub(super) struct Held {
    pub(super) ticket: TicketId,
    /// The gateway that was notified of the seat; `None` if the player has left the queue.
    pub(super) gateway: Option<ServerId>,
    seat_id: SeatId,
    until: Instant,
}

/// A seat in a match, with the server that runs the match.
#[derive(Debug, Clone)]
#[expect(clippy::struct_field_names, reason = "the names that these ids have everywhere")]
pub(super) struct Seat {
    pub(super) server_id: ServerId,
    pub(super) room_id: RoomId,
    pub(super) seat_id: SeatId,
}

impl Matches {
    pub(super) fn new(teams: Teams, seat_hold: Duration) -> Self {
        Self {
            rooms: HashMap::new(),
            seats: HashMap::new(),
            used: HashMap::new(),
            teams,
            hold: seat_hold + 2 * HEARTBEAT,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rooms.is_empty()
    }

    pub(super) fn is_seated(&self, player_id: &PlayerId) -> bool {
        self.seats.contains_key(player_id)
    }

    pub(super) fn seat(&self, player_id: &PlayerId) -> Option<Seat> {
        let (room_id, seat_id) = self.seats.get(player_id)?.clone();
        Some(Seat { server_id: self.rooms.get(&room_id)?.server_id.clone(), room_id, seat_id })
    }

    /// Returns the seat held for exactly this ticket.
    pub(super) fn held_for(&mut self, ticket: &TicketId) -> Option<(Seat, &mut Held)> {
        let seat = self.seat(&ticket.player_id)?;
        let held = self.rooms.get_mut(&seat.room_id)?.held.iter_mut().find(|held| held.ticket == *ticket)?;
        (held.seat_id == seat.seat_id).then_some((seat, held))
    }

    /// Records a seat that the registry has granted. Returns the player's other seat, if one was reported meanwhile.
    pub(super) fn hold(
        &mut self,
        seat: Seat,
        ticket: TicketId,
        gateway: Option<ServerId>,
        now: Instant,
    ) -> Option<Seat> {
        let Seat { server_id, room_id, seat_id } = seat;
        let other = self.seat(&ticket.player_id);
        self.seats.insert(ticket.player_id.clone(), (room_id.clone(), seat_id));
        let member = seat_id.party().map(|party| member_key(party, &ticket.player_id));
        let known = self.rooms.entry(room_id).or_insert_with_key(|id| Known::new(id, server_id, now, now));
        known.party_members.extend(member.map(|member| (member, now + self.hold + RESUME_MAX)));
        known.held.push(Held { ticket, gateway, seat_id, until: now + self.hold });
        other
    }

    /// Applies a match report. If a reported player already had another seat, returns that seat for withdrawal.
    pub(super) fn on_report(&mut self, server_id: &ServerId, report: MatchReport, now: Instant) -> Vec<Seat> {
        let room_id = report.room_id.clone();
        // Delay backfilling a newly reported match: the queue's previous owner may have reserved seats in it.
        let new = |id: &RoomId| Known::new(id, server_id.clone(), now, now + self.hold);
        let known = self.rooms.entry(room_id.clone()).or_insert_with_key(new);
        if known.has_moved_since(&report) {
            return Vec::new();
        }
        known.server_id = server_id.clone();
        known.lost_at = None;
        if known.report.is_none() {
            known
                .party_members
                .extend(report.label.party_members.iter().map(|member| (*member, now + self.hold + RESUME_MAX)));
        }
        for (player_id, seat_id) in known.note_arrivals(&report) {
            unseat(&mut self.seats, &player_id, seat_id);
        }
        for ticket in known.arrived.extract_if(.., |_| !report.is_filling) {
            let (entered_us, until) = self.used.entry(ticket.player_id).or_insert((0, now));
            *entered_us = ticket.entered_us.max(*entered_us);
            *until = now + RESUME_MAX;
        }
        let seats = report.seats.clone();
        let before = known.report.replace(report).map_or_default(|report| report.seats);
        for (player_id, seat_id) in before.iter().filter(|seat| !seats.contains(seat)) {
            unseat(&mut self.seats, player_id, *seat_id);
        }
        let mut others = Vec::new();
        for (player_id, seat_id) in seats.into_iter().filter(|seat| !before.contains(seat)) {
            others.extend(self.seat(&player_id).filter(|other| other.seat_id != seat_id));
            self.seats.insert(player_id, (room_id.clone(), seat_id));
        }
        others
    }

    /// Whether the player has taken a seat with this ticket, or with a later one.
    pub(super) fn is_used(&mut self, ticket: &TicketId, now: Instant) -> bool {
        let used = self.used.get_mut(&ticket.player_id).filter(|(entered_us, _)| ticket.entered_us <= *entered_us);
        // The gateway has just signed a new resume token for this ticket. Remember that the ticket is used until the
        // new token expires.
        used.map(|(_, until)| *until = now + RESUME_MAX).is_some()
    }

    /// Forgets the used tickets whose tokens have expired.
    pub(super) fn forget_used(&mut self, now: Instant) {
        self.used.retain(|_, (_, until)| *until > now);
    }

    pub(super) fn on_freed(&mut self, room_id: &RoomId, seat_id: SeatId) {
        let Some(known) = self.rooms.get_mut(room_id) else { return };
        for held in known.held.extract_if(.., |held| held.seat_id == seat_id) {
            unseat(&mut self.seats, &held.ticket.player_id, seat_id);
        }
    }

    pub(super) fn on_ended(&mut self, server_id: &ServerId, room_id: &RoomId) {
        // Only the match's current server can end it. After a migration, the old server's `Ended` update may arrive
        // after the new server's report.
        if self.rooms.get(room_id).is_some_and(|known| known.server_id == *server_id)
            && let Some(known) = self.rooms.remove(room_id)
        {
            known.unseat_all(&mut self.seats);
        }
    }

    pub(super) fn on_session_end(&mut self, server_id: &ServerId, now: Instant) {
        for known in self.rooms.values_mut().filter(|known| known.server_id == *server_id && known.report.is_some()) {
            known.lost_at.get_or_insert(now);
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.rooms.retain(|_, known| {
            for held in known.held.extract_if(.., |held| held.until <= now) {
                unseat(&mut self.seats, &held.ticket.player_id, held.seat_id);
            }
            known.party_members.retain(|_, until| *until > now);
            let is_unknown = known.report.is_none() || known.lost_at.is_some_and(|at| now - at > LOST_MAX);
            let is_over = is_unknown && known.held.is_empty() && !known.is_being_filled;
            if is_over {
                known.unseat_all(&mut self.seats);
            }
            !is_over
        });
    }

    /// Hides a match from the matcher while seats in it are being reserved.
    pub(super) fn begin_filling(&mut self, room_id: &RoomId) {
        if let Some(known) = self.rooms.get_mut(room_id) {
            known.is_being_filled = true;
        }
    }

    pub(super) fn end_filling(&mut self, room_id: &RoomId, open_at: Instant) {
        if let Some(known) = self.rooms.get_mut(room_id) {
            known.is_being_filled = false;
            known.open_at = open_at;
        }
    }

    /// The matches that can take players, oldest first.
    pub(super) fn open(&self, now: Instant) -> (Vec<RoomId>, Vec<RunningMatch>) {
        let unlocked = self.rooms.iter().filter(|(_, known)| known.has_free_seats(self.teams));
        let mut open: Vec<_> = unlocked
            .filter_map(|(room_id, known)| Some((known.since, room_id, known.view(self.teams, now)?)))
            .collect();
        open.sort_unstable_by_key(|(since, room_id, _)| (*since, *room_id));
        open.into_iter().map(|(_, room_id, running)| (room_id.clone(), running)).unzip()
    }

    /// Returns the matcher's view of a match. Returns `None` if the match has no players or its free seats are unknown.
    pub(super) fn view(&self, room_id: &RoomId, now: Instant) -> Option<RunningMatch> {
        self.rooms.get(room_id)?.view(self.teams, now)
    }

    /// Maps each missing party member to the party's match. Members are identified by [`member_key`]. The party code
    /// alone is not enough, because a player outside the party could send the same code.
    pub(super) fn awaited(&self) -> HashMap<u32, &RoomId> {
        let mut awaited = Vec::new();
        for (room_id, known) in &self.rooms {
            awaited.extend(known.party_members.iter().map(|(member, until)| (*until, *member, room_id)));
        }
        // If a member has several matches, the newest wins.
        awaited.sort_unstable();
        awaited.into_iter().map(|(_, member, room_id)| (member, room_id)).collect()
    }

    /// The team of a party in a match; `None` if none of its members has a seat there.
    pub(super) fn team_of(&self, room_id: &RoomId, party: u32) -> Option<usize> {
        self.rooms.get(room_id)?.seat_ids().find(|seat_id| seat_id.party() == Some(party))?.team()
    }
}

impl Known {
    fn new(room_id: &RoomId, server_id: ServerId, since: Instant, open_at: Instant) -> Self {
        Self {
            room_key: key(room_id.as_str()),
            server_id,
            report: None,
            held: Vec::new(),
            arrived: Vec::new(),
            former: Vec::new(),
            party_members: HashMap::new(),
            since,
            open_at,
            is_being_filled: false,
            lost_at: None,
        }
    }

    /// After a migration, the old server's last report may arrive after the new server's first.
    fn has_moved_since(&self, report: &MatchReport) -> bool {
        self.lost_at.is_none() && self.report.as_ref().is_some_and(|known| report.epoch < known.epoch)
    }

    /// Records joins and leaves. Returns the held seats whose players both joined and left since the last report.
    fn note_arrivals(&mut self, report: &MatchReport) -> Vec<(PlayerId, SeatId)> {
        let all = || report.seats.iter().chain(&report.former);
        if !self.party_members.is_empty() {
            for member in all().filter_map(|(player_id, seat_id)| Some(member_key(seat_id.party()?, player_id))) {
                self.party_members.remove(&member);
            }
        }
        for (player_id, _) in &report.former {
            if !self.former.contains(player_id) {
                self.former.push(player_id.clone());
            }
        }
        self.former.drain(..self.former.len().saturating_sub(FORMER_PLAYERS_MAX));
        let mut gone = Vec::new();
        for held in self.held.extract_if(.., |held| all().any(|(_, seat_id)| *seat_id == held.seat_id)) {
            gone.extend(report.former.iter().find(|(_, seat_id)| *seat_id == held.seat_id).cloned());
            self.arrived.push(held.ticket);
        }
        gone
    }

    /// The seats that are taken or held.
    fn seat_ids(&self) -> impl Iterator<Item = SeatId> {
        let taken = self.report.iter().flat_map(|report| &report.seats).map(|(_, seat_id)| *seat_id);
        taken.chain(self.held.iter().map(|held| held.seat_id))
    }

    fn free_seats(&self, report: &MatchReport, teams: Teams) -> usize {
        report.free_seats.min(teams.seats().saturating_sub(report.seats.len())).saturating_sub(self.held.len())
    }

    fn has_free_seats(&self, teams: Teams) -> bool {
        self.report.as_ref().is_some_and(|report| self.free_seats(report, teams) > 0)
    }

    fn view(&self, teams: Teams, now: Instant) -> Option<RunningMatch> {
        let is_certain = self.open_at <= now && !self.is_being_filled && self.lost_at.is_none();
        let report = self.report.as_ref().filter(|report| is_certain && !report.seats.is_empty())?;
        let team_size = |team| self.seat_ids().filter(|seat_id| seat_id.team() == Some(team)).count();
        Some(RunningMatch {
            team_sizes: (0..teams.count).map(team_size).collect(),
            free_seats: self.free_seats(report, teams),
            skill: report.label.skill,
            region: report.label.region.clone(),
            attributes: report.label.attributes.clone(),
            server_id: self.server_id.clone(),
            server_address: report.server_address.clone(),
            former_players: self.former.clone(),
            room_key: Some(self.room_key),
        })
    }

    fn unseat_all(&self, seats: &mut HashMap<PlayerId, (RoomId, SeatId)>) {
        let taken = self.report.iter().flat_map(|report| &report.seats).map(|(player_id, seat)| (player_id, *seat));
        for (player_id, seat_id) in taken.chain(self.held.iter().map(|held| (&held.ticket.player_id, held.seat_id))) {
            unseat(seats, player_id, seat_id);
        }
    }
}

/// Removes the player's entry from `seats`, but only if the entry is still `seat_id`.
fn unseat(seats: &mut HashMap<PlayerId, (RoomId, SeatId)>, player_id: &PlayerId, seat_id: SeatId) {
    if seats.get(player_id).is_some_and(|(_, present)| *present == seat_id) {
        seats.remove(player_id);
    }
}
