//! Reports this node's cluster status and readiness to the ops listener, and its readiness to the gateway.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Parts;
use crate::{
    gateway::Readiness,
    health::ProblemKind,
    manager::DistributedRoomManager,
    ops::{ClusterStatus, NodeView},
    relay::Relay,
    util::boxed::boxed,
};

/// The time in which the backend must answer to count as reachable.
const ANSWER_TIME: Duration = Duration::from_secs(1);

impl NodeView for Parts {
    fn configuration_warning(&self) -> Option<String> {
        #[cfg(feature = "raft")]
        return self.raft()?.timing_warning();
        #[cfg(not(feature = "raft"))]
        None
    }

    fn relayed_players(&self) -> usize {
        self.relay.as_ref().map_or(0, Relay::players)
    }

    boxed!(
        Parts,
        async fn cluster(&self) -> ClusterStatus {
            #[cfg(feature = "raft")]
            if let Some(raft) = self.raft() {
                let status = raft.status().map_or_else(ClusterStatus::default, super::raft_status::cluster_status);
                return super::raft_status::without_stale_leader(status, self.manager.is_serving());
            }
            let adapter = self.manager.adapter();
            let node_id = adapter.own_node().map(|node_id| node_id.to_string());
            let answer = timeout(ANSWER_TIME, adapter.server(&self.manager.options().server_id)).await;
            ClusterStatus { node_id, quorum: matches!(answer, Ok(Ok(_))), ..ClusterStatus::default() }
        },
        async fn readiness(&self) -> Result<(), String> {
            ready(&self.manager, &self.stopping)
        }
    );
}

impl Parts {
    pub(super) fn public_readiness(&self) -> Readiness {
        let manager = self.manager.clone();
        let stopping = self.stopping.clone();
        Arc::new(move || ready(&manager, &stopping).is_ok())
    }
}

fn ready(manager: &DistributedRoomManager, stopping: &CancellationToken) -> Result<(), String> {
    if stopping.is_cancelled() {
        return Err("this node is stopping".to_owned());
    }
    #[cfg(feature = "raft")]
    if let Some(raft) = super::raft_of(manager) {
        super::raft_status::in_quorum(raft, manager.is_serving())?;
    }
    serving(manager)?;
    // Other problems leave the node ready: it still serves the players of its other rooms.
    let mut problems = manager.own_health().problems().into_iter();
    problems.find(|problem| problem.kind == ProblemKind::NoLoginKeys).map_or(Ok(()), |problem| Err(problem.message))
}

/// Checks that this server is registered and holds its lease.
fn serving(manager: &DistributedRoomManager) -> Result<(), String> {
    if manager.is_serving() {
        Ok(())
    } else if manager.server_epoch().is_none() {
        Err("this server is not registered".to_owned())
    } else {
        Err("this server's lease has ended, or it is stopping".to_owned())
    }
}
