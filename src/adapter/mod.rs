//! The interface to a backend: one trait, several implementations.
//!
//! [`DistributedAdapter`] states what a backend does; the contract suite (module and
//! feature `contract`) tests every implementation. Sleep, the backlog of services and other features need the further
//! calls behind its [`Extras`], which the built-in adapters and every [`RegistryBackend`] have.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

pub(crate) mod backend;
mod carry_over;
pub(crate) mod death_report;
mod error;
mod event_ring;
mod events;
mod leases;
pub(crate) mod lost_room;
mod memory;
mod outcome;
mod raw_snapshot;
mod recipients;
mod registry_adapter;
mod registry_backend;
mod registry_calls;
mod retry;
mod store_status;
mod transform;

use std::{collections::BTreeMap, fmt, time::Duration};

use async_trait::async_trait;

pub use backend::internal::Extras;
pub(crate) use backend::internal::{BackendParts, ClaimDetails, InternalRegistry};
pub(crate) use backend::node::{BackendMember, BackendNode, ClockRequest};
pub(crate) use backend::remote::{
    CLAIM_REQUEST, CLAIMED, Freshness, HEARTBEAT_REQUEST, PlacementList, RemoteRegistry, ServerList,
};
pub(crate) use backend::sharded::ShardedRegistry;
pub(crate) use backend::{Backend, Creator, Overview};
pub use carry_over::{CarriedOver, carry_over};
pub(crate) use carry_over::{Fate, Inventory, ROOMS_IN_FLIGHT, Transfer};
pub(crate) use death_report::{DeathReport, REPORT_LIFETIME, WITNESSED, WITNESSES, witnessed_end};
pub use error::AdapterError;
pub use events::{EventFilter, EventHub, EventItem, EventStream};
pub(crate) use leases::LeaseTable;
pub(crate) use lost_room::{LeaseGap, LostRoom, Recovery, RunOrigin};
pub use memory::{MemoryAdapter, MemoryOptions};
pub(crate) use raw_snapshot::{RawSnapshot, SnapshotContent, decode_snapshot, decode_with_order};
pub(crate) use recipients::{Recipient, Recipients, owner_of};
pub use registry_backend::{RegistryBackend, SnapshotTerms};
pub(crate) use retry::{Pauses, Retryable, retry, retry_for};
pub(crate) use store_status::StoreStatus;
pub(crate) use transform::SnapshotCodec;
pub use transform::SnapshotTransform;

use crate::model::{
    DistributedEvent, Epoch, LockToken, NewRoom, NewServer, OrphanClaim, PlayerId, Revision, RoomClaim, RoomEpoch,
    RoomId, RoomOffer, RoomQuery, RoomRegistration, RoomSnapshot, RoomState, RoomType, RoomUpdate, SeatConfirmation,
    SeatGrant, SeatRelease, SeatRequest, ServerEpoch, ServerId, ServerRegistration, ServerUpdate,
};
use crate::registry::{ATTEMPTS_MAX, Rejection};

/// The name of the crash markers' file in a backend's data directory.
pub(crate) const CRASH_MARKERS_FILE: &str = "crash-markers";

/// The result of an adapter's call.
pub type AdapterResult<T> = Result<T, AdapterError>;

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it began, through any adapter.
    #[default]
    Linearizable,
    /// The read may be out of date. On Raft it needs no quorum and no network. For lobby lists and metrics.
    Local,
}

/// Counts of rooms and players.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Rooms in the cluster, in any state.
    pub rooms: u64,
    /// Rooms that several servers could not restore.
    pub failed_rooms: u64,
    /// Players in all rooms, joined and away.
    pub players: u64,
    /// Rooms owned by the server passed to [`DistributedAdapter::totals`].
    pub own_rooms: u64,
    /// Players in the rooms of the server passed to [`DistributedAdapter::totals`].
    pub own_players: u64,
}

/// A lock that is currently held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldLock {
    /// The holder's token: with it anybody can release the lock.
    pub token: LockToken,
    /// The time until the lock expires, unless the holder extends or releases it.
    pub left: Duration,
}

/// A server's lease: how long it counts as alive after a heartbeat, and how often to send one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    /// The lease duration. As a safety margin, a server stops acting as the owner of its rooms after 90 % of this
    /// duration. The server measures from the time at which it sent its last heartbeat.
    pub length: Duration,
    /// Time between heartbeats.
    pub renewal: Duration,
}

/// A backend of distributed rooms.
///
/// Every call before [`connect`](Self::connect) or after [`disconnect`](Self::disconnect) fails with
/// [`AdapterError::Disconnected`]. Only [`subscribe`](Self::subscribe) of the built-in adapters works before `connect`.
/// Writes name the epoch of the server or of the room's
/// ownership, and fail with [`AdapterError::Fenced`] if it is not the current one. After `Timeout`
/// or `Unavailable` a caller may safely repeat a write whose docs say that it is idempotent.
#[async_trait]
pub trait DistributedAdapter: Send + Sync + fmt::Debug + 'static {
    /// Connects the adapter. On a connected adapter this does nothing, but returns an error if the backend has failed
    /// permanently.
    async fn connect(&self) -> AdapterResult<()>;
    /// Stops the adapter's work and ends its subscriptions; does nothing if it is disconnected.
    async fn disconnect(&self) -> AdapterResult<()>;
    /// Whether the adapter accepts calls.
    fn is_connected(&self) -> bool;
    /// The name of the backend: `memory`, `raft` or `redis`.
    fn name(&self) -> &'static str;
    /// The library's own calls to the backend, which some [features](crate::adapter#what-an-adapter-lacks) need.
    ///
    /// Return `None` if this adapter applies the rules itself, or changes anything that it passes on to another one. A
    /// [wrapper](crate::adapter#wrapping-an-adapter) that only watches returns `self.inner.extras()`. **Snapshots then
    /// bypass it:** to encrypt them, set a [`SnapshotTransform`].
    fn extras(&self) -> Option<Extras<'_>>;
    /// Round-trip times from this server to the others, by server id, as far as the backend knows them.
    /// Raft measures them on its connections; a learner knows all of them a few seconds after the first call. Empty by
    /// default.
    fn round_trips(&self) -> BTreeMap<String, Duration> {
        self.extras().map_or_default(|extras| extras.adapter.round_trips())
    }

    /// Registers a server as online, with a new lease. If the id was registered already, the rooms of the older epoch
    /// are orphaned at once.
    async fn register_server(&self, server: NewServer) -> AdapterResult<Epoch>;
    /// Removes a server and disposes of its rooms. Idempotent.
    async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()>;
    /// Renews a server's lease, counted from the start of the call. Returns the granted lease, which may differ from
    /// the configured one. `Rejected(ServerUnknown)` or `Fenced` if the registration has ended: register again.
    async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<Lease>;
    /// The lease length and renewal interval configured for this adapter.
    fn lease(&self) -> Lease;
    /// The servers that are online, in order of their ids.
    async fn servers(&self, consistency: Consistency) -> AdapterResult<Vec<ServerRegistration>>;
    /// Looks up a server by id, whatever its status.
    async fn server(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>>;
    /// Changes a server. Idempotent.
    async fn update_server(&self, server: &ServerEpoch, update: ServerUpdate) -> AdapterResult<()>;

    /// Registers a room on a server.
    async fn register_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration>;
    /// Removes a room, its seats and its snapshot. Idempotent. `reason` is human-readable text.
    async fn unregister_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()>;
    /// Changes a room. Idempotent.
    async fn update_room(&self, room: &RoomEpoch, update: RoomUpdate) -> AdapterResult<()>;
    /// Parks a room that its owner could not restore, and records the reason. Each server may attempt the restore once
    /// per registration. After three attempts, only a newer release of the game may claim the room, unless
    /// [`retry_room`](Self::retry_room) is called. Fails with `Rejected(SnapshotMissing)` if the room has no snapshot.
    /// The built-in backends also [retry](crate::guide::runbook#a-room-has-failed) after a pause. Idempotent.
    async fn park_failed_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        if let Some(extras) = self.extras() {
            return extras.adapter.park_failed_room(room, reason).await;
        }
        tracing::debug!(room = %room.room_id, reason, "this backend keeps no reason with a parked room");
        self.update_room(room, RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() }).await
    }
    /// Parks a running room that fails repeatedly, and records the reason. Only a newer release of the game may claim
    /// the room, unless [`retry_room`](Self::retry_room) is called. In other respects this behaves like
    /// [`park_failed_room`](Self::park_failed_room).
    async fn give_up_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        if let Some(extras) = self.extras() {
            return extras.adapter.give_up_room(room, reason).await;
        }
        self.park_failed_room(room, reason).await
    }
    /// Lets every server try again to restore a room that failed. Idempotent.
    async fn retry_room(&self, room_id: &RoomId) -> AdapterResult<()> {
        if let Some(extras) = self.extras() {
            return extras.adapter.retry_room(room_id).await;
        }
        self.room(room_id, Consistency::Linearizable)
            .await?
            .map(drop)
            .ok_or_else(|| Rejection::RoomUnknown(room_id.clone()).into())
    }
    /// Looks up a room by id.
    async fn room(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomRegistration>>;
    /// The rooms that match a filter, oldest first.
    async fn rooms(&self, query: &RoomQuery, consistency: Consistency) -> AdapterResult<Vec<RoomRegistration>>;
    /// Lists a room's players, including those who are away, by a local read. Empty if the room does not exist.
    async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>>;
    /// Counts all rooms and players, and those of one server, by a local read. Used for metrics. The default reads all
    /// rooms; a backend that keeps counters should override it.
    async fn totals(&self, server_id: &ServerId) -> AdapterResult<Totals> {
        if let Some(extras) = self.extras() {
            return extras.adapter.totals(server_id).await;
        }
        let rooms = self.rooms(&RoomQuery::default(), Consistency::Local).await?;
        let mut totals = Totals::default();
        for room in rooms {
            totals.rooms += 1;
            let attempts =
                room.failure.as_ref().filter(|_| room.server_id.is_none()).map_or(0, |failure| failure.attempts);
            totals.failed_rooms += u64::from(attempts >= ATTEMPTS_MAX);
            totals.players += u64::from(room.player_count);
            if room.server_id.as_ref() == Some(server_id) {
                totals.own_rooms += 1;
                totals.own_players += u64::from(room.player_count);
            }
        }
        Ok(totals)
    }
    /// The oldest open, unlocked room of a type on an online server. It may be full a moment later: only
    /// [`reserve_seat`](Self::reserve_seat) guarantees a seat.
    async fn find_available_room(&self, room_type: &RoomType) -> AdapterResult<Option<RoomRegistration>>;
    /// The rooms that a server owns, oldest first.
    async fn rooms_by_server(&self, server_id: &ServerId) -> AdapterResult<Vec<RoomRegistration>> {
        let query = RoomQuery { server_id: Some(server_id.clone()), ..RoomQuery::default() };
        self.rooms(&query, Consistency::Linearizable).await
    }

    /// Finds or creates a room and takes one seat in it, in one step. Idempotent for the same seat id.
    async fn reserve_seat(&self, request: SeatRequest) -> AdapterResult<SeatGrant>;
    /// Changes a seat's state from held or away to joined. Idempotent. Fails with `Rejected(SeatUnknown)` if the seat
    /// has expired.
    async fn confirm_seat(&self, confirmation: SeatConfirmation) -> AdapterResult<SeatGrant>;
    /// Frees seats in the server's rooms, or marks them as away so that their players can reconnect. Idempotent; seats
    /// that no longer exist are skipped.
    async fn release_seats(&self, server: &ServerEpoch, releases: Vec<SeatRelease>) -> AdapterResult<()>;
    /// Makes the claimant the owner of a room, by compare-and-set of the room's epoch.
    async fn claim_room(&self, claim: RoomClaim) -> AdapterResult<RoomRegistration>;
    /// Offers a room to another server, which may then claim it. The offer ends at its deadline, when either server
    /// goes offline, when the target drains, or when the owner reclaims the room. The owner keeps the room until it is
    /// claimed. Idempotent.
    async fn offer_room(&self, offer: RoomOffer) -> AdapterResult<()>;
    /// Lists the rooms that are offered to the given server, oldest first.
    async fn offered_rooms(
        &self,
        server_id: &ServerId,
        consistency: Consistency,
    ) -> AdapterResult<Vec<RoomRegistration>>;
    /// Claims rooms that have no owner, up to the caller's fair share.
    async fn claim_orphans(&self, claim: OrphanClaim) -> AdapterResult<Vec<RoomRegistration>>;

    /// Saves a room's snapshot if its version is above the last one's. Once this returns, the snapshot is as durable
    /// as the backend. `TooLarge` above the backend's limit (1 MiB by default).
    async fn save_snapshot(&self, epoch: Epoch, snapshot: &RoomSnapshot) -> AdapterResult<()>;
    /// The last saved snapshot of a room.
    async fn load_snapshot(&self, room_id: &RoomId) -> AdapterResult<Option<RoomSnapshot>>;
    /// Deletes a room's snapshot. Idempotent.
    async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()>;

    /// Publishes an event of the application to every subscriber in the cluster, at most once, in order per
    /// publisher. The backend itself publishes the registry's events. `Ok` does not mean that the event
    /// [has arrived](crate::adapter#your-own-events).
    async fn publish(&self, event: DistributedEvent) -> AdapterResult<()>;
    /// Subscribes to events from now on, or to those after `since`. If this adapter does not
    /// [have them all](crate::adapter#resuming), the stream begins with `Lagged`.
    /// Events from shortly before the call may arrive too. Dropping the stream unsubscribes.
    ///
    /// The pattern `*` also yields the servers' [internal events](crate::adapter#internal-events), which a game should
    /// ignore: kinds that begin with `roomraft:`, and `room:message` events of reserved types such as `$order`.
    ///
    /// On Redis, if the filter matches room or player changes, this adapter receives all events of the cluster until a
    /// minute after the stream is dropped. In a large cluster, only a few processes should use such a filter.
    async fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> AdapterResult<EventStream>;
    /// Sends a message to a room on any server. The owner's subscribers get it as `room:message`, at most once, in
    /// order per sender. `Rejected(RoomUnknown)` if there is no such room, `Rejected(RoomOrphaned)` if it has no owner.
    async fn send_to_room(
        &self,
        room_id: &RoomId,
        message_type: &str,
        data: serde_json::Value,
        player_id: Option<&PlayerId>,
    ) -> AdapterResult<()>;

    /// Takes a lock for `ttl`; `None` if it is held, even by this caller.
    ///
    /// Not idempotent. After `Timeout`, or if this future is dropped, the lock may be taken while nobody has its token.
    /// It then stays held for `ttl`. So choose a short `ttl`, and [extend](Self::extend_lock) it while you work.
    async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>>;
    /// The current holder of a lock; `None` if the lock is free.
    async fn lock_holder(&self, key: &str, consistency: Consistency) -> AdapterResult<Option<HeldLock>>;
    /// Releases a lock. Returns `false` if `token` no longer holds the lock.
    async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool>;
    /// Extends a lock until `ttl` from now. Returns `false` if `token` no longer holds the lock.
    async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool>;
}
