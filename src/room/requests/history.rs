//! The request history of one sender. Pure.

use std::{borrow::Cow, collections::BTreeMap, ops::Range, time::Duration};

use serde::{Deserialize, Serialize, Serializer};

use super::id_set::IdSet;
use crate::{
    calls::answer::{Outcome, ReturnAddress, outcome_bytes},
    protocol::json_bytes,
};

/// Maximum number of cached answers per sender.
const ANSWERS_MAX: usize = 256;
/// Size limit of one cached answer. A larger answer is sent, but not cached.
pub(super) const ANSWER_BYTES_MAX: usize = 32 * 1024;

#[derive(Debug, Default, Deserialize)]
#[serde(from = "Saved<'static>")]
pub(super) struct History {
    /// Ids that were handled, or abandoned by the sender. Excludes ids that may still arrive.
    used: IdSet,
    entries: BTreeMap<u64, Entry>,
    /// The longest retention time of any of the sender's requests; a receipt shortens it.
    pub(super) keep: Duration,
    pub(super) expires: Duration,
    /// The room's first wake after the sender's last request, in milliseconds of cluster time.
    pub(super) silent_since: Option<u64>,
    /// Whether retries from this sender may still be in flight. Set by the sender's receipt, and after a restore.
    pub(super) has_repetitions: bool,
    /// Whether repetitions are refused while saves fail, so that the answer can be kept meanwhile.
    pub(super) is_durable: bool,
    answers: usize,
    answer_bytes: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Entry {
    Open(Option<ReturnAddress>),
    Answered(Outcome),
    /// The request's answer was evicted. Only found in old snapshots, which lack `used`.
    Forgotten,
}

/// The form in which a [`History`] is stored in a snapshot.
#[derive(Serialize, Deserialize)]
struct Saved<'a> {
    /// Any id below this value may have been handled, even if it is not in `ids`. Only read if `used` is omitted.
    floor: u64,
    ids: Cow<'a, BTreeMap<u64, Entry>>,
    /// Retention time, in seconds.
    keep: u64,
    /// The ids of handled or abandoned requests. Omitted if they can be derived from `floor` and `ids`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    used: Option<Cow<'a, IdSet>>,
    #[serde(default, rename = "silentSince", skip_serializing_if = "Option::is_none")]
    silent_since: Option<u64>,
}

impl History {
    pub(super) fn used(&self) -> &IdSet {
        &self.used
    }

    pub(super) fn entry(&mut self, id: u64) -> Option<&mut Entry> {
        self.entries.get_mut(&id)
    }

    /// The requests that wait for their answer.
    pub(super) fn open(&self) -> impl Iterator<Item = (u64, &Option<ReturnAddress>)> {
        self.entries.iter().filter_map(|(id, entry)| match entry {
            Entry::Open(address) => Some((*id, address)),
            Entry::Answered(_) | Entry::Forgotten => None,
        })
    }

    pub(super) fn open_count(&self) -> usize {
        self.entries.len() - self.answers
    }

    /// Size of the answers in a snapshot.
    pub(super) fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }

    /// Size of this history in a snapshot, excluding answers and return addresses.
    pub(super) fn id_bytes(&self) -> usize {
        let digits = digits(self.used.end());
        r#"{"floor":,"ids":{},"keep":0,"used":[]}"#.len()
            + digits
            + self.used.ranges().len() * ("[,],".len() + 2 * digits)
            + self.open_count() * (r#""":{"open":null},"#.len() + digits)
    }

    pub(super) fn begin(&mut self, id: u64, address: Option<ReturnAddress>) {
        self.used.insert(id..id.saturating_add(1));
        self.entries.insert(id, Entry::Open(address));
    }

    /// Replaces an open request by its answer.
    pub(super) fn answer(&mut self, id: u64, outcome: &Outcome) {
        self.remove(id);
        if outcome_bytes(outcome) <= ANSWER_BYTES_MAX {
            if self.answers >= ANSWERS_MAX {
                self.forget_oldest_answer();
            }
            self.keep_answer(id, outcome.clone());
        }
    }

    /// Records that the sender no longer waits for these ids.
    pub(super) fn acknowledge(&mut self, ids: Range<u64>, keeps_answers: bool) {
        if ids.is_empty() {
            return;
        }
        self.used.insert(ids.clone());
        let is_over = |entry: &Entry| !keeps_answers || matches!(entry, Entry::Open(_));
        let over: Vec<u64> = self.entries.range(ids).filter(|(_, entry)| is_over(entry)).map(|(id, _)| *id).collect();
        for id in over {
            self.remove(id);
        }
    }

    /// Shrinks the stored request ids towards a size of `id_bytes`. First merges the oldest id ranges by marking the
    /// ids between them as used. If that is not enough, drops the oldest open requests, but never `stays_open`.
    pub(super) fn shrink_to(&mut self, id_bytes: usize, stays_open: u64) {
        while self.id_bytes() > id_bytes && self.used.ranges().len() > 1 {
            self.used.fill_lowest_gap();
        }
        while self.id_bytes() > id_bytes {
            let Some((id, _)) = self.open().find(|(id, _)| *id != stays_open) else { return };
            self.remove(id);
        }
    }

    pub(super) fn forget_oldest_answer(&mut self) {
        if let Some((&id, _)) = self.entries.iter().find(|(_, entry)| matches!(entry, Entry::Answered(_))) {
            self.remove(id);
        }
    }

    pub(super) fn forget_answers(&mut self) {
        self.entries.retain(|_, entry| matches!(entry, Entry::Open(_)));
        self.answers = 0;
        self.answer_bytes = 0;
    }

    fn keep_answer(&mut self, id: u64, outcome: Outcome) {
        self.answers += 1;
        self.answer_bytes += answer_bytes(id, &outcome);
        self.entries.insert(id, Entry::Answered(outcome));
    }

    fn remove(&mut self, id: u64) {
        if let Some(Entry::Answered(outcome)) = self.entries.remove(&id) {
            self.answers -= 1;
            self.answer_bytes -= answer_bytes(id, &outcome);
        }
    }

    /// Finds the highest used id that is not in `entries`, and returns that id plus one.
    fn floor(&self) -> u64 {
        let without_entry = |ids: Range<u64>| ids.rev().find(|id| !self.entries.contains_key(id));
        self.used.ranges().rev().find_map(without_entry).map_or(0, |id| id + 1)
    }
}

impl Serialize for History {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let floor = self.floor();
        let is_implied = floor == 0 || self.used.ranges().next().is_some_and(|ids| ids.start == 0 && ids.end >= floor);
        let used = (!is_implied).then_some(Cow::Borrowed(&self.used));
        Saved {
            floor,
            ids: Cow::Borrowed(&self.entries),
            keep: self.keep.as_secs(),
            used,
            silent_since: self.silent_since,
        }
        .serialize(serializer)
    }
}

impl From<Saved<'_>> for History {
    fn from(Saved { floor, ids, keep, used, silent_since }: Saved<'_>) -> Self {
        let mut history = Self { keep: Duration::from_secs(keep), silent_since, ..Self::default() };
        match used {
            Some(used) => used.ranges().for_each(|ids| history.used.insert(ids)),
            None => history.used.insert(0..floor),
        }
        for (id, entry) in ids.into_owned() {
            history.used.insert(id..id.saturating_add(1));
            match entry {
                Entry::Open(address) => history.begin(id, address),
                Entry::Answered(outcome) => history.keep_answer(id, outcome),
                Entry::Forgotten => {}
            }
        }
        history
    }
}

fn answer_bytes(id: u64, outcome: &Outcome) -> usize {
    r#""":{"answered":},"#.len() + digits(id) + json_bytes(outcome).unwrap_or(0)
}

fn digits(id: u64) -> usize {
    id.checked_ilog10().map_or(1, |log| log as usize + 1)
}
