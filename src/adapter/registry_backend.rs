//! What the backends that run a [`Registry`] implement: memory and Raft.
//!
//! [`RegistryBackend`] says mainly how a command gets to the registry. These backends share one implementation of the
//! adapter, so a call means the same on each. Others, such as Redis, implement the adapter directly.

use std::{collections::BTreeMap, fmt, path::Path, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{
    AdapterResult, BackendMember, ClockRequest, Consistency, DeathReport, EventHub, Lease, Sealed, StoreStatus, Support,
};
use crate::{
    clock::Clock,
    health::HealthProblem,
    model::{DistributedEvent, NodeId, RoomId, RoomRegistration, ServerEpoch, ServerId},
    registry::{Operation, Registry, Reply},
};

/// A backend that applies commands to a [`Registry`], in one order for all servers.
#[async_trait]
pub trait RegistryBackend: Send + Sync + fmt::Debug + 'static {
    /// The name of the backend.
    fn backend_name(&self) -> &'static str;
    /// Returns whether this backend is built in or custom. The `roomraft_` prefix avoids clashes with users' methods.
    #[doc(hidden)]
    fn roomraft_backend_support(&self, _: Sealed) -> Support {
        Support::CustomBackend
    }
    /// The data directory of a built-in backend that stores its registry on disk.
    #[doc(hidden)]
    fn roomraft_data_dir(&self, _: Sealed) -> Option<&Path> {
        None
    }
    /// The state of such a backend's store.
    #[doc(hidden)]
    fn roomraft_store_status(&self, _: Sealed) -> Option<StoreStatus> {
        None
    }
    /// The lasting conditions of a built-in backend.
    #[doc(hidden)]
    fn roomraft_problems(&self, _: Sealed) -> Vec<HealthProblem> {
        Vec::new()
    }
    /// All members of the cluster.
    #[doc(hidden)]
    fn roomraft_members(&self, _: Sealed) -> Vec<BackendMember> {
        Vec::new()
    }
    /// Whether so many voters have stopped gracefully that no call can succeed.
    #[doc(hidden)]
    fn roomraft_has_majority_stopped(&self, _: Sealed) -> bool {
        false
    }
    /// How much later than others' writes this node's registry may change, because it gets them in batches.
    #[doc(hidden)]
    fn roomraft_batch_delay(&self, _: Sealed) -> Option<Duration> {
        None
    }
    /// The longest of the round trips that are known without further measurements.
    #[doc(hidden)]
    fn roomraft_longest_round_trip(&self, _: Sealed) -> Option<Duration> {
        self.round_trips_known().into_values().max()
    }
    /// The lease length and renewal interval configured for this adapter.
    fn lease_terms(&self) -> Lease;
    /// How large snapshots may be, and how long they are kept.
    fn snapshot_terms(&self) -> SnapshotTerms;
    /// Returns the clock used to timestamp room messages.
    fn clock(&self) -> &Clock;
    /// Returns the time to compare with the registry's deadlines, in milliseconds since 1970. `applied_ms` is the time
    /// of the last applied command. Unlike `applied_ms`, the result also advances between commands.
    fn now_ms(&self, applied_ms: u64) -> u64 {
        applied_ms.max(self.clock().wall_ms())
    }
    /// Converts cluster time to wall-clock time. This method may change with any release.
    #[doc(hidden)]
    fn wall_ms_of(&self, stamp_ms: u64) -> u64 {
        stamp_ms
    }
    /// The node that this adapter belongs to.
    fn node_id(&self) -> NodeId;
    /// Connects the adapter. If it is already connected, this only checks that the backend has not failed permanently.
    async fn open(&self) -> AdapterResult<()>;
    /// Stops the adapter's work and ends its subscriptions; does nothing if it is closed.
    async fn close(&self) -> AdapterResult<()>;
    /// Whether the adapter accepts calls.
    fn is_open(&self) -> bool;
    /// Round-trip times to other servers, by server id, as far as they are known.
    fn round_trips_known(&self) -> BTreeMap<String, Duration> {
        BTreeMap::new()
    }
    /// Applies an operation to the registry exactly once, and returns the reply.
    async fn propose(&self, operation: Operation) -> AdapterResult<Reply>;
    /// Asks the other nodes for their wall-clock time.
    #[doc(hidden)]
    fn roomraft_read_other_clocks(&self, _: Sealed) -> Vec<ClockRequest<'_>> {
        Vec::new()
    }
    /// Reads from the current registry. `read` must be short: no command is applied while it runs.
    async fn look<T, F>(&self, consistency: Consistency, read: F) -> AdapterResult<T>
    where
        T: Send,
        F: FnOnce(&Registry) -> T + Send;
    /// A clone of the current registry, made in constant time. Later commands do not change it.
    async fn view(&self, consistency: Consistency) -> AdapterResult<Registry> {
        self.look(consistency, Registry::clone).await
    }
    /// Renews a registered server's lease, and returns the granted lease.
    async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease>;
    /// Accepts a witness's report that a server's process has ended.
    #[doc(hidden)]
    async fn take_death_report(&self, _report: DeathReport) -> AdapterResult<()> {
        Ok(())
    }

    /// The time of each server's last heartbeat in milliseconds since 1970, as far as known.
    async fn last_heartbeats(&self, consistency: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>>;
    /// Loads a room's latest encoded snapshot with a linearizable read.
    async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>>;
    /// Not called by this crate; kept for source compatibility.
    #[doc(hidden)]
    async fn snapshot_bytes_of(&self, record: &RoomRegistration) -> AdapterResult<Option<Bytes>> {
        self.snapshot_bytes(&record.room_id).await
    }
    /// The hub from which this adapter's subscribers get their events.
    fn hub(&self) -> &EventHub;
    /// Sends an event to the subscribers of every adapter.
    async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()>;
    /// Sends an event to the subscribers of one node's adapter.
    async fn deliver(&self, node: NodeId, event: DistributedEvent) -> AdapterResult<()>;
    /// Tries to address and deliver a room's message without a linearizable read. Nothing is sent if this returns `None`
    /// or yields `false`.
    #[doc(hidden)]
    fn roomraft_deliver_conditionally(
        &self,
        _: Sealed,
        _: &mut DistributedEvent,
    ) -> Option<BoxFuture<'static, AdapterResult<bool>>> {
        None
    }
}

/// How large snapshots may be, and how long they are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotTerms {
    /// The largest snapshot in bytes, encoded as JSON; 1 MiB by default.
    pub bytes_max: usize,
    /// How long a parked room is kept, if it is one that ends when it is empty. Zero, the default, means for ever.
    pub ttl: Duration,
}

impl Default for SnapshotTerms {
    fn default() -> Self {
        Self { bytes_max: 1024 * 1024, ttl: Duration::ZERO }
    }
}
