//! A message to a room arrives at most once. It arrives, and before its sender's later ones, unless the room leaves its
//! owner after the send has begun, or a fault separates the two servers. Only a fault makes a send fail.
//!
//! A room that has moved, slept or ended *before* the send is no excuse, however stale the sender's registry is.

use std::collections::BTreeMap;

use crate::plan::Fault;

/// How long after a fault a connection may still be broken.
const AFTERMATH_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Letters {
    pub(crate) faults: Vec<Fault>,
    rooms: BTreeMap<String, Ownership>,
    /// A letter's number is its place here.
    sent: Vec<Letter>,
}

#[derive(Debug, Default)]
struct Ownership {
    epoch: Option<u64>,
    /// How often the room has left an owner.
    changes: usize,
}

#[derive(Debug)]
struct Letter {
    room: String,
    sender: usize,
    /// The letter to the same room whose send had returned before this one began.
    previous: Option<usize>,
    began_ms: u64,
    changes_before: usize,
    /// `None` until the send has returned.
    is_sent: Option<bool>,
    is_handled: bool,
}

impl Letters {
    /// Records a room's epoch in the newest registry, or that it has no owner there.
    pub(crate) fn owned(&mut self, room: &str, epoch: Option<u64>) {
        let ownership = self.rooms.entry(room.to_owned()).or_default();
        ownership.changes += usize::from(ownership.epoch.is_some() && ownership.epoch != epoch);
        ownership.epoch = epoch;
    }

    /// Records that the node `sender` begins a send. Returns the letter's number.
    pub(crate) fn begun(&mut self, room: &str, sender: usize, previous: Option<usize>, began_ms: u64) -> usize {
        let (room, changes_before) = (room.to_owned(), self.changes(room));
        self.sent.push(Letter { room, sender, previous, began_ms, changes_before, is_sent: None, is_handled: false });
        self.sent.len() - 1
    }

    pub(crate) fn returned(&mut self, number: usize, error: Option<String>, now_ms: u64) -> Result<(), String> {
        self.sent[number].is_sent = Some(error.is_none());
        match error {
            Some(error) if self.faults_since(self.sent[number].began_ms, now_ms).next().is_none() => {
                Err(format!("letter {number} is not sent, although nothing has failed: {error}"))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn handled(&mut self, number: usize, node: usize, now_ms: u64) -> Result<(), String> {
        if std::mem::replace(&mut self.sent[number].is_handled, true) {
            return Err(format!("letter {number} is handled twice"));
        }
        let Letter { room, previous, .. } = &self.sent[number];
        let earlier = std::iter::successors(*previous, |earlier| self.sent[*earlier].previous);
        let is_overdue = |letter: &Letter| {
            let mut faults = self.faults_since(letter.began_ms, now_ms);
            (letter.is_sent, letter.is_handled, letter.changes_before) == (Some(true), false, self.changes(room))
                && !faults.any(|fault| fault.kind.separates(letter.sender, node))
        };
        match earlier.filter(|earlier| is_overdue(&self.sent[*earlier])).min() {
            Some(missing) => Err(format!(
                "room {room} gets letter {number} on s{node}, but not yet letter {missing}: {:?}",
                self.sent[missing]
            )),
            None => Ok(()),
        }
    }

    /// Whether a letter is on another node before its send has returned, which a send after a read never waits for.
    pub(crate) fn is_awaited(&self, number: usize, node: usize) -> bool {
        self.sent[number].is_sent.is_none() && self.sent[number].sender != node
    }

    /// Whether a letter's room has left an owner since the send of the letter before it began.
    pub(crate) fn follows_change(&self, number: usize) -> bool {
        let letter = &self.sent[number];
        letter.previous.is_some_and(|previous| self.sent[previous].changes_before != letter.changes_before)
    }

    fn changes(&self, room: &str) -> usize {
        self.rooms.get(room).map_or(0, |ownership| ownership.changes)
    }

    fn faults_since(&self, since_ms: u64, now_ms: u64) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| fault.from_ms <= now_ms && since_ms <= fault.to_ms + AFTERMATH_MS)
    }
}
