//! `WatchRooms`: room lists with live updates.
//!
//! One task for each room type reads the registry and updates all lists of that type, however many players watch them.
//! It polls: on Redis, a subscription would bring this server every event of the fleet.

mod list;

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::task::AbortOnDropHandle;

use self::list::{ROOMS_MAX, Version, stale_message};
use crate::{
    manager::DistributedRoomManager,
    model::{RoomQuery, RoomType},
    room::Connection,
    util::{customer_address::customer_address, task::spawn},
};

/// Minimum time between registry reads. New lists also wait for the next poll, so clients cannot force extra reads.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum ratio of the pause after a registry read to the read's duration. Limits the load on the backend.
const PAUSE_FACTOR: u32 = 9;
/// Maximum pause between registry reads, so that one slow read does not freeze the lists.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long reads may fail before the lists are closed as stale. Longer than a leader election.
const OUTAGE_MAX: Duration = Duration::from_secs(3);
/// List updates to a player are delayed while the player's send queue holds more than this many bytes.
const UNWRITTEN_BYTES_MAX: usize = 16 * 1024;
/// Determines how many room lists one IP address may create. The limit is the address's connection limit divided by
/// this number, but at least [`PER_ADDRESS_MIN`].
const CONNECTIONS_PER_LIST: usize = 8;
const PER_ADDRESS_MIN: usize = 16;

type Versions = watch::Sender<Option<Arc<Version>>>;

/// The lists that the players of one gateway watch. Cheap to clone.
#[derive(Clone)]
pub(super) struct RoomLists {
    /// Lists keyed by room type, and then by the JSON text of the query.
    types: Arc<Mutex<HashMap<Option<RoomType>, ListsOfType>>>,
    /// Maximum number of lists that one address may create. Each list costs memory, and CPU time on every poll.
    per_address: usize,
}

type ListsOfType = HashMap<String, List>;

#[derive(Clone)]
struct List {
    query: Arc<RoomQuery>,
    versions: Versions,
    begun_by: IpAddr,
}

/// One player's subscription to a list.
pub(super) struct Subscription(watch::Receiver<Option<Arc<Version>>>);

/// The task that sends list updates to one player. Aborted on drop.
pub(super) type ListWatch = AbortOnDropHandle<()>;

impl RoomLists {
    pub(super) fn new(connections_per_address: usize) -> Self {
        let per_address = (connections_per_address / CONNECTIONS_PER_LIST).max(PER_ADDRESS_MIN);
        Self { types: Arc::default(), per_address }
    }

    /// Subscribes to the room list for `query`, creating the list if nobody watches it yet.
    ///
    /// # Errors
    /// Returns a message for the player if the list is new and `address` has already created too many.
    pub(super) fn subscribe(
        &self,
        manager: &DistributedRoomManager,
        query: RoomQuery,
        address: IpAddr,
    ) -> Result<Subscription, String> {
        let mut types = self.types.lock();
        let key = serde_json::json!(query).to_string();
        let known = types.get(&query.room_type).and_then(|lists| lists.get(&key));
        if let Some(list) = known.filter(|list| !list.versions.is_closed()) {
            return Ok(Subscription(list.versions.subscribe()));
        }
        let begun_by = customer_address(address);
        let is_own = |list: &&List| list.begun_by == begun_by && !list.versions.is_closed();
        if !begun_by.is_loopback()
            && types.values().flat_map(HashMap::values).filter(is_own).count() >= self.per_address
        {
            let most = self.per_address;
            return Err(format!("your network address watches {most} different lists, which is the limit: stop one"));
        }
        let lists = types.entry(query.room_type.clone()).or_insert_with_key(|room_type| {
            spawn(self.clone().poll(manager.clone(), room_type.clone()));
            ListsOfType::new()
        });
        let (versions, receiver) = watch::channel(None);
        lists.insert(key, List { query: Arc::new(query), versions, begun_by });
        Ok(Subscription(receiver))
    }

    /// Polls the registry and updates the lists of one room type, until no player watches them.
    async fn poll(self, manager: DistributedRoomManager, room_type: Option<RoomType>) {
        let mut failing_since = None;
        while let Some(lists) = self.watched(room_type.as_ref()) {
            let began = Instant::now();
            if let Some(busy) = update(&manager, lists).await {
                failing_since = None;
                sleep((busy * PAUSE_FACTOR).min(PAUSE_MAX).saturating_sub(POLL_INTERVAL)).await;
            } else if failing_since.get_or_insert(began).elapsed() > OUTAGE_MAX {
                self.types.lock().remove(&room_type);
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes unwatched lists and returns the rest, or `None` if the type has none left.
    fn watched(&self, room_type: Option<&RoomType>) -> Option<Vec<List>> {
        let mut types = self.types.lock();
        let key = room_type.cloned();
        let lists = types.get_mut(&key)?;
        lists.retain(|_, list| !list.versions.is_closed());
        if lists.is_empty() {
            types.remove(&key);
            return None;
        }
        Some(lists.values().cloned().collect())
    }
}

impl Subscription {
    pub(super) fn send_to(self, connection: Connection) -> ListWatch {
        AbortOnDropHandle::new(spawn(forward(self.0, connection)))
    }
}

/// Reads the registry once and updates all lists of one room type. Returns the time spent, or `None` if the read
/// failed. Other tasks run between two lists. Their time is not counted, because it would dominate the result on a busy
/// server.
async fn update(manager: &DistributedRoomManager, lists: Vec<List>) -> Option<Duration> {
    let query = match &lists[..] {
        _ if !manager.is_serving() => return None,
        [] => return Some(Duration::ZERO),
        [only] => RoomQuery { limit: Some(ROOMS_MAX), ..RoomQuery::clone(&only.query) },
        [first, others @ ..] => {
            others.iter().fold(RoomQuery::clone(&first.query), |common, list| common.common_with(&list.query))
        }
    };
    counter!("roomraft_gateway_list_reads_total").increment(1);
    let began = Instant::now();
    let records = manager.listed_rooms(&query).await.ok()?;
    let mut busy = began.elapsed();
    for List { query, versions, .. } in lists {
        let began = Instant::now();
        let last = versions.borrow().clone();
        if let Some(next) = Version::after(last.as_deref(), &query, &records) {
            versions.send_replace(Some(Arc::new(next)));
        }
        busy += began.elapsed();
        // Yield after each list: there may be thousands of lists, and rooms run on this thread too.
        tokio::task::yield_now().await;
    }
    Some(busy)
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
