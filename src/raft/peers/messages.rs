//! The messages between nodes, apart from those that replicate the log.
//!
//! Each stream begins with a [`StreamHead`], which names the cluster and the node that it is for. So a
//! node that now has another one's address is not mistaken for it.

use serde::{Deserialize, Serialize};

use super::wire::{SnapshotFrame, TransferAnswer, TransferFrame, VoteAnswer, VoteFrame, WireLogId};
use crate::{
    model::{ServerEpoch, ServerId},
    quic::ClusterId,
    raft::{
        batch::Batch,
        storage::binding::Binding,
        types::{LogId, Member, NodeNumber},
    },
    registry::Reply,
};

/// The first frame of each stream.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) struct StreamHead {
    /// The cluster to which the sender is bound, if any.
    pub(in crate::raft) cluster_id: Option<ClusterId>,
    /// The node that it is for; `None` if only the address is known.
    pub(in crate::raft) target: Option<NodeNumber>,
    /// What follows.
    pub(in crate::raft) kind: StreamKind,
}

/// What a stream is for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) enum StreamKind {
    /// Frames of entries follow, each answered in order.
    Append,
    /// The bytes of a Raft snapshot follow, then comes one answer.
    Snapshot(Box<SnapshotFrame>),
    /// Nothing follows; there is one answer.
    Request(PeerRequest),
}

/// A request with one answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) enum PeerRequest {
    Vote(VoteFrame),
    PreVote(VoteFrame),
    TransferLeader(TransferFrame),
    /// Ask the node who it is, and to which cluster it is bound.
    Status,
    Pledge(PledgeRequest),
    Join(JoinRequest),
    /// Remove this node from the membership.
    Leave(NodeNumber),
    Application(ApplicationRequest),
    /// Ask a voter for its round trip to a majority. Older releases refuse this and what follows as malformed.
    MajorityRoundTrip,
    /// Ask the leader which members answer it.
    MemberReport,
    /// Ask a member what it knows of other processes with the sender's node id.
    Introduce(Introduction),
    /// Ask a node for the random id of its process.
    Process,
}

impl PeerRequest {
    /// Whether it may be sent and served while the [`Gate`](super::gate::Gate) is not open.
    pub(in crate::raft) fn bypasses_gate(&self) -> bool {
        matches!(self, Self::Status | Self::Pledge(_) | Self::Introduce(_) | Self::Process)
    }
}

/// The answer to a [`PeerRequest`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) enum PeerResponse {
    Vote(VoteAnswer),
    TransferLeader(TransferAnswer),
    Status(Presence),
    Pledge(PledgeAnswer),
    Membership(JoinAnswer),
    Application(ApplicationResponse),
    /// In milliseconds; `None` if the voter should not lead.
    MajorityRoundTrip(Option<u64>),
    /// Each member that answers, with the last log index that it has applied.
    MemberReport(Vec<(NodeNumber, u64)>),
    Introduced(KnownProcesses),
    Process(u64),
}

/// A process that has started with a member's data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Introduction {
    /// A random id of the process.
    pub(in crate::raft) process: u64,
    /// The address at which peers connect to it.
    pub(in crate::raft) address: String,
}

/// The answer to an [`Introduction`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct KnownProcesses {
    /// The address of another process that answers with the same node id.
    pub(in crate::raft) running_at: Option<String>,
    /// The highest start number with which the node has written to the registry; 0 = none.
    pub(in crate::raft) incarnation: u64,
}

/// A request that is not part of consensus. The node's handler for such requests serves it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ApplicationRequest {
    /// Propose these commands. Answered by `Replies`, with one reply to each.
    Forward(Batch),
    /// Ask how far a node must have applied the log for a read that begins now. Answered by `ReadIndex`.
    ReadIndex,
    /// A server's heartbeat. Answered once it is certain that the leader still leads: by `Lease`; by `Replies` with one
    /// reply where the registration is over, or where a member does not know `Lease`.
    Heartbeat(ServerEpoch),
    /// Messages for the subscribers of this node, encoded. Answered by `Done`.
    Publish(Vec<Vec<u8>>),
    /// Ask when each server's last heartbeat came. Answered by `LastHeartbeats`.
    LastHeartbeats,
    /// The sender has witnessed the end of this server's process. Answered by `ReportReceipt`. Older releases refuse it as
    /// malformed.
    ReportDeath(ServerEpoch),
}

/// The answer to an [`ApplicationRequest`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ApplicationResponse {
    /// One reply for each command, in order.
    Replies(Vec<Reply>),
    /// How far a node must have applied the log for a read that began before the request came.
    ReadIndex(ReadIndex),
    /// It is done.
    Done,
    /// It failed, or its outcome is unknown.
    Refused(ApplicationRefusal),
    /// The servers, and when their last heartbeats came, in milliseconds since 1970.
    LastHeartbeats(Vec<(ServerId, u64)>),
    /// A server's lease was renewed and lasts so many milliseconds, from when the heartbeat was sent.
    Lease(u64),
    /// A witness's report was counted.
    ReportReceipt(ReportReceipt),
}

/// A voter's answer to a witness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReceipt {
    /// Whether enough witnesses agree.
    pub(in crate::raft) is_known: bool,
    /// The last entry of its log.
    pub(in crate::raft) last: Option<WireLogId>,
}

impl ReportReceipt {
    pub(in crate::raft) fn last_log_id(self) -> Option<LogId> {
        self.last.map(Into::into)
    }
}

/// How far a node must have applied the log before it answers a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadIndex(WireLogId);

impl ReadIndex {
    /// For a log id.
    pub fn new(log_id: LogId) -> Self {
        Self(log_id.into())
    }

    /// The log id.
    pub fn log_id(self) -> LogId {
        self.0.into()
    }
}

/// Why an application request did not succeed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
pub enum ApplicationRefusal {
    /// It is not the leader. Nothing was done.
    #[error("it does not lead")]
    NotLeader {
        /// The leader that it knows.
        leader: Option<NodeNumber>,
    },
    /// It is not ready. Nothing was done.
    #[error("it is not ready: {0}")]
    NotReady(String),
    /// The outcome is unknown.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// A node's answer to a status request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Presence {
    /// Its number.
    pub(in crate::raft) node: NodeNumber,
    /// Its address and the name of its server.
    pub(in crate::raft) member: Member,
    /// How many fresh nodes it waits for.
    pub(in crate::raft) expect: usize,
    /// Its binding to a cluster.
    pub(in crate::raft) standing: Standing,
    /// The last log index that it has applied; 0 = none.
    pub(in crate::raft) applied: u64,
    /// Whether it leads a cluster of which the asking node is not a member.
    pub(in crate::raft) disowns: bool,
}

/// A node's [`Binding`] as it is sent to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum Standing {
    Fresh,
    Collecting(ClusterId),
    Founding(ClusterId),
    Pledged(ClusterId, NodeNumber),
    Joining(ClusterId),
    Member(ClusterId),
    Left(ClusterId),
}

impl From<&Binding> for Standing {
    fn from(binding: &Binding) -> Self {
        match binding {
            Binding::Fresh => Self::Fresh,
            Binding::Collecting { cluster_id } => Self::Collecting(*cluster_id),
            Binding::Founding { cluster_id, .. } => Self::Founding(*cluster_id),
            Binding::Pledged { cluster_id, founder, .. } => Self::Pledged(*cluster_id, *founder),
            Binding::Joining { cluster_id } => Self::Joining(*cluster_id),
            Binding::Member { cluster_id } => Self::Member(*cluster_id),
            Binding::Left { cluster_id } => Self::Left(*cluster_id),
        }
    }
}

impl Standing {
    /// Whether the node founds this cluster, or is already a member of it.
    pub(in crate::raft) fn founds(self, cluster: ClusterId) -> bool {
        matches!(self, Self::Collecting(id) | Self::Founding(id) | Self::Member(id) if id == cluster)
    }
}

/// A request for a pledge, from a node that wants to found a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct PledgeRequest {
    /// The cluster that it wants to found.
    pub(in crate::raft) cluster_id: ClusterId,
    /// The number of the node that asks.
    pub(in crate::raft) founder: NodeNumber,
    /// Its address and the name of its server.
    pub(in crate::raft) member: Member,
    /// How many nodes it expects.
    pub(in crate::raft) expect: usize,
}

/// The answer to a [`PledgeRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum PledgeAnswer {
    /// Pledged, on disk.
    Granted(ClusterId),
    /// Not pledged, and why.
    Refused(String),
}

/// A node's request to become a member, or to update its address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct JoinRequest {
    /// The node.
    pub(in crate::raft) node: NodeNumber,
    /// The name of its server.
    pub(in crate::raft) server_id: String,
    /// The address at which peers connect to it.
    pub(in crate::raft) address: String,
}

/// The answer to a request to join or to leave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum JoinAnswer {
    /// The membership is as requested.
    Done,
    /// Ask the leader instead, at this address, if one is known.
    NotLeader(Option<String>),
    /// Not now; try again.
    NotNow(String),
    /// Refused for this reason; trying again does not help until it is gone.
    Refused(String),
}

/// Why a node did not serve a stream at all. Nothing was done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(in crate::raft) enum StreamRefusal {
    #[error("the node there is {node}, not {wanted}")]
    OtherNode { node: NodeNumber, wanted: NodeNumber },
    #[error("its cluster is {}, not {}", name(*ours), name(*theirs))]
    OtherCluster { ours: Option<ClusterId>, theirs: Option<ClusterId> },
    #[error("it is not ready: {0}")]
    NotReady(String),
    #[error("it cannot read the request")]
    Malformed,
    #[error("it received damaged data: {0}")]
    Damaged(String),
}

fn name(cluster_id: Option<ClusterId>) -> String {
    cluster_id.map_or_else(|| "none yet".to_owned(), |id| id.to_string())
}

/// An answer, or why there is none.
pub(in crate::raft) type Answer<T> = Result<T, StreamRefusal>;
