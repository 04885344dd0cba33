//! The tickets of one gateway's players, and the messages that these players get.

use std::{
    collections::{HashMap, hash_map::Entry},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::Admitted;
use crate::{
    clock::{Clock, millis},
    matchmaking::{
        Deposit,
        wire::{PlayerTicket, Refusal, Status, TicketId, Update},
    },
    model::{PlayerId, RoomId, SeatId},
    protocol::{ErrorCode, Packet, message},
    room::{Connection, ConnectionId, Outgoing},
};

/// Time between two `$waiting` for a player.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct Tickets {
    waiting: HashMap<PlayerId, Waiting>,
    /// The changes that the owner has not been sent; `None` without a session.
    unsent: Option<Vec<Update>>,
    status: Option<Status>,
    capacity: usize,
    clock: Clock,
    last_entry_us: u64,
}

struct Waiting {
    ticket: PlayerTicket,
    has_login: bool,
    deposit: Option<Deposit>,
    connection: Connection,
    /// The ticket's `waited_ms` counts up to this time.
    entered: Instant,
    progress_due: Instant,
}

impl Tickets {
    pub(super) fn new(capacity: usize, clock: Clock) -> Self {
        Self { waiting: HashMap::new(), unsent: None, status: None, capacity, clock, last_entry_us: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The time for a new [`TicketId`]; never the same twice.
    pub(super) fn next_entry_us(&mut self) -> u64 {
        self.last_entry_us = self.clock.wall_ms().saturating_mul(1000).max(self.last_entry_us + 1);
        self.last_entry_us
    }

    pub(super) fn enter(&mut self, admitted: Admitted, connection: Connection, now: Instant) {
        let Admitted { ticket, has_login, deposit } = admitted;
        let mut new = Waiting { ticket, has_login, deposit, connection, entered: now, progress_due: now };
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
            unsent.push(new.hand_in(now));
        }
        self.waiting.insert(new.ticket.id.player_id.clone(), new);
    }

    /// Returns whether the connection still had a ticket.
    pub(super) fn leave(&mut self, player_id: &PlayerId, connection: ConnectionId) -> bool {
        let Some(left) = self.remove_if(player_id, |waiting| waiting.connection.id() == connection) else {
            return false;
        };
        if let Some(unsent) = &mut self.unsent {
            unsent.push(Update::Left(left.ticket.id));
        }
        true
    }

    pub(super) fn matched(&mut self, id: &TicketId, room_id: &RoomId, seat_id: SeatId) {
        if let Some(matched) = self.remove_if(&id.player_id, |waiting| waiting.ticket.id == *id) {
            matched.send(message::MATCH, json!({ "roomId": room_id, "reservation": seat_id, "team": seat_id.team() }));
        }
    }

    pub(super) fn refused(&mut self, id: &TicketId, refusal: &Refusal) {
        if let Some(refused) = self.remove_if(&id.player_id, |waiting| waiting.ticket.id == *id) {
            refused.refuse(refusal);
        }
    }

    /// Lets the player of a used ticket wait as if it had come without a token.
    pub(super) fn restart(&mut self, id: &TicketId, now: Instant) {
        let Some(Waiting { ticket, has_login, deposit, connection, .. }) =
            self.remove_if(&id.player_id, |waiting| waiting.ticket.id == *id)
        else {
            return;
        };
        let id = TicketId { entered_us: self.next_entry_us(), ..id.clone() };
        let ticket = PlayerTicket { id, waited_ms: 0, is_repeated: false, is_resumed: false, ..ticket };
        self.enter(Admitted { ticket, has_login, deposit }, connection, now);
    }

    /// Notes a reply of the owner. After the first one of a session, all tickets are handed in.
    pub(super) fn on_status(&mut self, status: Status, now: Instant) {
        if self.unsent.is_none() {
            // Of two tickets that conflict, the owner keeps the first.
            let mut oldest_first: Vec<_> = self.waiting.values_mut().collect();
            oldest_first.sort_unstable_by_key(|waiting| waiting.ticket.id.entered_us);
            self.unsent = Some(oldest_first.into_iter().map(|waiting| waiting.hand_in(now)).collect());
        }
        let has_new_key = self.status.as_ref().is_none_or(|old| old.key != status.key);
        self.status = Some(status);
        if has_new_key {
            // Nobody has a valid resume token.
            self.waiting.values_mut().for_each(|waiting| waiting.progress_due = now);
            self.send_progress(now);
        }
    }

    pub(super) fn end_session(&mut self) {
        self.unsent = None;
    }

    pub(super) fn take_unsent(&mut self) -> Vec<Update> {
        self.unsent.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Sends `$waiting` to those for whom it is due.
    pub(super) fn send_progress(&mut self, now: Instant) {
        for waiting in self.waiting.values_mut().filter(|waiting| waiting.progress_due <= now) {
            waiting.send_progress(self.status.as_ref(), &self.clock, now);
        }
    }

    fn remove_if(&mut self, player_id: &PlayerId, is_meant: impl Fn(&Waiting) -> bool) -> Option<Waiting> {
        match self.waiting.entry(player_id.clone()) {
            Entry::Occupied(entry) if is_meant(entry.get()) => Some(entry.remove()),
            _ => None,
        }
    }
}

impl Waiting {
    fn waited_ms(&self, now: Instant) -> u64 {
        self.ticket.waited_ms + millis(now - self.entered)
    }

    fn hand_in(&mut self, now: Instant) -> Update {
        let ticket = PlayerTicket { waited_ms: self.waited_ms(now), ..self.ticket.clone() };
        self.ticket.is_repeated = true;
        Update::Entered(Box::new(ticket))
    }

    fn send_progress(&mut self, status: Option<&Status>, clock: &Clock, now: Instant) {
        self.progress_due = now + PROGRESS_INTERVAL;
        let mut progress = json!({ "waitedMs": self.waited_ms(now) });
        if let Some(status) = status {
            // The owner may not have counted this player yet.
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
        self.connection.send(Outgoing::Text(Packet::Message { name: name.to_owned(), data }.encode().into()));
    }
}
