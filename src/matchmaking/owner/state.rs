//! State machine of a queue's owner. No I/O and no clock. A player is in at most one match per queue: if a player with
//! a seat queues again, the owner withdraws that seat before matching the new ticket.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use super::{
    matches::{Matches, Seat},
    seating::{Member, Seating, party_key},
    sessions::{Arrival, Sessions},
    waiting::{Waiting, WaitingList},
};
use crate::{
    clock::millis,
    matchmaking::{
        Match, Pool, Queue, Teams,
        resume::ResumeKey,
        wire::{Batch, HEARTBEAT, Order, PlayerTicket, Refusal, Reply, Status, TicketId, Update, member_key},
    },
    model::{PlayerId, RoomId, RoomRegistration, ServerId},
    room::JoinError,
    util::test_mode,
};

/// Retry delay after a failed seat reservation.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Interval between checks for timed-out parties, expired resume tokens, and waiting players who still have a seat.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Weight of the newest sample in the moving average of waiting times.
const NEWEST_WEIGHT: f64 = 0.1;

pub(super) struct State {
    sessions: Sessions,
    waiting: WaitingList,
    matches: Matches,
    /// Players whose seats are being reserved. The value is `true` if the player has cancelled meanwhile.
    being_seated: HashMap<PlayerId, bool>,
    teams: Teams,
    capacity: usize,
    key: ResumeKey,
    expected_wait: Option<Duration>,
    /// No match is made before this time.
    paused_until: Instant,
    sweep_at: Instant,
}

impl State {
    pub(super) fn new(queue: &Queue, key: ResumeKey, is_restored: bool, now: Instant) -> Self {
        Self {
            sessions: Sessions::default(),
            waiting: WaitingList::default(),
            matches: Matches::new(queue.teams, queue.seat_hold),
            being_seated: HashMap::new(),
            teams: queue.teams,
            capacity: queue.capacity,
            key,
            expected_wait: None,
            // Give all servers time to detect the new owner and resend their tickets and matches.
            paused_until: if is_restored { now + 2 * HEARTBEAT } else { now },
            sweep_at: now,
        }
    }

    /// Records the seats that a previous owner assigned and that are still held.
    pub(super) fn inherit(&mut self, held: Vec<(PlayerId, Seat)>, now: Instant) {
        for (player_id, seat) in held {
            self.matches.hold(seat, TicketId { player_id, entered_us: 0 }, None, now);
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.sessions.is_empty() && self.matches.is_empty()
    }

    pub(super) fn players(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn players_being_seated(&self) -> usize {
        self.being_seated.len()
    }

    pub(super) fn take_replies(&mut self) -> Vec<(ServerId, Vec<Reply>)> {
        for (gateway, id, members) in self.waiting.take_party_changes() {
            self.sessions.order(&gateway, Order::PartyWaits(id, members));
        }
        let expected_ms = self.expected_wait.map(millis);
        let status = Status { key: self.key, players: self.players(), expected_ms };
        self.sessions.take_replies(&status)
    }

    pub(super) fn on_batch(&mut self, batch: Batch, now: Instant) {
        match self.sessions.on_batch(&batch, now) {
            Arrival::First => self.forget_server(&batch.server_id, now),
            Arrival::Next => {}
            Arrival::OutOfSequence => return,
        }
        let server_id = &batch.server_id;
        for update in batch.updates {
            match update {
                Update::Entered(ticket) => self.enter(*ticket, server_id, now),
                Update::Left(id) => self.leave(&id, server_id, now),
                Update::Cancelled(id) => self.cancel(&id, server_id, now),
                Update::Running(report) => {
                    let others = self.matches.on_report(server_id, *report, now);
                    self.withdraw(others);
                }
                Update::Ended(room_id) => self.matches.on_ended(server_id, &room_id),
                Update::Freed(room_id, seat_id) => self.matches.on_freed(&room_id, seat_id),
                Update::Unreadable(id) => {
                    let refusal = Refusal::NoRoom("the queue's server cannot read this ticket".to_owned());
                    self.sessions.order(server_id, Order::Refused(id, refusal));
                }
            }
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        for server_id in self.sessions.expire(now) {
            self.forget_server(&server_id, now);
        }
        self.matches.expire(now);
        if now >= self.sweep_at {
            self.sweep_at = now + SWEEP_INTERVAL;
            self.matches.forget_used(now);
            for (player_id, refusal) in self.waiting.overdue(now) {
                self.refuse(&player_id, refusal, now);
            }
            // Withdraw any seat that a waiting player still has. The first `Order::Withdraw` may have been lost, or the
            // seat may have been reported after the ticket arrived.
            let seats = self.waiting.players().filter_map(|waiting| self.matches.seat(&waiting.id.player_id));
            self.withdraw(seats.collect::<Vec<_>>());
        }
    }

    /// Returns the matcher's input and the room id of each running match in it, or `None` if there is nothing to match.
    pub(super) fn pool(&self, now: Instant) -> Option<(Pool, Vec<RoomId>)> {
        if now < self.paused_until {
            return None;
        }
        let doubtful = self.sessions.doubtful(now);
        let mut tickets =
            self.waiting.tickets(now, |waiting| self.is_free(waiting) && !doubtful.contains(&waiting.gateway));
        if test_mode::is_on() {
            // They are in the order of a hash map.
            tickets.sort_by(|one, other| one.players().cmp(other.players()));
        }
        (!tickets.is_empty()).then(|| {
            let (room_ids, running) = self.matches.open(now);
            (Pool { teams: self.teams, tickets, running }, room_ids)
        })
    }

    /// Starts seating `found`, which must be a valid match from the latest pool.
    pub(super) fn begin_seating(&mut self, pool: &Pool, found: &Match, room_id: Option<RoomId>) -> Seating {
        let mut members = Vec::new();
        for (team, tickets) in found.teams.iter().enumerate() {
            let players = tickets.iter().flat_map(|index| pool.tickets[*index].players());
            members.extend(players.filter_map(|player_id| Some(Member::new(self.waiting.player(player_id)?, team))));
        }
        self.begin(Seating { room_id, members })
    }

    /// Seats party members who missed the start of their party's match, for example because of a page reload or a
    /// server failure.
    pub(super) fn reunite_parties(&mut self, now: Instant) -> Vec<Seating> {
        let awaited = self.matches.awaited();
        let mut seatings = Vec::<Seating>::new();
        let mut too_late = Vec::new();
        let is_free = |members: &Vec<&Waiting>| !awaited.is_empty() && members.iter().all(|it| self.is_free(it));
        for mut members in self.waiting.incomplete_parties().filter(is_free) {
            let Some(party) = members.first().and_then(|member| member.party.as_ref()).map(party_key) else { continue };
            let room_of = |member: &Waiting| awaited.get(&member_key(party, &member.id.player_id)).copied();
            let Some(room_id) = members.iter().find_map(|member| room_of(member)) else { continue };
            members.retain(|member| room_of(member) == Some(room_id));
            let Some(running) = self.matches.view(room_id, now) else {
                continue;
            };
            let Some(team) = self.matches.team_of(room_id, party) else {
                continue;
            };
            let team_size = running.team_sizes.get(team).map_or(usize::MAX, |size| size + members.len());
            if members.len() > running.free_seats || team_size > self.teams.players_max {
                too_late.extend(members.iter().map(|member| member.id.player_id.clone()));
            } else if seatings.iter().all(|other| other.room_id.as_ref() != Some(room_id)) {
                let members = members.iter().map(|member| Member::new(member, team)).collect();
                seatings.push(Seating { room_id: Some(room_id.clone()), members });
            }
        }
        for player_id in too_late {
            self.refuse(&player_id, Refusal::PartyHasStarted, now);
        }
        seatings.into_iter().map(|seating| self.begin(seating)).collect()
    }

    /// Notifies the players of their seats, and returns how long each has waited.
    pub(super) fn on_seats_taken(&mut self, seating: &Seating, room: &RoomRegistration, now: Instant) -> Vec<Duration> {
        let cancelled = self.end(seating, now);
        let Some(server_id) = &room.server_id else { return Vec::new() };
        let mut waits = Vec::new();
        for Member { id, seat_id, gateway, account, .. } in &seating.members {
            if let Some(account) = account
                && seating.room_id.is_none()
            {
                self.sessions.order(gateway, Order::Charge(*account, room.room_id.clone()));
            }
            let seat = Seat { server_id: server_id.clone(), room_id: room.room_id.clone(), seat_id: *seat_id };
            let is_waiting = self.waiting.player(&id.player_id).is_some_and(|waiting| waiting.id == *id);
            let matched = is_waiting.then(|| self.waiting.remove(&id.player_id, now)).flatten();
            let is_kept = seat_id.party().is_some() && !cancelled.contains(&id.player_id);
            let told = matched.as_ref().map(|matched| &matched.gateway).or(is_kept.then_some(gateway)).cloned();
            let other = self.matches.hold(seat.clone(), id.clone(), told.clone(), now);
            self.withdraw(other.into_iter().chain(told.is_none().then(|| seat.clone())));
            let Some(matched) = matched else { continue };
            self.sessions.order(&matched.gateway, Order::Matched(id.clone(), seat.room_id, seat.seat_id));
            let waited = matched.waited(now);
            let blend = |old: Duration| old.mul_f64(1.0 - NEWEST_WEIGHT) + waited.mul_f64(NEWEST_WEIGHT);
            self.expected_wait = Some(self.expected_wait.map_or(waited, blend));
            waits.push(waited);
        }
        waits
    }

    /// Handles a failed reservation. The tickets keep waiting, unless their room can never be created.
    pub(super) fn on_seats_refused(&mut self, seating: &Seating, error: &JoinError, now: Instant) {
        self.end(seating, now + RETRY_PAUSE);
        match (&seating.room_id, error) {
            (Some(_), _) => {}
            (None, JoinError::Invalid(problem)) => {
                for member in &seating.members {
                    self.refuse(&member.id.player_id, Refusal::NoRoom(problem.clone()), now);
                }
            }
            (None, _) => self.paused_until = now + RETRY_PAUSE,
        }
    }

    fn enter(&mut self, ticket: PlayerTicket, gateway: &ServerId, now: Instant) {
        let id = ticket.id.clone();
        if let Some((seat, held)) = self.matches.held_for(&id).filter(|(_, held)| held.gateway.is_some()) {
            // The player missed its match notification, so resend it.
            held.gateway = Some(gateway.clone());
            return self.sessions.order(gateway, Order::Matched(id, seat.room_id, seat.seat_id));
        }
        let refusal = match self.waiting.player(&id.player_id) {
            Some(other) if ticket.is_repeated && other.id.entered_us > id.entered_us => Some(Refusal::Replaced),
            // The new ticket replaces one from the same gateway. That gateway has already notified the old connection.
            Some(other) if other.gateway == *gateway => self.waiting.remove(&id.player_id, now).and(None),
            Some(_) => {
                self.refuse(&id.player_id, Refusal::Replaced, now);
                None
            }
            None => (self.players() >= self.capacity).then_some(Refusal::Full),
        };
        if refusal.is_none() && ticket.is_resumed && self.matches.is_used(&id, now) {
            return self.sessions.order(gateway, Order::Restart(id));
        }
        match refusal.map_or_else(|| self.waiting.insert(Waiting::new(ticket, gateway.clone(), now), now), Err) {
            Ok(()) => self.withdraw(self.matches.seat(&id.player_id)),
            Err(refusal) => self.sessions.order(gateway, Order::Refused(id, refusal)),
        }
    }

    /// Removes a ticket from the waiting list. Returns `false` if it was not there.
    fn stop_waiting(&mut self, id: &TicketId, gateway: &ServerId, now: Instant) -> bool {
        let is_meant = |waiting: &Waiting| waiting.id == *id && waiting.gateway == *gateway;
        self.waiting.player(&id.player_id).is_some_and(is_meant) && self.waiting.remove(&id.player_id, now).is_some()
    }

    /// Handles a disconnect. A party member's seat stays held, so that it is not given away during a page reload.
    fn leave(&mut self, id: &TicketId, gateway: &ServerId, now: Instant) {
        if !self.stop_waiting(id, gateway, now)
            && let Some((seat, held)) = self.matches.held_for(id)
            && seat.seat_id.party().is_none()
            && held.gateway.take_if(|told| told == gateway).is_some()
        {
            self.withdraw([seat]);
        }
    }

    fn cancel(&mut self, id: &TicketId, gateway: &ServerId, now: Instant) {
        if self.stop_waiting(id, gateway, now) {
            self.being_seated.entry(id.player_id.clone()).and_modify(|has_cancelled| *has_cancelled = true);
        } else if let Some((Seat { server_id, room_id, seat_id }, held)) = self.matches.held_for(id)
            && held.gateway.take_if(|told| told == gateway).is_some()
        {
            // Free the seat only if it is still held: the player may have joined on another connection.
            self.sessions.order(&server_id, Order::Free(room_id, seat_id));
        }
    }

    fn refuse(&mut self, player_id: &PlayerId, refusal: Refusal, now: Instant) {
        if let Some(refused) = self.waiting.remove(player_id, now) {
            self.sessions.order(&refused.gateway, Order::Refused(refused.id, refusal));
        }
    }

    fn withdraw(&mut self, seats: impl IntoIterator<Item = Seat>) {
        for Seat { server_id, room_id, seat_id } in seats {
            self.sessions.order(&server_id, Order::Withdraw(room_id, seat_id));
        }
    }

    fn forget_server(&mut self, server_id: &ServerId, now: Instant) {
        self.waiting.remove_gateway(server_id, now);
        self.matches.on_session_end(server_id, now);
    }

    fn is_free(&self, waiting: &Waiting) -> bool {
        !self.being_seated.contains_key(&waiting.id.player_id) && !self.matches.is_seated(&waiting.id.player_id)
    }

    fn begin(&mut self, seating: Seating) -> Seating {
        self.being_seated.extend(seating.members.iter().map(|member| (member.id.player_id.clone(), false)));
        if let Some(room_id) = &seating.room_id {
            self.matches.begin_filling(room_id);
        }
        seating
    }

    /// Marks a match's seat reservation as finished. Returns the players who cancelled while it was in progress.
    fn end(&mut self, seating: &Seating, open_at: Instant) -> Vec<PlayerId> {
        if let Some(room_id) = &seating.room_id {
            self.matches.end_filling(room_id, open_at);
        }
        let ended = seating.members.iter().filter_map(|member| self.being_seated.remove_entry(&member.id.player_id));
        ended.filter_map(|(player_id, has_cancelled)| has_cancelled.then_some(player_id)).collect()
    }
}
