//! What a server asks of its backend, with the fallback for an adapter without [`Extras`](super::Extras).
//!
//! Nothing is cached, since the data format rises while a server runs.

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use tokio::time::timeout;

use super::{
    AdapterResult, BackendNode, ClaimDetails, Consistency, DeathReport, DistributedAdapter, EventFilter, EventStream,
    Freshness, InternalRegistry, RawSnapshot, Recipient, RemoteRegistry, ServerList, ShardedRegistry, StoreStatus,
    retry,
};
use crate::{
    health::HealthProblem,
    model::{
        DistributedEvent, Epoch, NewRoom, OrphanClaim, PlayerId, RoomEpoch, RoomFilter, RoomId, RoomQuery,
        RoomRegistration, RoomState, RoomType, SavedLogins, Seat, SeatId, SeatRelease, SeatState, ServerEpoch,
        ServerId, ServerRegistration, Sleep,
    },
    registry::{Evidence, Format, Rejection, RoomDetails, RoomImport},
    util::gather::Gather,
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

/// The parts that only some backends have.
impl Backend {
    /// The backend's internal calls; `None` for an adapter without extras.
    pub(crate) fn internal(&self) -> Option<&dyn InternalRegistry> {
        Some(self.extras()?.registry)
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

    pub(crate) fn backend_node(&self) -> Option<&dyn BackendNode> {
        self.internal()?.backend_node()
    }

    pub(crate) fn shards(&self) -> Option<&dyn ShardedRegistry> {
        self.internal()?.sharded()
    }

    pub(crate) fn remote_registry(&self) -> Option<&dyn RemoteRegistry> {
        self.internal()?.remote()
    }

    /// Whether what it stores outlasts a crash of this process. An adapter without extras is taken to.
    pub(crate) fn outlives_process(&self) -> bool {
        self.internal().is_none_or(InternalRegistry::outlives_process)
    }

    /// Whether even a local read is a request to another process.
    pub(crate) fn is_remote(&self) -> bool {
        self.remote_registry().is_some()
    }

    pub(crate) fn data_dir(&self) -> Option<&Path> {
        self.backend_node()?.data_dir()
    }

    pub(crate) fn store_status(&self) -> Option<StoreStatus> {
        self.backend_node()?.store_status()
    }

    /// The lasting conditions that only this adapter sees.
    pub(crate) fn problems(&self) -> Vec<HealthProblem> {
        self.backend_node().map_or_default(BackendNode::problems)
    }

    /// The number of nodes, running or not; 0 if the backend has no list of them.
    pub(crate) fn member_count(&self) -> usize {
        self.backend_node().map_or(0, |node| node.members().len())
    }

    pub(crate) fn display_time_ms(&self, stamp_ms: u64) -> u64 {
        self.internal().map_or(stamp_ms, |registry| registry.display_time_ms(stamp_ms))
    }

    /// The other servers, if they lose their majority when this node stops.
    pub(crate) async fn dependent_servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
        let Some(registry) = self.internal() else { return Ok(Vec::new()) };
        registry.dependent_servers().await
    }

    /// The registered servers whose Raft node this one has just failed to dial, with that address.
    pub(crate) async fn unreached_servers(&self) -> Vec<(ServerEpoch, String)> {
        let Some(registry) = self.internal() else { return Vec::new() };
        registry.unreached_servers().await.unwrap_or_default()
    }

    pub(crate) fn snapshot_bytes_max(&self) -> Option<usize> {
        Some(self.internal()?.codec().bytes_max)
    }
}

/// Servers and events.
impl Backend {
    /// Subscribes to the events that concern this server; others may arrive too.
    pub(crate) async fn own_events(&self) -> AdapterResult<EventStream> {
        let Some(remote) = self.remote_registry() else { return self.subscribe(EventFilter::All, None).await };
        remote.own_events()
    }

    /// Publishes an event that only one server needs. Other servers may receive it too.
    pub(crate) async fn send_to_server(&self, server_id: &ServerId, event: DistributedEvent) -> AdapterResult<()> {
        let Some(registry) = self.internal() else { return self.publish(event).await };
        registry.send_to_server(server_id, event).await
    }

    pub(crate) async fn report_death(&self, report: DeathReport) -> AdapterResult<()> {
        let Some(node) = self.backend_node() else { return Ok(()) };
        node.report_death(report).await
    }

    /// Whether this node gets others' writes in batches.
    pub(crate) fn is_batched(&self) -> bool {
        self.backend_node().and_then(BackendNode::batch_delay).is_some()
    }

    /// Fetches the batch that the leader may be holding back. For local reads whose result a caller acts on, or shows
    /// to somebody who has just written through another node. Unlike a linearizable read, it needs no quorum.
    pub(crate) async fn fetch_batch(&self) {
        if let Some(delay) = self.backend_node().and_then(BackendNode::batch_delay) {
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
        self.backend_node().map_or_else(|| self.round_trips().into_values().max(), BackendNode::longest_round_trip)
    }

    /// Lets the backend ask `recipient` whether it accepts a message, for as long as that exists.
    pub(crate) fn add_recipient(&self, recipient: &Arc<dyn Recipient>) {
        if let Some(recipients) = self.backend_node().and_then(BackendNode::recipients) {
            recipients.add(recipient);
        }
    }

    /// The servers that are online.
    pub(crate) async fn server_list(&self, freshness: Freshness) -> AdapterResult<ServerList> {
        match self.remote_registry() {
            Some(remote) => remote.routing_list(freshness).await,
            None => self.servers(Consistency::Local).await.map(Arc::new),
        }
    }

    /// About how many servers there are, without reading them from a remote registry.
    pub(crate) async fn server_count(&self) -> AdapterResult<u32> {
        match self.remote_registry() {
            Some(remote) => Ok(remote.server_count()),
            None => Ok(self.servers(Consistency::Local).await?.len().try_into().unwrap_or(u32::MAX)),
        }
    }

    /// Whether any server that is online runs rooms of this type.
    pub(crate) async fn is_served(&self, room_type: &RoomType, freshness: Freshness) -> AdapterResult<bool> {
        Ok(self.server_list(freshness).await?.iter().any(|server| server.room_types.contains_key(room_type)))
    }

    /// Reads a server's addresses and attributes.
    pub(crate) async fn server_record(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
        if let Some(remote) = self.remote_registry() {
            return remote.server_record(server_id).await;
        }
        match self.servers(Consistency::Local).await?.into_iter().find(|server| server.server_id == *server_id) {
            Some(server) => Ok(Some(server)),
            // A local read may miss a server that has just registered.
            None => self.server(server_id).await,
        }
    }

    /// How long a server may rely on events alone.
    pub(crate) fn comparison_interval(&self) -> Duration {
        self.remote_registry().map_or(Duration::ZERO, RemoteRegistry::comparison_interval)
    }
}

/// Rooms and snapshots.
impl Backend {
    pub(crate) async fn register_room_for(
        &self,
        creator: Creator,
        server: &ServerEpoch,
        room: NewRoom,
    ) -> AdapterResult<RoomRegistration> {
        if creator == Creator::Join
            && let Some(registry) = self.internal()
        {
            return registry.register_unused_room(server, room).await;
        }
        self.register_room(server, room).await
    }

    pub(crate) async fn has_orphans_for(&self, claim: &OrphanClaim) -> AdapterResult<bool> {
        let Some(registry) = self.internal() else { return Ok(false) };
        registry.has_orphans_for(claim).await
    }

    pub(crate) async fn put_to_sleep(&self, room: &RoomEpoch, version: u64, sleep: Sleep) -> AdapterResult<()> {
        let unsupported = || Rejection::Invalid("rooms cannot sleep on this backend".to_owned());
        self.internal().ok_or_else(unsupported)?.put_to_sleep(room, version, sleep).await
    }

    pub(crate) async fn claim_due_rooms(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        let Some(registry) = self.internal() else { return Ok(Vec::new()) };
        registry.claim_due_rooms(claim).await
    }

    pub(crate) async fn sleeping_room_count(&self) -> AdapterResult<u64> {
        let Some(registry) = self.internal() else { return Ok(0) };
        registry.sleeping_room_count().await
    }

    /// Lists a room's seats that are reserved for players who have not joined yet, by a local read.
    pub(crate) async fn held_seats(&self, room_id: &RoomId) -> AdapterResult<Vec<(PlayerId, SeatId)>> {
        let Some(registry) = self.internal() else { return Ok(Vec::new()) };
        let held =
            registry.seats(room_id, Consistency::Local).await?.into_iter().filter(|seat| seat.state == SeatState::Held);
        Ok(held.map(|seat| (seat.player_id, seat.seat_id)).collect())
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

    /// Lists the rooms that match both `query` and `filter`, oldest first, by a local read.
    pub(crate) async fn filtered_rooms(
        &self,
        query: &RoomQuery,
        filter: &RoomFilter,
    ) -> AdapterResult<Vec<RoomRegistration>> {
        if let Some(registry) = self.internal() {
            return registry.filtered_rooms(query, filter).await;
        }
        let all = self.rooms(&RoomQuery { limit: None, offset: None, ..query.clone() }, Consistency::Local).await?;
        Ok(query.page_of(all.into_iter().filter(|room| filter.matches(room))).collect())
    }

    /// Whether only joins have needed the room so far.
    pub(crate) async fn is_room_unused(&self, room_id: &RoomId) -> AdapterResult<bool> {
        // A local read could show an earlier room with the same id.
        Ok(self.room_details(room_id, Consistency::Linearizable).await?.is_some_and(|details| details.is_unused))
    }

    /// Retries until the registry answers.
    pub(crate) async fn set_room_used(&self, room: &RoomEpoch) {
        if let Some(registry) = self.internal() {
            let _ = retry(|| registry.set_room_used(room)).await;
        }
    }

    /// Reads a room's private record.
    pub(crate) async fn room_details(
        &self,
        room_id: &RoomId,
        consistency: Consistency,
    ) -> AdapterResult<Option<RoomDetails>> {
        let Some(registry) = self.internal() else { return Ok(None) };
        registry.room_details(room_id, consistency).await
    }

    /// Reads what the record of a claimed room may lack. A new room costs no read.
    pub(crate) async fn claim_details(&self, record: &RoomRegistration) -> AdapterResult<Option<ClaimDetails>> {
        let may_lack_failure = !self.is_remote() && record.updated_at != record.created_at;
        let is_new = record.state == RoomState::Creating && record.failure.is_none() && !may_lack_failure;
        let Some(registry) = self.internal().filter(|_| !is_new) else { return Ok(None) };
        registry.claim_details(&record.room_epoch()).await
    }

    /// Records how a run of a room on probation has ended.
    pub(crate) async fn report_run(&self, run: &RoomEpoch, evidence: Evidence) -> AdapterResult<()> {
        let Some(registry) = self.internal() else { return Ok(()) };
        registry.report_run(run, evidence).await
    }

    pub(crate) async fn end_probation(&self, run: &RoomEpoch) -> AdapterResult<()> {
        let Some(registry) = self.internal() else { return Ok(()) };
        registry.end_probation(run).await
    }

    pub(crate) async fn park_crashing_room(&self, run: &RoomEpoch, reason: &str, pause_ms: u64) -> AdapterResult<()> {
        let Some(registry) = self.internal() else { return self.give_up_room(run, reason).await };
        registry.park_crashing_room(run, reason, pause_ms).await
    }

    /// Loads a room's last snapshot, and its logins.
    pub(crate) async fn load_raw(&self, room_id: &RoomId) -> AdapterResult<Option<(RawSnapshot, SavedLogins)>> {
        if let Some(registry) = self.internal() {
            return registry.load_json(room_id).await?.map(|bytes| RawSnapshot::decode(room_id, &bytes)).transpose();
        }
        let loaded = self.load_snapshot(room_id).await?;
        loaded.map(|snapshot| Ok((RawSnapshot::of(&snapshot)?, SavedLogins::default()))).transpose()
    }

    /// The size above which a snapshot is certain to be refused, if there is one.
    pub(crate) fn plain_bytes_max(&self) -> Option<usize> {
        self.internal()?.codec().plain_bytes_max()
    }

    pub(crate) fn is_too_large(&self, snapshot: &RawSnapshot) -> bool {
        self.plain_bytes_max().is_some_and(|limit| snapshot.encoded_bytes() > limit)
    }

    pub(crate) async fn import_room(&self, import: RoomImport, snapshot: &RawSnapshot) -> AdapterResult<()> {
        let unsupported = || Rejection::Invalid("an import needs a built-in backend or a `RegistryBackend`".to_owned());
        self.internal().ok_or_else(unsupported)?.import_room(import, snapshot).await
    }

    pub(crate) async fn save_raw(
        &self,
        epoch: Epoch,
        snapshot: &RawSnapshot,
        logins: &SavedLogins,
    ) -> AdapterResult<()> {
        match self.internal() {
            Some(registry) => registry.save_raw(epoch, snapshot, logins).await,
            None => self.save_snapshot(epoch, &snapshot.parse()?).await,
        }
    }
}

/// Shards that stall or lose data.
impl Backend {
    pub(crate) async fn is_stalled(&self, room_id: &RoomId) -> bool {
        let Some(shards) = self.shards() else { return false };
        shards.is_room_stalled(room_id).await
    }

    pub(crate) fn has_paused_master(&self) -> bool {
        self.shards().is_some_and(ShardedRegistry::has_paused_master)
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

    /// Frees seats, and returns the releases that must be sent again because their shard is stalled.
    pub(crate) async fn release_reachable(
        &self,
        server: &ServerEpoch,
        all: &[SeatRelease],
    ) -> AdapterResult<Vec<SeatRelease>> {
        match self.shards() {
            Some(shards) => shards.release_reachable(server, all).await,
            None => self.release_seats(server, all.to_vec()).await.map(|()| Vec::new()),
        }
    }

    /// Lists a server's rooms by a local read, and returns whether all shards have answered.
    pub(crate) async fn reachable_rooms(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)> {
        if let Some(shards) = self.shards() {
            return shards.reachable_rooms(server_id).await;
        }
        let query = RoomQuery { server_id: Some(server_id.clone()), ..RoomQuery::default() };
        Ok((self.rooms(&query, Consistency::Local).await?, true))
    }

    /// Counts a room's seats; `None` unless it has this epoch.
    pub(crate) async fn seat_count(&self, room: &RoomEpoch) -> AdapterResult<Option<u32>> {
        if let Some(shards) = self.shards() {
            return shards.seat_count(room).await;
        }
        let record = self.room(&room.room_id, Consistency::Linearizable).await?;
        Ok(record.filter(|record| record.epoch == room.epoch).map(|record| record.seat_count))
    }

    /// The internal calls, once every server knows replaced tokens and [kept](Seat::is_kept) seats.
    pub(crate) async fn with_new_seat_rules(&self) -> Option<&dyn InternalRegistry> {
        let registry = self.internal()?;
        (registry.data_format().await.ok()? >= Format::Eleventh).then_some(registry)
    }

    /// Removes the first rooms of a list as long as all their players are away.
    pub(crate) async fn skip_deserted(&self, rooms: &mut Vec<RoomRegistration>) {
        let Some(registry) = self.internal() else { return };
        while let Some(room) = rooms.first().filter(|room| room.player_count > 0)
            && registry
                .seats(&room.room_id, Consistency::Local)
                .await
                .is_ok_and(|seats| seats.iter().all(Seat::is_kept))
        {
            rooms.remove(0);
        }
    }

    /// The seats that have no deadline. Empty if the backend cannot lose a release.
    pub(crate) async fn joined_seats(&self, room_id: &RoomId) -> AdapterResult<Vec<SeatId>> {
        let Some(registry) = self.internal().filter(|_| self.is_remote()) else { return Ok(Vec::new()) };
        let seats = registry.seats(room_id, Consistency::Local).await?.into_iter();
        Ok(seats.filter(|seat| !seat.has_deadline()).map(|seat| seat.seat_id).collect())
    }

    /// Checks whether writes since the last check are lost, and reports that.
    pub(crate) async fn check_for_loss(&self, room_types: &[RoomType]) {
        if let Some(shards) = self.shards() {
            shards.check_for_loss(room_types).await;
        }
    }

    pub(crate) fn report_loss(&self, sign: &str) {
        if let Some(shards) = self.shards() {
            shards.report_loss(sign);
        }
    }

    pub(crate) fn time_since_loss(&self) -> Option<Duration> {
        self.shards()?.time_since_loss()
    }

    /// Whether the last owners of lost rooms still get time to store them.
    pub(crate) fn awaits_recoveries(&self) -> bool {
        self.shards().is_some_and(ShardedRegistry::awaits_recoveries)
    }
}
