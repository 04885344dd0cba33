//! The members of a Raft group, as its status shows them.

use serde::Serialize;

/// The role of a node in the Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RaftRole {
    /// The node is the leader.
    Leader,
    /// The node replicates the log and votes.
    Follower,
    /// The node replicates the log without voting, or is not a member yet.
    Learner,
    /// The node is requesting votes to become the leader.
    Candidate,
}

/// One member, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The node id as 16 hexadecimal digits.
    pub node_id: String,
    /// The member's server id.
    pub server_id: String,
    /// The address at which peers connect to the member.
    pub addr: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether the member has responded recently.
    pub reachable: bool,
    /// The member's lag in entries behind the highest known applied index; `None` if it is unreachable.
    pub lag: Option<u64>,
}
