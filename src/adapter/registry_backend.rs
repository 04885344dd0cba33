//! What the backends that run a [`Registry`] implement: memory and Raft.
//!
//! [`RegistryBackend`] says mainly how a command gets to the registry. These backends share one implementation of the
//! adapter, so a call means the same on each. Others, such as Redis, implement the adapter directly.

use std::{collections::BTreeMap, fmt, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;

use super::{AdapterResult, BackendNode, Consistency, EventHub, Lease, SnapshotTransform};
use crate::{
    clock::Clock,
    model::{DistributedEvent, NodeId, RoomId, ServerEpoch, ServerId},
    registry::{Operation, Registry, Reply},
};

/// A backend that applies commands to a [`Registry`], in one order for all servers.
#[async_trait]
pub trait RegistryBackend: Send + Sync + fmt::Debug + 'static {
    /// The name of the backend.
    fn backend_name(&self) -> &'static str;
    /// The private calls of the Raft backend.
    #[doc(hidden)]
    fn roomraft_node(&self) -> Option<&dyn BackendNode> {
        None
    }
    /// Whether the registry survives this process; `true` by default. If not, a stopping server works off its
    /// services' backlog.
    fn is_durable(&self) -> bool {
        true
    }
    /// The lease length and renewal interval configured for this adapter.
    fn lease_terms(&self) -> Lease;
    /// How large snapshots may be, and how long they are kept.
    fn snapshot_terms(&self) -> SnapshotTerms;
    /// Changes the bytes of snapshots before they are proposed, and after they are loaded; `None` by default.
    fn snapshot_transform(&self) -> Option<&dyn SnapshotTransform> {
        None
    }
    /// Returns the clock used to timestamp room messages.
    fn clock(&self) -> &Clock;
    /// Returns the time to compare with the registry's deadlines, in milliseconds since 1970. `applied_ms` is the time
    /// of the last applied command. Unlike `applied_ms`, the result also advances between commands.
    fn now_ms(&self, applied_ms: u64) -> u64 {
        applied_ms.max(self.clock().wall_ms())
    }
    /// Converts a command's time to wall-clock time, for display. The default is for commands that have the latter.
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

    /// The time of each server's last heartbeat in milliseconds since 1970, as far as known.
    async fn last_heartbeats(&self, consistency: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>>;
    /// Loads a room's latest encoded snapshot with a linearizable read.
    async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>>;
    /// The hub from which this adapter's subscribers get their events.
    fn hub(&self) -> &EventHub;
    /// Sends an event to the subscribers of every adapter.
    async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()>;
    /// Sends an event to the subscribers of one node's adapter.
    async fn deliver(&self, node: NodeId, event: DistributedEvent) -> AdapterResult<()>;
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
