//! `WatchRooms`: lists of rooms that players get with their changes.
//!
//! One task for each room type reads the registry and updates all lists of that type, however many players watch them. It
//! polls: on Redis, a subscription would bring this server every event of the fleet.

mod list;

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use self::list::{ROOMS_MAX, Version, stale_message};
use crate::{
    model::{RoomQuery, RoomType},
    room::{Connection, DistributedRoomManager},
};

/// The time between two reads, unless a new list waits for one.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after a read is at least this many times as long as the read, which limits the load on the backend.
const PAUSE_FACTOR: u32 = 9;
/// The longest pause, so that one slow read does not freeze the lists.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long this server may be without the cluster before it ends its lists: longer than an election.
const OUTAGE_MAX: Duration = Duration::from_secs(3);
/// A watcher with more unwritten bytes skips versions.
const UNWRITTEN_BYTES_MAX: usize = 16 * 1024;

type Versions = watch::Sender<Option<Arc<Version>>>;

/// The lists that the players of one gateway watch, by room type. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct RoomLists(Arc<Mutex<HashMap<Option<RoomType>, ListsOfType>>>);

#[derive(Default)]
struct ListsOfType {
    /// By the JSON text of the query.
    lists: HashMap<String, (Arc<RoomQuery>, Versions)>,
    added: Arc<Notify>,
}

/// Sends a list to one player until it is dropped.
pub(super) type ListWatch = AbortOnDropHandle<()>;

impl RoomLists {
    pub(super) fn watch(&self, manager: &DistributedRoomManager, query: RoomQuery, to: Connection) -> ListWatch {
        let mut types = self.0.lock();
        let of_type = match types.entry(query.room_type.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let lists = ListsOfType::default();
                tokio::spawn(self.clone().poll(manager.clone(), entry.key().clone(), Arc::clone(&lists.added)));
                entry.insert(lists)
            }
        };
        let (_, versions) = of_type.lists.entry(serde_json::json!(query).to_string()).or_insert_with(|| {
            of_type.added.notify_one();
            (Arc::new(query), Versions::new(None))
        });
        AbortOnDropHandle::new(tokio::spawn(forward(versions.subscribe(), to)))
    }

    /// Keeps the lists of a type current while any is watched.
    async fn poll(self, manager: DistributedRoomManager, room_type: Option<RoomType>, added: Arc<Notify>) {
        let mut failing_since = None;
        loop {
            let _ = timeout(POLL_INTERVAL, added.notified()).await;
            let Some(lists) = self.watched(room_type.as_ref()) else { return };
            let began = Instant::now();
            if manager.is_serving() && update(&manager, &lists).await {
                failing_since = None;
                sleep((began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
            } else if failing_since.get_or_insert(began).elapsed() > OUTAGE_MAX {
                self.0.lock().remove(&room_type);
                return;
            }
        }
    }

    /// Forgets the lists that nobody watches, and returns the others; `None` if the type has none left.
    fn watched(&self, room_type: Option<&RoomType>) -> Option<Vec<(Arc<RoomQuery>, Versions)>> {
        let (mut types, key) = (self.0.lock(), room_type.cloned());
        let lists = &mut types.get_mut(&key)?.lists;
        lists.retain(|_, (_, versions)| !versions.is_closed());
        if lists.is_empty() {
            types.remove(&key);
            return None;
        }
        Some(lists.values().cloned().collect())
    }
}

/// Updates lists of one type with one read; `false` if that has failed.
async fn update(manager: &DistributedRoomManager, lists: &[(Arc<RoomQuery>, Versions)]) -> bool {
    let query = match lists {
        [] => return true,
        [(only, _)] => RoomQuery { limit: Some(ROOMS_MAX), ..RoomQuery::clone(only) },
        [(first, _), ..] => RoomQuery { room_type: first.room_type.clone(), ..RoomQuery::default() },
    };
    counter!("roomraft_gateway_list_reads_total").increment(1);
    let Ok(records) = manager.query_distributed_rooms(&query).await else { return false };
    for (query, versions) in lists {
        let last = versions.borrow().clone();
        if let Some(next) = Version::after(last.as_deref(), query, &records) {
            versions.send_replace(Some(Arc::new(next)));
        }
        // There may be thousands of lists, and rooms run on this thread too.
        tokio::task::yield_now().await;
    }
    true
}

async fn forward(mut versions: watch::Receiver<Option<Arc<Version>>>, to: Connection) {
    let mut known = None;
    loop {
        to.unwritten_at_most(UNWRITTEN_BYTES_MAX).await;
        let newest = versions.borrow_and_update().clone();
        if let Some(version) = newest {
            to.send(version.message(&mut known));
        }
        if versions.changed().await.is_err() {
            to.send(stale_message());
            return;
        }
    }
}
