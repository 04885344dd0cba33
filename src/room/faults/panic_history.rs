//! Charges a room's panics to their senders, and decides what the room refuses. Pure: time is passed in.
//!
//! | a sender's panic within [`PERIOD`] | result |
//! |---|---|
//! | first | counts against the room, like a panic without a sender |
//! | second | the same input is refused |
//! | third | inputs of that type are refused |
//! | fourth | all its inputs are refused |
//! | further | refusing has not helped, so these count against the room |
//!
//! The room restarts from its latest copy, so that one sender cannot undo the moves of others. A *series* is the panics
//! that no snapshot and no return to a snapshot separates. The state is spoiled, and the room returns to its snapshot, if:
//!
//! - it panics again by itself, which is then not charged;
//! - three panics of the series count against the room;
//! - or each player has a panic in the series, and there is one more.

use std::{
    collections::BTreeSet,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use tokio::time::Instant;

use crate::model::{PlayerId, RoomId};

/// The input type of a join.
pub(in crate::room) const JOIN: &str = "on_join";
/// How long a panic is remembered.
pub(crate) const PERIOD: Duration = Duration::from_mins(10);
/// Delays of the restarts that count against the room; one more parks it. They give a dependency, such as a database,
/// time to recover.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(10)];
/// So many panics that count against the room show a spoiled state.
const SPOILED_AFTER: usize = PAUSES.len();
const REFUSALS: [Refusal; 4] = [Refusal::Nothing, Refusal::SameInput, Refusal::SameType, Refusal::Everything];

/// The recent panics of one room.
#[derive(Debug, Clone)]
pub(crate) struct PanicHistory {
    /// The players who were in the room at the first panic.
    members: BTreeSet<PlayerId>,
    charges: Vec<Charge>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Sender {
    Player(PlayerId),
    /// All anonymous players who came after the first panic. A new connection gives such a player a new id.
    Newcomers,
    Room(RoomId),
    /// The requests of all code outside rooms.
    Programs,
    /// All messages from rooms and programs, since a message does not name its sender.
    Unknown,
}

/// The hashes of an input's type and data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::room) struct Input {
    kind: u64,
    data: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Refusal {
    Nothing,
    SameInput,
    SameType,
    Everything,
}

#[derive(Debug)]
pub(in crate::room) struct Panic {
    pub(super) sender: Option<Sender>,
    pub(super) input: Option<Input>,
    /// Whether the room has restarted from a copy after its last panic, and was not saved since.
    pub(super) follows_copy: bool,
    /// Whether the restored state alone has caused it.
    pub(super) is_unprovoked: bool,
}

/// How a room restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) pause: Duration,
    /// Whether it returns to its snapshot even if it has a newer copy.
    pub(in crate::room) is_spoiled: bool,
}

#[derive(Debug, Clone)]
struct Charge {
    until: Instant,
    sender: Option<Sender>,
    input: Option<Input>,
    refusal: Refusal,
    is_against_room: bool,
    is_in_series: bool,
}

impl PanicHistory {
    pub(crate) fn new(members: BTreeSet<PlayerId>) -> Self {
        Self { members, charges: Vec::new() }
    }

    pub(in crate::room) fn is_member(&self, player_id: &PlayerId) -> bool {
        self.members.contains(player_id)
    }

    /// Drops old panics. Returns whether any are left.
    pub(in crate::room) fn retain_recent(&mut self, now: Instant) -> bool {
        self.charges.retain(|charge| now < charge.until);
        !self.charges.is_empty()
    }

    /// Records a panic. Returns `None` if the room must be parked.
    pub(in crate::room) fn judge(&mut self, panic: Panic, players: &[PlayerId], now: Instant) -> Option<Verdict> {
        self.charges.iter_mut().for_each(|charge| charge.is_in_series &= panic.follows_copy);
        let is_relapse = panic.is_unprovoked && self.series().next().is_some();
        let pause = if is_relapse { Duration::ZERO } else { self.charge(panic.sender, panic.input, now)? };
        let is_spoiled = is_relapse || self.shows_spoiled_state(players);
        if is_spoiled {
            // These inputs may work on the snapshot. The charges stay, so a further panic widens the refusal.
            let series = self.charges.iter_mut().filter(|charge| charge.is_in_series);
            series
                .filter(|charge| charge.refusal == Refusal::SameInput)
                .for_each(|charge| charge.refusal = Refusal::Nothing);
        }
        Some(Verdict { pause, is_spoiled })
    }

    /// The sender of the last panic that was charged, and what the room refuses for it.
    pub(in crate::room) fn last_charged(&self) -> Option<(Sender, Refusal)> {
        let charge = self.charges.last()?;
        Some((charge.sender.clone()?, charge.refusal))
    }

    fn shows_spoiled_state(&self, players: &[PlayerId]) -> bool {
        let has_panicked = |player: &PlayerId| {
            self.series().any(|charge| matches!(&charge.sender, Some(Sender::Player(sender)) if sender == player))
        };
        self.series().filter(|charge| charge.is_against_room).count() >= SPOILED_AFTER
            || (self.series().count() > players.len().max(1) && players.iter().all(has_panicked))
    }

    fn series(&self) -> impl Iterator<Item = &Charge> {
        self.charges.iter().filter(|charge| charge.is_in_series)
    }

    /// Returns the delay before the restart, or `None` if the room must be parked.
    fn charge(&mut self, sender: Option<Sender>, input: Option<Input>, now: Instant) -> Option<Duration> {
        let own: Vec<&Charge> = sender.iter().flat_map(|sender| self.charges_of(sender)).collect();
        let refusal = REFUSALS.get(own.len()).copied();
        let is_against_room = refusal.is_none() || !own.iter().any(|charge| charge.is_against_room);
        let restarts = self.charges.iter().filter(|charge| charge.is_against_room).count();
        let pause = if is_against_room { *PAUSES.get(restarts)? } else { Duration::ZERO };
        let refusal = refusal.unwrap_or(Refusal::Everything);
        self.charges.push(Charge { until: now + PERIOD, sender, input, refusal, is_against_room, is_in_series: true });
        Some(pause)
    }

    /// Whether the room refuses this input. No refusal counts as wider than `widest`.
    pub(in crate::room) fn refuses(&self, sender: &Sender, input: Input, widest: Refusal) -> bool {
        self.charges_of(sender).any(|charge| match charge.refusal.min(widest) {
            Refusal::Nothing => false,
            Refusal::SameInput => charge.input == Some(input),
            Refusal::SameType => charge.input.is_some_and(|charged| charged.kind == input.kind),
            Refusal::Everything => true,
        })
    }

    /// Returns the latest group of senders whose refusal can hit innocent ones.
    pub(in crate::room) fn refused_group(&self) -> Option<&Sender> {
        let is_wide = |charge: &&Charge| {
            let is_join = charge.input.is_some_and(|input| input.kind == hash(JOIN));
            charge.refusal >= if is_join { Refusal::SameInput } else { Refusal::SameType }
        };
        let mut senders = self.charges.iter().filter(is_wide).filter_map(|charge| charge.sender.as_ref());
        senders.rfind(|sender| matches!(sender, Sender::Newcomers | Sender::Programs | Sender::Unknown))
    }

    fn charges_of(&self, sender: &Sender) -> impl Iterator<Item = &Charge> {
        self.charges.iter().filter(move |charge| charge.sender.as_ref() == Some(sender))
    }
}

impl Input {
    pub(crate) fn new(kind: &str, data: impl Hash) -> Self {
        Self { kind: hash(kind), data: hash(data) }
    }
}

impl fmt::Display for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Player(id) => write!(f, "player {id}"),
            Self::Newcomers => f.write_str("new anonymous players"),
            Self::Room(id) => write!(f, "room {id}"),
            Self::Programs => f.write_str("programs"),
            Self::Unknown => f.write_str("senders of remote messages"),
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
