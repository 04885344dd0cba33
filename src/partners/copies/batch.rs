//! Encodes the copies of one write as deltas. This runs outside the outbox's lock, so that rooms are not blocked.

use bytes::Bytes;

use super::{
    delta,
    frame::{Put, Serial, Update, Updates},
    word_delta,
};
use crate::{
    host::standby::{SnapshotId, copy_as_json},
    model::RoomId,
    util::words::is_record,
};

/// About what sending a delta takes besides its own bytes.
const OVERHEAD_BYTES: usize = 100;

#[derive(Debug)]
pub(super) struct Batch {
    pub(super) ended: Updates,
    pub(super) copies: Vec<(RoomId, Change)>,
}

/// A room's last sent copy and its newest one, each in the form that the room wrote.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) serial: Serial,
    pub(super) follows: Vec<SnapshotId>,
    pub(super) old: Bytes,
    pub(super) new: Bytes,
    /// `None` if the room has fallen back to JSON. The standby then has the old copy as JSON, and gets the new one so.
    pub(super) comparisons: Option<Comparisons>,
}

pub(super) struct Encoded {
    pub(super) updates: Updates,
    /// The rooms that were sent in words, with `None` if JSON is cheaper.
    pub(super) compared: Vec<(RoomId, Option<Comparisons>)>,
}

/// Decides which of a room's deltas in words are compared with JSON. It counts bytes, so it picks the costly ones.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Comparisons {
    bytes_before_last: usize,
    bytes_since_last: usize,
}

impl Batch {
    pub(super) fn rooms_in_words(&self) -> Vec<RoomId> {
        let in_words = self.copies.iter().filter(|(_, copy)| is_record(&copy.new) && copy.comparisons.is_some());
        in_words.map(|(room_id, _)| room_id.clone()).collect()
    }

    pub(super) fn encode(self) -> Encoded {
        let mut updates = self.ended;
        let mut compared = Vec::new();
        for (room_id, Change { serial, follows, old, new, comparisons }) in self.copies {
            let [mut old, new] = [old, new].map(|copy| if comparisons.is_some() { copy } else { copy_as_json(&copy) });
            if is_record(&old) != is_record(&new) {
                old.clear();
            }
            let put = |delta: Vec<u8>| Put { serial, follows, is_first: old.is_empty(), delta: delta.into() };
            let update = if let Some(mut comparisons) = comparisons.filter(|_| is_record(&new)) {
                let delta = word_delta::between(&old, &new);
                let is_due = !old.is_empty() && comparisons.is_due(delta.len(), new.len());
                let falls_back = is_due && is_cheaper_as_json(&old, &new, delta.len());
                compared.push((room_id.clone(), (!falls_back).then_some(comparisons)));
                Update::PutWords(put(delta))
            } else {
                Update::PutJson(put(delta::between(&old, &new)))
            };
            updates.push((room_id, update));
        }
        Encoded { updates, compared }
    }
}

impl Comparisons {
    /// Counts a delta. A comparison costs about two copies as JSON, so the intervals grow.
    fn is_due(&mut self, delta_bytes: usize, copy_bytes: usize) -> bool {
        self.bytes_since_last += delta_bytes;
        let interval = self.bytes_before_last.saturating_mul(4).clamp(copy_bytes / 8, copy_bytes * 32);
        let is_due = self.bytes_since_last >= interval;
        if is_due {
            self.bytes_before_last = std::mem::take(&mut self.bytes_since_last);
        }
        is_due
    }
}

/// Whether words take over half as much again.
fn is_cheaper_as_json(old: &Bytes, new: &Bytes, delta_bytes: usize) -> bool {
    let json_bytes = delta::between(&copy_as_json(old), &copy_as_json(new)).len();
    delta_bytes + OVERHEAD_BYTES > (json_bytes + OVERHEAD_BYTES) * 3 / 2
}
