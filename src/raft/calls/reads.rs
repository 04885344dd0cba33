//! Linearizable reads on any node: one request to the leader, then a read of the local registry.
//!
//! The leader confirms with a quorum that it still leads. Once this node has applied all entries committed by then, its
//! registry shows every write that was acknowledged before the read began. Concurrent reads share one request. Reads do
//! not rely on a Raft leader lease, which is unsafe if a node restarts quickly.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout_at};

use super::{applied::has_applied, rounds::Rounds, route::Route};
use crate::{
    adapter::{AdapterError, AdapterResult},
    raft::{
        heartbeats::Urgency,
        peers::messages::{ApplicationRequest, ApplicationResponse},
        types::LogId,
    },
};

/// How long a batch of reads waits for this node to apply the read index. After this timeout each caller waits
/// separately, so that a lagging node does not delay later batches.
const TOGETHER_MAX: Duration = Duration::from_millis(50);

/// A node's linearizable reads.
pub(in crate::raft) struct Reads {
    rounds: Rounds<LogId>,
    route: Arc<Route>,
}

impl Reads {
    /// Starts the task that requests read indexes from the leader. Must be called on the Raft runtime.
    pub(in crate::raft) fn start(route: Arc<Route>) -> Self {
        let asking = Arc::clone(&route);
        let rounds = Rounds::start(move || run_round(Arc::clone(&asking)));
        Self { rounds, route }
    }

    /// Waits until the local registry shows every write that was acknowledged before the call.
    ///
    /// # Errors
    /// `Unavailable` if no quorum confirms the leader within `deadline`.
    pub(in crate::raft) async fn catch_up(&self, deadline: Duration) -> AdapterResult<()> {
        let end = Instant::now() + deadline;
        let mut reason = format!("no leader within {} ms", deadline.as_millis());
        let tries = async {
            let committed = loop {
                let tried = self.route.node.leader();
                match self.rounds.join().await {
                    Ok(committed) => break committed,
                    Err(error) => reason = error,
                }
                self.route.back_off(tried).await;
            };
            "this node has not applied yet what the leader has committed".clone_into(&mut reason);
            while !has_applied(self.route.node.raft(), self.route.node.registry(), committed, deadline).await {
                self.route.back_off(self.route.node.leader()).await;
            }
        };
        let ended = timeout_at(end, tries).await;
        ended.map_err(|_| AdapterError::Unavailable(reason))
    }
}

async fn run_round(route: Arc<Route>) -> Result<LogId, String> {
    let answered = route.at_leader(
        route.leader.confirm(Urgency::Now),
        || ApplicationRequest::ReadIndex,
        route.answer_max,
        |response| match response {
            ApplicationResponse::ReadIndex(index) => Ok(index.log_id()),
            other => Err(other),
        },
    );
    let log_id = answered.await.map_err(|refusal| refusal.to_string())?;
    has_applied(route.node.raft(), route.node.registry(), log_id, TOGETHER_MAX).await;
    Ok(log_id)
}
