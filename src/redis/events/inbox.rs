//! Routes events from Redis into the adapter's two queues.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde_json::Value;

use crate::{
    adapter::{CLAIM_REQUEST, EventFilter, EventHub},
    model::{DistributedEvent, EventKind, EventPayload, Revision},
};

/// JSON field that marks an event on the `all` channel as a duplicate of one on the fleet channel or a node's channel.
pub(in crate::redis) const ROUTED: &str = "routed";
/// JSON field with the database of an event's sender, since all databases of a Redis share their channels.
const DATABASE: &str = "db";

/// The kind of channel on which a message has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::redis) enum Source {
    All,
    Fleet,
    Node,
}

/// An event queue with strictly increasing revisions.
#[derive(Debug)]
pub(in crate::redis) struct Queue {
    pub(in crate::redis) hub: EventHub,
    last: Mutex<Revision>,
}

impl Default for Queue {
    fn default() -> Self {
        Self { hub: EventHub::unconnected(), last: Mutex::default() }
    }
}

impl Queue {
    fn push(&self, mut event: DistributedEvent) {
        let mut last = self.last.lock();
        if let Some(revision) = event.revision {
            *last = next_revision(*last, revision);
            event.revision = Some(*last);
        }
        self.hub.publish([event]);
    }

    /// Notifies the current subscribers that they may have missed events. A future subscriber is also notified if it
    /// resumes from a revision before `until`.
    pub(super) fn lag(&self, until: Revision) {
        let mut last = self.last.lock();
        *last = next_revision(*last, until);
        self.hub.forget_until_next();
        self.hub.lag(*last);
    }
}

/// The event queues of one adapter.
#[derive(Debug, Default)]
pub(in crate::redis) struct Inbox {
    /// All events. Only complete while the adapter subscribes to the `all` channel.
    pub(in crate::redis) all: Queue,
    /// The events of servers, of the application, and of this node's rooms.
    pub(in crate::redis) own: Queue,
    pub(in crate::redis) database: String,
    server_changes: AtomicU64,
    gaps: AtomicU64,
}

impl Inbox {
    pub(in crate::redis) fn of_database(number: i64) -> Self {
        Self { database: number.to_string(), ..Self::default() }
    }

    /// Returns an event as JSON that only the inboxes of this database accept.
    pub(in crate::redis) fn addressed(&self, event: &DistributedEvent) -> Value {
        let mut json = event.to_json();
        json[DATABASE] = self.database.as_str().into();
        json
    }

    /// Whether the `own` queue receives every event that matches `filter`.
    pub(in crate::redis) fn own_covers(filter: &EventFilter) -> bool {
        EventKind::predefined()
            .filter(|kind| filter.matches_kind(kind))
            .all(|kind| is_of_server(&kind) || kind == EventKind::RoomMessage)
    }

    pub(super) fn receive(&self, source: Source, payload: &[u8]) {
        if payload == b"claim" {
            return self.request_claims();
        }
        let json: Value = serde_json::from_slice(payload).unwrap_or_default();
        if json.is_object() && json[DATABASE] != self.database.as_str() {
            return;
        }
        let Ok(mut event) = DistributedEvent::from_json(&json) else {
            tracing::warn!(bytes = payload.len(), "ignored a message on a channel of events that is not an event");
            return;
        };
        // Convert a failed room's event to the typed payload that the other backends use.
        if event.kind == EventKind::RoomUpdated
            && event.revision.is_some()
            && let Some(reason) = json["payload"]["reason"].as_str()
        {
            event.payload = EventPayload::Reason(reason.to_owned());
        }
        if is_of_server(&event.kind) {
            self.server_changes.fetch_add(1, Ordering::Relaxed);
        }
        match source {
            Source::All if json[ROUTED] == true => self.all.push(event),
            Source::Node if event.kind != EventKind::RoomMessage => self.own.push(event),
            Source::Fleet => self.own.push(event),
            Source::All | Source::Node => {
                self.all.push(event.clone());
                self.own.push(event);
            }
        }
    }

    /// Asks this adapter's servers to look for rooms that they can claim.
    pub(in crate::redis) fn request_claims(&self) {
        self.own.push(claim_request());
    }

    /// Notifies all subscribers that they may have missed events.
    pub(super) fn lag(&self) {
        self.invalidate();
        self.all.lag(Revision::default());
        self.own.lag(Revision::default());
    }

    /// Invalidates the cached server records. Called when Redis may have lost data, or changes may have been missed.
    pub(in crate::redis) fn invalidate(&self) {
        self.gaps.fetch_add(1, Ordering::Relaxed);
        self.server_changes.fetch_add(1, Ordering::Relaxed);
    }

    /// A counter that increases whenever a server may have registered or changed its status.
    pub(in crate::redis) fn server_changes(&self) -> u64 {
        self.server_changes.load(Ordering::Relaxed)
    }

    /// Counts the calls to [`invalidate`](Self::invalidate).
    pub(in crate::redis) fn gaps(&self) -> u64 {
        self.gaps.load(Ordering::Relaxed)
    }

    pub(in crate::redis) fn hubs(&self) -> [&EventHub; 2] {
        [&self.all.hub, &self.own.hub]
    }
}

fn is_of_server(kind: &EventKind) -> bool {
    matches!(kind, EventKind::ServerOnline | EventKind::ServerDraining | EventKind::ServerOffline)
}

fn claim_request() -> DistributedEvent {
    let kind = EventKind::from_name(CLAIM_REQUEST);
    let payload = EventPayload::None;
    DistributedEvent { kind, server_id: None, room_id: None, payload, timestamp: 0, revision: None }
}

/// Returns `revision` if it is greater than `last`, otherwise the successor of `last`. This keeps revisions increasing
/// when events arrive out of order, as after a failover or from different shards.
fn next_revision(last: Revision, revision: Revision) -> Revision {
    if revision > last {
        return revision;
    }
    match last.ordinal.checked_add(1) {
        Some(ordinal) => Revision { ordinal, ..last },
        None => Revision { index: last.index + 1, ordinal: 0 },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_only_grow() {
        let at = |index, ordinal| Revision { index, ordinal };
        assert_eq!(next_revision(at(5, 0), at(7, 2)), at(7, 2));
        assert_eq!(next_revision(at(5, 0), at(5, 1)), at(5, 1));
        assert_eq!(next_revision(at(5, 3), at(4, 9)), at(5, 4));
        assert_eq!(next_revision(at(5, u32::MAX), at(5, 0)), at(6, 0));
    }
}
