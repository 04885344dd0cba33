//! Deduplicates a room's incoming requests and caches their answers. Pure: time is passed in.
//!
//! Each sender numbers its requests. An id is marked as used only when its request arrives or the sender abandons it.
//! Answers may be evicted, but their ids stay marked. Reaching a limit can therefore lose an answer or delay a request,
//! but never causes a request to be handled twice or skipped.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::history::{Entry, History};
use crate::{
    calls::{
        answer::{Outcome, ReturnAddress},
        receipts::Receipt,
    },
    model::PlayerId,
    protocol::json_bytes,
};

/// Size limit of all cached answers, in bytes. Above it, the sender that uses the most space loses its oldest answer.
const ANSWERS_BYTES_MAX: usize = 128 * 1024;
/// Space guaranteed for each player's request ids. Enough for several clients or a dozen open requests.
const PLAYER_BYTES_MIN: usize = 320;
/// Additional space for request ids, shared by all players.
const SHARED_BYTES_MAX: usize = 64 * 1024;
/// Size limit of the stored request ids of one sender, in bytes. All clients of a player count as one sender.
const SENDER_BYTES_MAX: usize = 16 * 1024;
/// How long the request ids of a player's previous client are kept after that client's last request, if space allows.
const CLIENT_KEEP: Duration = Duration::from_mins(10);
/// A player's most recent clients, up to this number, keep their request ids for the full `CLIENT_KEEP` period. Older
/// clients can be evicted early. Eviction makes space for the player's next client even if other players have filled
/// the shared space.
const CLIENTS_KEPT: usize = 4;
/// Extra retention time for an id after its last possible retry, to allow for network delay and clock skew.
pub(super) const KEEP_MARGIN: Duration = Duration::from_secs(30);
/// Maximum number of tracked request senders other than players.
pub(super) const REMOTE_SENDERS_MAX: usize = 4_096;

/// A request's sender: player id and client name. The player id is `None` if the sender is a room or application code.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Sender(pub(super) Option<PlayerId>, pub(super) String);

/// Identifies a request in its room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RequestKey {
    pub(super) sender: Sender,
    pub(super) id: u64,
}

/// One delivery of a request, which may be a retry.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) key: RequestKey,
    /// The lowest id that the sender still waits for; 0 if not given.
    pub(super) oldest: u64,
    /// The id of the sender's closest earlier request that is still unanswered, if given.
    pub(super) previous: Option<u64>,
    /// Whether the sender may repeat a request even after acknowledging its answer. A sending room does this when it is
    /// rolled back to an earlier state.
    pub(super) may_roll_back: bool,
    /// How long the sender may retry the request. Zero for players, whose request ids do not expire on a timer.
    pub(super) keep: Duration,
    pub(super) address: Option<ReturnAddress>,
}

/// The action to take for an incoming request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Handle,
    /// The room will answer later.
    Wait,
    Repeat(Outcome),
    /// The request may have been handled, but its answer is not cached.
    Forgotten,
    /// The sender is over its quota. Ignore the request and let the sender retry.
    Postpone,
    TooManySenders,
}

#[derive(Debug, Default)]
pub(super) struct HandledRequests {
    senders: BTreeMap<Sender, History>,
    remote_senders: usize,
    answer_bytes: usize,
    /// Shared space in use for request ids: each player's bytes above [`PLAYER_BYTES_MIN`], summed.
    shared_bytes: usize,
}

impl HandledRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.senders.is_empty()
    }

    pub(super) fn has_open_remote(&self) -> bool {
        self.senders.values().take(self.remote_senders).any(|history| history.open_count() > 0)
    }

    /// Whether a durable request of this sender has arrived since the room started on this server.
    pub(super) fn is_durable(&self, sender: &Sender) -> bool {
        self.senders.get(sender).is_some_and(|history| history.is_durable)
    }

    /// Decides whether to handle a request, and marks it as open if so.
    pub(super) fn admit(&mut self, arrival: &Arrival, now: Duration) -> Admission {
        let sender = &arrival.key.sender;
        let id = arrival.key.id;
        let is_new = !self.senders.contains_key(sender);
        if is_new && let Err(refusal) = self.add_sender(sender, now) {
            return refusal;
        }
        self.change(sender, |history| {
            history.silent_since = None;
            history.is_durable = arrival.address.as_ref().is_some_and(|address| address.is_durable);
            history.keep = history.keep.max(arrival.keep);
            history.expires = history.expires.max(now + arrival.keep);
            history.acknowledge(0..arrival.oldest.min(id), arrival.may_roll_back);
            if let Some(previous) = arrival.previous {
                history.acknowledge(previous.saturating_add(1)..id, arrival.may_roll_back);
            }
        });
        let has_place = is_new || self.has_place(sender);
        self.change(sender, |history| admit_to(history, arrival, has_place)).unwrap_or(Admission::Postpone)
    }

    /// Records the answer to an open request. Returns `None` if the request is not open. The inner value is the
    /// sender's return address, or `None` for a player.
    #[expect(clippy::option_option, reason = "a request can be open without an address")]
    pub(super) fn answer(&mut self, key: &RequestKey, outcome: &Outcome) -> Option<Option<ReturnAddress>> {
        let address = self.change(&key.sender, |history| {
            let Entry::Open(address) = history.entry(key.id)? else { return None };
            let address = address.take();
            history.answer(key.id, outcome);
            Some(address)
        })??;
        while self.answer_bytes > ANSWERS_BYTES_MAX
            && let Some(largest) = self.with_most_answers()
        {
            self.change(&largest, History::forget_oldest_answer);
        }
        Some(address)
    }

    /// The requests that wait for their answer.
    pub(super) fn open(&self) -> impl Iterator<Item = (RequestKey, Option<ReturnAddress>)> {
        self.senders.iter().flat_map(|(sender, history)| {
            history.open().map(|(id, address)| (RequestKey { sender: sender.clone(), id }, address.clone()))
        })
    }

    /// Drops the cached answers, except those of durable requests. The request ids stay marked as used.
    pub(super) fn forget_answers(&mut self) {
        self.senders.values_mut().filter(|history| !history.is_durable).for_each(History::forget_answers);
        self.answer_bytes = self.senders.values().map(History::answer_bytes).sum();
    }

    pub(super) fn remove_player(&mut self, player: &PlayerId) {
        let clients: Vec<Sender> = self.clients_of(player).map(|(sender, _)| sender.clone()).collect();
        for sender in clients {
            self.remove(&sender);
        }
    }

    /// Handles a [`Receipt`]: drops the sender's history once no more retries can arrive.
    pub(super) fn take_receipt(&mut self, receipt: Receipt, now: Duration) {
        let sender = Sender(None, receipt.client);
        let Some(history) = self.senders.get_mut(&sender) else { return };
        history.has_repetitions |= receipt.has_repetitions;
        if history.used().end() > receipt.last_id.saturating_add(1) {
            // Keep the history: a newer request arrived before this receipt.
        } else if history.has_repetitions {
            history.expires = history.expires.min(now + KEEP_MARGIN);
            // A restore starts this period again.
            history.keep = history.keep.min(KEEP_MARGIN);
            if history.is_durable {
                // The registry has the answer. Here it would displace those that may still be needed.
                self.change(&sender, History::forget_answers);
            }
        } else {
            self.remove(&sender);
        }
    }

    /// Removes the histories of non-player senders whose retry period has ended.
    pub(super) fn expire(&mut self, now: Duration) {
        let remote = self.senders.iter().take(self.remote_senders);
        let over: Vec<Sender> =
            remote.filter(|(_, history)| history.expires <= now).map(|(it, _)| it.clone()).collect();
        for sender in over {
            self.remove(&sender);
        }
    }

    /// Removes the non-player senders that have been silent for their retry period. Each wake restarts the periods that
    /// [`expire`](Self::expire) checks, so this compares the cluster times of two wakes instead.
    pub(super) fn expire_after_sleep(&mut self, woken_at: u64) {
        let mut over = Vec::new();
        for (sender, history) in self.senders.iter_mut().take(self.remote_senders) {
            // The cluster time may be earlier after a move to another backend.
            let since = history.silent_since.map_or(woken_at, |since| since.min(woken_at));
            history.silent_since = Some(since);
            if Duration::from_millis(woken_at - since) > history.keep {
                over.push(sender.clone());
            }
        }
        for sender in over {
            self.remove(&sender);
        }
    }

    /// Restarts the retention periods of all request ids. Call after a restore, to avoid comparing the clocks of two
    /// servers.
    pub(super) fn restart(&mut self, now: Duration) {
        for history in self.senders.values_mut() {
            history.expires = now.saturating_add(history.keep);
            // This flag is not saved, so assume that retries are in flight.
            history.has_repetitions = true;
        }
    }

    fn add_sender(&mut self, sender: &Sender, now: Duration) -> Result<(), Admission> {
        if let Some(player) = &sender.0 {
            self.remove_old_clients(sender, player, now);
            if !self.has_place(sender) {
                return Err(Admission::Postpone);
            }
        } else if self.remote_senders >= REMOTE_SENDERS_MAX {
            self.expire(now);
            if self.remote_senders >= REMOTE_SENDERS_MAX {
                return Err(Admission::TooManySenders);
            }
        }
        self.insert(sender.clone(), History::default());
        Ok(())
    }

    /// Evicts a player's old clients to make space for a new one. Always keeps the most recent client.
    fn remove_old_clients(&mut self, new: &Sender, player: &PlayerId, now: Duration) {
        let mut clients: Vec<_> = self.clients_of(player).map(|(it, history)| (history.expires, it.clone())).collect();
        clients.sort_unstable();
        for (newer, (last_request, sender)) in (1..clients.len()).rev().zip(clients) {
            let is_silent = last_request + CLIENT_KEEP <= now && self.player_bytes(player) >= PLAYER_BYTES_MIN;
            if is_silent || (newer >= CLIENTS_KEPT && !self.has_place(new)) {
                self.remove(&sender);
            }
        }
    }

    /// The sender whose answers use the most space. A player's clients count together.
    fn with_most_answers(&self) -> Option<Sender> {
        let senders: Vec<_> = self.senders.iter().map(|(sender, history)| (sender, history.answer_bytes())).collect();
        let owners = senders.chunk_by(|(one, _), (next, _)| one.0.is_some() && one.0 == next.0);
        let clients = owners.max_by_key(|clients| clients.iter().map(|(_, bytes)| bytes).sum::<usize>())?;
        clients.iter().max_by_key(|(_, bytes)| *bytes).map(|(sender, _)| (*sender).clone())
    }

    /// Whether the sender's quota has space for more ids.
    fn has_place(&self, sender: &Sender) -> bool {
        let Some(player) = &sender.0 else {
            return self.senders.get(sender).is_none_or(|history| history.id_bytes() < SENDER_BYTES_MAX);
        };
        let own = self.player_bytes(player);
        own < PLAYER_BYTES_MIN || (own < SENDER_BYTES_MAX && self.shared_bytes < SHARED_BYTES_MAX)
    }

    fn clients_of(&self, player: &PlayerId) -> impl Iterator<Item = (&Sender, &History)> {
        let from_first = self.senders.range(Sender(Some(player.clone()), String::new())..);
        from_first.take_while(move |(sender, _)| sender.0.as_ref() == Some(player))
    }

    fn player_bytes(&self, player: &PlayerId) -> usize {
        self.clients_of(player)
            .map(|(Sender(_, client), history)| json_bytes(client).unwrap_or(0) + history.id_bytes())
            .sum()
    }

    fn insert(&mut self, sender: Sender, history: History) {
        self.remote_senders += usize::from(sender.0.is_none());
        self.counted(&sender.clone(), |senders| senders.insert(sender, history));
    }

    fn remove(&mut self, sender: &Sender) {
        if self.counted(sender, |senders| senders.remove(sender)).is_some() {
            self.remote_senders -= usize::from(sender.0.is_none());
        }
    }

    fn change<T>(&mut self, sender: &Sender, change: impl FnOnce(&mut History) -> T) -> Option<T> {
        self.counted(sender, |senders| senders.get_mut(sender).map(change))
    }

    /// Applies a change to one sender's history and updates the size totals.
    fn counted<T>(&mut self, sender: &Sender, change: impl FnOnce(&mut BTreeMap<Sender, History>) -> T) -> T {
        let before = self.counts(sender);
        let result = change(&mut self.senders);
        let after = self.counts(sender);
        self.answer_bytes = self.answer_bytes - before.0 + after.0;
        self.shared_bytes = self.shared_bytes - before.1 + after.1;
        result
    }

    fn counts(&self, sender: &Sender) -> (usize, usize) {
        let shared = sender.0.as_ref().map_or(0, |player| self.player_bytes(player).saturating_sub(PLAYER_BYTES_MIN));
        (self.senders.get(sender).map_or(0, History::answer_bytes), shared)
    }
}

fn admit_to(history: &mut History, arrival: &Arrival, has_place: bool) -> Admission {
    let id = arrival.key.id;
    match history.entry(id) {
        Some(Entry::Answered(outcome)) => return Admission::Repeat(outcome.clone()),
        Some(Entry::Open(waiting)) => {
            // Update the return address: the sender may have moved to another server.
            waiting.clone_from(&arrival.address);
            return Admission::Wait;
        }
        Some(Entry::Forgotten) | None => {}
    }
    if history.used().contains(id) {
        return Admission::Forgotten;
    }
    let grows = history.open_count() > 0 || !history.used().adjoins(id);
    // A postponed request waits until its sender frees space by acknowledging answers. Some senders never acknowledge
    // answers. Do not postpone their requests, because the wait would never end.
    let never_acknowledges = arrival.previous.is_none() && (arrival.oldest == 0 || arrival.may_roll_back);
    if grows && !has_place && !never_acknowledges {
        return Admission::Postpone;
    }
    let limit = history.id_bytes();
    history.begin(id, arrival.address.clone());
    if grows && !has_place {
        history.shrink_to(limit, id);
    }
    Admission::Handle
}

/// Serialized as a list of pairs, because JSON keys must be strings.
impl Serialize for HandledRequests {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.senders)
    }
}

impl<'de> Deserialize<'de> for HandledRequests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut handled = Self::default();
        for (sender, history) in Vec::<(Sender, History)>::deserialize(deserializer)? {
            handled.remove(&sender);
            handled.insert(sender, history);
        }
        Ok(handled)
    }
}

#[cfg(test)]
#[path = "handled_tests.rs"]
mod tests;
