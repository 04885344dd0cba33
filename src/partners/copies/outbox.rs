//! Tracks the copies of this server's rooms, and which still have to be sent to the standby. No I/O.
//!
//! Only each room's newest copy and last sent copy are kept. A slow standby skips the copies in between, so memory use
//! stays bounded.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

use super::{
    delta,
    frame::{Receipt, Serial, Update, Updates},
};
use crate::{
    model::{RoomEpoch, RoomId},
    room::{NewCopy, SnapshotId},
};

/// A batch is full once its copies total this many bytes.
const BATCH_BYTES: usize = 256 * 1024;
/// Delay before resending a copy that the standby rejected.
pub(super) const REFUSED_RETRY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Outbox {
    rooms: BTreeMap<RoomId, Slot>,
    copies: u64,
    /// The rooms whose newest copy is to be sent, in order.
    queue: BTreeMap<u64, RoomId>,
    /// Rooms that have ended since the last write.
    ended: Updates,
    /// One entry per unacknowledged batch: the time of the oldest state change in the batch.
    unconfirmed: VecDeque<Instant>,
    /// The longest delay between a state change and the standby's acknowledgement. Reset by `take_lag`.
    slowest: Duration,
}

#[derive(Debug)]
struct Slot {
    serial: Serial,
    follows: Vec<SnapshotId>,
    content: Bytes,
    /// The content last sent, which is the base of the next delta.
    sent: Option<Bytes>,
    state: State,
}

#[derive(Debug, Clone, Copy)]
enum State {
    Sent,
    Queued { key: u64, changed_at: Instant },
    Refused { at: Instant },
}

/// The copies for one write. Deltas are computed outside the outbox's lock, so that rooms are not blocked.
#[derive(Debug)]
pub(super) struct Batch {
    ended: Updates,
    copies: Vec<(RoomId, Slot)>,
}

impl Outbox {
    pub(super) fn len(&self) -> usize {
        self.rooms.len()
    }

    /// Stores a room's newest copy. Returns `false` if it is unchanged or from an older epoch.
    pub(super) fn put(&mut self, room: &RoomEpoch, copy: NewCopy) -> bool {
        let NewCopy { follows, content, changed_at } = copy;
        self.copies += 1;
        let serial = Serial { epoch: room.epoch, number: self.copies };
        let (sent, mut state) = match self.rooms.get(&room.room_id) {
            Some(last) if last.serial.epoch > room.epoch => return false,
            Some(last) if (last.serial.epoch, &last.follows, &last.content) == (room.epoch, &follows, &content) => {
                return false;
            }
            Some(last) => (last.sent.clone(), last.state),
            None => (None, State::Sent),
        };
        if matches!(state, State::Sent) {
            state = State::Queued { key: serial.number, changed_at };
            self.queue.insert(serial.number, room.room_id.clone());
        }
        self.rooms.insert(room.room_id.clone(), Slot { serial, follows, content, sent, state });
        true
    }

    /// Removes a room, and queues `update` for the standby. Returns whether there is something to send.
    pub(super) fn end(&mut self, room: &RoomEpoch, update: Update) -> bool {
        let is_own = self.rooms.get(&room.room_id).is_some_and(|slot| slot.serial.epoch <= room.epoch);
        let Some(slot) = is_own.then(|| self.rooms.remove(&room.room_id)).flatten() else { return false };
        if let State::Queued { key, .. } = slot.state {
            self.queue.remove(&key);
        }
        if slot.sent.is_some() {
            self.ended.push((room.room_id.clone(), update));
        }
        slot.sent.is_some()
    }

    /// Requeues every copy in full after a stream has ended.
    pub(super) fn restart(&mut self, now: Instant) {
        let since = self.unconfirmed.drain(..).min().unwrap_or(now);
        self.ended.clear();
        for slot in self.rooms.values_mut() {
            slot.sent = None;
        }
        self.queue_again(since, |state| !matches!(state, State::Queued { .. }));
    }

    /// Requeues the copies that the standby rejected at least `REFUSED_RETRY` ago.
    pub(super) fn retry_refused(&mut self, now: Instant) {
        self.queue_again(now, |state| matches!(state, State::Refused { at } if now - at >= REFUSED_RETRY));
    }

    pub(super) fn next_batch(&mut self, now: Instant) -> Option<Batch> {
        let mut batch = Batch { ended: std::mem::take(&mut self.ended), copies: Vec::new() };
        let (mut bytes, mut oldest) = (0, now);
        while bytes < BATCH_BYTES
            && let Some((_, room_id)) = self.queue.pop_first()
            && let Some(slot) = self.rooms.get_mut(&room_id)
        {
            if let State::Queued { changed_at, .. } = std::mem::replace(&mut slot.state, State::Sent) {
                oldest = oldest.min(changed_at);
            }
            bytes += slot.content.len();
            let sent = slot.sent.replace(slot.content.clone());
            let (follows, content) = (slot.follows.clone(), slot.content.clone());
            batch.copies.push((room_id, Slot { follows, content, sent, ..*slot }));
        }
        if batch.ended.is_empty() && batch.copies.is_empty() {
            return None;
        }
        self.unconfirmed.push_back(oldest);
        Some(batch)
    }

    pub(super) fn confirm(&mut self, refused: &Receipt, now: Instant) {
        if let Some(changed_at) = self.unconfirmed.pop_front() {
            self.slowest = self.slowest.max(now - changed_at);
        }
        for room_id in refused {
            let Some(slot) = self.rooms.get_mut(room_id) else { continue };
            if let State::Queued { key, .. } = std::mem::replace(&mut slot.state, State::Refused { at: now }) {
                self.queue.remove(&key);
            }
            // The standby refused this copy, so the next delta must start from empty data. The standby may still hold
            // an older copy. Keep `sent` as `Some`, so that `end` notifies the standby when the room ends.
            slot.sent = slot.sent.as_ref().map(|_| Bytes::new());
        }
    }

    /// Returns the standby's maximum lag since the last call.
    pub(super) fn take_lag(&mut self, now: Instant) -> Duration {
        let queued = self.rooms.values().filter_map(|slot| match slot.state {
            State::Queued { changed_at, .. } => Some(changed_at),
            State::Sent | State::Refused { .. } => None,
        });
        let waiting = queued.chain(self.unconfirmed.iter().copied()).min().map_or(Duration::ZERO, |time| now - time);
        waiting.max(std::mem::take(&mut self.slowest))
    }

    fn queue_again(&mut self, changed_at: Instant, is_due: impl Fn(State) -> bool) {
        for (room_id, slot) in self.rooms.iter_mut().filter(|(_, slot)| is_due(slot.state)) {
            slot.state = State::Queued { key: slot.serial.number, changed_at };
            self.queue.insert(slot.serial.number, room_id.clone());
        }
    }
}

impl Batch {
    pub(super) fn into_updates(self) -> Updates {
        let put = |(room_id, Slot { serial, follows, content, sent, .. })| {
            let old: Bytes = sent.unwrap_or_default();
            let delta = delta::between(&old, &content).into();
            (room_id, Update::Put { serial, follows, is_first: old.is_empty(), delta })
        };
        self.ended.into_iter().chain(self.copies.into_iter().map(put)).collect()
    }
}
