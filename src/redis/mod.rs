//! The Redis backend: the registry in Redis or Redis Cluster.
//!
//! This process holds no registry: scripts inside Redis apply the registry's rules. Each script changes one *shard*,
//! which has the rooms of one type or a part of them (`{type#k}`). A script runs atomically: nothing changes between
//! its checks and its writes, and no adapter sees a half-written room. All keys of a shard are in one slot of a
//! cluster. A change of several slots, such as the end of a server, is done in steps that any adapter can finish
//! (`fleet::pending`). Each call may be repeated after a lost reply without doing its work twice.
//!
//! ```text
//! {servers}   records of servers, leases,          {name:…}  a room id that a server chose -> its shard
//!             pending work                         {lock:…}  one lock
//! {type#k}    rooms, seats, snapshots, indexes,
//!             copies of the servers' records
//! ```
//!
//! The cost of a join does not depend on the number of servers: a server gets only the events that concern it
//! (`events`), reads only changes of other servers, and shares periodic work with them (`fleet`). `link` has the
//! connections, and `scripts` the rules. `growth` raises the number of shards.
//!
//! Two things differ from the other backends. Acknowledged writes can be lost when Redis fails over or restarts without
//! its data, and events are delivered at most once. New epochs are never below the current time, so epochs from before
//! such a loss are never given out again.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

mod backlog;
mod batches;
mod checks;
mod core;
mod data_dir;
mod data_loss;
mod endings;
mod events;
mod first_start;
mod fleet;
mod founding;
pub(crate) mod growth;
mod internal;
mod keys;
mod link;
mod listing;
mod locks;
mod names;
mod options;
mod ownership;
mod player_seats;
#[cfg(feature = "cli")]
mod presence;
mod probes;
mod reads;
mod recovery;
mod rooms;
mod scripts;
mod seats;
mod sharded;
mod sleep_rules;
mod stalls;
mod survey;
mod sweeps;
mod unlisted;
mod vacancies;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio_util::task::AbortOnDropHandle;

#[cfg(feature = "cli")]
pub(crate) use self::growth::raise::{MovedRooms, raise_shards};
pub use self::options::{RedisOptions, RedisTls};
use self::{
    checks::{Check, Subject},
    core::{Core, timed},
    data_dir::DataDir,
    events::{Bus, inbox::Inbox, shard_bus::ShardBus},
    keys::ShardName,
    link::{
        Link,
        settings::{APPEND_ONLY, EVICTION},
    },
    scripts::arguments::arguments,
};
#[cfg(feature = "cli")]
pub(crate) use self::{
    options::{name_problem, urls_problem},
    presence::registry_exists,
};
use crate::{
    adapter::{
        AdapterError, AdapterResult, Consistency, DistributedAdapter, EventFilter, EventHub, EventStream, Extras,
        HeldLock, InternalRegistry, Lease, RawSnapshot, Totals, decode_snapshot,
    },
    health::ProblemKind,
    model::{
        DistributedEvent, Epoch, EventKind, EventPayload, LockToken, NewRoom, NewServer, OrphanClaim, PlayerId,
        Revision, RoomClaim, RoomEpoch, RoomFilter, RoomId, RoomKind, RoomOffer, RoomQuery, RoomRegistration,
        RoomSnapshot, RoomType, RoomTypeSpec, RoomUpdate, SavedLogins, SeatConfirmation, SeatGrant, SeatRelease,
        SeatRequest, ServerEpoch, ServerId, ServerRegistration, ServerUpdate,
    },
    util::{boxed::boxed, task::spawn},
};

/// The longest time between two heartbeats.
const RENEWAL_MAX: Duration = Duration::from_secs(5);

/// An adapter for a registry stored in Redis. After `connect`, it reconnects automatically when a connection is lost.
#[derive(Debug)]
pub struct RedisAdapter {
    core: Arc<Core>,
    session: tokio::sync::Mutex<Option<Arc<Session>>>,
}

/// The subscriptions and background tasks of a connected adapter.
#[derive(Debug)]
struct Session {
    bus: Bus,
    /// The subscriptions to sharded channels; `None` unless the backend is a Redis Cluster.
    shard_bus: Option<Arc<ShardBus>>,
    _following: AbortOnDropHandle<()>,
    _tasks: [AbortOnDropHandle<()>; 8],
}

/// Closes the link if `connect` fails or is dropped.
struct LinkGuard<'a>(Option<&'a Core>);

impl Drop for LinkGuard<'_> {
    fn drop(&mut self) {
        if let Some(core) = self.0 {
            *core.link.lock() = None;
        }
    }
}

impl RedisAdapter {
    /// Creates an adapter without connecting it.
    pub fn new(options: RedisOptions) -> Self {
        Self { core: Arc::new(Core::new(options, None)), session: tokio::sync::Mutex::new(None) }
    }

    /// Creates an adapter that keeps the node's id in a directory, instead of taking it from [`RedisOptions::node_id`].
    /// A restarted server then need not wait for its former lease. The directory also takes crash markers and
    /// [lost rooms](crate::guide::runbook#rooms-are-kept-as-files). Creates it if necessary, and blocks briefly. Never
    /// copy it to another server.
    ///
    /// # Errors
    /// `Startup` if the directory cannot be used, or another adapter uses it.
    pub fn with_data_dir(options: RedisOptions, directory: impl AsRef<Path>) -> AdapterResult<Self> {
        let data_dir = DataDir::open(directory.as_ref())?;
        let core = Core::new(RedisOptions { node_id: data_dir.node_id, ..options }, Some(data_dir));
        Ok(Self { core: Arc::new(core), session: tokio::sync::Mutex::new(None) })
    }

    /// Accepts that rooms sleep on a Redis without an append-only file, which some hosted services lack. A crash of
    /// Redis then loses their latest changes. Default off: the first server of a new registry refuses to start, and
    /// later ones report a [problem](crate::guide::problems).
    #[must_use]
    pub fn accept_no_aof(self, accepts: bool) -> Self {
        self.core.accepts_no_aof.store(accepts, Ordering::Relaxed);
        self
    }

    async fn session(&self) -> AdapterResult<Arc<Session>> {
        self.session.lock().await.clone().ok_or(AdapterError::Disconnected)
    }

    async fn open_session(&self) -> AdapterResult<Session> {
        let check = |subject| Check::new(Arc::clone(&self.core), subject);
        let permissions = check(Subject::Permissions).run().await;
        let first_calls = async {
            self.core.refuse_eviction().await?;
            self.check_shard_count().await
        };
        first_calls.await.map_err(|error| match (error, &permissions.flaw) {
            (AdapterError::Startup(problem), Some(missing)) => AdapterError::Startup(format!("{missing}; {problem}")),
            (error, _) => error,
        })?;
        let core = || Arc::clone(&self.core);
        let access = self.core.link()?.access();
        let shard_bus = access.is_cluster().then(|| Arc::new(ShardBus::start(core(), access)));
        let link = self.core.link()?;
        let bus = Bus::open(core()).await?;
        if self.core.inbox.all.hub.has_subscribers() {
            bus.receive_all(&link).await;
            self.core.request_all_events().await;
        }
        self.warn_of_rooms_left_on_raft().await;
        let eviction = check(Subject::Setting(EVICTION)).run().await;
        Ok(Session {
            bus,
            _following: AbortOnDropHandle::new(spawn(growth::follow::keep_following(core(), shard_bus.clone()))),
            shard_bus,
            _tasks: [
                spawn(fleet::ticks::keep_ticking(core())),
                spawn(fleet::ticks::keep_requesting_events(core())),
                spawn(sweeps::keep_listing(core())),
                spawn(sweeps::keep_sweeping(core())),
                spawn(permissions.repeat()),
                spawn(eviction.repeat()),
                spawn(self.check_persistence()),
                spawn(check(Subject::DataDir).repeat()),
            ]
            .map(AbortOnDropHandle::new),
        })
    }

    /// After a failed copy, a swap from Raft would otherwise end healthy, and without rooms.
    async fn warn_of_rooms_left_on_raft(&self) {
        let Some(data_dir) = self.core.data_dir.as_ref().filter(|data_dir| data_dir.has_raft_data) else { return };
        let any_room = RoomQuery { limit: Some(1), ..RoomQuery::default() };
        if self.core.rooms(&any_room, &RoomFilter::default()).await.is_ok_and(|rooms| rooms.is_empty()) {
            tracing::warn!(
                folder = %data_dir.path.display(),
                "Redis has no rooms, but the data directory has the files of a Raft node. If its rooms were never copied, \
                 start the servers on Raft again, and run `roomraft move-to-redis`. Otherwise, give this node another \
                 data directory"
            );
        }
    }

    fn check_persistence(&self) -> impl Future<Output = ()> + use<> {
        let core = Arc::clone(&self.core);
        let is_accepted = core.accepts_no_aof.load(Ordering::Relaxed);
        async move {
            if !is_accepted {
                core.rooms_sleep.cancelled().await;
                Check::new(core, Subject::Setting(APPEND_ONLY)).run().await.repeat().await;
            }
        }
    }

    /// Records a local server's room types, and subscribes to this node's sharded channels for those types.
    async fn listen_to(&self, room_types: &BTreeMap<RoomType, RoomTypeSpec>) -> AdapterResult<()> {
        self.core
            .named_types
            .lock()
            .extend(room_types.keys().filter(|room_type| room_type.kind() == RoomKind::Named).cloned());
        if let Some(shard_bus) = &self.session().await?.shard_bus {
            let shards = room_types.keys().flat_map(|name| ShardName::of_type(name, self.core.shard_count()));
            shard_bus.add(shards.collect()).await;
        }
        Ok(())
    }

    /// Checks that the configured shard count is not above the one in Redis. The first adapter to connect stores it.
    async fn check_shard_count(&self) -> AdapterResult<()> {
        let own = self.core.options.shards;
        let call = arguments!({ "op": "agree", "shards_per_type": own.to_string() });
        let mut answer = self.core.servers_call(&call).await?;
        let agreed: u32 = answer.number()?;
        self.core.note_census(&mut answer)?;
        if agreed >= own {
            return Ok(());
        }
        let prefix = &self.core.options.prefix;
        let problem = format!(
            "this server has {own} shards per room type, but the registry under {prefix} has {agreed}: set the same \
             number, run `roomraft raise-shards {own}` first, or choose another prefix"
        );
        Err(AdapterError::Startup(problem))
    }
}

impl DistributedAdapter for RedisAdapter {
    fn is_connected(&self) -> bool {
        self.core.link.lock().is_some()
    }

    fn name(&self) -> &'static str {
        "redis"
    }

    fn extras(&self) -> Option<Extras<'_>> {
        Some(Extras { adapter: self, registry: &*self.core })
    }

    fn round_trips(&self) -> BTreeMap<String, Duration> {
        BTreeMap::new()
    }

    fn lease(&self) -> Lease {
        let length = self.core.options.server_ttl;
        Lease { length, renewal: (length / 3).clamp(Duration::from_millis(1), RENEWAL_MAX) }
    }

    boxed!(
        RedisAdapter,
        async fn connect(&self) -> AdapterResult<()> {
            let mut session = self.session.lock().await;
            if session.is_some() {
                return Ok(());
            }
            let link = Link::open(&self.core.options).await;
            let at = self.core.options.hosts().first().map(|(host, port)| format!(" at {host}:{port}"));
            let problem = link
                .as_ref()
                .err()
                .map(|error| format!("this server waits for Redis{}: {error}", at.unwrap_or_default()));
            self.core.health.update(&mut self.core.waiting.lock(), ProblemKind::WaitingServer, problem);
            self.core.inbox.hubs().into_iter().for_each(EventHub::forget_until_next);
            *self.core.link.lock() = Some(link?);
            let mut guard = LinkGuard(Some(&self.core));
            *session = Some(Arc::new(self.open_session().await?));
            guard.0.take();
            self.core.inbox.invalidate();
            for hub in self.core.inbox.hubs() {
                hub.reopen();
                hub.connected();
            }
            Ok(())
        },
        async fn disconnect(&self) -> AdapterResult<()> {
            let mut session = self.session.lock().await;
            if session.is_some() {
                self.core.list_last_prefixes().await;
                *session = None;
                *self.core.link.lock() = None;
                self.core.inbox.hubs().into_iter().for_each(EventHub::close);
            }
            Ok(())
        },
        async fn register_server(&self, server: NewServer) -> AdapterResult<Epoch> {
            let shard_count = self.core.shard_count();
            self.listen_to(&server.room_types).await?;
            self.core.register_server(&server).await.inspect(|_| self.core.shard_counts.notify_if_above(shard_count))
        },
        async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()> {
            self.core.unregister_server(server).await
        },
        async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
            self.core.heartbeat(server).await?;
            Ok(self.lease())
        },
        async fn servers(&self, consistency: Consistency) -> AdapterResult<Vec<ServerRegistration>> {
            self.core.online_servers(consistency).await
        },
        async fn server(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
            Ok(self.core.server_view(server_id).await?.map(|server| server.registration))
        },
        async fn update_server(&self, server: &ServerEpoch, update: ServerUpdate) -> AdapterResult<()> {
            let shard_count = self.core.shard_count();
            if let Some(room_types) = &update.room_types {
                self.listen_to(room_types).await?;
            }
            self.core
                .update_server(server, &update)
                .await
                .inspect(|()| self.core.shard_counts.notify_if_above(shard_count))
        },
        async fn register_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
            timed(self.core.register_room(server, &room, crate::adapter::Creator::Game)).await
        },
        async fn unregister_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
            timed(self.core.unregister_room(room, reason, Vec::new())).await
        },
        async fn update_room(&self, room: &RoomEpoch, update: RoomUpdate) -> AdapterResult<()> {
            timed(self.core.update_room(room, &update)).await
        },
        async fn park_failed_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
            self.core.park_failed_room(room, reason, false).await
        },
        async fn give_up_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
            self.core.park_failed_room(room, reason, true).await
        },
        async fn retry_room(&self, room_id: &RoomId) -> AdapterResult<()> {
            self.core.retry_room(room_id).await
        },
        async fn room(&self, room_id: &RoomId, _consistency: Consistency) -> AdapterResult<Option<RoomRegistration>> {
            self.core.room(room_id).await
        },
        async fn rooms(&self, query: &RoomQuery, _consistency: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
            self.core.rooms(query, &RoomFilter::default()).await
        },
        async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>> {
            self.core.players(room_id).await
        },
        async fn totals(&self, server_id: &ServerId) -> AdapterResult<Totals> {
            self.core.totals(server_id).await
        },
        async fn find_available_room(&self, room_type: &RoomType) -> AdapterResult<Option<RoomRegistration>> {
            Ok(self.core.read_oldest_open(room_type, &[]).await?.into_iter().next())
        },
        async fn reserve_seat(&self, request: SeatRequest) -> AdapterResult<SeatGrant> {
            timed(self.core.reserve_seat(&request)).await
        },
        async fn confirm_seat(&self, confirmation: SeatConfirmation) -> AdapterResult<SeatGrant> {
            timed(self.core.confirm_seat(&confirmation)).await
        },
        async fn release_seats(&self, server: &ServerEpoch, releases: Vec<SeatRelease>) -> AdapterResult<()> {
            match timed(self.core.release_seats(server, &releases)).await?.first() {
                Some(skipped) => {
                    Err(AdapterError::Timeout(format!("the shard of room {} is unavailable", skipped.room_id)))
                }
                None => Ok(()),
            }
        },
        async fn claim_room(&self, claim: RoomClaim) -> AdapterResult<RoomRegistration> {
            timed(self.core.claim_room(&claim)).await
        },
        async fn offer_room(&self, offer: RoomOffer) -> AdapterResult<()> {
            timed(self.core.offer_room(&offer)).await
        },
        async fn offered_rooms(
            &self,
            server_id: &ServerId,
            _consistency: Consistency,
        ) -> AdapterResult<Vec<RoomRegistration>> {
            self.core.offered_rooms(server_id).await
        },
        async fn claim_orphans(&self, claim: OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
            self.core.claim_orphans(&claim).await
        },
        async fn save_snapshot(&self, epoch: Epoch, snapshot: &RoomSnapshot) -> AdapterResult<()> {
            self.core.save_raw(epoch, &RawSnapshot::of(snapshot)?, &SavedLogins::default()).await
        },
        async fn load_snapshot(&self, room_id: &RoomId) -> AdapterResult<Option<RoomSnapshot>> {
            self.core.load_json(room_id).await?.map(|bytes| decode_snapshot(room_id, &bytes)).transpose()
        },
        async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()> {
            self.core.delete_snapshot(room).await
        },
        async fn publish(&self, event: DistributedEvent) -> AdapterResult<()> {
            self.core.publish(event).await
        },
        async fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> AdapterResult<EventStream> {
            let is_own = Inbox::own_covers(&filter);
            let queue = if is_own { &self.core.inbox.own } else { &self.core.inbox.all };
            let locked = self.session.lock().await;
            let Some(session) = locked.clone() else {
                // `connect` asks for the events of this subscriber.
                return if queue.hub.is_closed() {
                    Err(AdapterError::Disconnected)
                } else {
                    Ok(queue.hub.subscribe(filter, since))
                };
            };
            drop(locked);
            let link = self.core.link()?;
            if !is_own {
                session.bus.receive_all(&link).await;
                self.core.request_all_events().await;
            }
            if since.is_none() {
                session.bus.catch_up(&link).await;
            }
            Ok(queue.hub.subscribe(filter, since))
        },
        async fn send_to_room(
            &self,
            room_id: &RoomId,
            message_type: &str,
            data: serde_json::Value,
            player_id: Option<&PlayerId>,
        ) -> AdapterResult<()> {
            let payload =
                EventPayload::Message { message_type: message_type.to_owned(), data, player_id: player_id.cloned() };
            let event = DistributedEvent {
                kind: EventKind::RoomMessage,
                server_id: None,
                room_id: Some(room_id.clone()),
                payload,
                timestamp: 0,
                revision: None,
            };
            self.core.send_to_room(room_id, &event).await
        },
        async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>> {
            self.core.acquire_lock(key, ttl).await
        },
        async fn lock_holder(&self, key: &str, _consistency: Consistency) -> AdapterResult<Option<HeldLock>> {
            self.core.lock_holder(key).await
        },
        async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool> {
            self.core.release_lock(key, token).await
        },
        async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool> {
            self.core.extend_lock(key, token, ttl).await
        }
    );
}
