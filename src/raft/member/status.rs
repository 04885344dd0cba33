//! The status of the cluster as one node sees it.

use std::{collections::BTreeMap, time::Duration};

use openraft::{RaftMetrics, ServerState};

use crate::{
    model::member::{MemberStatus, RaftRole},
    quic::ClusterId,
    raft::types::{Member, NodeNumber, SILENT_ADVICE, TypeConfig},
};

/// The cluster as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RaftStatus {
    /// The cluster id as 32 hexadecimal digits; `None` until the node is a member.
    pub cluster_id: Option<String>,
    /// This node's id as 16 hexadecimal digits.
    pub node_id: String,
    /// This node's role. A partitioned leader still reports `Leader`; see `quorum`.
    pub role: RaftRole,
    /// The current term.
    pub term: u64,
    /// The leader's server id, if a leader is known. If `quorum` is false, that leader may be dead or replaced.
    pub leader: Option<String>,
    /// On a leader, whether a quorum has responded recently. On other nodes, whether the leader is reachable.
    pub quorum: bool,
    /// The last log index that this node has applied; 0 = none.
    pub last_applied: u64,
    /// The members, sorted by server id.
    pub members: Vec<MemberStatus>,
    /// Total busy time of the Raft thread. If it grows as fast as real time, the node is overloaded.
    pub busy: Duration,
}

impl RaftStatus {
    /// Whether this node does not lead, and reaches either all voters, or its leader and a majority.
    #[cfg(feature = "gateway")]
    pub(in crate::raft) fn awaits_only_the_leader(&self) -> bool {
        let voters = self.members.iter().filter(|member| member.voter);
        let silent = voters.clone().filter(|voter| !voter.reachable).count();
        self.role != RaftRole::Leader && (self.quorum || silent == 0) && 2 * silent < voters.count()
    }

    /// Tells an operator which voters this node does not reach; `None` if all answer. It cannot know whether they run.
    pub(crate) fn majority_advice(&self) -> Option<String> {
        let silent = self.members.iter().filter(|member| member.voter && !member.reachable);
        let silent: Vec<_> = silent.map(|member| format!("{} at {}", member.server_id, member.addr)).collect();
        let own = self.members.iter().find(|member| member.node_id == self.node_id);
        let own = own.map_or("it", |member| &member.server_id);
        (!silent.is_empty()).then(|| format!("{own} does not reach {}: {SILENT_ADVICE}", silent.join(" or ")))
    }
}

/// Builds the status from openraft's metrics. `answered` maps each reachable member to its last applied index.
/// `quorum_answers` is true if a quorum has recently acknowledged this node's heartbeats.
pub(in crate::raft) fn status(
    metrics: &RaftMetrics<TypeConfig>,
    cluster_id: Option<ClusterId>,
    answered: &BTreeMap<NodeNumber, u64>,
    quorum_answers: bool,
) -> RaftStatus {
    let membership = &metrics.membership_config;
    let role = match metrics.state {
        ServerState::Leader => RaftRole::Leader,
        ServerState::Follower => RaftRole::Follower,
        ServerState::Candidate => RaftRole::Candidate,
        _ => RaftRole::Learner,
    };
    let last_applied = metrics.last_applied.map_or(0, |id| id.index);
    let newest = answered.values().copied().chain([last_applied]).max().unwrap_or(0);
    let voters: Vec<_> = membership.voter_ids().collect();
    let member = |(node, member): (&NodeNumber, &Member)| {
        let applied = if *node == metrics.id { Some(last_applied) } else { answered.get(node).copied() };
        MemberStatus {
            node_id: format!("{node:016x}"),
            server_id: member.server_id.clone(),
            addr: member.addr.clone(),
            voter: voters.contains(node),
            reachable: applied.is_some(),
            lag: applied.map(|applied| newest.saturating_sub(applied)),
        }
    };
    let mut members: Vec<_> = membership.nodes().map(member).collect();
    members.sort_by(|a, b| a.server_id.cmp(&b.server_id));
    let leader = metrics.current_leader;
    let quorum = if role == RaftRole::Leader {
        voters.len() == 1 || quorum_answers
    } else {
        leader.is_some_and(|leader| answered.contains_key(&leader))
    };
    RaftStatus {
        cluster_id: cluster_id.map(|id| id.to_string()),
        node_id: format!("{:016x}", metrics.id),
        role,
        term: metrics.current_term,
        leader: leader.and_then(|leader| membership.get_node(&leader)).map(|member| member.server_id.clone()),
        quorum,
        last_applied,
        members,
        busy: Duration::ZERO,
    }
}
