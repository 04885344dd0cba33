//! openraft's type configuration: log entries, responses and members.
//!
//! An entry holds a [`Batch`] of registry commands, and applying it returns one [`Reply`] per command. The membership
//! stores each member's node id, address and server id, so every node can reach its peers.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::batch::Batch;
use crate::registry::Reply;

/// A node id in the form that openraft uses. Other modules use [`crate::model::NodeId`].
pub(in crate::raft) type NodeNumber = u64;

/// The sets of voters: two while the membership changes, otherwise one.
pub(in crate::raft) type Voters = Vec<BTreeSet<NodeNumber>>;

/// The remedy for a member that does not answer. A node cannot tell whether it has stopped.
pub(in crate::raft) const SILENT_ADVICE: &str = "start it, or open that UDP port if it runs";

/// Whether `nodes` contains a majority of each voter set.
pub(in crate::raft) fn is_quorum(nodes: &BTreeSet<NodeNumber>, voters: &Voters) -> bool {
    voters.iter().all(|set| set.intersection(nodes).count() * 2 > set.len())
}

/// One member of the cluster, as the membership stores it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member's QUIC address, as `host:port`.
    pub addr: String,
    /// The member's server id. A node that has lost its data replaces the old member with the same server id.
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

/// Identifies a log entry by term, leader and index.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// A node's vote. Not `VoteOf`, since the compiler may take an `impl From` for that projection to overlap with others.
pub type Vote = openraft::Vote<openraft::alias::LeaderIdOf<TypeConfig>>;
/// One entry of the log.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// An entry's payload: blank, a [`Batch`], or a membership.
pub type EntryPayload = openraft::alias::PayloadOf<TypeConfig>;
/// A membership with the log id of its entry.
pub(in crate::raft) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// A Raft snapshot's last log id and membership.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
