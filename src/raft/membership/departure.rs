//! Removes a node from its cluster at its own request, or a member that is gone at an operator's.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Membership, leadership::Leadership, plan::DEAD_AFTER};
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
        types::NodeNumber,
    },
    util::threads,
};

/// Total time for which a node keeps trying to leave the cluster.
const LEAVE_MAX: Duration = Duration::from_secs(10);
/// Timeout for one leave request to the leader.
const ANSWER_MAX: Duration = Duration::from_secs(6);
/// Delay between retries.
const PAUSE: Duration = Duration::from_millis(100);

/// Removes a node from its cluster. Cheap to clone.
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
        if let Err(why) = self.request_removal(*self.raft.node_id()).await {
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

    /// Removes the member with this server id or node id, unless it answers this node or the leader. Returns whether
    /// there was such a member.
    ///
    /// # Errors
    /// A description of why it was not removed.
    pub(in crate::raft) async fn remove(self, name: String) -> Result<bool, String> {
        let membership = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let named: Vec<_> = membership
            .nodes()
            .filter(|(node, member)| member.server_id == name || format!("{node:016x}") == name)
            .collect();
        let (node, member) = match *named {
            [] => return Ok(false),
            [(node, member)] => (*node, member),
            _ => return Err(format!("several members are named {name}: give a node id from `roomraft status`")),
        };
        let address = self.links.address_of(node, &member.addr);
        if node == *self.raft.node_id()
            || self.links.ask(&address, Some(node), PeerRequest::Status, DEAD_AFTER).await.is_ok()
        {
            return Err(format!("{member} answers: run `roomraft leave` with its ops address instead"));
        }
        self.request_removal(node).await.map(|()| true)
    }

    async fn request_removal(&self, node: NodeNumber) -> Result<(), String> {
        let deadline = Instant::now() + LEAVE_MAX;
        loop {
            let why = match self.ask(node).await {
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

    async fn ask(&self, node: NodeNumber) -> Result<JoinAnswer, String> {
        let (answer, request) = if node == *self.raft.node_id() {
            (self.membership.leave(node).await, PeerRequest::Leave(node))
        } else {
            (self.membership.remove_dead(node).await, PeerRequest::RemoveDead(node))
        };
        let JoinAnswer::NotLeader(Some(leader)) = answer else { return Ok(answer) };
        match self.links.ask(&leader, None, request, ANSWER_MAX).await {
            Ok(PeerResponse::Membership(answer)) => Ok(answer),
            Ok(_) => Err(format!("{leader} sent an unexpected response")),
            Err(error) => Err(error.to_string()),
        }
    }
}
