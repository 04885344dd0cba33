//! Copies saved rooms from one backend to another, such as from Raft to Redis.
//!
//! This is not a migration: it copies only rooms that no server runs, and no players. Session tokens
//! of the old backend are not valid on the new one; players join their rooms again, by id.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::{MissedTickBehavior, interval};

use super::{AdapterError, AdapterResult, Consistency, Creator, DistributedAdapter};
use crate::{
    model::{
        NewRoom, NewServer, RoomClaim, RoomId, RoomPhase, RoomQuery, RoomRegistration, RoomSnapshot, RoomState,
        RoomType, RoomTypeSpec, RoomUpdate, ServerEpoch, ServerId, ServerRegistration,
    },
    registry::{CarriedDetails, Rejection, RoomDetails, SleepRule, StoredCall},
    util::{crash_point::crash_point, gather::Gather},
};

/// The maximum number of rooms that a [`Carrier`] owns at a time.
const CARRIER_CAPACITY: u32 = 1_000_000;

/// How many calls of services are copied at a time.
const CALLS_PER_WRITE: usize = 64;

/// The result of [`carry_over`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CarriedOver {
    /// Rooms that were copied.
    pub carried: Vec<RoomId>,
    /// Rooms that had been copied by an earlier call.
    pub present: Vec<RoomId>,
}

/// Copies every room that has a snapshot from one backend to another. The copy stays parked until a server of its type
/// claims it; a sleeping room stays asleep. Rooms keep their ids, metadata and number of seats. The old backend is not
/// changed. Unfinished requests to services are copied too.
///
/// Drain every server of the old backend first, and stop them for good afterwards: otherwise a room
/// could run on both backends at once. A call that failed may be repeated.
///
/// From Raft to Redis, `roomraft move-to-redis` does this without a program of your own.
///
/// # Errors
/// [`AdapterError::Unavailable`] while a room of the old backend has an owner; nothing is copied then. A server that
/// has crashed, or has stopped without its backend, owns its rooms until its lease has ended.
///
/// Any error of either backend. Rooms that were copied before the error stay copied.
pub async fn carry_over(from: &dyn DistributedAdapter, to: &dyn DistributedAdapter) -> AdapterResult<CarriedOver> {
    let SourceRooms { owners, saved, .. } =
        SourceRooms::new(from.rooms(&RoomQuery::default(), Consistency::Linearizable).await?);
    if !owners.is_empty() {
        let names = owners.iter().map(ServerId::as_str).collect::<Vec<_>>().join(", ");
        return Err(AdapterError::Unavailable(format!(
            "rooms of the old backend are still owned by {names}: drain those servers, or wait until their leases end"
        )));
    }
    let carrier = Carrier::register(to, &format!("carrier-{:016x}", rand::random::<u64>()), []).await?;
    let mut done = CarriedOver::default();
    let copying = async {
        let room_types: BTreeSet<&RoomType> = saved.iter().map(|room| &room.room_type).gather();
        for room_type in room_types {
            if let Some(source) = from.internal()
                && source.needs_sleep_rule(room_type, Consistency::Linearizable).await?
            {
                carrier.declare_sleeping(room_type).await?;
            }
        }
        for room in &saved {
            let snapshot = from.load_snapshot(&room.room_id).await?;
            let snapshot = snapshot.ok_or_else(|| Rejection::SnapshotMissing(room.room_id.clone()))?;
            let details = from.room_details(&room.room_id, Consistency::Local).await?;
            let is_new = carrier.carry(room, details.as_ref(), &snapshot).await?;
            if is_new { &mut done.carried } else { &mut done.present }.push(room.room_id.clone());
        }
        let Some(source) = from.internal() else { return Ok(()) };
        for service in source.backlogs().await?.keys() {
            for failed in [false, true] {
                carrier.carry_calls(&source.list_calls(service, failed, u32::MAX).await?).await?;
            }
        }
        Ok(())
    };
    tokio::select! {
        copied = copying => copied,
        Err(error) = carrier.stay_alive() => Err(error),
    }?;
    carrier.unregister().await?;
    Ok(done)
}

/// The rooms of the old backend. None may be copied while one has an owner, which could change or run it afterwards.
pub(crate) struct SourceRooms {
    pub(crate) owners: BTreeSet<ServerId>,
    /// The rooms to copy, whether they were parked or have lost their owner.
    pub(crate) saved: Vec<RoomRegistration>,
    pub(crate) unsaved: Vec<RoomRegistration>,
}

impl SourceRooms {
    pub(crate) fn new(rooms: Vec<RoomRegistration>) -> Self {
        let owners = rooms.iter().filter_map(|room| room.server_id.clone()).gather();
        let (saved, unsaved) = rooms.into_iter().partition(|room| room.snapshot_version.is_some());
        Self { owners, saved, unsaved }
    }
}

/// A temporary server in the target backend. It runs no rooms, but owns each room while that room is being copied.
pub(crate) struct Carrier<'a> {
    to: &'a dyn DistributedAdapter,
    server: ServerEpoch,
    /// The settings of each room type, taken from the servers' records.
    specs: BTreeMap<RoomType, RoomTypeSpec>,
}

impl<'a> Carrier<'a> {
    /// Registers the temporary server in the new backend. Room type settings come from the new backend's servers, with
    /// `old_servers` as a fallback.
    pub(crate) async fn register(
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
    pub(crate) async fn stay_alive(&self) -> AdapterResult<()> {
        let mut turns = interval(self.to.lease().renewal.max(Duration::from_millis(1)));
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            turns.tick().await;
            self.to.heartbeat(&self.server).await?;
        }
    }

    pub(crate) async fn unregister(&self) -> AdapterResult<()> {
        self.to.unregister_server(&self.server).await
    }

    /// Tells the new backend that a type sleeps, so that its parked rooms outlast the snapshot TTL.
    pub(crate) async fn declare_sleeping(&self, room_type: &RoomType) -> AdapterResult<()> {
        if let Some(registry) = self.to.writable().await? {
            registry.declare_sleep(&self.server, room_type, SleepRule::Keep).await?;
        }
        Ok(())
    }

    /// Copies calls of services. Copying them again repeats those that have finished since.
    pub(crate) async fn carry_calls(&self, calls: &[StoredCall]) -> AdapterResult<()> {
        let unsupported = || Rejection::Invalid("the new backend cannot keep requests to services".to_owned());
        for calls in calls.chunks(CALLS_PER_WRITE) {
            self.to.internal().ok_or_else(unsupported)?.add_calls(calls.to_vec()).await?;
        }
        Ok(())
    }

    /// Copies idempotency keys. Their time starts again.
    pub(crate) async fn carry_keys(&self, source: &crate::registry::Registry) -> AdapterResult<()> {
        let Some(registry) = self.to.internal() else { return Ok(()) };
        for keys in source.all_keys().chunks(CALLS_PER_WRITE) {
            let writes = keys.iter().map(|(key, entry)| registry.store_key(key, entry.clone()));
            crate::util::task::try_join_all(writes).await?;
        }
        Ok(())
    }

    /// Copies a room; `false` if it had been copied before.
    pub(crate) async fn carry(
        &self,
        room: &RoomRegistration,
        details: Option<&RoomDetails>,
        snapshot: &RoomSnapshot,
    ) -> AdapterResult<bool> {
        match self.to.room(&room.room_id, Consistency::Linearizable).await? {
            Some(present) if present.snapshot_version.is_some() => return Ok(false),
            Some(present) if present.server_id.is_none() => self.remove_unfinished(&present).await?,
            _ => {}
        }
        let creator = if details.is_some_and(|details| details.is_unused) { Creator::Join } else { Creator::Game };
        let copy = self.to.register_room_for(creator, &self.server, self.new_room(room, details)).await?.room_epoch();
        crash_point("carry_over::registered").await;
        // Idempotency keys use this time to tell a room from a later one of the same name.
        if let Some(shards) = self.to.shards() {
            shards.set_created_at(&copy, room.created_at).await?;
        }
        // Lock the room before saving the snapshot. A retry after a crash skips every room that has a snapshot, so the
        // opposite order could leave the room unlocked.
        let max_players =
            details.is_some_and(|details| details.settings.has_own_max_players).then_some(room.max_players);
        let update = RoomUpdate { is_locked: room.is_locked.then_some(true), max_players, ..RoomUpdate::default() };
        if update != RoomUpdate::default() {
            self.to.update_room(&copy, update).await?;
        }
        if let Some(carried) = details.map(RoomDetails::carried).filter(|carried| *carried != CarriedDetails::default())
            && let Some(registry) = self.to.writable().await?
        {
            registry.carry_details(&copy, carried).await?;
        }
        self.to.save_snapshot(copy.epoch, snapshot).await?;
        crash_point("carry_over::saved").await;
        if let RoomPhase::Asleep(sleep) = room.phase() {
            match self.to.put_to_sleep(&copy, snapshot.version, sleep).await {
                // The new backend does not support sleep, so park the room instead.
                Err(AdapterError::Rejected(_)) => {}
                outcome => return outcome.map(|()| true),
            }
        }
        self.to.update_room(&copy, RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() }).await?;
        Ok(true)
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
