//! Sends requests to the leader, which may be this node or another.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver;
use rand::RngExt;
use tokio::time::sleep;

use super::leader::Leader;
use crate::{
    raft::{
        batch::Batch,
        member::{AskError, RaftNode},
        peers::messages::{ApplicationRefusal, ApplicationRequest, ApplicationResponse},
        types::NodeNumber,
    },
    registry::Reply,
};

/// Sends requests to the leader. A request fails as soon as the leader changes, instead of waiting for a timeout.
#[derive(Debug)]
pub(in crate::raft) struct Route {
    pub(in crate::raft) node: RaftNode,
    pub(in crate::raft) leader: Arc<Leader>,
    /// Timeout for a peer's response.
    pub(in crate::raft) answer_max: Duration,
}

/// Timeout for committing and applying a command. Slow disks need seconds.
pub(in crate::raft) const COMMIT_MAX: Duration = Duration::from_secs(10);

impl Route {
    /// Sends a batch to the leader. Returns one reply per command.
    pub(in crate::raft) async fn propose(&self, batch: Batch) -> Result<Vec<Reply>, ApplicationRefusal> {
        let here = self.leader.propose(batch.clone());
        let ask = || ApplicationRequest::Forward(batch);
        self.at_leader(here, ask, COMMIT_MAX, |response| match response {
            ApplicationResponse::Replies(replies) => Ok(replies),
            other => Err(other),
        })
        .await
    }

    /// Runs `here` if this node is the leader, and otherwise sends `request` to the leader. `read` extracts the result
    /// from the response, and returns any other kind of response as `Err`.
    pub(in crate::raft) async fn at_leader<T>(
        &self,
        here: impl Future<Output = Result<T, ApplicationRefusal>>,
        request: impl FnOnce() -> ApplicationRequest,
        answer_max: Duration,
        read: impl FnOnce(ApplicationResponse) -> Result<T, ApplicationResponse>,
    ) -> Result<T, ApplicationRefusal> {
        match self.node.leader() {
            // Stop waiting if this node is deposed: it could learn the outcome only from the next leader's log.
            Some(leader) if leader == *self.node.raft().node_id() => tokio::select! {
                outcome = here => outcome,
                () = self.leader_changes(leader) => Err(ApplicationRefusal::Unknown("the leader changed".to_owned())),
            },
            Some(leader) => read(self.ask(leader, request(), answer_max).await?).map_err(refusal_of),
            None => Err(ApplicationRefusal::NotReady("no leader is known".to_owned())),
        }
    }

    /// Sends `request` to all other voters, and retries until the leader among them responds. The request must be safe
    /// to deliver to several nodes.
    pub(in crate::raft) async fn at_any_voter<T>(
        &self,
        request: &ApplicationRequest,
        answer_max: Duration,
        read: impl Fn(ApplicationResponse) -> Result<T, ApplicationResponse>,
    ) -> T {
        let read = &read;
        // Retry each voter independently, so that a dead voter does not delay the others.
        let ask = |voter| async move {
            loop {
                let answer = self.node.ask(voter, request.clone(), answer_max).await;
                if let Some(found) = answer.ok().and_then(|response| read(response).ok()) {
                    return found;
                }
                self.back_off(self.node.leader()).await;
            }
        };
        let mut found: FuturesUnordered<_> = self.node.other_voters().into_iter().map(ask).collect();
        match found.next().await {
            Some(found) => found,
            None => std::future::pending().await,
        }
    }

    /// Sends a request to another node, and waits for the answer as long as that node leads.
    async fn ask(
        &self,
        leader: NodeNumber,
        request: ApplicationRequest,
        answer_max: Duration,
    ) -> Result<ApplicationResponse, ApplicationRefusal> {
        tokio::select! {
            answer = self.node.ask(leader, request, answer_max) => answer.map_err(|error| match error {
                AskError::Unsent(reason) => ApplicationRefusal::NotReady(reason),
                AskError::Unknown(reason) => ApplicationRefusal::Unknown(reason),
            }),
            () = self.leader_changes(leader) => Err(ApplicationRefusal::Unknown("the leader changed".to_owned())),
        }
    }

    /// Sleeps before a retry, with jitter so that callers do not retry in lockstep. Returns early once a leader other
    /// than `tried` is known.
    pub(in crate::raft) async fn back_off(&self, tried: Option<NodeNumber>) {
        let pause = Duration::from_millis(rand::rng().random_range(20..50));
        tokio::select! {
            biased;
            () = self.other_leader(tried) => {}
            () = sleep(pause) => {}
        }
    }

    /// Waits for a leader other than `than`. Never returns if Raft has stopped.
    async fn other_leader(&self, than: Option<NodeNumber>) {
        let mut metrics = self.node.raft().metrics();
        while metrics.borrow_and_update().current_leader.is_none_or(|leader| Some(leader) == than) {
            if metrics.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn leader_changes(&self, from: NodeNumber) {
        let mut metrics = self.node.raft().server_metrics();
        while metrics.borrow_and_update().current_leader == Some(from) && metrics.changed().await.is_ok() {}
    }
}

/// Extracts the refusal from a response. Any other response becomes `Unknown`.
fn refusal_of(response: ApplicationResponse) -> ApplicationRefusal {
    match response {
        ApplicationResponse::Refused(refusal) => refusal,
        _ => ApplicationRefusal::Unknown("the leader sent an unexpected response".to_owned()),
    }
}
