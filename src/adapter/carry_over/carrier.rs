//! Writes copies to the new backend.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::{MissedTickBehavior, interval};

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Creator, DistributedAdapter, RawSnapshot},
    model::{
        NewRoom, NewServer, RoomClaim, RoomPhase, RoomRegistration, RoomState, RoomType, RoomTypeSpec, RoomUpdate,
        SavedLogins, ServerEpoch, ServerId, ServerRegistration,
    },
    registry::{CarriedDetails, KeyEntry, Rejection, RoomDetails, SleepRule, StoredCall},
    util::{crash_point::crash_point, gather::Gather},
};

/// The maximum number of rooms that a [`Carrier`] owns at a time.
const CARRIER_CAPACITY: u32 = 1_000_000;

/// How many calls of services, or keys, are copied at a time.
const CALLS_PER_WRITE: usize = 64;

/// A temporary server in the target backend. It runs no rooms, but owns each room while that room is being copied.
pub(super) struct Carrier<'a> {
    to: &'a dyn DistributedAdapter,
    server: ServerEpoch,
    /// The settings of each room type, taken from the servers' records.
    specs: BTreeMap<RoomType, RoomTypeSpec>,
}

impl<'a> Carrier<'a> {
    /// Registers the temporary server in the new backend. Room type settings come from the new backend's servers, with
    /// `old_servers` as a fallback.
    pub(super) async fn register(
        to: &'a dyn DistributedAdapter,
        server_id: &str,
        old_servers: impl IntoIterator<Item = ServerRegistration>,
    ) -> AdapterResult<Self> {
        let servers = to.servers(Consistency::Linearizable).await?;
        let specs = old_servers.into_iter().chain(servers).flat_map(|server| server.room_types).gather();
        let server_id = ServerId::new(server_id)?;
        let server = NewServer { capacity: CARRIER_CAPACITY, ..NewServer::new(server_id.clone(), "none", 1) };
        let epoch = to.register_server(server).await?;
        Ok(Self { to, server: ServerEpoch { server_id, epoch }, specs })
    }

    /// Renews the carrier's lease; returns only on an error.
    pub(super) async fn stay_alive(&self) -> AdapterResult<()> {
        let mut turns = interval(self.to.lease().renewal.max(Duration::from_millis(1)));
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            turns.tick().await;
            self.to.heartbeat(&self.server).await?;
        }
    }

    pub(super) async fn unregister(&self) -> AdapterResult<()> {
        self.to.unregister_server(&self.server).await
    }

    /// Tells the new backend that a type sleeps, so that its parked rooms outlast the snapshot TTL.
    pub(super) async fn declare_sleeping(&self, room_type: &RoomType) -> AdapterResult<()> {
        self.to.declare_sleep(&self.server, room_type, SleepRule::Keep).await
    }

    /// Copies calls of services. Copying them again repeats those that have finished since.
    pub(super) async fn carry_calls(&self, calls: &[StoredCall]) -> AdapterResult<()> {
        for calls in calls.chunks(CALLS_PER_WRITE) {
            self.to.add_calls(calls.to_vec()).await?;
        }
        Ok(())
    }

    /// Copies idempotency keys. Their time starts again.
    pub(super) async fn carry_keys(&self, keys: &[(Arc<str>, KeyEntry)]) -> AdapterResult<()> {
        for keys in keys.chunks(CALLS_PER_WRITE) {
            self.to.add_keys(keys).await?;
        }
        Ok(())
    }

    /// Copies a room, unless the new backend has a snapshot of it.
    pub(super) async fn carry(
        &self,
        room: &RoomRegistration,
        details: Option<&RoomDetails>,
        snapshot: &RawSnapshot,
    ) -> AdapterResult<()> {
        match self.to.room(&room.room_id, Consistency::Linearizable).await? {
            Some(present) if present.snapshot_version.is_some() => return Ok(()),
            Some(present) if present.server_id.is_none() => self.remove_unfinished(&present).await?,
            _ => {}
        }
        let creator = if details.is_some_and(|details| details.is_unused) { Creator::Join } else { Creator::Game };
        let copy = self.to.register_room_for(creator, &self.server, self.new_room(room, details)).await?.room_epoch();
        crash_point("carry_over::registered").await;
        // Idempotency keys use this time to tell a room from a later one of the same name.
        self.to.set_created_at(&copy, room.created_at).await?;
        // Lock the room before saving the snapshot. A retry after a crash skips every room that has a snapshot, so the
        // opposite order could leave the room unlocked.
        let max_players =
            details.is_some_and(|details| details.settings.has_own_max_players).then_some(room.max_players);
        let update = RoomUpdate { is_locked: room.is_locked.then_some(true), max_players, ..RoomUpdate::default() };
        if update != RoomUpdate::default() {
            self.to.update_room(&copy, update).await?;
        }
        if let Some(carried) = details.map(RoomDetails::carried).filter(|carried| *carried != CarriedDetails::default())
        {
            self.to.carry_details(&copy, carried).await?;
        }
        // Only the game knows whether the room may expire, and says so with its next save.
        let saved = RawSnapshot { stays: true, ..snapshot.clone() };
        self.to.save_raw(copy.epoch, &saved, &SavedLogins::default()).await?;
        crash_point("carry_over::saved").await;
        if let RoomPhase::Asleep(sleep) = room.phase() {
            match self.to.put_to_sleep(&copy, snapshot.version, sleep).await {
                // The new backend does not support sleep, so park the room instead.
                Err(AdapterError::Rejected(_)) => {}
                outcome => return outcome,
            }
        }
        self.to.update_room(&copy, RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() }).await
    }

    /// Removes a partly copied room, which has no snapshot because the copy was interrupted.
    async fn remove_unfinished(&self, room: &RoomRegistration) -> AdapterResult<()> {
        match self.to.claim_room(RoomClaim { claimant: self.server.clone(), room: room.room_epoch() }).await {
            Ok(claimed) => self.to.unregister_room(&claimed.room_epoch(), "its copy was interrupted").await,
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn new_room(&self, room: &RoomRegistration, details: Option<&RoomDetails>) -> NewRoom {
        let mut spec = RoomTypeSpec {
            max_players: room.max_players,
            metadata: room.metadata.clone(),
            ..self.specs.get(&room.room_type).cloned().unwrap_or_default()
        };
        if let Some(grace_ms) = details.and_then(|details| details.settings.own_grace_ms) {
            spec.reconnect_grace_ms = grace_ms;
        }
        NewRoom {
            room_id: Some(room.room_id.clone()),
            state: RoomState::Live,
            ..NewRoom::new(room.room_type.clone(), spec)
        }
    }
}
