//! A node's view of its cluster, as the ops listener shows it.

use std::time::Duration;

use serde::{Serialize, Serializer};

use crate::model::{
    ServerId,
    member::{MemberStatus, RaftRole},
};

/// A node's state in its cluster. The default is for a node without the raft backend.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClusterStatus {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// This node's id, as text; `None` on the memory backend.
    pub node_id: Option<String>,
    /// This node's role; `None` without the raft backend.
    #[serde(serialize_with = "role_or_none")]
    pub role: Option<RaftRole>,
    /// The current Raft term.
    pub term: u64,
    /// The leader's server; `None` without a quorum.
    pub leader: Option<ServerId>,
    /// Whether there is a quorum; without the raft backend, whether the backend answers.
    pub quorum: bool,
    /// The log index that was applied last.
    pub last_applied: u64,
    /// All members of the cluster.
    pub members: Vec<MemberStatus>,
    /// Total busy time of the consensus thread since the node started.
    #[serde(skip)]
    pub busy: Duration,
}

impl ClusterStatus {
    /// Returns how many more voters can fail without losing the quorum. `None` without the Raft
    /// backend, or before the cluster has formed.
    pub fn spare_voters(&self) -> Option<usize> {
        let voters = self.members.iter().filter(|member| member.voter);
        let (all, living) =
            voters.fold((0, 0), |(all, living), voter| (all + 1, living + usize::from(voter.reachable)));
        (all > 0).then(|| living.saturating_sub(all / 2 + 1))
    }
}

#[expect(clippy::ref_option, clippy::trivially_copy_pass_by_ref, reason = "serde passes the field by reference")]
fn role_or_none<S: Serializer>(role: &Option<RaftRole>, serializer: S) -> Result<S::Ok, S::Error> {
    match role {
        Some(role) => role.serialize(serializer),
        None => serializer.serialize_str("none"),
    }
}
