//! Which requests a room has handled, and their answers. Pure: time is passed in.
//!
//! Each sender numbers its requests. An answer may be dropped, but not the fact that its id was used: either the id
//! stays, or the sender's floor is raised above it. So a limit can cost an answer, but never causes a second handling.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Outcome, ReturnAddress, outcome_bytes};
use crate::model::PlayerId;

/// The most ids that are kept for one sender.
const IDS_MAX: usize = 256;
/// A larger answer is sent, but not kept.
const ANSWER_BYTES_MAX: usize = 32 * 1024;
/// The most that all answers take. Beyond it, the sender whose answers take the most loses its oldest.
const BYTES_MAX: usize = 128 * 1024;
/// What an answer counts besides its text.
const ENTRY_BYTES: usize = 24;
/// A player's present client, and the one before it, whose last requests may still be on their way.
const CLIENTS_PER_PLAYER: usize = 2;
/// The most senders that are rooms or programs.
pub(super) const REMOTE_SENDERS_MAX: usize = 4_096;

/// Whose ids they are: a player's client, or with no player that of a room or program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Sender(pub(super) Option<PlayerId>, pub(super) String);

/// Identifies a request in its room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RequestKey {
    pub(super) sender: Sender,
    pub(super) id: u64,
}

/// One sending of a request.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) key: RequestKey,
    /// The lowest id that the sender still waits for.
    pub(super) oldest: u64,
    /// Whether it may ask for lower ones all the same, as a room does after a rollback.
    pub(super) may_roll_back: bool,
    /// For how long the sender may repeat it. Players are kept until they leave.
    pub(super) keep: Duration,
    pub(super) address: Option<ReturnAddress>,
}

/// What to do with a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Handle,
    /// The room will answer later.
    Wait,
    Repeat(Outcome),
    /// It may have been handled, and its answer is not kept.
    Forgotten,
    TooManySenders,
}

#[derive(Debug, Default)]
pub(super) struct HandledRequests {
    senders: BTreeMap<Sender, History>,
    remote_senders: usize,
    bytes: usize,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct History {
    /// A lower id without an entry may have been handled.
    floor: u64,
    ids: BTreeMap<u64, Entry>,
    /// The longest time for which a request was to be kept, in seconds.
    keep: u64,
    #[serde(skip)]
    expires: Duration,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Entry {
    Open(Option<ReturnAddress>),
    Answered(Outcome),
    Forgotten,
}

impl HandledRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.senders.is_empty()
    }

    /// Decides about a request. One that is to be handled is open from now on.
    pub(super) fn admit(&mut self, arrival: &Arrival, now: Duration) -> Admission {
        let RequestKey { sender, id } = &arrival.key;
        if !self.senders.contains_key(sender) && !self.add_sender(sender, now) {
            return Admission::TooManySenders;
        }
        let admit = |history: &mut History| {
            history.keep = history.keep.max(arrival.keep.as_secs());
            history.expires = history.expires.max(now + arrival.keep);
            history.acknowledge(arrival.oldest.min(*id), arrival.may_roll_back);
            history.admit(*id, arrival.address.clone())
        };
        self.change(sender, admit).unwrap_or(Admission::TooManySenders)
    }

    /// Records the answer to an open request. `None` if it is not open; else the address of a room or program that waits.
    #[expect(clippy::option_option, reason = "a request can be open without an address")]
    pub(super) fn answer(&mut self, key: &RequestKey, outcome: &Outcome) -> Option<Option<ReturnAddress>> {
        let address = self.change(&key.sender, |history| {
            let entry = history.ids.get_mut(&key.id)?;
            let Entry::Open(address) = entry else { return None };
            let address = address.take();
            let is_kept = outcome_bytes(outcome) <= ANSWER_BYTES_MAX;
            *entry = if is_kept { Entry::Answered(outcome.clone()) } else { Entry::Forgotten };
            Some(address)
        })??;
        while self.bytes > BYTES_MAX
            && let Some((largest, _)) = self.senders.iter().max_by_key(|(_, history)| history.bytes)
        {
            self.change(&largest.clone(), |history| history.forget_answers(1));
        }
        Some(address)
    }

    /// The requests that wait for their answer.
    pub(super) fn open(&self) -> impl Iterator<Item = (RequestKey, Option<ReturnAddress>)> {
        self.senders.iter().flat_map(|(sender, history)| {
            history.ids.iter().filter_map(|(id, entry)| match entry {
                Entry::Open(address) => Some((RequestKey { sender: sender.clone(), id: *id }, address.clone())),
                Entry::Answered(_) | Entry::Forgotten => None,
            })
        })
    }

    /// Drops all answers, and keeps their ids.
    pub(super) fn forget_answers(&mut self) {
        self.senders.values_mut().for_each(|history| history.forget_answers(IDS_MAX));
        self.recount();
    }

    pub(super) fn remove_player(&mut self, player: &PlayerId) {
        for (sender, _) in self.clients_of(player) {
            self.remove(&sender);
        }
    }

    /// Removes the rooms and programs that repeat nothing any more.
    pub(super) fn expire(&mut self, now: Duration) {
        let before = self.senders.len();
        self.senders.retain(|Sender(player, _), history| player.is_some() || now < history.expires);
        if self.senders.len() < before {
            self.recount();
        }
    }

    /// Call after it was read from a snapshot. The times to keep start again, so no two clocks are compared.
    pub(super) fn restart(&mut self, now: Duration) {
        for history in self.senders.values_mut() {
            history.expires = now.saturating_add(Duration::from_secs(history.keep));
        }
        self.recount();
    }

    fn add_sender(&mut self, sender: &Sender, now: Duration) -> bool {
        if let Some(player) = &sender.0 {
            let clients = self.clients_of(player);
            let is_full = clients.len() >= CLIENTS_PER_PLAYER;
            if let Some((least_recent, _)) = clients.iter().min_by_key(|(_, expires)| *expires).filter(|_| is_full) {
                self.remove(least_recent);
            }
        } else {
            if self.remote_senders >= REMOTE_SENDERS_MAX {
                self.expire(now);
            }
            if self.remote_senders >= REMOTE_SENDERS_MAX {
                return false;
            }
            self.remote_senders += 1;
        }
        self.senders.insert(sender.clone(), History::default());
        true
    }

    fn clients_of(&self, player: &PlayerId) -> Vec<(Sender, Duration)> {
        let from_first = self.senders.range(Sender(Some(player.clone()), String::new())..);
        let clients = from_first.take_while(|(sender, _)| sender.0.as_ref() == Some(player));
        clients.map(|(sender, history)| (sender.clone(), history.expires)).collect()
    }

    /// Removes a player's client.
    fn remove(&mut self, sender: &Sender) {
        self.bytes -= self.senders.remove(sender).map_or(0, |history| history.bytes);
    }

    fn change<T>(&mut self, sender: &Sender, change: impl FnOnce(&mut History) -> T) -> Option<T> {
        let history = self.senders.get_mut(sender)?;
        let result = change(history);
        self.bytes -= history.bytes;
        self.bytes += history.recount();
        Some(result)
    }

    fn recount(&mut self) {
        self.bytes = self.senders.values_mut().map(History::recount).sum();
        self.remote_senders = self.senders.keys().take_while(|sender| sender.0.is_none()).count();
    }
}

impl History {
    fn acknowledge(&mut self, oldest: u64, keeps_answers: bool) {
        self.floor = self.floor.max(oldest);
        self.ids.retain(|id, entry| *id >= oldest || (keeps_answers && matches!(entry, Entry::Answered(_))));
    }

    fn admit(&mut self, id: u64, address: Option<ReturnAddress>) -> Admission {
        match self.ids.get_mut(&id) {
            Some(Entry::Answered(outcome)) => Admission::Repeat(outcome.clone()),
            Some(Entry::Open(waiting)) => {
                // The sender may be on another server by now.
                *waiting = address;
                Admission::Wait
            }
            Some(Entry::Forgotten) => Admission::Forgotten,
            None if id < self.floor => Admission::Forgotten,
            None => {
                if self.ids.len() >= IDS_MAX {
                    self.drop_oldest_id();
                }
                self.ids.insert(id, Entry::Open(address));
                Admission::Handle
            }
        }
    }

    /// An open one goes only if all are open.
    fn drop_oldest_id(&mut self) {
        if let Some((&id, _)) = self.ids.iter().min_by_key(|(_, entry)| matches!(entry, Entry::Open(_))) {
            self.ids.remove(&id);
            self.floor = self.floor.max(id.saturating_add(1));
        }
    }

    fn forget_answers(&mut self, count: usize) {
        let answered = self.ids.values_mut().filter(|entry| matches!(entry, Entry::Answered(_)));
        answered.take(count).for_each(|entry| *entry = Entry::Forgotten);
        self.ids.retain(|id, entry| *id >= self.floor || !matches!(entry, Entry::Forgotten));
    }

    fn recount(&mut self) -> usize {
        let bytes = |entry: &Entry| match entry {
            Entry::Answered(outcome) => ENTRY_BYTES + outcome_bytes(outcome),
            Entry::Open(_) | Entry::Forgotten => 0,
        };
        self.bytes = self.ids.values().map(bytes).sum();
        self.bytes
    }
}

/// A list of pairs: JSON has only texts as keys.
impl Serialize for HandledRequests {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.senders)
    }
}

impl<'de> Deserialize<'de> for HandledRequests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let senders = Vec::<(Sender, History)>::deserialize(deserializer)?.into_iter().collect();
        Ok(Self { senders, ..Self::default() })
    }
}

#[cfg(test)]
#[path = "handled_tests.rs"]
mod tests;
