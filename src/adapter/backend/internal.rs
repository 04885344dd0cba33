//! The private calls of the registry. Other crates cannot reach them, so any release may change them.

use std::{any::Any, collections::BTreeMap, fmt, sync::Arc, time::Duration};

use bytes::Bytes;

use super::{node::BackendNode, remote::RemoteRegistry, sharded::ShardedRegistry};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, RawSnapshot, SnapshotCodec},
    clock::Clock,
    model::{
        DistributedEvent, Epoch, NewRoom, OrphanClaim, PlayerId, RoomEpoch, RoomFailure, RoomFilter, RoomId, RoomQuery,
        RoomRegistration, RoomType, SavedLogins, Seat, SeatConfirmation, SeatGrant, SeatId, ServerEpoch, ServerId,
        ServerRegistration, Sleep,
    },
    registry::{
        BacklogSummary, CallPlaces, CallUpdate, CarriedDetails, Evidence, Format, KeyEntry, NewEndings, Rejection,
        RoomDetails, RoomImport, RoomSurvey, SleepRule, StoredCall,
    },
};

/// A backend's private calls: see [`DistributedAdapter::extras`]. Other crates can only pass this on.
#[derive(Clone, Copy)]
pub struct Extras<'a> {
    /// The adapter behind all wrappers. It overrides each method whose default calls it.
    pub(crate) adapter: &'a dyn DistributedAdapter,
    pub(crate) registry: &'a dyn InternalRegistry,
}

impl fmt::Debug for Extras<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Extras").field(&self.adapter.name()).finish()
    }
}

/// A claimed room's failed attempts, which Raft's replies omit, and its private record.
pub(crate) type ClaimDetails = (Option<RoomFailure>, RoomDetails);

/// Leads to a backend's other parts.
pub trait BackendParts: Any + Send + Sync {
    /// The calls that need more than the registry, on Raft and Redis.
    fn backend_node(&self) -> Option<&dyn BackendNode>;
    /// The cheaper reads of a registry in another process.
    fn remote(&self) -> Option<&dyn RemoteRegistry> {
        None
    }
    /// The calls for faults of single shards, if the backend has shards.
    fn sharded(&self) -> Option<&dyn ShardedRegistry> {
        None
    }
    /// The clock that the backend shares with its server.
    fn backend_clock(&self) -> &Clock;
    /// How snapshots are stored.
    fn codec(&self) -> SnapshotCodec<'_>;
}

calls!(
    internal,
    /// The calls that every adapter with [`Extras`] has.
    pub trait InternalRegistry: BackendParts {
        /// Converts cluster time to wall-clock time.
        fn display_time_ms(&self, stamp_ms: u64) -> u64 {
            stamp_ms
        }
        /// Publishes an event that only one server needs. Other servers may receive it too.
        async fn send_to_server(&self, server_id: &ServerId, event: DistributedEvent) -> AdapterResult<()> {
            self.publish(event).await
        }
        /// Whether there are ownerless rooms that the claimant could claim, ignoring its capacity.
        async fn has_orphans_for(&self, claim: &OrphanClaim) -> AdapterResult<bool> {
            Ok(false)
        }
        /// Parks a room until it is woken. Fails with `Rejected(Invalid)` if a seat is taken, or if the stored snapshot's
        /// version differs from `version`.
        async fn put_to_sleep(&self, room: &RoomEpoch, version: u64, sleep: Sleep) -> AdapterResult<()> {
            Err(Rejection::Invalid("rooms cannot sleep on this backend".to_owned()).into())
        }
        /// Claims sleeping rooms whose timer is due. Call `claim_orphans` first: on Redis, it finds their shards.
        async fn claim_due_rooms(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
            Ok(Vec::new())
        }
        /// Counts the sleeping rooms, by a local read.
        async fn sleeping_room_count(&self) -> AdapterResult<u64> {
            Ok(0)
        }
        /// Summarizes the rooms without an owner, by a local read. On Redis it fails whenever Redis refuses writes.
        async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>> {
            Ok(Vec::new())
        }

        /// Whether a type has sleeping rooms or a declared rule. Each of its servers must then declare a rule.
        async fn needs_sleep_rule(&self, room_type: &RoomType, consistency: Consistency) -> AdapterResult<bool> {
            Ok(false)
        }
        /// Declares a server's rule for the sleeping rooms of one type, until its registration ends.
        async fn declare_sleep(
            &self,
            server: &ServerEpoch,
            room_type: &RoomType,
            rule: SleepRule,
        ) -> AdapterResult<()> {
            Ok(())
        }
        /// Whether the registry survives a crash of this process.
        fn outlives_process(&self) -> bool {
            true
        }
        /// The longest lease that the cluster may have granted, by a local read; zero if it keeps no such limit.
        async fn longest_lease(&self) -> AdapterResult<Duration> {
            Ok(Duration::ZERO)
        }
        /// The other servers, if they lose their majority when this node stops.
        async fn dependent_servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
            Ok(Vec::new())
        }
        /// The registered servers whose node this one has just failed to dial, with that address.
        async fn unreached_servers(&self) -> AdapterResult<Vec<(ServerEpoch, String)>> {
            Ok(Vec::new())
        }
        /// Reads what the reply to a claim lacks; `None` if the room no longer has this epoch.
        async fn claim_details(&self, room: &RoomEpoch) -> AdapterResult<Option<ClaimDetails>> {
            Ok(None)
        }
        /// Records how a run of a room on probation has ended. Any server may report it, and may do so repeatedly.
        async fn report_run(&self, run: &RoomEpoch, evidence: Evidence) -> AdapterResult<()> {
            Ok(())
        }
        /// Ends the probation of a room that the caller owns.
        async fn end_probation(&self, room: &RoomEpoch) -> AdapterResult<()> {
            Ok(())
        }
        /// Parks a room that the caller owns and that crashes servers, for at least `pause_ms`.
        async fn park_crashing_room(&self, room: &RoomEpoch, reason: &str, pause_ms: u64) -> AdapterResult<()> {
            self.give_up_room(room, reason).await
        }
        /// Completes the record of a room that the caller has copied from another backend.
        async fn carry_details(&self, room: &RoomEpoch, carried: CarriedDetails) -> AdapterResult<()> {
            Ok(())
        }
        /// Disposes of a room without claiming it. Fails with `RoomOwned` if it has an owner or another epoch.
        async fn dispose_ownerless(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
            Err(unsupported())
        }
        /// Lists a few open rooms on online servers, oldest first, by a local read. They include the oldest of the type, and
        /// that of each group of servers.
        async fn oldest_open_rooms(
            &self,
            room_type: &RoomType,
            groups: &[Vec<ServerId>],
        ) -> AdapterResult<Vec<RoomRegistration>> {
            Err(unsupported())
        }
        /// Lists the seats that rooms of a type hold for an address, except in stalled shards. Some may have just expired.
        async fn seats_held_for(
            &self,
            address_hash: u64,
            room_type: &RoomType,
            consistency: Consistency,
        ) -> AdapterResult<Vec<(RoomId, SeatId)>> {
            Ok(Vec::new())
        }
        /// Lists the rooms that match both `query` and `filter`, oldest first, by a local read.
        async fn filtered_rooms(&self, query: &RoomQuery, filter: &RoomFilter) -> AdapterResult<Vec<RoomRegistration>> {
            let all = self.rooms(&RoomQuery { limit: None, offset: None, ..query.clone() }, Consistency::Local).await?;
            Ok(query.page_of(all.into_iter().filter(|room| filter.matches(room))).collect())
        }
        /// Lists the rooms in which a player has a seat, joined or away, by a local read.
        async fn rooms_of_player(&self, player_id: &PlayerId) -> AdapterResult<Vec<RoomId>> {
            Ok(Vec::new())
        }
        /// Lists a player's seats in the rooms of one registered type, oldest room first, by a local read. The cost does
        /// not grow with the cluster. It may miss a seat that `note_seat` was not called for.
        async fn seats_of_player(
            &self,
            player_id: &PlayerId,
            room_type: &RoomType,
        ) -> AdapterResult<Vec<(RoomRegistration, SeatId)>> {
            Ok(Vec::new())
        }
        /// Gives a player's seat another token, and marks it as joined. Returns the seat as it was.
        async fn replace_token(&self, new: SeatConfirmation) -> AdapterResult<SeatGrant> {
            Err(unsupported())
        }
        /// The data format, by a local read.
        async fn data_format(&self) -> AdapterResult<Format> {
            Ok(Format::default())
        }
        /// Lists a room's seats.
        async fn seats(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Vec<Seat>> {
            Ok(Vec::new())
        }
        /// Reads a room's private record; `None` if there is no such room.
        async fn room_details(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomDetails>> {
            Ok(None)
        }

        /// Adds calls to the backlogs of their services. Repeating it is harmless until a call has finished.
        async fn add_calls(&self, calls: Vec<StoredCall>) -> AdapterResult<()> {
            Err(unsupported())
        }
        /// Removes a room like `unregister_room`, and adds the calls if the room was there to remove.
        async fn end_room(&self, room: &RoomEpoch, reason: &str, calls: Vec<StoredCall>) -> AdapterResult<()> {
            Err(unsupported())
        }
        /// Claims calls of a service.
        async fn claim_calls(&self, service: &RoomId, places: CallPlaces) -> AdapterResult<Vec<StoredCall>> {
            Ok(Vec::new())
        }
        /// Changes calls of a service. Skips those that are gone.
        async fn update_calls(&self, service: &RoomId, updates: Vec<CallUpdate>) -> AdapterResult<()> {
            Err(unsupported())
        }
        /// Summarizes each service that has calls, by a local read.
        async fn backlogs(&self) -> AdapterResult<BTreeMap<RoomId, BacklogSummary>> {
            Err(unsupported())
        }
        /// Lists a service's first waiting or failed calls.
        async fn list_calls(&self, service: &RoomId, failed: bool, limit: u32) -> AdapterResult<Vec<StoredCall>> {
            Err(unsupported())
        }
        /// Returns a page of them, and the cursor of the next one. From an empty cursor, a scan finds each call at least
        /// once, unless its state changes or it is retried early meanwhile.
        async fn scan_calls(
            &self,
            service: &RoomId,
            failed: bool,
            cursor: &str,
        ) -> AdapterResult<(Vec<StoredCall>, Option<String>)> {
            Err(unsupported())
        }
        /// Sets the service that is told of each room's end. On Redis this holds for the ends that this adapter causes.
        async fn report_room_ends(&self, service: Option<&RoomId>) -> AdapterResult<()> {
            Ok(())
        }

        /// Stores an entry under the hash of an idempotency key, unless an earlier one wins. Returns the winner.
        async fn store_key(&self, key: &str, entry: KeyEntry) -> AdapterResult<KeyEntry> {
            Err(unsupported())
        }
        /// Lists all entries. On Redis, that scans the whole database.
        async fn list_keys(&self) -> AdapterResult<Vec<(Arc<str>, KeyEntry)>> {
            Ok(Vec::new())
        }

        /// Stores records of a room's endings. Fails with `StoreFull` if they do not fit. On Raft it needs data format 10.
        async fn store_endings(&self, new: NewEndings) -> AdapterResult<()> {
            Ok(())
        }
        /// Reads one such record, or the room's mark.
        async fn ending(&self, room_id: &RoomId, name: &str) -> AdapterResult<Option<Bytes>> {
            Ok(None)
        }

        /// Parks a new or an existing room with this snapshot.
        async fn import_room(&self, import: RoomImport, snapshot: &RawSnapshot) -> AdapterResult<()> {
            Err(unsupported())
        }
        /// Saves a snapshot without parsing it.
        async fn save_raw(&self, epoch: Epoch, snapshot: &RawSnapshot, logins: &SavedLogins) -> AdapterResult<()> {
            self.save_snapshot(epoch, &snapshot.parse()?).await
        }
        /// Loads a room's last snapshot as JSON.
        async fn load_json(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
            let loaded = self.load_snapshot(room_id).await?;
            loaded.map(|snapshot| Ok(RawSnapshot::of(&snapshot)?.to_json().into())).transpose()
        }
        /// Registers a room that only a join needs so far: see [`RoomDetails::is_unused`].
        async fn register_unused_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
            self.register_room(server, room).await
        }
        /// Clears [`RoomDetails::is_unused`].
        async fn set_room_used(&self, room: &RoomEpoch) -> AdapterResult<()> {
            Ok(())
        }
    }
);

fn unsupported() -> AdapterError {
    Rejection::Invalid("this needs the memory, Raft or Redis backend, or a `RegistryBackend`".to_owned()).into()
}
