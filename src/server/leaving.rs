//! Removes a Raft node from its cluster, for an operator.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Parts;
use crate::{
    raft::{RaftAdapter, RaftStatus, no_quorum_without},
    room::DrainReport,
};

/// How long to keep trying to leave the cluster. Leaving can fail during an election or another membership change.
const LEAVE_MAX: Duration = Duration::from_secs(15);

/// Delay between retries.
const LEAVE_PAUSE: Duration = Duration::from_millis(200);

impl Parts {
    pub(super) async fn leave_raft(&self, adapter: &RaftAdapter) -> Result<DrainReport, String> {
        let status = adapter.status().ok_or("this node has not started yet: try again shortly")?;
        if let Some(obstacle) = obstacle(&status) {
            return Err(obstacle);
        }
        let report = self.manager.drain().await;
        for room in self.manager.rooms() {
            if let Some(failure) = room.core().save_failure() {
                return Err(format!("room {} cannot be saved, and keeps running here: {failure}", room.id()));
            }
        }
        // Stop the server first, so that no player is routed here while the node tries to leave the cluster.
        self.begin_stop(true).await;
        let stopped = self.manager.stop_alone().await;
        self.close_connections(true).await;
        stopped.map_err(|error| error.to_string())?;
        leave(adapter).await?;
        self.left.cancel();
        Ok(report)
    }
}

/// Checks the local Raft status for a reason why this node cannot leave the cluster. The leader checks too, but only
/// after the node has been drained. Checking here first avoids a needless drain.
fn obstacle(status: &RaftStatus) -> Option<String> {
    let (own, others): (Vec<_>, Vec<_>) =
        status.members.iter().filter(|member| member.voter).partition(|voter| voter.node_id == status.node_id);
    if others.is_empty() {
        let fix = "start another node with this one among its --peers first, or just end this process";
        return Some(format!("it is its cluster's only voter: {fix}"));
    }
    let silent: Vec<_> = others.iter().filter(|voter| !voter.reachable).collect();
    let decides = 2 * silent.len() < others.len();
    silent.first().filter(|_| !own.is_empty() && !decides).map(|silent| no_quorum_without(&silent.server_id))
}

async fn leave(adapter: &RaftAdapter) -> Result<(), String> {
    let end = Instant::now() + LEAVE_MAX;
    loop {
        match adapter.leave().await {
            Ok(()) => return Ok(()),
            Err(problem) if Instant::now() >= end => {
                return Err(format!("it has no rooms any more, but is still a member ({problem}): try again"));
            }
            Err(_) => sleep(LEAVE_PAUSE).await,
        }
    }
}
