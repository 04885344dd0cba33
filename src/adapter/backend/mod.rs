//! What a server asks of its backend. Every call exists for every adapter.
//!
//! The private calls come in groups, each in a file. A call's body there is what happens for an adapter without that
//! group. Nothing is cached, since the data format rises while a server runs.

/// Declares a group of calls: a trait without the bodies, and a method of [`Backend`] for each, which uses the body if
/// `part` returns `None`.
macro_rules! calls {
    ($part:ident, $(#[$trait_doc:meta])* pub trait $name:ident: $base:ident { $(
        $(#[$doc:meta])*
        $(async $($_async:lifetime)?)? fn $call:ident(&$this:ident $(, $argument:ident: $kind:ty)* $(,)?) $(-> $output:ty)?
        $fallback:block
    )* }) => {
        $(#[$trait_doc])*
        #[async_trait::async_trait]
        pub trait $name: $base {
            $($(#[$doc])* $(async $($_async)?)? fn $call(&self $(, $argument: $kind)*) $(-> $output)?;)*
        }

        #[allow(dead_code, reason = "some calls serve only optional features")]
        impl super::Backend {
            $(pub(crate) $(async $($_async)?)? fn $call(&$this $(, $argument: $kind)*) $(-> $output)? {
                let Some(part) = $this.$part() else { return $fallback };
                part.$call($($argument),*)$(.await $($_async)?)?
            })*
        }
    };
}

pub(crate) mod internal;
pub(crate) mod node;
pub(super) mod remote;
pub(super) mod sharded;

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::try_join;
use tokio::time::timeout;

use self::{
    internal::{BackendParts, ClaimDetails, InternalRegistry},
    node::{BackendNode, NoNode},
    remote::{Freshness, RemoteRegistry},
    sharded::ShardedRegistry,
};
use super::{AdapterResult, Consistency, DistributedAdapter, RawSnapshot, Recipient, Totals};
use crate::{
    clock::Clock,
    model::{
        NewRoom, PlayerId, RoomId, RoomQuery, RoomRegistration, RoomState, RoomType, SavedLogins, Seat, SeatId,
        SeatState, ServerEpoch, ServerId, ServerRegistration,
    },
    registry::{BacklogSummary, Format, KeyEntry, RoomSurvey, StoredCall},
    util::{gather::Gather, task::try_join_all},
};

/// Any adapter, with this crate's private methods.
pub(crate) type Backend = dyn DistributedAdapter;

/// Who creates a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Creator {
    /// A player's join. The room is removed if it stays unused.
    Join,
    /// The game's own code.
    Game,
}

/// What the registry tells of rooms and calls in trouble.
#[derive(Default)]
pub(crate) struct Overview {
    pub(crate) surveys: Vec<RoomSurvey>,
    pub(crate) backlogs: BTreeMap<RoomId, BacklogSummary>,
    /// Empty if there are surveys, which say more.
    pub(crate) totals: Totals,
}

/// The groups of calls.
impl Backend {
    fn internal(&self) -> Option<&dyn InternalRegistry> {
        Some(self.extras()?.registry)
    }

    fn shards(&self) -> Option<&dyn ShardedRegistry> {
        self.internal()?.sharded()
    }

    fn remote(&self) -> Option<&dyn RemoteRegistry> {
        self.internal()?.remote()
    }

    /// This process's disk and peers.
    pub(crate) fn node(&self) -> &dyn BackendNode {
        self.internal().and_then(BackendParts::backend_node).unwrap_or(&NoNode)
    }

    /// The adapter behind all wrappers, if it has this type.
    #[allow(dead_code, reason = "only a server on Raft needs it")]
    pub(crate) fn downcast<T: Any>(&self) -> Option<&T> {
        (self.internal()? as &dyn Any).downcast_ref()
    }

    /// Whether the registry is in another process. A local read then costs a request and never lags, and writes can be
    /// lost.
    pub(crate) fn is_remote(&self) -> bool {
        self.remote().is_some()
    }

    pub(crate) fn warn_of_missing_features(&self) {
        if self.internal().is_none() {
            tracing::warn!(
                adapter = self.name(),
                "this adapter lacks features, such as idempotency keys: a `RegistryBackend` has them. A wrapper should \
                 pass on `DistributedAdapter::extras`, or it also loses rooms that Redis would keep or recover"
            );
        }
    }

    /// The clock that the backend shares with its server.
    pub(crate) fn shared_clock(&self) -> Option<&Clock> {
        Some(self.internal()?.backend_clock())
    }

    pub(crate) fn snapshot_bytes_max(&self) -> Option<usize> {
        Some(self.internal()?.codec().bytes_max)
    }

    /// The size above which a snapshot is certain to be refused, if there is one.
    pub(crate) fn plain_bytes_max(&self) -> Option<usize> {
        self.internal()?.codec().plain_bytes_max()
    }

    pub(crate) fn is_too_large(&self, snapshot: &RawSnapshot) -> bool {
        self.plain_bytes_max().is_some_and(|limit| snapshot.encoded_bytes() > limit)
    }
}

/// Servers.
impl Backend {
    /// The number of nodes, running or not; 0 if the backend has no list of them.
    pub(crate) fn member_count(&self) -> usize {
        self.node().members().len()
    }

    /// Whether this node gets others' writes in batches.
    pub(crate) fn is_batched(&self) -> bool {
        self.node().batch_delay().is_some()
    }

    /// Fetches the batch that the leader may be holding back. For local reads whose result a caller acts on, or shows
    /// to somebody who has just written through another node. Unlike a linearizable read, it needs no quorum.
    pub(crate) async fn fetch_batch(&self) {
        if let Some(delay) = self.node().batch_delay() {
            // After that time the batch is sent anyway.
            let _ = timeout(
                delay,
                self.rooms(&RoomQuery { limit: Some(1), ..RoomQuery::default() }, Consistency::Linearizable),
            )
            .await;
        }
    }

    /// The longest known round trip to another server. Unlike `round_trips`, it starts no measurements.
    pub(crate) fn longest_round_trip(&self) -> Option<Duration> {
        let node = self.internal().and_then(BackendParts::backend_node);
        node.map_or_else(|| self.round_trips().into_values().max(), BackendNode::longest_round_trip)
    }

    /// Lets the backend ask `recipient` whether it accepts a message, for as long as that exists.
    pub(crate) fn add_recipient(&self, recipient: &Arc<dyn Recipient>) {
        if let Some(recipients) = self.node().recipients() {
            recipients.add(recipient);
        }
    }

    /// Waits until local reads show all earlier writes.
    pub(crate) async fn catch_up(&self) -> AdapterResult<()> {
        if self.is_remote() { Ok(()) } else { self.servers(Consistency::Linearizable).await.map(drop) }
    }

    /// Reads the registration that may have replaced a server's own. A remote registry takes a second process with the
    /// same node id for a restart.
    pub(crate) async fn rival_of(&self, server_id: &ServerId) -> Option<ServerRegistration> {
        if self.is_remote() { self.server(server_id).await.ok()? } else { None }
    }

    /// Whether any server that is online runs rooms of this type.
    pub(crate) async fn is_served(&self, room_type: &RoomType, freshness: Freshness) -> AdapterResult<bool> {
        Ok(self.server_list(freshness).await?.iter().any(|server| server.room_types.contains_key(room_type)))
    }
}

/// Rooms and seats.
impl Backend {
    pub(crate) async fn register_room_for(
        &self,
        creator: Creator,
        server: &ServerEpoch,
        room: NewRoom,
    ) -> AdapterResult<RoomRegistration> {
        match creator {
            Creator::Join => self.register_unused_room(server, room).await,
            Creator::Game => self.register_room(server, room).await,
        }
    }

    /// Reads a room by a local read, and asks the leader only if that finds none.
    pub(crate) async fn known_room(&self, room_id: &RoomId) -> AdapterResult<Option<RoomRegistration>> {
        match self.room(room_id, Consistency::Local).await? {
            None if !self.is_remote() => self.room(room_id, Consistency::Linearizable).await,
            record => Ok(record),
        }
    }

    /// Reads a room if that costs no request. The record may be out of date.
    pub(crate) async fn room_at_hand(&self, room_id: &RoomId) -> Option<RoomRegistration> {
        if self.is_remote() { None } else { self.room(room_id, Consistency::Local).await.ok()? }
    }

    /// Lets the ready tasks add to a write first, if each write is costly.
    pub(crate) async fn gather_writes(&self) {
        if self.is_remote() {
            tokio::task::yield_now().await;
        }
    }

    /// Lists a room's seats that are reserved for players who have not joined yet, by a local read.
    pub(crate) async fn held_seats(&self, room_id: &RoomId) -> AdapterResult<Vec<(PlayerId, SeatId)>> {
        let held =
            self.seats(room_id, Consistency::Local).await?.into_iter().filter(|seat| seat.state == SeatState::Held);
        Ok(held.map(|seat| (seat.player_id, seat.seat_id)).collect())
    }

    /// Whether a player may have joined before this node had applied its hold. A linearizable lookup would cost every
    /// join a round trip to the quorum.
    pub(crate) async fn may_have_missed_hold(&self, address_hash: u64, joined: &RoomRegistration) -> bool {
        let held = || self.seats_held_for(address_hash, &joined.room_type, Consistency::Local);
        !self.is_remote()
            && (joined.seat_count > joined.player_count || held().await.is_ok_and(|held| !held.is_empty()))
    }

    /// Lists rooms on online servers that match a query for open rooms, oldest first, by a local read. The list has at
    /// least the oldest one, and that of each group of servers.
    pub(crate) async fn open_rooms(
        &self,
        query: &RoomQuery,
        mut groups: Vec<Vec<ServerId>>,
    ) -> AdapterResult<Vec<RoomRegistration>> {
        if let RoomQuery { room_type: Some(room_type), limit: None, offset: None, .. } = query
            && query.metadata.is_empty()
            && let Some(registry) = self.internal()
        {
            groups.extend(query.server_id.clone().map(|server_id| vec![server_id]));
            let rooms = registry.oldest_open_rooms(room_type, &groups).await?;
            return Ok(rooms.into_iter().filter(|room| query.matches(room)).collect());
        }
        let mut rooms = self.rooms(query, Consistency::Local).await?;
        let servers = self.server_list(Freshness::Current).await?;
        let online: BTreeSet<_> = servers.iter().map(|server| &server.server_id).gather();
        rooms.retain(|room| room.server_id.as_ref().is_some_and(|owner| online.contains(owner)));
        Ok(rooms)
    }

    /// Whether only joins have needed the room so far.
    pub(crate) async fn is_room_unused(&self, room_id: &RoomId) -> AdapterResult<bool> {
        // A local read could show an earlier room with the same id.
        Ok(self.room_details(room_id, Consistency::Linearizable).await?.is_some_and(|details| details.is_unused))
    }

    /// Reads what the record of a claimed room may lack. A new room costs no read.
    pub(crate) async fn details_of_claim(&self, record: &RoomRegistration) -> AdapterResult<Option<ClaimDetails>> {
        let may_lack_failure = !self.is_remote() && record.updated_at != record.created_at;
        let is_new = record.state == RoomState::Creating && record.failure.is_none() && !may_lack_failure;
        if is_new { Ok(None) } else { self.claim_details(&record.room_epoch()).await }
    }

    /// Loads a room's last snapshot, and its logins.
    pub(crate) async fn load_raw(&self, room_id: &RoomId) -> AdapterResult<Option<(RawSnapshot, SavedLogins)>> {
        self.load_json(room_id).await?.map(|bytes| RawSnapshot::decode(room_id, &bytes)).transpose()
    }

    /// Waits for `work`, unless the room's shard is stalled.
    pub(crate) async fn unless_stalled<T>(&self, room_id: &RoomId, work: impl Future<Output = T> + Unpin) -> Option<T> {
        let Some(shards) = self.shards() else { return Some(work.await) };
        tokio::select! {
            biased;
            output = work => Some(output),
            () = shards.until_stalled(room_id) => None,
        }
    }

    /// Whether every server knows replaced tokens and [kept](Seat::is_kept) seats.
    pub(crate) async fn has_new_seat_rules(&self) -> bool {
        self.data_format().await.is_ok_and(|format| format >= Format::Eleventh)
    }

    /// Removes the first rooms of a list as long as all their players are away.
    pub(crate) async fn skip_deserted(&self, rooms: &mut Vec<RoomRegistration>) {
        let is_deserted = |seats: Vec<Seat>| !seats.is_empty() && seats.iter().all(Seat::is_kept);
        while let Some(room) = rooms.first().filter(|room| room.player_count > 0)
            && self.seats(&room.room_id, Consistency::Local).await.is_ok_and(is_deserted)
        {
            rooms.remove(0);
        }
    }

    /// The seats that have no deadline. Empty if the backend cannot lose a release.
    pub(crate) async fn joined_seats(&self, room_id: &RoomId) -> AdapterResult<Vec<SeatId>> {
        let seats = if self.is_remote() { self.seats(room_id, Consistency::Local).await? } else { Vec::new() };
        Ok(seats.into_iter().filter(|seat| !seat.has_deadline()).map(|seat| seat.seat_id).collect())
    }
}

/// The whole registry.
impl Backend {
    pub(crate) async fn overview(&self, server_id: &ServerId) -> AdapterResult<Overview> {
        let Some(registry) = self.internal() else {
            return Ok(Overview { totals: self.totals(server_id).await?, ..Overview::default() });
        };
        let (surveys, backlogs) = try_join(registry.survey(), registry.backlogs()).await?;
        Ok(Overview { surveys, backlogs, totals: Totals::default() })
    }

    /// Lists the waiting and the failed calls of all services.
    pub(crate) async fn all_calls(&self) -> AdapterResult<Vec<StoredCall>> {
        let mut calls = Vec::new();
        let Some(registry) = self.internal() else { return Ok(calls) };
        for service in registry.backlogs().await?.keys() {
            for failed in [false, true] {
                calls.extend(registry.list_calls(service, failed, u32::MAX).await?);
            }
        }
        Ok(calls)
    }

    /// Stores idempotency keys, if the backend has any use for them.
    pub(crate) async fn add_keys(&self, keys: &[(Arc<str>, KeyEntry)]) -> AdapterResult<()> {
        let Some(registry) = self.internal() else { return Ok(()) };
        try_join_all(keys.iter().map(|(key, entry)| registry.store_key(key, entry.clone()))).await.map(drop)
    }
}
