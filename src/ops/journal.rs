//! Recent cluster events for the operators' page: server status changes, moved and failed rooms, and new leaders. The
//! journal is kept in memory; events from before this process started are in the logs. On Redis with more than 16
//! servers, it covers only the rooms that concern this server.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Serialize;

use super::NodeView;
use crate::{
    adapter::{DistributedAdapter, EventItem},
    clock::Clock,
    model::{DistributedEvent, EventKind, EventPayload, RoomId, ServerId},
};

/// How many entries are kept.
const ENTRIES_MAX: usize = 200;
/// The kind of the entries of expired rooms. They are not merged, and take at most half of the journal.
const EXPIRED: &str = "room:expired";
/// Equal events within this many milliseconds are merged into one entry: a server may lose thousands of rooms at once.
const MERGE_WINDOW_MS: u64 = 5_000;
/// Interval for retrying the subscription, and for polling the leader.
const PAUSE: Duration = Duration::from_secs(1);

/// One event, or several equal events that were merged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    /// Time of the first event, in milliseconds since 1970.
    at: u64,
    /// The event's name, or `leader`.
    kind: &'static str,
    server_id: Option<ServerId>,
    /// The room of the last merged event.
    room_id: Option<RoomId>,
    /// The event's reason, or the source and target servers of a room that moved.
    detail: String,
    /// The number of merged events.
    count: u64,
}

/// A bounded log of recent cluster events.
#[derive(Debug, Default)]
pub(super) struct Journal(Mutex<VecDeque<Entry>>);

impl Journal {
    /// The entries, the newest first.
    pub(super) fn entries(&self) -> Vec<Entry> {
        self.0.lock().iter().rev().cloned().collect()
    }

    fn note(&self, entry: Entry) {
        let mut entries = self.0.lock();
        let same = |last: &&mut Entry| {
            let names = |entry: &Entry| (entry.kind, entry.server_id.clone(), entry.detail.clone());
            names(last) == names(&entry) && entry.at.saturating_sub(last.at) < MERGE_WINDOW_MS
        };
        if entry.kind == EXPIRED {
            let newest_first = (0..entries.len()).rev();
            if let Some(oldest) = newest_first.filter(|at| entries[*at].kind == EXPIRED).nth(ENTRIES_MAX / 2 - 1) {
                entries.remove(oldest);
            }
        } else if let Some(last) = entries.back_mut().filter(same) {
            last.count += 1;
            last.room_id = entry.room_id;
            return;
        }
        if entries.len() == ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back(entry);
    }

    /// Records the backend's events. Never returns.
    pub(super) async fn follow_events(self: Arc<Self>, adapter: Arc<dyn DistributedAdapter>) {
        loop {
            if let Ok(mut events) = adapter.own_events().await {
                while let Some(item) = events.next().await {
                    if let EventItem::Event(event) = item
                        && let Some(entry) = entry(&event)
                    {
                        self.note(entry);
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Records each new Raft leader. On other backends, returns as soon as the backend responds.
    pub(super) async fn follow_leader(self: Arc<Self>, node: Arc<dyn NodeView>) {
        let mut known: Option<ServerId> = None;
        loop {
            let cluster = node.cluster().await;
            if let Some(leader) = cluster.leader.filter(|leader| known.as_ref() != Some(leader)) {
                known = Some(leader.clone());
                let at = Clock::system().wall_ms();
                let detail = format!("term {}", cluster.term);
                self.note(Entry { at, kind: "leader", server_id: Some(leader), room_id: None, detail, count: 1 });
            } else if cluster.role.is_none() && cluster.quorum {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Converts an event to an entry; `None` for routine events of rooms and players.
fn entry(event: &DistributedEvent) -> Option<Entry> {
    let (kind, detail) = match (&event.kind, &event.payload) {
        (EventKind::ServerOnline, _) => ("server:online", String::new()),
        (EventKind::ServerDraining, _) => ("server:draining", String::new()),
        (EventKind::ServerOffline, EventPayload::Reason(reason)) => ("server:offline", reason.clone()),
        (EventKind::ServerOffline, _) => ("server:offline", String::new()),
        (EventKind::RoomMigrated, EventPayload::Migrated { from_server, to_server }) => {
            let from = from_server.as_ref().map_or_default(|from| format!("from {from} "));
            ("room:migrated", format!("{from}to {to_server}"))
        }
        // `RoomUpdated` carries a reason only if the room could not be restored.
        (EventKind::RoomUpdated, EventPayload::Reason(reason)) => ("room:failed", reason.clone()),
        (EventKind::RoomUpdated, EventPayload::Json(change)) => ("room:failed", change["reason"].as_str()?.to_owned()),
        (EventKind::RoomDisposed, _) => (EXPIRED, event.expiry_reason()?.to_owned()),
        _ => return None,
    };
    let server_id = event.server_id.clone();
    let room_id = event.room_id.clone();
    Some(Entry { at: event.timestamp, kind, server_id, room_id, detail, count: 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(room: &str, at: u64) -> Entry {
        let event = DistributedEvent {
            kind: EventKind::RoomMigrated,
            server_id: ServerId::new("s2").ok(),
            room_id: RoomId::new(room).ok(),
            payload: EventPayload::Migrated {
                from_server: ServerId::new("s1").ok(),
                to_server: ServerId::new("s2").unwrap(),
            },
            timestamp: at,
            revision: None,
        };
        entry(&event).unwrap()
    }

    #[test]
    fn journal_merges_migration_events_and_evicts_old_entries() {
        let journal = Journal::default();
        for (room, at) in [("a", 1_000), ("b", 1_100), ("c", 9_000)] {
            journal.note(moved(room, at));
        }
        let entries = journal.entries();
        let told: Vec<_> = entries.iter().map(|entry| (entry.count, entry.detail.as_str())).collect();
        assert_eq!(told, [(1, "from s1 to s2"), (2, "from s1 to s2")]);
        for number in 1..=ENTRIES_MAX as u64 {
            journal.note(moved("d", 10_000 * number));
        }
        assert_eq!(journal.entries().len(), ENTRIES_MAX);
    }
}
