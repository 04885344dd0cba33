//! Carries out operators' requests to drain this server, or to leave the cluster.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::backend::NodeBackend;
use crate::{
    ops::NodeControl,
    raft::{RaftAdapter, RaftStatus, no_quorum_without},
    room::DrainReport,
    server::Server,
    util::boxed::boxed,
};

/// How long to keep trying to leave the cluster. Leaving can fail during an election or another membership change.
const LEAVE_MAX: Duration = Duration::from_secs(15);
/// Delay between retries.
const LEAVE_PAUSE: Duration = Duration::from_millis(200);

/// Implements the operator actions for this process.
pub(super) struct Control {
    pub(super) backend: NodeBackend,
    pub(super) server: Arc<Server>,
    /// Cancelled once the node is no longer a member; the process then ends.
    pub(super) left: CancellationToken,
}

impl NodeControl for Control {
    boxed!(
        Control,
        async fn drain(&self) -> DrainReport {
            self.server.drain().await
        },
        async fn backup(&self) -> Result<mpsc::Receiver<io::Result<Bytes>>, String> {
            match &self.backend {
                NodeBackend::Raft(adapter) => adapter.backup().await.map_err(|error| error.to_string()),
                NodeBackend::Redis(..) => Err("the registry is in Redis: back up Redis instead".to_owned()),
                NodeBackend::Memory(_) => {
                    Err("this node keeps its registry in memory only: there is nothing to back up".to_owned())
                }
            }
        },
        async fn partial_backup(&self) -> Result<mpsc::Receiver<io::Result<Bytes>>, String> {
            let NodeBackend::Raft(adapter) = &self.backend else { return self.backup().await };
            adapter.partial_backup().await.map_err(|error| error.to_string())
        },
        async fn leave(&self) -> Result<DrainReport, String> {
            let NodeBackend::Raft(adapter) = &self.backend else {
                return Err("this node is not in a Raft cluster: end its process instead".to_owned());
            };
            let status = adapter.status().ok_or("this node has not started yet: try again shortly")?;
            if let Some(obstacle) = obstacle(&status) {
                return Err(obstacle);
            }
            let report = self.drain().await;
            for room in self.server.manager().rooms() {
                if let Some(failure) = room.core().save_failure() {
                    return Err(format!("room {} cannot be saved, and keeps running here: {failure}", room.id()));
                }
            }
            // Stop the server first, so that no player is routed here while the node tries to leave the cluster.
            self.server.stop(true).await.map_err(|error| error.to_string())?;
            leave(adapter).await?;
            self.left.cancel();
            Ok(report)
        }
    );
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
