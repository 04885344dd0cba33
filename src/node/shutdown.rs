//! Stops the server and then its backend, in bounded time if the backend has stalled.
//!
//! A drain has no overall time limit. With a stalled backend, every step of the drain would wait for its own timeout,
//! so this module detects stalls. Waiting for the lease to expire is not enough: a renewal writes nothing, so it
//! succeeds even with a hung disk.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::NodeFault;
use crate::{adapter::RegistryBackend, raft::RaftAdapter, registry::Operation, server::Server};

/// Time between two checks of the applied log index.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// After this long without progress, the node attempts a write to find out whether the cluster is idle or stalled. An
/// earlier write would delay the drain on a slow disk.
const PROBE_AFTER: Duration = Duration::from_secs(3);
/// Timeout for the probe write.
const PROBE_MAX: Duration = Duration::from_secs(1);
/// The backend counts as stalled after this long without a commit, or after the lease duration if that is longer.
const STALL_MAX: Duration = Duration::from_secs(8);
/// Timeout for the rest of the shutdown when the cluster is unhealthy.
const DEGRADED_MAX: Duration = Duration::from_secs(7);
/// How long a node that has failed waits for its connections to close.
const HALT_MAX: Duration = Duration::from_secs(1);

/// Fails if a room has lost its last changes.
pub(super) async fn stop(server: &Server) -> Result<(), NodeFault> {
    stop_and_disconnect(server).await?;
    server.manager().check_all_saved().map_err(|error| NodeFault::Other(error.to_string()))
}

/// Takes the place of the stop after a failure: the lease simply expires. The exit alone would not do, because a
/// process keeps its sockets for as long as one of its threads waits for a hung disk.
pub(super) async fn halt(server: &Server) {
    let _ = timeout(HALT_MAX, server.halt()).await;
}

async fn stop_and_disconnect(server: &Server) -> Result<(), NodeFault> {
    let mut stopped = pin!(stop_server(server));
    let Some(raft) = server.raft() else {
        stopped.await;
        return disconnect(server).await;
    };
    // The end of the process frees the directory, and loading a large one takes long.
    raft.abandon_opening();
    tokio::select! {
        is_unregistered = &mut stopped => {
            let is_healthy = is_unregistered && raft.status().is_some_and(|status| status.quorum);
            if is_healthy { disconnect(server).await } else { disconnect_in_time(server).await }
        }
        () = stalled(raft) => {
            warn!("the cluster commits nothing: the rooms that are left will be restored from their last snapshots");
            // Without its backend the server loses its lease, ends its rooms and closes the players' connections.
            tokio::join!(disconnect_in_time(server), timeout(DEGRADED_MAX, stopped)).0
        }
    }
}

/// Stops the server. Returns whether the backend acknowledged the stop.
async fn stop_server(server: &Server) -> bool {
    let stopped = server.stop_and_unregister(true).await;
    if let Err(error) = &stopped {
        warn!(%error, "the cluster was not told that this server stops; its lease ends by itself");
    }
    stopped.is_ok()
}

async fn disconnect(server: &Server) -> Result<(), NodeFault> {
    server.manager().adapter().disconnect().await.map_err(|error| NodeFault::Backend(error.to_string()))
}

async fn disconnect_in_time(server: &Server) -> Result<(), NodeFault> {
    let problem = "the data directory was not closed in time: check its disk. The next start rebuilds the store";
    timeout(DEGRADED_MAX, disconnect(server)).await.map_err(|_| NodeFault::Backend(problem.to_owned()))?
}

/// Returns once this node has seen no commit for too long.
async fn stalled(raft: &RaftAdapter) {
    while timeout(STALL_MAX.max(raft.lease_terms().length), progress(raft)).await.is_ok() {}
}

async fn progress(raft: &RaftAdapter) {
    let applied = || raft.status().map(|status| status.last_applied);
    let before = applied();
    let began = Instant::now();
    while applied() == before {
        // Count a successful probe write as progress. A follower with a hung disk applies no entries, but can still
        // save its rooms through the leader.
        if began.elapsed() >= PROBE_AFTER
            && matches!(timeout(PROBE_MAX, raft.propose(Operation::Tick)).await, Ok(Ok(_)))
        {
            return;
        }
        sleep(CHECK_EVERY).await;
    }
}
