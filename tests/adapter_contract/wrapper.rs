//! An adapter that wraps another one, and changes nothing.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::{AdapterResult, Consistency, DistributedAdapter, EventFilter, EventStream, Extras, HeldLock, Lease},
    model::{
        DistributedEvent, Epoch, LockToken, NewRoom, NewServer, OrphanClaim, PlayerId, Revision, RoomClaim, RoomEpoch,
        RoomId, RoomOffer, RoomQuery, RoomRegistration, RoomSnapshot, RoomType, RoomUpdate, SeatConfirmation,
        SeatGrant, SeatRelease, SeatRequest, ServerEpoch, ServerId, ServerRegistration, ServerUpdate,
    },
};

#[derive(Debug)]
pub struct Wrapper {
    pub inner: Arc<dyn DistributedAdapter>,
    /// Without the wrapped adapter's extras, this stands for an adapter that applies the rules itself.
    pub forwards: bool,
    /// How much more a heartbeat promises than the wrapped adapter has granted.
    pub lease_excess: Duration,
}

impl Wrapper {
    pub fn new(inner: impl DistributedAdapter) -> Self {
        Self { inner: Arc::new(inner), forwards: true, lease_excess: Duration::ZERO }
    }
}

#[async_trait]
impl DistributedAdapter for Wrapper {
    fn extras(&self) -> Option<Extras<'_>> {
        self.inner.extras().filter(|_| self.forwards)
    }
    async fn save_snapshot(&self, epoch: Epoch, snapshot: &RoomSnapshot) -> AdapterResult<()> {
        self.inner.save_snapshot(epoch, snapshot).await
    }
    async fn load_snapshot(&self, room_id: &RoomId) -> AdapterResult<Option<RoomSnapshot>> {
        self.inner.load_snapshot(room_id).await
    }
    async fn publish(&self, event: DistributedEvent) -> AdapterResult<()> {
        self.inner.publish(event).await
    }
    async fn subscribe(&self, filter: EventFilter, since: Option<Revision>) -> AdapterResult<EventStream> {
        self.inner.subscribe(filter, since).await
    }
    async fn connect(&self) -> AdapterResult<()> {
        self.inner.connect().await
    }
    async fn disconnect(&self) -> AdapterResult<()> {
        self.inner.disconnect().await
    }
    fn is_connected(&self) -> bool {
        self.inner.is_connected()
    }
    fn name(&self) -> &'static str {
        self.inner.name()
    }
    async fn register_server(&self, server: NewServer) -> AdapterResult<Epoch> {
        self.inner.register_server(server).await
    }
    async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()> {
        self.inner.unregister_server(server).await
    }
    async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        let lease = self.inner.heartbeat(server).await?;
        Ok(Lease { length: lease.length + self.lease_excess, ..lease })
    }
    fn lease(&self) -> Lease {
        self.inner.lease()
    }
    async fn servers(&self, level: Consistency) -> AdapterResult<Vec<ServerRegistration>> {
        self.inner.servers(level).await
    }
    async fn server(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
        self.inner.server(server_id).await
    }
    async fn update_server(&self, server: &ServerEpoch, update: ServerUpdate) -> AdapterResult<()> {
        self.inner.update_server(server, update).await
    }
    async fn register_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
        self.inner.register_room(server, room).await
    }
    async fn unregister_room(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
        self.inner.unregister_room(room, reason).await
    }
    async fn update_room(&self, room: &RoomEpoch, update: RoomUpdate) -> AdapterResult<()> {
        self.inner.update_room(room, update).await
    }
    async fn room(&self, room_id: &RoomId, level: Consistency) -> AdapterResult<Option<RoomRegistration>> {
        self.inner.room(room_id, level).await
    }
    async fn rooms(&self, query: &RoomQuery, level: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
        self.inner.rooms(query, level).await
    }
    async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>> {
        self.inner.players(room_id).await
    }
    async fn find_available_room(&self, room_type: &RoomType) -> AdapterResult<Option<RoomRegistration>> {
        self.inner.find_available_room(room_type).await
    }
    async fn reserve_seat(&self, request: SeatRequest) -> AdapterResult<SeatGrant> {
        self.inner.reserve_seat(request).await
    }
    async fn confirm_seat(&self, confirmation: SeatConfirmation) -> AdapterResult<SeatGrant> {
        self.inner.confirm_seat(confirmation).await
    }
    async fn release_seats(&self, server: &ServerEpoch, releases: Vec<SeatRelease>) -> AdapterResult<()> {
        self.inner.release_seats(server, releases).await
    }
    async fn claim_room(&self, claim: RoomClaim) -> AdapterResult<RoomRegistration> {
        self.inner.claim_room(claim).await
    }
    async fn offer_room(&self, offer: RoomOffer) -> AdapterResult<()> {
        self.inner.offer_room(offer).await
    }
    async fn offered_rooms(&self, server_id: &ServerId, level: Consistency) -> AdapterResult<Vec<RoomRegistration>> {
        self.inner.offered_rooms(server_id, level).await
    }
    async fn claim_orphans(&self, claim: OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        self.inner.claim_orphans(claim).await
    }
    async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()> {
        self.inner.delete_snapshot(room).await
    }
    async fn send_to_room(
        &self,
        room_id: &RoomId,
        message_type: &str,
        data: serde_json::Value,
        player_id: Option<&PlayerId>,
    ) -> AdapterResult<()> {
        self.inner.send_to_room(room_id, message_type, data, player_id).await
    }
    async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>> {
        self.inner.acquire_lock(key, ttl).await
    }
    async fn lock_holder(&self, key: &str, level: Consistency) -> AdapterResult<Option<HeldLock>> {
        self.inner.lock_holder(key, level).await
    }
    async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool> {
        self.inner.release_lock(key, token).await
    }
    async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool> {
        self.inner.extend_lock(key, token, ttl).await
    }
}
