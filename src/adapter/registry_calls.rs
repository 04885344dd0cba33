//! The [`InternalRegistry`] of all backends that run a [`Registry`].

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use rand::seq::SliceRandom;
use tokio::time::{Instant, timeout_at};

use super::{
    AdapterError, AdapterResult, BackendNode, BackendParts, ClaimDetails, Consistency, DistributedAdapter,
    InternalRegistry, RawSnapshot, RegistryBackend, SnapshotCodec, outcome,
};
use crate::{
    clock::{Clock, millis},
    model::{
        DistributedEvent, Epoch, NewRoom, OrphanClaim, PlayerId, RoomClaim, RoomEpoch, RoomFilter, RoomId, RoomQuery,
        RoomRegistration, RoomType, SavedLogins, Seat, SeatConfirmation, SeatGrant, SeatId, ServerEpoch, ServerId,
        ServerRegistration, ServerStatus, Sleep,
    },
    registry::{
        BacklogSummary, CALL_PAGE, CallContent, CallPlaces, CallUpdate, CarriedDetails, Evidence, Format,
        InternalOperation, KeyEntry, NewEndings, Operation, Registry, Rejection, Reply, RoomDetails, RoomImport,
        RoomSurvey, SNAPSHOT_BYTES_MAX, SleepRule, StoredCall, UNCHOSEN_TTL_MS, limits,
    },
    util::{task::join_all, test_mode::NodeRng},
};

/// How long a node waits to apply its own claim, before it asks the leader for its progress.
const APPLY_WAIT: Duration = Duration::from_millis(50);
/// Maximum number of sleeping rooms per room type that a server considers waking for their timers. Each server picks
/// from these rooms at random, so that two servers seldom claim the same room.
const DUE_CHOICE: usize = 2_048;

async fn propose(backend: &impl RegistryBackend, operation: InternalOperation) -> AdapterResult<Reply> {
    backend.propose(Operation::Internal(operation)).await
}

/// Returns the consistency with which a read sees the caller's own claim.
async fn wait_until_applied(backend: &impl RegistryBackend, claim: Epoch) -> AdapterResult<Consistency> {
    // A follower applies the claim shortly after it gets the reply. Waiting for that saves a round trip.
    let is_behind = |registry: &Registry| registry.last_index() < claim.0;
    let mut published = backend.hub().publications();
    let deadline = Instant::now() + APPLY_WAIT;
    let mut consistency = Consistency::Local;
    while consistency == Consistency::Local && backend.look(consistency, is_behind).await? {
        // A node calls `publish` after each entry that it applies.
        if !matches!(timeout_at(deadline, published.changed()).await, Ok(Ok(()))) {
            consistency = Consistency::Linearizable;
        }
    }
    Ok(consistency)
}

fn with_wall_time(backend: &impl RegistryBackend, mut stored: StoredCall) -> StoredCall {
    if matches!(stored.call.content, CallContent::RoomEnded(..)) {
        stored.call.created_ms = backend.wall_ms_of(stored.call.created_ms);
    }
    stored
}

impl<B: RegistryBackend> BackendParts for B {
    fn backend_node(&self) -> Option<&dyn BackendNode> {
        self.roomraft_node()
    }

    fn backend_clock(&self) -> &Clock {
        self.clock()
    }

    fn codec(&self) -> SnapshotCodec<'_> {
        let bytes_max = self.snapshot_terms().bytes_max.min(SNAPSHOT_BYTES_MAX);
        SnapshotCodec { bytes_max, transform: self.snapshot_transform() }
    }
}

#[async_trait]
impl<B: RegistryBackend> InternalRegistry for B {
    fn display_time_ms(&self, stamp_ms: u64) -> u64 {
        self.wall_ms_of(stamp_ms)
    }

    async fn has_orphans_for(&self, claim: &OrphanClaim) -> AdapterResult<bool> {
        let has_work = |registry: &Registry| registry.has_work_for(&claim.claimant.server_id, &claim.room_types);
        self.look(Consistency::Local, has_work).await
    }

    async fn put_to_sleep(&self, room: &RoomEpoch, version: u64, sleep: Sleep) -> AdapterResult<()> {
        self.update_room(room, sleep.to_update(version, self.clock().wall_ms())).await
    }

    async fn claim_due_rooms(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        let registry = self.view(Consistency::Local).await?;
        let wall_ms = self.clock().wall_ms();
        let mut due = Vec::new();
        for room_type in &claim.room_types {
            due.extend(registry.due_rooms(room_type, wall_ms).take(DUE_CHOICE));
        }
        due.shuffle(&mut NodeRng);
        due.truncate(claim.limit as usize);
        let claims = due.into_iter().map(|room| self.claim_room(RoomClaim { claimant: claim.claimant.clone(), room }));
        // Ignore errors. A claim may have succeeded even though the reply was lost. In that case, the server finds the
        // room during the next comparison with the registry, and starts the room.
        Ok(join_all(claims).await.into_iter().flatten().collect())
    }

    async fn sleeping_room_count(&self) -> AdapterResult<u64> {
        self.look(Consistency::Local, |registry| registry.sleeping_room_count() as u64).await
    }

    async fn send_to_server(&self, server_id: &ServerId, event: DistributedEvent) -> AdapterResult<()> {
        let node = self.look(Consistency::Local, |registry| registry.server(server_id).map(|server| server.node_id));
        self.deliver(node.await?.ok_or_else(|| Rejection::ServerUnknown(server_id.clone()))?, event).await
    }

    async fn import_room(&self, import: RoomImport, snapshot: &RawSnapshot) -> AdapterResult<()> {
        let bytes = self.codec().encode(snapshot, &SavedLogins::default())?;
        outcome::done(propose(self, InternalOperation::ImportRoom { import, version: snapshot.version, bytes }).await?)
    }

    async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>> {
        let registry = self.view(Consistency::Local).await?;
        Ok(registry.survey(self.now_ms(registry.now_ms()), self.clock().wall_ms()))
    }

    async fn add_calls(&self, calls: Vec<StoredCall>) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::AddCalls(calls)).await?)
    }

    async fn end_room(&self, room: &RoomEpoch, reason: &str, calls: Vec<StoredCall>) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::EndRoom(room.clone(), limits::reason(reason), calls)).await?)
    }

    async fn claim_calls(&self, service: &RoomId, places: CallPlaces) -> AdapterResult<Vec<StoredCall>> {
        let claim = outcome::epoch(propose(self, InternalOperation::ClaimCallsFor(service.clone(), places)).await?)?;
        let calls = self.look(wait_until_applied(self, claim).await?, |registry| registry.claimed_calls(claim)).await?;
        Ok(calls.into_iter().map(|stored| with_wall_time(self, stored)).collect())
    }

    async fn update_calls(&self, service: &RoomId, updates: Vec<CallUpdate>) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::UpdateCalls(service.clone(), updates)).await?)
    }

    async fn backlogs(&self) -> AdapterResult<BTreeMap<RoomId, BacklogSummary>> {
        let registry = self.view(Consistency::Local).await?;
        Ok(registry.backlogs(self.now_ms(registry.now_ms())))
    }

    async fn scan_calls(
        &self,
        service: &RoomId,
        failed: bool,
        cursor: &str,
    ) -> AdapterResult<(Vec<StoredCall>, Option<String>)> {
        let registry = self.view(Consistency::Linearizable).await?;
        let mut calls = registry.calls_after(service, failed, cursor).map(|stored| with_wall_time(self, stored));
        let page: Vec<_> = calls.by_ref().take(CALL_PAGE as usize).collect();
        let next = calls.next().and(page.last()).map(|last| last.call.id.to_string());
        Ok((page, next))
    }

    async fn list_calls(&self, service: &RoomId, failed: bool, limit: u32) -> AdapterResult<Vec<StoredCall>> {
        let registry = self.view(Consistency::Linearizable).await?;
        Ok(registry.calls_of(service, failed).take(limit as usize).map(|stored| with_wall_time(self, stored)).collect())
    }

    async fn report_room_ends(&self, service: Option<&RoomId>) -> AdapterResult<()> {
        if self.look(Consistency::Local, |registry| registry.end_service() == service).await? {
            return Ok(());
        }
        outcome::done(propose(self, InternalOperation::ReportRoomEnds(service.cloned())).await?)
    }

    async fn store_key(&self, key: &str, entry: KeyEntry) -> AdapterResult<KeyEntry> {
        let write = outcome::epoch(propose(self, InternalOperation::StoreKey(key.into(), entry)).await?)?;
        let stored = self.look(wait_until_applied(self, write).await?, |registry| registry.key_entry(key)).await?;
        stored.ok_or_else(|| AdapterError::Unavailable("the idempotency key has just expired".to_owned()))
    }

    async fn list_keys(&self) -> AdapterResult<Vec<(Arc<str>, KeyEntry)>> {
        Ok(self.view(Consistency::Linearizable).await?.all_keys())
    }

    async fn store_endings(&self, new: NewEndings) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::StoreEndings(new)).await?)
    }

    async fn ending(&self, room_id: &RoomId, name: &str) -> AdapterResult<Option<Bytes>> {
        let registry = self.view(Consistency::Linearizable).await?;
        Ok(registry.ending(room_id, name, self.now_ms(registry.now_ms())))
    }

    async fn needs_sleep_rule(&self, room_type: &RoomType, consistency: Consistency) -> AdapterResult<bool> {
        self.look(consistency, |registry| registry.needs_sleep_rule(room_type)).await
    }

    async fn declare_sleep(&self, server: &ServerEpoch, room_type: &RoomType, rule: SleepRule) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::DeclareSleep(server.clone(), room_type.clone(), rule)).await?)
    }

    fn outlives_process(&self) -> bool {
        self.is_durable()
    }

    async fn dependent_servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
        let own = self.node_id();
        let members = self.roomraft_node().map_or_default(BackendNode::members);
        let voters: Vec<_> = members.iter().filter(|member| member.is_voter).map(|member| member.node_id).collect();
        if !voters.contains(&own) {
            return Ok(Vec::new());
        }
        // A stopping node unregisters before it asks. So of two that stop together, at least one knows of the other.
        // The local copy comes first, because the majority for a linearizable read may have left already.
        for consistency in [Consistency::Local, Consistency::Linearizable] {
            let registry = self.view(consistency).await?;
            let others =
                || registry.servers().filter(|server| server.node_id != own && server.status != ServerStatus::Offline);
            let staying = voters.iter().filter(|voter| others().any(|server| server.node_id == **voter)).count();
            if 2 * staying <= voters.len() {
                return Ok(others().cloned().collect());
            }
        }
        Ok(Vec::new())
    }

    async fn unreached_servers(&self) -> AdapterResult<Vec<(ServerEpoch, String)>> {
        let mut members = self.roomraft_node().map_or_default(BackendNode::members);
        members.retain(|member| member.unreached_at.is_some());
        if members.is_empty() {
            return Ok(Vec::new());
        }
        let registry = self.view(Consistency::Local).await?;
        let servers = registry.servers().filter(|server| server.status != ServerStatus::Offline);
        let address_of = |node_id| members.iter().find(|member| member.node_id == node_id)?.unreached_at.clone();
        Ok(servers.filter_map(|server| Some((server.server_epoch(), address_of(server.node_id)?))).collect())
    }

    async fn claim_details(&self, room: &RoomEpoch) -> AdapterResult<Option<ClaimDetails>> {
        let consistency = wait_until_applied(self, room.epoch).await?;
        let read = |registry: &Registry| {
            let record = registry.room(&room.room_id).filter(|record| record.epoch == room.epoch)?;
            Some((record.failure.clone(), registry.room_details(&room.room_id)?.clone()))
        };
        self.look(consistency, read).await
    }

    async fn report_run(&self, run: &RoomEpoch, evidence: Evidence) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::ReportRun(run.clone(), evidence)).await?)
    }

    async fn end_probation(&self, room: &RoomEpoch) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::EndProbation(room.clone())).await?)
    }

    async fn park_crashing_room(&self, room: &RoomEpoch, reason: &str, pause_ms: u64) -> AdapterResult<()> {
        let operation = InternalOperation::ParkCrashingRoom { room: room.clone(), reason: reason.to_owned(), pause_ms };
        outcome::done(propose(self, operation).await?)
    }

    async fn carry_details(&self, room: &RoomEpoch, carried: CarriedDetails) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::CarryDetails(room.clone(), carried)).await?)
    }

    async fn dispose_ownerless(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::DisposeOwnerless(room.clone(), reason.to_owned())).await?)
    }

    async fn oldest_open_rooms(
        &self,
        room_type: &RoomType,
        groups: &[Vec<ServerId>],
    ) -> AdapterResult<Vec<RoomRegistration>> {
        self.look(Consistency::Local, |registry| registry.oldest_open_rooms(room_type, groups)).await
    }

    async fn seats_held_for(
        &self,
        address_hash: u64,
        room_type: &RoomType,
        consistency: Consistency,
    ) -> AdapterResult<Vec<(RoomId, SeatId)>> {
        self.look(consistency, |registry| registry.seats_held_for(address_hash, room_type)).await
    }

    async fn longest_lease(&self) -> AdapterResult<Duration> {
        self.look(Consistency::Local, |registry| Duration::from_millis(registry.lease_max_ms())).await
    }

    async fn filtered_rooms(&self, query: &RoomQuery, filter: &RoomFilter) -> AdapterResult<Vec<RoomRegistration>> {
        Ok(self.view(Consistency::Local).await?.filtered_rooms(query, filter))
    }

    async fn rooms_of_player(&self, player_id: &PlayerId) -> AdapterResult<Vec<RoomId>> {
        let list =
            |registry: &Registry| registry.seats_of_player(player_id).map(|(room, _)| room.room_id.clone()).collect();
        self.look(Consistency::Local, list).await
    }

    async fn seats_of_player(
        &self,
        player_id: &PlayerId,
        room_type: &RoomType,
    ) -> AdapterResult<Vec<(RoomRegistration, SeatId)>> {
        let list = |registry: &Registry| {
            let seats = registry.seats_of_player(player_id).filter(|(room, _)| room.room_type == *room_type);
            seats.map(|(room, seat_id)| (room.clone(), seat_id)).collect()
        };
        self.look(Consistency::Local, list).await
    }

    async fn replace_token(&self, new: SeatConfirmation) -> AdapterResult<SeatGrant> {
        outcome::seat(propose(self, InternalOperation::ReplaceToken(new)).await?)
    }

    async fn data_format(&self) -> AdapterResult<Format> {
        self.look(Consistency::Local, Registry::format).await
    }

    async fn seats(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Vec<Seat>> {
        self.look(consistency, |registry| registry.seats(room_id)).await
    }

    async fn room_details(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomDetails>> {
        self.look(consistency, |registry| registry.room_details(room_id).cloned()).await
    }

    async fn save_raw(&self, epoch: Epoch, snapshot: &RawSnapshot, logins: &SavedLogins) -> AdapterResult<()> {
        let ttl_ms = millis(snapshot.ttl(self.snapshot_terms().ttl));
        let operation = Operation::SaveSnapshot {
            room: RoomEpoch { room_id: snapshot.room_id.clone(), epoch },
            version: snapshot.version,
            bytes: self.codec().encode(snapshot, logins)?,
            ttl_ms: if ttl_ms == UNCHOSEN_TTL_MS { ttl_ms + 1 } else { ttl_ms },
        };
        outcome::done(self.propose(operation).await?)
    }

    async fn load_json(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
        self.snapshot_bytes(room_id).await?.map(|stored| self.codec().decode(room_id, stored)).transpose()
    }

    async fn register_unused_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
        outcome::room(propose(self, InternalOperation::RegisterUnusedRoom(server.clone(), Box::new(room))).await?)
    }

    async fn set_room_used(&self, room: &RoomEpoch) -> AdapterResult<()> {
        outcome::done(propose(self, InternalOperation::SetRoomUsed(room.clone())).await?)
    }
}
