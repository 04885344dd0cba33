//! The queue of events from a backend to its subscribers.
//!
//! A ring buffer keeps the newest events, and each subscriber has its own position in it: a slow one
//! costs nothing and delays nobody. A subscriber that has missed events gets [`EventItem::Lagged`];
//! events are never skipped silently.

use std::{fmt, ops::RangeInclusive, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    event_ring::{Entry, Ring},
    recipients::Recipients,
};
use crate::model::{DistributedEvent, EventKind, Revision};

/// How many events are kept for slow subscribers.
const EVENTS_KEPT: usize = 65_536;

/// Which events a subscriber wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventFilter {
    /// Every event, including the servers' [internal ones](crate::adapter#internal-events); the pattern `*`.
    All,
    /// Events of one kind. A name that ends in `*` matches every kind that starts with the text before the `*`.
    Kind(EventKind),
}

impl EventFilter {
    /// Parses a pattern: `*`, a prefix such as `room:*`, or the name of a kind. Only a final `*` is a wildcard.
    pub fn from_pattern(pattern: &str) -> Self {
        if pattern == "*" { Self::All } else { Self::Kind(EventKind::from_name(pattern)) }
    }

    pub(crate) fn matches_kind(&self, kind: &EventKind) -> bool {
        match self {
            Self::All => true,
            Self::Kind(EventKind::Custom(pattern)) if pattern.ends_with('*') => {
                kind.name().starts_with(&pattern[..pattern.len() - 1])
            }
            Self::Kind(wanted) => wanted == kind,
        }
    }
}

/// An item of an [`EventStream`].
#[derive(Debug, Clone, PartialEq)]
pub enum EventItem {
    /// An event.
    Event(Arc<DistributedEvent>),
    /// Some events were missed: read the current state, then continue.
    Lagged,
}

/// Distributes a backend's events to its subscribers. Cheap to clone.
#[derive(Debug, Clone)]
pub struct EventHub {
    ring: Arc<Mutex<Ring>>,
    /// Wakes subscribers with the sequence number of the next entry; `None` once the hub is closed.
    end: watch::Sender<Option<u64>>,
    published: watch::Sender<()>,
    wall_time: WallTime,
    recipients: Recipients,
}

/// Converts the registry's time, which stands still while a cluster is down.
#[derive(Clone, Default)]
struct WallTime(Arc<Mutex<Option<Conversion>>>);

type Conversion = Box<dyn Fn(u64) -> u64 + Send>;

impl fmt::Debug for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallTime")
    }
}

impl Default for EventHub {
    fn default() -> Self {
        Self::with_capacity(EVENTS_KEPT)
    }
}

impl EventHub {
    /// A hub that keeps the newest `capacity` events.
    pub fn with_capacity(capacity: usize) -> Self {
        let end = watch::Sender::new(Some(0));
        let published = watch::Sender::new(());
        Self {
            ring: Arc::new(Mutex::new(Ring::new(capacity))),
            end,
            published,
            wall_time: WallTime::default(),
            recipients: Recipients::default(),
        }
    }

    /// A hub on which subscriptions with `since` yield nothing before [`connected`](Self::connected).
    pub(crate) fn unconnected() -> Self {
        let hub = Self::default();
        hub.ring.lock().resumable_at_connect = None;
        hub
    }

    /// Call once the backend takes calls, since a subscriber reads the current state after `Lagged`.
    pub(crate) fn connected(&self) {
        let mut ring = self.ring.lock();
        let resumable = ring.resumable();
        ring.resumable_at_connect.get_or_insert(resumable);
        self.announce(&ring);
    }

    /// Records that the local registry was loaded at this index, without its events.
    pub(crate) fn skip_to(&self, index: u64) {
        self.ring.lock().skip_to(index);
    }

    /// Lets no subscription resume from before the next event that has a revision.
    pub(crate) fn forget_until_next(&self) {
        self.ring.lock().has_open_gap = true;
    }

    /// Whether the local registry has not reached `revision`.
    pub(super) fn is_behind(&self, revision: Revision) -> bool {
        revision > *self.ring.lock().resumable().end()
    }

    /// Gives the registry's events the time of day from now on.
    pub(crate) fn convert_time(&self, conversion: impl Fn(u64) -> u64 + Send + 'static) {
        *self.wall_time.0.lock() = Some(Box::new(conversion));
    }

    /// The servers that take this hub's messages to their rooms.
    pub(crate) fn recipients(&self) -> &Recipients {
        &self.recipients
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.end.borrow().is_none()
    }

    /// Sends events to the subscribers, in this order.
    pub fn publish(&self, events: impl IntoIterator<Item = DistributedEvent>) {
        self.push(&mut self.ring.lock(), events, Entry::Event);
    }

    /// Publishes the events of a local registry's commands up to `index`. `is_replay` tells that the node had these
    /// commands before its restart.
    pub(crate) fn publish_applied(&self, index: u64, mut events: Vec<DistributedEvent>, is_replay: bool) {
        let mut ring = self.ring.lock();
        if is_replay && ring.applied >= Some(index) {
            // This hub has outlived the restart.
            events.clear();
        } else {
            ring.applied = Some(index);
        }
        self.push(&mut ring, events, if is_replay { Entry::Replayed } else { Entry::Event });
    }

    fn push(
        &self,
        ring: &mut Ring,
        events: impl IntoIterator<Item = DistributedEvent>,
        entry: fn(Arc<DistributedEvent>) -> Entry,
    ) {
        let before = ring.end();
        for mut event in events {
            if event.revision.is_some()
                && let Some(convert) = &*self.wall_time.0.lock()
            {
                event.timestamp = convert(event.timestamp);
            }
            ring.push(entry(Arc::new(event)));
        }
        if ring.end() != before {
            self.announce(ring);
        }
        // An error only means that nobody waits.
        let _ = self.published.send(());
    }

    /// Tells every subscriber that events were missed, for example because a node has installed a Raft snapshot at
    /// `revision`.
    pub fn lag(&self, revision: Revision) {
        let mut ring = self.ring.lock();
        ring.forgotten = ring.forgotten.max(revision);
        ring.push(Entry::Gap);
        self.announce(&ring);
    }

    fn announce(&self, ring: &Ring) {
        self.end.send_if_modified(|end| match end {
            Some(end) => {
                *end = ring.end();
                true
            }
            None => false,
        });
    }

    /// Closes the hub. Existing subscribers receive the buffered events before their streams end. A stream that is
    /// opened after this call ends immediately.
    pub fn close(&self) {
        self.end.send_replace(None);
    }

    /// Opens the hub again after [`close`](Self::close).
    pub fn reopen(&self) {
        let ring = self.ring.lock();
        self.end.send_replace(Some(ring.end()));
    }

    pub(crate) fn has_subscribers(&self) -> bool {
        self.end.receiver_count() > 0
    }

    /// Returns a receiver that changes at each [`publish`](Self::publish), even of no events.
    pub(super) fn publications(&self) -> watch::Receiver<()> {
        self.published.subscribe()
    }

    /// Subscribes to events from now on, or to those after `since`.
    pub fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> EventStream {
        let ring = self.ring.lock();
        let later = since.and_then(|_| ring.entries.iter().position(|entry| entry.revision() > since));
        let mut stream = EventStream {
            ring: Arc::clone(&self.ring),
            end: self.end.subscribe(),
            next: later.map_or(ring.end(), |skipped| ring.first + skipped as u64),
            filter,
            since,
            awaits_connect: since.is_some() && ring.resumable_at_connect.is_none(),
            lagged: false,
        };
        if !stream.awaits_connect {
            stream.check_since(&ring.resumable());
        }
        stream
    }
}

/// One subscription; dropping it unsubscribes.
#[derive(Debug)]
pub struct EventStream {
    ring: Arc<Mutex<Ring>>,
    end: watch::Receiver<Option<u64>>,
    next: u64,
    filter: EventFilter,
    since: Option<Revision>,
    /// Whether `since` is still to be checked, once the backend has connected.
    awaits_connect: bool,
    lagged: bool,
}

impl EventStream {
    /// The next event, or `Lagged` if some were missed; `None` once the backend is disconnected. Cancel-safe.
    pub async fn next(&mut self) -> Option<EventItem> {
        loop {
            if let Some(item) = self.take() {
                return Some(item);
            }
            self.end.borrow_and_update().as_ref()?;
            if let Some(item) = self.take() {
                return Some(item);
            }
            self.end.changed().await.ok()?;
        }
    }

    fn check_since(&mut self, resumable: &RangeInclusive<Revision>) {
        self.lagged = self.since.is_some_and(|since| !resumable.contains(&since));
        // A revision that the registry has not reached must not hide its next events.
        self.since = self.since.filter(|since| since <= resumable.end());
        self.awaits_connect = false;
    }

    /// The next item, if there is one now.
    fn take(&mut self) -> Option<EventItem> {
        if self.awaits_connect {
            let resumable = self.ring.lock().resumable_at_connect.clone()?;
            self.check_since(&resumable);
        }
        if std::mem::take(&mut self.lagged) {
            return Some(EventItem::Lagged);
        }
        let ring = self.ring.lock();
        if self.next < ring.first {
            self.next = ring.first;
            return Some(EventItem::Lagged);
        }
        while self.next < ring.end() {
            let entry = ring.entries.get(usize::try_from(self.next - ring.first).ok()?)?;
            self.next += 1;
            let event = match entry {
                Entry::Gap => return Some(EventItem::Lagged),
                Entry::Replayed(_) if self.since.is_none() => continue,
                Entry::Event(event) | Entry::Replayed(event) => event,
            };
            let is_handled = ring.applied.is_some() && event.revision.is_some() && event.revision <= self.since;
            if !is_handled && self.filter.matches_kind(&event.kind) {
                return Some(EventItem::Event(Arc::clone(event)));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::{adapter::event_ring::EVENT_BYTES_KEPT, model::EventPayload};

    fn event(index: u64) -> DistributedEvent {
        DistributedEvent {
            kind: EventKind::RoomUpdated,
            server_id: None,
            room_id: None,
            payload: EventPayload::None,
            timestamp: 0,
            revision: Some(Revision { index, ordinal: 0 }),
        }
    }

    async fn index(stream: &mut EventStream) -> Option<u64> {
        match stream.next().await {
            Some(EventItem::Event(event)) => event.revision.map(|revision| revision.index),
            _ => None,
        }
    }

    #[tokio::test]
    async fn subscription_resumes_after_a_revision() {
        let hub = EventHub::default();
        hub.publish([event(1), event(2), event(3)]);
        let mut stream = hub.subscribe(EventFilter::All, Some(Revision { index: 1, ordinal: 0 }));
        assert_eq!(index(&mut stream).await, Some(2));
        assert_eq!(index(&mut stream).await, Some(3));
        hub.publish([event(4)]);
        assert_eq!(index(&mut stream).await, Some(4));
        hub.close();
        assert_eq!(stream.next().await, None);
    }

    #[tokio::test]
    async fn a_subscriber_learns_that_it_missed_events() {
        let hub = EventHub::with_capacity(2);
        let mut slow = hub.subscribe(EventFilter::All, None);
        hub.publish((1..=4).map(event));
        assert_eq!(slow.next().await, Some(EventItem::Lagged));
        assert_eq!(index(&mut slow).await, Some(3));
        let mut late = hub.subscribe(EventFilter::All, Some(Revision { index: 1, ordinal: 0 }));
        assert_eq!(late.next().await, Some(EventItem::Lagged));
        assert_eq!(index(&mut late).await, Some(3));
    }

    #[tokio::test]
    async fn buffer_drops_oldest_events_above_its_size_limit() {
        let hub = EventHub::default();
        let mut slow = hub.subscribe(EventFilter::All, None);
        for index in 0..200 {
            let payload = EventPayload::Json(Value::String("x".repeat(1024 * 1024)));
            hub.publish([DistributedEvent { payload, ..event(index) }]);
        }
        assert!(hub.ring.lock().bytes <= EVENT_BYTES_KEPT);
        assert_eq!(slow.next().await, Some(EventItem::Lagged));
        let first = index(&mut slow).await.expect("an event");
        assert!((130..160).contains(&first), "{first} is the oldest that is kept");
        hub.publish((200..400).map(event));
        assert!(hub.ring.lock().bytes <= EVENT_BYTES_KEPT);
    }
}
