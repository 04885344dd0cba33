//! What only a node of Raft or Redis knows: its disk, its peers and their clocks.

use std::{path::Path, time::Duration};

use async_trait::async_trait;
use futures_util::future::BoxFuture;

use crate::{
    adapter::{AdapterResult, DeathReport, Recipients, StoreStatus},
    clock::ClockReading,
    health::HealthProblem,
    model::{DistributedEvent, NodeId},
};

/// A request for another machine's time. Yields `None` if that machine does not answer.
pub(crate) type ClockRequest<'a> = BoxFuture<'a, Option<ClockReading>>;

/// A member of a Raft cluster.
#[derive(Debug)]
pub struct BackendMember {
    /// The member's node.
    pub node_id: NodeId,
    /// A majority of the voters must run.
    pub is_voter: bool,
    /// Its address, if this node's last dial to it has just failed.
    pub unreached_at: Option<String>,
}

/// The calls of a backend that need more than its registry.
#[async_trait]
pub trait BackendNode: Send + Sync {
    /// The local data directory, if there is one.
    fn data_dir(&self) -> Option<&Path> {
        None
    }
    /// The state of the store in that directory.
    fn store_status(&self) -> Option<StoreStatus> {
        None
    }
    /// The lasting conditions that only this adapter sees, and what it waits for.
    fn problems(&self) -> Vec<HealthProblem> {
        Vec::new()
    }
    /// All members of the cluster, running or not; empty if the backend has no list of them.
    fn members(&self) -> Vec<BackendMember> {
        Vec::new()
    }
    /// Whether so many voters have stopped gracefully that no call can succeed.
    fn has_majority_stopped(&self) -> bool {
        false
    }
    /// How late this node's registry may be, if it gets others' writes in batches.
    fn batch_delay(&self) -> Option<Duration> {
        None
    }
    /// The longest of the round trips that are known without further measurements.
    fn longest_round_trip(&self) -> Option<Duration> {
        None
    }
    /// Reads the clocks that this server's clock is compared with.
    fn read_other_clocks(&self) -> Vec<ClockRequest<'_>> {
        Vec::new()
    }
    /// Submits a witness's report that a server's process has ended.
    async fn report_death(&self, _report: DeathReport) -> AdapterResult<()> {
        Ok(())
    }
    /// The servers that this node may ask whether they accept a message, if it ever does.
    fn recipients(&self) -> Option<&Recipients> {
        None
    }
    /// Tries to address and deliver a room's message without a linearizable read. Nothing is sent if this returns `None`
    /// or yields `false`.
    fn deliver_conditionally(&self, _: &mut DistributedEvent) -> Option<BoxFuture<'static, AdapterResult<bool>>> {
        None
    }
}

/// The node of a backend that has only a registry.
pub(super) struct NoNode;

impl BackendNode for NoNode {}
