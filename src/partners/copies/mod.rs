//! Keeps a copy of each room's state on a partner, the standby, for the room's next owner.
//!
//! ```text
//! room ─ outbox ─ sending ═══ deltas, one write for all rooms ═══ store ─ fetching ─ the room's next owner
//! ```
//!
//! Copies are asynchronous and in memory only. Durability guarantees come from snapshots.
//!
//! | to understand | read |
//! |---|---|
//! | the wire format | `frame`, `delta`, `word_delta` |
//! | the owner's side | `moments`, `outbox`, `batch`, `sending`, `first_copies` |
//! | the standby's side | `store`, `keeping` |
//! | a takeover | `fetching`, `asking` |

mod asking;
mod batch;
mod delta;
mod fetching;
mod first_copies;
mod frame;
mod keeping;
mod moments;
mod outbox;
mod sending;
mod store;
#[cfg(test)]
mod takeover_tests;
#[cfg(test)]
mod tests;
mod word_delta;
#[cfg(test)]
mod words_tests;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    time::Instant,
};

use super::{Partner, Partners};
use crate::{
    host::{
        Standby,
        standby::{NewCopy, SnapshotId, copy_as_json},
    },
    model::{RoomEpoch, RoomId},
};
use fetching::Request;
use frame::Update;
use moments::Moments;
use outbox::Outbox;
use store::Store;

#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use frame::DECODERS;

/// Memory limit for the copies of other servers' rooms. Those in words can take a quarter of it more.
const STORE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The copies on one server: those of its own rooms, and those that it keeps for others.
#[derive(Debug)]
pub(super) struct Copies {
    partners: watch::Receiver<Vec<Partner>>,
    moments: Mutex<Moments>,
    outbox: Mutex<Outbox>,
    outbox_changed: Notify,
    refused_at: Mutex<Option<Instant>>,
    store: Mutex<Store>,
    requests: mpsc::UnboundedSender<Request>,
}

/// Receiver of the rooms' fetch requests.
pub(super) struct Requests(mpsc::UnboundedReceiver<Request>);

impl Copies {
    pub(super) fn new(partners: watch::Receiver<Vec<Partner>>) -> (Arc<Self>, Requests) {
        let (requests, waiting) = mpsc::unbounded_channel();
        let outbox = Mutex::default();
        let store = Mutex::new(Store::new(STORE_BYTES_MAX));
        let copies = Self {
            refused_at: Mutex::default(),
            partners,
            moments: Mutex::new(Moments::new()),
            outbox,
            outbox_changed: Notify::new(),
            store,
            requests,
        };
        (Arc::new(copies), Requests(waiting))
    }

    fn end(&self, room: &RoomEpoch, update: Update) {
        if self.outbox.lock().end(room, update) {
            self.outbox_changed.notify_one();
        }
    }
}

impl Partners {
    pub(super) fn start_copies(&self, requests: Requests) {
        let copies = &self.inner.copies;
        self.inner.manager.set_standby(Arc::clone(copies) as _);
        self.spawn(Arc::clone(copies).keep_sending());
        self.spawn(self.clone().request_first_copies());
        self.spawn(self.clone().keep_fetching(requests));
        self.spawn(self.clone().maintain_copies());
    }

    /// Returns the room states that this server stores as a standby. Used by the simulation.
    pub fn copied_states(&self) -> Vec<(RoomId, serde_json::Value)> {
        let state = |content: &[u8]| Some(serde_json::from_slice::<serde_json::Value>(content).ok()?.get(0)?.clone());
        let store = self.inner.copies.store.lock();
        store
            .contents()
            .filter_map(|(room_id, content)| Some((room_id.clone(), state(&copy_as_json(content))?)))
            .collect()
    }
}

#[async_trait]
impl Standby for Copies {
    fn exists(&self) -> bool {
        !self.partners.borrow().is_empty()
    }

    fn keeps_copies(&self) -> bool {
        self.partners.borrow().iter().any(|partner| partner.round_trip().is_some())
            && !self.was_refused_within(Duration::from_secs(3))
    }

    fn next_moment(&self, room_id: &RoomId, period: Duration, earliest: Instant) -> Instant {
        let rooms = self.outbox.lock().len();
        self.moments.lock().next(room_id, rooms, period, earliest)
    }

    fn takes_words(&self, room: &RoomEpoch) -> bool {
        self.outbox.lock().takes_words(room)
    }

    fn put(&self, room: &RoomEpoch, copy: NewCopy) -> bool {
        let is_new = self.outbox.lock().put(room, copy);
        if is_new {
            self.outbox_changed.notify_one();
        }
        is_new
    }

    fn withdraw(&self, room: &RoomEpoch) {
        self.end(room, Update::Withdraw);
    }

    fn release(&self, room: &RoomEpoch) {
        self.end(room, Update::Release);
    }

    async fn fetch(&self, room_id: &RoomId, snapshot: SnapshotId) -> Option<Bytes> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request { room_id: room_id.clone(), snapshot, reply }).ok()?;
        answer.await.ok()
    }
}
