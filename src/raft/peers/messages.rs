//! The messages between nodes, apart from those that replicate the log.
//!
//! Each stream begins with a [`StreamHead`], which names the cluster and the target node. This detects an address that
//! now belongs to a different node.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::wire::{SnapshotFrame, TransferAnswer, TransferFrame, VoteAnswer, VoteFrame, WireLogId};
use crate::{
    clock::ClockReading,
    model::{ServerEpoch, ServerId},
    quic::ClusterId,
    raft::{
        batch::Batch,
        quota::report::SpaceReport,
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
    /// The target node; `None` if only the address is known.
    pub(in crate::raft) target: Option<NodeNumber>,
    pub(in crate::raft) kind: StreamKind,
}

/// The purpose of a stream.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) enum StreamKind {
    /// Log replication: the sender streams frames of entries, and the receiver responds to each in order.
    Append,
    /// Snapshot transfer: the sender streams a Raft snapshot, and the receiver responds once.
    Snapshot(Box<SnapshotFrame>),
    /// A single request with a single response.
    Request(PeerRequest),
}

/// A request with one answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) enum PeerRequest {
    Vote(VoteFrame),
    PreVote(VoteFrame),
    TransferLeader(TransferFrame),
    /// Query the node's identity and cluster binding.
    Status,
    Pledge(PledgeRequest),
    Join(JoinRequest),
    /// Remove the given node from the membership.
    Leave(NodeNumber),
    Application(ApplicationRequest),
    /// Ask a voter for its round trip to a majority.
    MajorityRoundTrip,
    /// Ask the leader which members are reachable.
    MemberReport,
    /// Ask a member whether another process has used the sender's node id.
    Introduce(Introduction),
    /// Ask a node for the random id of its process.
    Process,
    /// Ask for the room snapshot that the command with this index has saved, to repair the sender's copy.
    RoomSnapshot(u64),
    /// Like `Leave`, but only if that node does not answer the leader.
    RemoveDead(NodeNumber),
}

impl PeerRequest {
    /// Whether the request may be sent and served while the [`Gate`](super::gate::Gate) is not open.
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
    /// The voter's round-trip time to a majority in milliseconds; `None` if the voter should not become leader.
    MajorityRoundTrip(Option<u64>),
    /// The members that the leader can reach, each with its last applied log index.
    MemberReport(Vec<(NodeNumber, u64)>),
    Introduced(KnownProcesses),
    Process(u64),
    /// `None` if the node has no intact copy of that version.
    RoomSnapshot(Option<Bytes>),
}

/// Identifies a restarted process to the other members, so that they can detect a copied or outdated data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Introduction {
    /// A random id of the process.
    pub(in crate::raft) process: u64,
    /// The process's advertised address.
    pub(in crate::raft) address: String,
}

/// The answer to an [`Introduction`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct KnownProcesses {
    /// The address of another process that answers with the same node id.
    pub(in crate::raft) running_at: Option<String>,
    /// The highest incarnation (start count) of the node that the registry has seen, or 0 if none.
    pub(in crate::raft) incarnation: u64,
}

/// A request that is not part of consensus. Served by the node's `PeerHandler`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ApplicationRequest {
    /// Propose these commands. Answered by `Replies`, with one reply to each.
    Forward(Batch),
    /// Request a read index for a linearizable read. Answered by `ReadIndex`.
    ReadIndex,
    /// Renew a server's lease. The leader confirms its leadership and responds with `Lease`. It responds with a single
    /// reply in `Replies` instead if the registration has ended.
    Heartbeat(ServerEpoch),
    /// Deliver these encoded messages to the receiving node's subscribers. Answered by `Done`.
    Publish(Vec<Vec<u8>>),
    /// Query the time of each server's last heartbeat. Answered by `LastHeartbeats`.
    LastHeartbeats,
    /// Report that a server's process has exited. Answered by `ReportReceipt`.
    ReportDeath(ServerEpoch),
    /// Read the node's wall clock. Answered by `WallClock`.
    WallClock,
    /// Query the node's disk space and stated quota. Answered by `Space`.
    Space,
    /// Pace saves by this free space of the fullest voter, in bytes. Answered by `Done`.
    LeastFree(Option<u64>),
    /// Deliver events like `Publish`. Those marked with `true` are messages to rooms that the receiver may refuse.
    /// Answered by `Accepted`.
    PublishConditional(Vec<(bool, Vec<u8>)>),
}

/// The answer to an [`ApplicationRequest`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ApplicationResponse {
    /// One reply for each command, in order.
    Replies(Vec<Reply>),
    /// The read index for reads that started before the request arrived.
    ReadIndex(ReadIndex),
    /// The request succeeded.
    Done,
    /// The request failed, or its outcome is unknown.
    Refused(ApplicationRefusal),
    /// The time of each server's last heartbeat, in Unix milliseconds.
    LastHeartbeats(Vec<(ServerId, u64)>),
    /// The renewed lease's length in milliseconds, counted from when the heartbeat was sent.
    Lease(u64),
    /// A witness's report was counted.
    ReportReceipt(ReportReceipt),
    /// The node's wall-clock time; `None` if it has a test's clock.
    WallClock(Option<ClockReading>),
    /// The node's disk space and stated quota.
    Space(SpaceReport),
    /// This many of the conditional messages are delivered, from the first on. The others had no effect.
    Accepted(u32),
}

/// A voter's response to a witness's report that a server has died.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReceipt {
    /// Whether enough witnesses have confirmed the death.
    pub(in crate::raft) is_known: bool,
    /// The voter's last log id.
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
    /// Wraps a log id.
    pub fn new(log_id: LogId) -> Self {
        Self(log_id.into())
    }

    /// Returns the log id.
    pub fn log_id(self) -> LogId {
        self.0.into()
    }
}

/// Why an application request did not succeed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
pub enum ApplicationRefusal {
    /// The node is not the leader. The request had no effect.
    #[error("it does not lead")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeNumber>,
    },
    /// The node is not ready. The request had no effect.
    #[error("it is not ready: {0}")]
    NotReady(String),
    /// The outcome is unknown.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// A node's answer to a status request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Presence {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) member: Member,
    /// How many new nodes must be present before the responder bootstraps a cluster.
    pub(in crate::raft) expect: usize,
    /// The cluster that the responder belongs to or is joining, if any.
    pub(in crate::raft) standing: Standing,
    /// The last applied log index, or 0 if none.
    pub(in crate::raft) applied: u64,
    /// True if the responder leads or reaches its leader, and the requester is not in its membership.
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
    /// Whether the node is founding this cluster, or is already a member of it.
    pub(in crate::raft) fn founds(self, cluster: ClusterId) -> bool {
        matches!(self, Self::Collecting(id) | Self::Founding(id) | Self::Member(id) if id == cluster)
    }
}

/// Asks a node to pledge (promise) that it will join the cluster that the sender is creating.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct PledgeRequest {
    /// The id of the proposed cluster.
    pub(in crate::raft) cluster_id: ClusterId,
    /// The sender's node id.
    pub(in crate::raft) founder: NodeNumber,
    /// The sender's address and server id.
    pub(in crate::raft) member: Member,
    /// How many nodes must be present before the sender bootstraps a cluster.
    pub(in crate::raft) expect: usize,
}

/// The answer to a [`PledgeRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum PledgeAnswer {
    /// The pledge is granted and saved to disk.
    Granted(ClusterId),
    /// The pledge is refused, with the reason.
    Refused(String),
}

/// A node's request to become a member, or to update its address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct JoinRequest {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) server_id: String,
    /// The node's advertised address.
    pub(in crate::raft) address: String,
}

/// The answer to a request to join or to leave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum JoinAnswer {
    /// The join or leave has taken effect.
    Done,
    /// The receiver is not the leader. Holds the leader's address, if known.
    NotLeader(Option<String>),
    /// A temporary failure; the caller should retry.
    NotNow(String),
    /// Rejected. A retry fails until the given cause is fixed.
    Refused(String),
}

/// Why a node rejected a stream. The request had no effect.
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

/// A response, or the reason why the stream was rejected.
pub(in crate::raft) type Answer<T> = Result<T, StreamRefusal>;
