//! Removes a node from its cluster at its own request.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Membership, leadership::Leadership};
use crate::{
    raft::{
        peers::{
            links::Links,
            messages::{JoinAnswer, PeerRequest, PeerResponse},
        },
        storage::{
            RaftHandle,
            binding::{Binding, RecordFile},
        },
    },
    util::threads,
};

/// Total time for which a node keeps trying to leave the cluster.
const LEAVE_MAX: Duration = Duration::from_secs(10);
/// Timeout for one leave request to the leader.
const ANSWER_MAX: Duration = Duration::from_secs(6);
/// Delay between retries.
const PAUSE: Duration = Duration::from_millis(100);

/// Removes this node from its cluster. Cheap to clone.
#[derive(Clone)]
pub(in crate::raft) struct Departure {
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) membership: Membership,
    pub(in crate::raft) leadership: Leadership,
    pub(in crate::raft) record: Arc<RecordFile>,
    /// Set while the node leaves, so that it does not ask to join again.
    pub(in crate::raft) leaving: Arc<AtomicBool>,
}

impl Departure {
    /// Leaves the cluster and records the departure on disk. Retries the request, since the leader may change or be
    /// this node.
    ///
    /// # Errors
    /// A description of why the node could not leave.
    pub(in crate::raft) async fn leave(self) -> Result<(), String> {
        let Binding::Member { cluster_id } = self.record.binding() else {
            return Err("this node is not a member of a cluster".to_owned());
        };
        self.leaving.store(true, Ordering::SeqCst);
        // Transfer leadership first, so that the others need not wait for an election.
        self.leadership.hand_over().await;
        if let Err(why) = self.request_removal().await {
            self.leaving.store(false, Ordering::SeqCst);
            return Err(why);
        }
        let record = Arc::clone(&self.record);
        let kept = threads::blocking(move || record.update(|_| Some(Binding::Left { cluster_id }))).await;
        match kept {
            Ok(Ok(_)) => warn!(%cluster_id, "this node has left its cluster: its data directory cannot be reused"),
            Ok(Err(error)) => warn!(%error, "this node has left its cluster, but cannot update its data directory"),
            Err(error) => warn!(%error, "this node has left its cluster, but cannot update its data directory"),
        }
        Ok(())
    }

    async fn request_removal(&self) -> Result<(), String> {
        let deadline = Instant::now() + LEAVE_MAX;
        loop {
            let why = match self.ask().await {
                Ok(JoinAnswer::Done) => return Ok(()),
                Ok(JoinAnswer::Refused(why)) => return Err(why),
                Ok(JoinAnswer::NotNow(why)) | Err(why) => why,
                Ok(JoinAnswer::NotLeader(_)) => "no leader is known".to_owned(),
            };
            if Instant::now() >= deadline {
                return Err(format!("{why}: try again"));
            }
            sleep(PAUSE).await;
        }
    }

    async fn ask(&self) -> Result<JoinAnswer, String> {
        let own = *self.raft.node_id();
        match self.membership.leave(own).await {
            JoinAnswer::NotLeader(Some(leader)) => {
                match self.links.ask(&leader, None, PeerRequest::Leave(own), ANSWER_MAX).await {
                    Ok(PeerResponse::Membership(answer)) => Ok(answer),
                    Ok(_) => Err(format!("{leader} sent an unexpected response")),
                    Err(error) => Err(error.to_string()),
                }
            }
            other => Ok(other),
        }
    }
}
