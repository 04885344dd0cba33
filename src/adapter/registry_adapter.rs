//! The [`DistributedAdapter`] of every [`RegistryBackend`].

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use tokio::time::{Instant, sleep};

use super::{
    AdapterError, AdapterResult, Consistency, DistributedAdapter, EventFilter, EventStream, Extras, HeldLock,
    InternalRegistry, Lease, RawSnapshot, RegistryBackend, Totals, decode_snapshot, outcome, owner_of,
};
use crate::{
    clock::millis,
    model::{
        DistributedEvent, Epoch, EventKind, EventPayload, LockToken, NewRoom, NewServer, OrphanClaim, PlayerId,
        Revision, RoomClaim, RoomEpoch, RoomId, RoomOffer, RoomQuery, RoomRegistration, RoomSnapshot, RoomType,
        RoomUpdate, SavedLogins, SeatConfirmation, SeatGrant, SeatRelease, SeatRequest, SeatState, ServerEpoch,
        ServerId, ServerRegistration, ServerStatus, ServerUpdate,
    },
    registry::{Operation, Registry, Rejection},
};

/// How long `register_server` waits for the registry to take all rooms away from the server's previous registration.
const LEAVING_MAX: Duration = Duration::from_secs(10);
/// Retry interval of `register_server` while the previous registration's rooms are being released.
const LEAVING_PAUSE: Duration = Duration::from_millis(20);

fn with_heartbeat(
    backend: &impl RegistryBackend,
    mut server: ServerRegistration,
    seen: &BTreeMap<ServerId, u64>,
) -> ServerRegistration {
    let registered = backend.wall_ms_of(server.last_heartbeat);
    server.last_heartbeat = seen.get(&server.server_id).map_or(registered, |seen| registered.max(*seen));
    server
}

#[async_trait]
impl<B: RegistryBackend> DistributedAdapter for B {
    async fn connect(&self) -> AdapterResult<()> {
        self.open().await
    }

    async fn disconnect(&self) -> AdapterResult<()> {
        self.close().await
    }

    fn is_connected(&self) -> bool {
        self.is_open()
    }

    fn name(&self) -> &'static str {
        self.backend_name()
    }

    fn extras(&self) -> Option<Extras<'_>> {
        Some(Extras { adapter: self, registry: self })
    }

    fn round_trips(&self) -> BTreeMap<String, Duration> {
        self.round_trips_known()
    }

    async fn register_server(&self, server: NewServer) -> AdapterResult<Epoch> {
        let server = NewServer { node_id: self.node_id(), ..server };
        let server_id = server.server_id.clone();
        // Catch up first: a lagging node could not serve the rooms placed on it.
        if let Some(migration) = self.view(Consistency::Linearizable).await?.migration() {
            outcome::done(self.propose(migration).await?)?;
        }
        let give_up = Instant::now() + LEAVING_MAX;
        let epoch = loop {
            match outcome::epoch(self.propose(Operation::RegisterServer(server.clone())).await?) {
                // The server's previous registration still owns rooms, so retry. The registry takes those rooms away in
                // batches, because there may be tens of thousands.
                Err(AdapterError::Rejected(Rejection::ServerLeaving(_))) if Instant::now() < give_up => {
                    sleep(LEAVING_PAUSE).await;
                }
                outcome => break outcome?,
            }
        };
        self.renew(&ServerEpoch { server_id, epoch }).await?;
        Ok(epoch)
    }

    async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::UnregisterServer(server.clone())).await?)
    }

    async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        self.renew(server).await
    }

    fn lease(&self) -> Lease {
        self.lease_terms()
    }

    async fn servers(&self, consistency: Consistency) -> AdapterResult<Vec<ServerRegistration>> {
        let registry = self.view(consistency).await?;
        let seen = self.last_heartbeats(consistency).await?;
        let online = registry.servers().filter(|server| server.status == ServerStatus::Online);
        Ok(online.map(|server| with_heartbeat(self, server.clone(), &seen)).collect())
    }

    async fn server(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
        let server = self.look(Consistency::Linearizable, |registry| registry.server(server_id).cloned()).await?;
        let Some(server) = server else { return Ok(None) };
        let seen = self.last_heartbeats(Consistency::Linearizable).await?;
        Ok(Some(with_heartbeat(self, server, &seen)))
    }

    async fn update_server(&self, server: &ServerEpoch, update: ServerUpdate) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::UpdateServer { server: server.clone(), update }).await?)
    }

    async fn register_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
        outcome::room(self.propose(Operation::RegisterRoom { server: server.clone(), room }).await?)
    }

    async fn unregister_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        let operation = Operation::UnregisterRoom { room: room.clone(), reason: reason.to_owned() };
        outcome::done(self.propose(operation).await?)
    }

    async fn update_room(&self, room: &RoomEpoch, update: RoomUpdate) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::UpdateRoom { room: room.clone(), update }).await?)
    }

    async fn park_failed_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        let operation = Operation::ParkFailedRoom { room: room.clone(), reason: reason.to_owned() };
        outcome::done(self.propose(operation).await?)
    }

    async fn give_up_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        let operation = Operation::GiveUpRoom { room: room.clone(), reason: reason.to_owned() };
        outcome::done(self.propose(operation).await?)
    }

    async fn retry_room(&self, room_id: &RoomId) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::RetryRoom(room_id.clone())).await?)
    }

    async fn room(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomRegistration>> {
        self.look(consistency, |registry| registry.room(room_id).cloned()).await
    }

    async fn rooms(&self, query: &RoomQuery, consistency: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
        Ok(self.view(consistency).await?.rooms(query))
    }

    async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>> {
        let seats = self.look(Consistency::Local, |registry| registry.seats(room_id)).await?;
        let players = seats.into_iter().filter(|seat| seat.state != SeatState::Held);
        Ok(players.map(|seat| seat.player_id).collect())
    }

    async fn totals(&self, server_id: &ServerId) -> AdapterResult<Totals> {
        let totals = |registry: &Registry| {
            let own = registry.server(server_id);
            Totals {
                rooms: registry.room_count() as u64,
                failed_rooms: registry.failed_room_count() as u64,
                players: registry.player_count(),
                own_rooms: own.map_or(0, |server| u64::from(server.room_count)),
                own_players: own.map_or(0, |server| u64::from(server.player_count)),
            }
        };
        self.look(Consistency::Local, totals).await
    }

    async fn find_available_room(&self, room_type: &RoomType) -> AdapterResult<Option<RoomRegistration>> {
        let find = |registry: &Registry| registry.find_available_room(room_type).cloned();
        self.look(Consistency::Linearizable, find).await
    }

    async fn reserve_seat(&self, request: SeatRequest) -> AdapterResult<SeatGrant> {
        outcome::seat(self.propose(Operation::ReserveSeat(request)).await?)
    }

    async fn confirm_seat(&self, confirmation: SeatConfirmation) -> AdapterResult<SeatGrant> {
        outcome::seat(self.propose(Operation::ConfirmSeat(confirmation)).await?)
    }

    async fn release_seats(&self, server: &ServerEpoch, releases: Vec<SeatRelease>) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::ReleaseSeats { server: server.clone(), releases }).await?)
    }

    async fn claim_room(&self, claim: RoomClaim) -> AdapterResult<RoomRegistration> {
        outcome::room(self.propose(Operation::ClaimRoom(claim)).await?)
    }

    async fn offer_room(&self, offer: RoomOffer) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::OfferRoom(offer)).await?)
    }

    async fn offered_rooms(
        &self,
        server_id: &ServerId,
        consistency: Consistency,
    ) -> AdapterResult<Vec<RoomRegistration>> {
        Ok(self.view(consistency).await?.rooms_offered_to(server_id))
    }

    async fn claim_orphans(&self, claim: OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        let has_nothing_to_claim = |registry: Registry| {
            let claimant = registry.server(&claim.claimant.server_id);
            let is_present = claimant
                .is_some_and(|server| server.epoch == claim.claimant.epoch && server.status != ServerStatus::Offline);
            is_present && !registry.has_work_for(&claim.claimant.server_id, &claim.room_types)
        };
        // Every server calls this method once a second. To keep useless commands out of the log, first check whether
        // there is a room to claim. Start with a local read. Use the slower linearizable read only if the local read
        // finds no room.
        if has_nothing_to_claim(self.view(Consistency::Local).await?)
            && has_nothing_to_claim(self.view(Consistency::Linearizable).await?)
        {
            return Ok(Vec::new());
        }
        outcome::rooms(self.propose(Operation::ClaimOrphans(claim)).await?)
    }

    async fn save_snapshot(&self, epoch: Epoch, snapshot: &RoomSnapshot) -> AdapterResult<()> {
        self.save_raw(epoch, &RawSnapshot::of(snapshot)?, &SavedLogins::default()).await
    }

    async fn load_snapshot(&self, room_id: &RoomId) -> AdapterResult<Option<RoomSnapshot>> {
        self.load_json(room_id).await?.map(|bytes| decode_snapshot(room_id, &bytes)).transpose()
    }

    async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()> {
        outcome::done(self.propose(Operation::DeleteSnapshot(room.clone())).await?)
    }

    async fn publish(&self, event: DistributedEvent) -> AdapterResult<()> {
        if !self.is_open() {
            return Err(AdapterError::Disconnected);
        }
        self.broadcast(DistributedEvent { revision: None, ..event }).await
    }

    async fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> AdapterResult<EventStream> {
        if !self.is_open() && self.hub().is_closed() {
            return Err(AdapterError::Disconnected);
        }
        if since.is_some_and(|since| self.hub().is_behind(since)) {
            // The revision may come from a node that is ahead. If the read fails, the stream begins with `Lagged`.
            let _ = self.view(Consistency::Linearizable).await;
        }
        Ok(self.hub().subscribe(filter, since))
    }

    async fn send_to_room(
        &self,
        room_id: &RoomId,
        message_type: &str,
        data: serde_json::Value,
        player_id: Option<&PlayerId>,
    ) -> AdapterResult<()> {
        let mut event = DistributedEvent {
            kind: EventKind::RoomMessage,
            server_id: None,
            room_id: Some(room_id.clone()),
            payload: EventPayload::Message {
                message_type: message_type.to_owned(),
                data,
                player_id: player_id.cloned(),
            },
            timestamp: self.clock().wall_ms(),
            revision: None,
        };
        if let Some(is_sent) = self.roomraft_node().and_then(|node| node.deliver_conditionally(&mut event))
            && is_sent.await?
        {
            return Ok(());
        }
        let registry = self.view(Consistency::Linearizable).await?;
        let owner = owner_of(&registry, room_id)?;
        self.deliver(owner.node_id, DistributedEvent { server_id: Some(owner.server_id.clone()), ..event }).await
    }

    async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>> {
        let operation = Operation::AcquireLock { key: key.to_owned(), ttl_ms: millis(ttl) };
        outcome::lock(self.propose(operation).await?)
    }

    async fn lock_holder(&self, key: &str, consistency: Consistency) -> AdapterResult<Option<HeldLock>> {
        let (lock, now_ms) = self.look(consistency, |registry| (registry.lock(key), registry.now_ms())).await?;
        let now_ms = self.now_ms(now_ms);
        let held = lock.filter(|lock| lock.deadline_ms > now_ms);
        Ok(held.map(|lock| HeldLock { token: lock.token, left: Duration::from_millis(lock.deadline_ms - now_ms) }))
    }

    async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool> {
        outcome::still_held(self.propose(Operation::ReleaseLock { key: key.to_owned(), token }).await?)
    }

    async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool> {
        let operation = Operation::ExtendLock { key: key.to_owned(), token, ttl_ms: millis(ttl) };
        outcome::still_held(self.propose(operation).await?)
    }
}
