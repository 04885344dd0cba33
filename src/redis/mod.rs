//! The Redis backend: the registry in Redis or Redis Cluster.
//!
//! This process holds no registry: scripts inside Redis apply the registry's rules. Each script changes one *shard*,
//! which has the rooms of one type or a part of them (`{type#k}`). A script runs atomically: nothing changes between
//! its checks and its writes, and no handle sees a half-written room. All keys of a shard are in one slot of a cluster.
//! A change of several slots, such as the end of a server, is done in steps that any handle can finish (`pending`).
//! Each call may be repeated after a lost reply without doing its work twice.
//!
//! ```text
//! {servers}   records of servers, leases,          {name:…}  a room id that a server chose -> its shard
//!             pending work                         {lock:…}  one lock
//! {type#k}    rooms, seats, snapshots, indexes,
//!             copies of the servers' records
//! ```
//!
//! Two things differ from the other backends. Acknowledged writes can be lost when Redis fails over or restarts without
//! its data, and events are delivered at most once. New epochs are never below the current time, so epochs from before
//! such a loss are never given out again.

mod answer;
mod arguments;
mod bus;
mod capacity;
mod connection;
mod connection_thread;
mod core;
mod eviction;
mod failure;
mod keys;
mod link;
mod locks;
mod options;
mod ownership;
mod pending;
#[cfg(feature = "cli")]
mod presence;
mod reads;
mod records;
mod rooms;
mod scripts;
mod seats;
mod server_cache;
mod servers;
mod view;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

pub use self::options::{RedisOptions, RedisTls};
use self::{arguments::arguments, bus::Bus, core::Core, eviction::warn_of_eviction, link::Link};
#[cfg(feature = "cli")]
pub(crate) use self::{
    options::{name_problem, urls_problem},
    presence::registry_exists,
};
use crate::{
    adapter::{
        AdapterError, AdapterResult, Consistency, DistributedAdapter, EventFilter, EventHub, EventStream, HeldLock,
        Lease, Totals, decode_snapshot, encode_snapshot,
    },
    model::{
        DistributedEvent, Epoch, EventKind, EventPayload, LockToken, NewRoom, NewServer, OrphanClaim, PlayerId,
        Revision, RoomClaim, RoomEpoch, RoomId, RoomOffer, RoomQuery, RoomRegistration, RoomSnapshot, RoomType,
        RoomUpdate, SeatConfirmation, SeatGrant, SeatRelease, SeatRequest, ServerEpoch, ServerId, ServerRegistration,
        ServerStatus, ServerUpdate,
    },
};

/// The longest time between two checks for deadlines that have passed.
const TICK_MAX: Duration = Duration::from_secs(1);
/// The most ticks under way.
const TICKS_MAX: usize = 8;
/// The longest time between two heartbeats.
const RENEWAL_MAX: Duration = Duration::from_secs(5);

/// One handle of a registry in Redis. After `connect` it reconnects by itself when a connection is lost.
#[derive(Debug)]
pub struct RedisAdapter {
    core: Arc<Core>,
    hub: EventHub,
    session: tokio::sync::Mutex<Option<Session>>,
    ticking: Mutex<CancellationToken>,
}

/// What exists only from connect to disconnect.
struct Session {
    bus: Arc<Bus>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Session")
    }
}

impl RedisAdapter {
    /// A handle that is not connected yet.
    pub fn new(options: RedisOptions) -> Self {
        Self {
            core: Arc::new(Core::new(options)),
            hub: EventHub::default(),
            session: tokio::sync::Mutex::new(None),
            ticking: Mutex::new(CancellationToken::new()),
        }
    }

    /// Fails unless this handle has the registry's number of shards; the first handle sets that number.
    async fn check_shard_count(&self) -> AdapterResult<()> {
        let own = self.core.options.shards;
        let call = arguments!({ "op": "agree", "shards_per_type": own.to_string() });
        let agreed: u32 = self.core.servers_call(&call).await?.number()?;
        if agreed == own {
            return Ok(());
        }
        let prefix = &self.core.options.prefix;
        let problem = format!(
            "this server has {own} shards per room type, but the registry under {prefix} has {agreed}: set the same \
             number, or choose another prefix"
        );
        Err(AdapterError::Startup(problem))
    }
}

/// Calls [`Core::tick`] regularly until it is stopped. After an error it tries again the next time. A tick that waits for
/// a part of Redis that does not answer holds up no later one.
async fn tick_until(core: Arc<Core>, stop: CancellationToken) {
    let turn = (core.options.server_ttl / 4).clamp(Duration::from_millis(10), TICK_MAX);
    let mut ticks = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(turn) => {}
        }
        while ticks.try_join_next().is_some() {}
        if ticks.len() < TICKS_MAX {
            let core = Arc::clone(&core);
            ticks.spawn(async move {
                if let Err(error) = core.tick().await {
                    tracing::debug!(%error, "passed deadlines in Redis are not handled yet");
                }
            });
        }
    }
}

impl Drop for RedisAdapter {
    fn drop(&mut self) {
        self.ticking.lock().cancel();
    }
}

#[async_trait]
impl DistributedAdapter for RedisAdapter {
    async fn connect(&self) -> AdapterResult<()> {
        let mut session = self.session.lock().await;
        if session.is_some() {
            return Ok(());
        }
        let link = Link::open(&self.core.options).await?;
        warn_of_eviction(&link).await;
        *self.core.link.lock() = Some(link);
        let opened = async {
            self.check_shard_count().await?;
            Bus::open(&self.core.options, self.core.link()?.access(), self.hub.clone()).await
        };
        match opened.await {
            Ok(bus) => *session = Some(Session { bus: Arc::new(bus) }),
            Err(error) => {
                *self.core.link.lock() = None;
                return Err(error);
            }
        }
        self.hub.reopen();
        let stop = CancellationToken::new();
        *self.ticking.lock() = stop.clone();
        tokio::spawn(tick_until(Arc::clone(&self.core), stop));
        Ok(())
    }

    async fn disconnect(&self) -> AdapterResult<()> {
        let mut session = self.session.lock().await;
        if session.take().is_some() {
            self.ticking.lock().cancel();
            *self.core.link.lock() = None;
            self.hub.close();
        }
        Ok(())
    }

    fn is_connected(&self) -> bool {
        self.core.link.lock().is_some()
    }

    fn name(&self) -> &'static str {
        "redis"
    }

    async fn register_server(&self, server: NewServer) -> AdapterResult<Epoch> {
        self.core.register_server(&server).await
    }

    async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()> {
        self.core.unregister_server(server).await
    }

    async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        self.core.heartbeat(server).await?;
        Ok(self.lease())
    }

    fn lease(&self) -> Lease {
        let length = self.core.options.server_ttl;
        Lease { length, renewal: (length / 3).clamp(Duration::from_millis(1), RENEWAL_MAX) }
    }

    async fn servers(&self, consistency: Consistency) -> AdapterResult<Vec<ServerRegistration>> {
        let servers = self.core.server_views(consistency).await?;
        let all = servers.iter().map(|server| &server.registration);
        Ok(all.filter(|server| server.status == ServerStatus::Online).cloned().collect())
    }

    async fn server(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
        Ok(self.core.server_view(server_id).await?.map(|server| server.registration))
    }

    async fn update_server(&self, server: &ServerEpoch, update: ServerUpdate) -> AdapterResult<()> {
        self.core.update_server(server, &update).await
    }

    async fn register_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
        self.core.register_room(server, &room).await
    }

    async fn unregister_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        self.core.unregister_room(room, reason).await
    }

    async fn update_room(&self, room: &RoomEpoch, update: RoomUpdate) -> AdapterResult<()> {
        self.core.update_room(room, &update).await
    }

    async fn park_failed_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        self.core.park_failed_room(room, reason, false).await
    }

    async fn give_up_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        self.core.park_failed_room(room, reason, true).await
    }

    async fn retry_room(&self, room_id: &RoomId) -> AdapterResult<()> {
        self.core.retry_room(room_id).await
    }

    async fn room(&self, room_id: &RoomId, _: Consistency) -> AdapterResult<Option<RoomRegistration>> {
        self.core.room(room_id).await
    }

    async fn rooms(&self, query: &RoomQuery, _: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
        self.core.rooms(query).await
    }

    async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>> {
        self.core.players(room_id).await
    }

    async fn totals(&self, server_id: &ServerId) -> AdapterResult<Totals> {
        self.core.totals(server_id).await
    }

    async fn find_available_room(&self, room_type: &RoomType) -> AdapterResult<Option<RoomRegistration>> {
        self.core.find_available_room(room_type).await
    }

    async fn reserve_seat(&self, request: SeatRequest) -> AdapterResult<SeatGrant> {
        self.core.reserve_seat(&request).await
    }

    async fn confirm_seat(&self, confirmation: SeatConfirmation) -> AdapterResult<SeatGrant> {
        self.core.confirm_seat(&confirmation).await
    }

    async fn release_seats(&self, server: &ServerEpoch, releases: Vec<SeatRelease>) -> AdapterResult<()> {
        self.core.release_seats(server, &releases).await
    }

    async fn claim_room(&self, claim: RoomClaim) -> AdapterResult<RoomRegistration> {
        self.core.claim_room(&claim).await
    }

    async fn offer_room(&self, offer: RoomOffer) -> AdapterResult<()> {
        self.core.offer_room(&offer).await
    }

    async fn offered_rooms(&self, server_id: &ServerId, _: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
        self.core.offered_rooms(server_id).await
    }

    async fn claim_orphans(&self, claim: OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        self.core.claim_orphans(&claim).await
    }

    async fn save_snapshot(&self, epoch: Epoch, snapshot: &RoomSnapshot) -> AdapterResult<()> {
        let bytes = encode_snapshot(snapshot, self.core.options.snapshots.bytes_max)?;
        let room = RoomEpoch { room_id: snapshot.room_id.clone(), epoch };
        self.core.save_snapshot(&room, snapshot.version, &bytes).await
    }

    async fn load_snapshot(&self, room_id: &RoomId) -> AdapterResult<Option<RoomSnapshot>> {
        let bytes = self.core.snapshot_bytes(room_id).await?;
        bytes.map(|bytes| decode_snapshot(room_id, &bytes)).transpose()
    }

    async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()> {
        self.core.delete_snapshot(room).await
    }

    async fn publish(&self, event: DistributedEvent) -> AdapterResult<()> {
        let event = DistributedEvent { revision: None, ..event };
        let channel = self.core.options.events_channel();
        self.core.link()?.publish(&channel, &event.to_json().to_string()).await
    }

    async fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> AdapterResult<EventStream> {
        let link = self.core.link()?;
        if since.is_none()
            && let Some(bus) = self.session.lock().await.as_ref().map(|session| Arc::clone(&session.bus))
        {
            bus.catch_up(&link).await;
        }
        Ok(self.hub.subscribe(filter, since))
    }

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
    }

    async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>> {
        self.core.acquire_lock(key, ttl).await
    }

    async fn lock_holder(&self, key: &str, _: Consistency) -> AdapterResult<Option<HeldLock>> {
        self.core.lock_holder(key).await
    }

    async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool> {
        self.core.release_lock(key, token).await
    }

    async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool> {
        self.core.extend_lock(key, token, ttl).await
    }
}
