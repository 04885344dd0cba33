//! The types that openraft is given: what an entry holds, what applying it returns, what a member is.
//!
//! An entry holds a [`Batch`] of the registry's commands, and applying it returns a [`Reply`] to each. The membership
//! has each member's random number, its address and the name of its server, so every node knows where its peers are.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::batch::Batch;
use crate::registry::Reply;

/// The number of a Raft member, as openraft needs it; elsewhere it is a [`crate::model::NodeId`].
pub(in crate::raft) type NodeNumber = u64;

/// The sets of voters: two while the membership changes, otherwise one.
pub(in crate::raft) type Voters = Vec<BTreeSet<NodeNumber>>;

/// Whether the nodes are a majority of each set.
pub(in crate::raft) fn is_quorum(nodes: &BTreeSet<NodeNumber>, voters: &Voters) -> bool {
    voters.iter().all(|set| set.intersection(nodes).count() * 2 > set.len())
}

/// One member of the cluster, as the membership stores it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Where its peers reach it by QUIC: `host:port`.
    pub addr: String,
    /// The name of the server that runs in it. By this name a node that lost its data replaces its old member.
    pub server_id: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.server_id, self.addr)
    }
}

openraft::declare_raft_types!(
    /// The types of this crate's Raft group.
    pub TypeConfig:
        D = Batch,
        R = Vec<Reply>,
        NodeId = NodeNumber,
        Node = Member,
);

/// The place of an entry in the log: its leader's term and its index.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// What a node has voted for.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// One entry of the log.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// What an entry holds: nothing, a [`Batch`], or a membership.
pub type EntryPayload = openraft::alias::PayloadOf<TypeConfig>;
/// A membership with the log id of its entry.
pub(in crate::raft) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// What a Raft snapshot covers.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
