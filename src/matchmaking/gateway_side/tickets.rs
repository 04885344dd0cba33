//! The tickets of one gateway's players, and the messages that these players get.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Admitted, Presence};
use crate::{
    clock::{Clock, millis},
    matchmaking::{
        Deposit,
        wire::{PlayerTicket, Refusal, Status, TicketId, Update},
    },
    model::{PlayerId, RoomId, SeatId},
    protocol::{ErrorCode, message},
    room::{Connection, ConnectionId, Outgoing},
};

/// Interval of a player's `$waiting` messages and pings.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct Tickets {
    waiting: HashMap<PlayerId, Waiting>,
    /// Updates not yet sent to the owner; `None` without a session.
    unsent: Option<Vec<Update>>,
    /// Tickets that were matched and then cancelled while this server had no session with the queue's owner. The
    /// cancellations are sent when the next session starts.
    cancelled: Vec<TicketId>,
    status: Option<Status>,
    capacity: usize,
    clock: Clock,
    last_entry_us: u64,
}

/// The connection and liveness check of a waiting player.
pub(super) struct Seeker {
    pub(super) connection: Connection,
    pub(super) presence: Arc<dyn Presence>,
    pub(super) matched: Arc<OnceLock<TicketId>>,
}

struct Waiting {
    ticket: PlayerTicket,
    has_login: bool,
    deposit: Option<Deposit>,
    seeker: Seeker,
    /// The time at which `ticket.waited_ms` was measured.
    entered: Instant,
    progress_due: Instant,
    /// When the oldest unanswered ping was sent.
    pinged: Option<Instant>,
    /// Whether the player missed a ping. If so, the ticket is out of the queue until the player responds.
    is_silent: bool,
    /// Number of waiting party members, if the owner has reported it.
    party_waits: Option<usize>,
}

impl Tickets {
    pub(super) fn new(capacity: usize, clock: Clock) -> Self {
        let (waiting, cancelled) = Default::default();
        Self { waiting, unsent: None, cancelled, status: None, capacity, clock, last_entry_us: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.cancelled.is_empty()
    }

    /// Returns a strictly increasing timestamp for a new [`TicketId`].
    pub(super) fn next_entry_us(&mut self) -> u64 {
        self.last_entry_us = self.clock.wall_ms().saturating_mul(1000).max(self.last_entry_us + 1);
        self.last_entry_us
    }

    pub(super) fn enter(&mut self, admitted: Admitted, seeker: Seeker, now: Instant) {
        let Admitted { ticket, has_login, deposit } = admitted;
        let mut new = Waiting {
            ticket,
            has_login,
            deposit,
            seeker,
            entered: now,
            progress_due: now,
            pinged: None,
            is_silent: false,
            party_waits: None,
        };
        match self.waiting.get(&new.ticket.id.player_id) {
            Some(other) if new.ticket.is_repeated && other.ticket.id.entered_us > new.ticket.id.entered_us => {
                return new.refuse(&Refusal::Replaced);
            }
            Some(other) => other.refuse(&Refusal::Replaced),
            None if self.waiting.len() >= self.capacity => return new.refuse(&Refusal::Full),
            None => {}
        }
        new.send_progress(self.status.as_ref(), &self.clock, now);
        if let Some(unsent) = &mut self.unsent {
            unsent.push(new.submit(now));
        }
        self.waiting.insert(new.ticket.id.player_id.clone(), new);
    }

    /// Removes the connection's ticket from the queue. Returns `false` if there was none.
    pub(super) fn leave(&mut self, player_id: &PlayerId, connection: ConnectionId) -> bool {
        let Some(left) = self.remove_of_connection(player_id, connection) else { return false };
        if let Some(unsent) = &mut self.unsent {
            unsent.push(Update::Left(left.ticket.id));
        }
        true
    }

    /// Cancels a ticket. Reads `matched` under the lock, because a match may arrive concurrently.
    pub(super) fn cancel(&mut self, player_id: &PlayerId, connection: ConnectionId, matched: &OnceLock<TicketId>) {
        let waiting = self.remove_of_connection(player_id, connection);
        let id = waiting.map(|waiting| waiting.ticket.id).or_else(|| matched.get().cloned());
        match &mut self.unsent {
            Some(unsent) => unsent.extend(id.map(Update::Cancelled)),
            None => self.cancelled.extend(id.filter(|_| matched.get().is_some())),
        }
    }

    pub(super) fn party_waits(&mut self, id: &TicketId, members: usize, now: Instant) {
        if let Some(waiting) = self.waiting.get_mut(&id.player_id).filter(|waiting| waiting.ticket.id == *id)
            && waiting.party_waits.replace(members) != Some(members)
        {
            waiting.send_progress(self.status.as_ref(), &self.clock, now);
        }
    }

    pub(super) fn matched(&mut self, id: &TicketId, room_id: &RoomId, seat_id: SeatId) {
        if let Some(matched) = self.remove(id) {
            matched.seeker.matched.get_or_init(|| id.clone());
            matched.send(message::MATCH, json!({ "roomId": room_id, "reservation": seat_id, "team": seat_id.team() }));
        }
    }

    pub(super) fn refused(&mut self, id: &TicketId, refusal: &Refusal) {
        if let Some(refused) = self.remove(id) {
            refused.refuse(refusal);
        }
    }

    /// Replaces a ticket with a new one whose waiting time is zero. Called when a player resumes an already used
    /// ticket.
    pub(super) fn restart(&mut self, id: &TicketId, now: Instant) {
        let Some(Waiting { ticket, has_login, deposit, seeker, .. }) = self.remove(id) else {
            return;
        };
        let id = TicketId { entered_us: self.next_entry_us(), ..id.clone() };
        let ticket = PlayerTicket { id, waited_ms: 0, is_repeated: false, is_resumed: false, ..ticket };
        self.enter(Admitted { ticket, has_login, deposit }, seeker, now);
    }

    /// Records a status from the queue's owner. On the first status of a session, queues all tickets for sending.
    pub(super) fn on_status(&mut self, status: Status, now: Instant) {
        if self.unsent.is_none() {
            // Send the oldest first: if two tickets conflict, the owner keeps the first.
            let mut oldest_first: Vec<_> = self.waiting.values_mut().filter(|waiting| !waiting.is_silent).collect();
            oldest_first.sort_unstable_by_key(|waiting| waiting.ticket.id.entered_us);
            let cancelled = self.cancelled.drain(..).map(Update::Cancelled);
            self.unsent = Some(cancelled.chain(oldest_first.into_iter().map(|waiting| waiting.submit(now))).collect());
        }
        let has_new_key = self.status.as_ref().is_none_or(|old| old.key != status.key);
        self.status = Some(status);
        if has_new_key {
            // A new key invalidates all resume tokens, so send new ones now.
            self.waiting.values_mut().for_each(|waiting| waiting.progress_due = now);
            self.send_progress(now);
        }
    }

    pub(super) fn end_session(&mut self) {
        self.unsent = None;
    }

    pub(super) fn take_unsent(&mut self) -> Vec<Update> {
        self.unsent.as_mut().map_or_default(std::mem::take)
    }

    /// Sends the `$waiting` messages and pings that are due, and queues liveness changes for the owner.
    pub(super) fn send_progress(&mut self, now: Instant) {
        for waiting in self.waiting.values_mut() {
            if let Some(update) = waiting.check_presence(now)
                && let Some(unsent) = &mut self.unsent
            {
                unsent.push(update);
            }
            if waiting.progress_due <= now {
                waiting.send_progress(self.status.as_ref(), &self.clock, now);
            }
        }
    }

    /// Closes the waiting players' connections, and returns whether there were any. One that also has a seat stays open,
    /// since that room may not keep the seat.
    pub(super) fn disconnect_players(&self) -> bool {
        let seekers = self.waiting.values().map(|waiting| &waiting.seeker);
        let seatless: Vec<_> = seekers.filter(|seeker| !seeker.presence.has_seat()).collect();
        for seeker in &seatless {
            seeker.connection.close();
        }
        !seatless.is_empty()
    }

    fn remove(&mut self, id: &TicketId) -> Option<Waiting> {
        self.waiting.get(&id.player_id).filter(|waiting| waiting.ticket.id == *id)?;
        self.waiting.remove(&id.player_id)
    }

    fn remove_of_connection(&mut self, player_id: &PlayerId, connection: ConnectionId) -> Option<Waiting> {
        self.waiting.get(player_id).filter(|waiting| waiting.seeker.connection.id() == connection)?;
        self.waiting.remove(player_id)
    }
}

impl Waiting {
    fn waited_ms(&self, now: Instant) -> u64 {
        self.ticket.waited_ms + millis(now - self.entered)
    }

    fn submit(&mut self, now: Instant) -> Update {
        let ticket = PlayerTicket { waited_ms: self.waited_ms(now), ..self.ticket.clone() };
        self.ticket.is_repeated = true;
        Update::Entered(Box::new(ticket))
    }

    /// Pings the player if due. Returns an update for the owner if the player has stopped or resumed responding.
    fn check_presence(&mut self, now: Instant) -> Option<Update> {
        self.pinged.take_if(|pinged| self.seeker.presence.was_heard_since(*pinged));
        let is_silent = self.pinged.is_some_and(|pinged| now - pinged >= self.seeker.presence.patience());
        if self.pinged.is_none() && self.progress_due <= now {
            self.pinged = Some(now);
            self.seeker.presence.ping();
        }
        (std::mem::replace(&mut self.is_silent, is_silent) != is_silent)
            .then(|| if is_silent { Update::Left(self.ticket.id.clone()) } else { self.submit(now) })
    }

    fn send_progress(&mut self, status: Option<&Status>, clock: &Clock, now: Instant) {
        if self.progress_due <= now {
            self.progress_due = now + PROGRESS_INTERVAL;
        }
        let mut progress = json!({ "waitedMs": self.waited_ms(now) });
        if let Some(party) = &self.ticket.party
            && let Some(waiting) = self.party_waits
        {
            progress["party"] = json!({ "waiting": waiting, "size": party.size });
        }
        if let Some(status) = status {
            // Report at least one player, because the queue's owner may not have counted this one yet.
            progress["players"] = status.players.max(1).into();
            progress["resume"] = status.key.sign(&self.ticket.id, self.has_login, clock.wall_ms()).into();
            if let Some(expected_ms) = status.expected_ms {
                progress["expectedMs"] = expected_ms.into();
            }
        }
        self.send(message::WAITING, progress);
    }

    fn refuse(&self, refusal: &Refusal) {
        use ErrorCode::{InternalError, InvalidRequest, NotFound};
        let (code, reason, text) = match refusal {
            Refusal::Full => (NotFound, "full", "the queue is full: try again later"),
            Refusal::Replaced => {
                (InvalidRequest, "replaced", "this player has entered the queue on another connection")
            }
            Refusal::PartyDisagrees => (
                InvalidRequest,
                "party",
                "the party with this code is complete, or has another size or other attributes",
            ),
            Refusal::PartyIncomplete => {
                (NotFound, "party", "the rest of the party has not entered the queue: compare the code and the size")
            }
            Refusal::PartyHasStarted => (NotFound, "party", "the rest of the party is in a match without a free seat"),
            Refusal::NoRoom(problem) => (InternalError, "room", problem.as_str()),
        };
        self.send(message::UNMATCHED, json!({ "code": code.name(), "message": text, "reason": reason }));
    }

    fn send(&self, name: &str, data: Value) {
        self.seeker.connection.send(Outgoing::message(name, data));
    }
}
