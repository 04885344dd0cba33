//! The wire format of Raft messages.
//!
//! openraft's types may change between versions, but old and new nodes must stay compatible. So this module defines its
//! own types. Conversions from openraft's types always succeed; conversions back return `None` for an invalid message.

use openraft::{
    Membership,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderError, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    vote::leader_id_adv::LeaderId,
};
use serde::{Deserialize, Serialize};

use crate::{
    raft::{
        batch::Batch,
        types::{Entry, EntryPayload, LogId, Member, NodeNumber, SnapshotMeta, StoredMembership, TypeConfig, Vote},
    },
    util::gather::Gather,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct WireVote {
    term: u64,
    node: NodeNumber,
    committed: bool,
}

impl From<Vote> for WireVote {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<WireVote> for Vote {
    fn from(vote: WireVote) -> Self {
        Self { leader_id: LeaderId { term: vote.term, node_id: vote.node }, committed: vote.committed }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct WireLogId {
    term: u64,
    node: NodeNumber,
    index: u64,
}

impl From<LogId> for WireLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
    }
}

impl From<WireLogId> for LogId {
    fn from(id: WireLogId) -> Self {
        Self { leader_id: LeaderId { term: id.term, node_id: id.node }, index: id.index }
    }
}

/// The membership: one set of voters, or two during a change, and every node's address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct WireMembership {
    voters: Vec<Vec<NodeNumber>>,
    nodes: Vec<(NodeNumber, Member)>,
}

impl From<&Membership<NodeNumber, Member>> for WireMembership {
    fn from(membership: &Membership<NodeNumber, Member>) -> Self {
        Self {
            voters: membership.get_joint_config().iter().map(|set| set.iter().copied().collect()).collect(),
            nodes: membership.nodes().map(|(number, member)| (*number, member.clone())).collect(),
        }
    }
}

impl WireMembership {
    /// Converts to openraft's membership. Returns `None` if a voter has no address, or a set of voters is empty.
    fn into_membership(self) -> Option<Membership<NodeNumber, Member>> {
        if self.voters.iter().any(Vec::is_empty) {
            return None;
        }
        let voters = self.voters.into_iter().map(|set| set.into_iter().collect()).collect();
        let nodes: std::collections::BTreeMap<_, _> = self.nodes.into_iter().gather();
        Membership::<NodeNumber, Member>::new(voters, nodes).ok()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct WireEntry {
    id: WireLogId,
    payload: WirePayload,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum WirePayload {
    Blank,
    Commands(Batch),
    Membership(WireMembership),
}

impl From<Entry> for WireEntry {
    fn from(entry: Entry) -> Self {
        let payload = match entry.payload {
            EntryPayload::Blank => WirePayload::Blank,
            EntryPayload::Normal(batch) => WirePayload::Commands(batch),
            EntryPayload::Membership(membership) => WirePayload::Membership((&membership).into()),
        };
        Self { id: entry.log_id.into(), payload }
    }
}

impl WireEntry {
    fn into_entry(self) -> Option<Entry> {
        let payload = match self.payload {
            WirePayload::Blank => EntryPayload::Blank,
            WirePayload::Commands(batch) => EntryPayload::Normal(batch),
            WirePayload::Membership(membership) => EntryPayload::Membership(membership.into_membership()?),
        };
        Some(Entry { log_id: self.id.into(), payload })
    }
}

/// A request to append entries to a follower's log. A frame without entries is a heartbeat.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::raft) struct AppendFrame {
    vote: WireVote,
    previous: Option<WireLogId>,
    entries: Vec<WireEntry>,
    committed: Option<WireLogId>,
}

impl From<AppendEntriesRequest<TypeConfig>> for AppendFrame {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            committed: request.leader_commit.map(Into::into),
        }
    }
}

impl AppendFrame {
    /// Converts to openraft's request. Returns `None` if an entry holds an invalid membership.
    pub(in crate::raft) fn into_request(self) -> Option<AppendEntriesRequest<TypeConfig>> {
        Some(AppendEntriesRequest {
            vote: self.vote.into(),
            prev_log_id: self.previous.map(Into::into),
            entries: self.entries.into_iter().map(WireEntry::into_entry).collect::<Option<_>>()?,
            leader_commit: self.committed.map(Into::into),
        })
    }
}

/// A follower's answer to one [`AppendFrame`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum AppendAnswer {
    /// The follower's log matches the leader's up to this entry.
    Matching(Option<WireLogId>),
    /// The follower has a different entry, or none, at this index.
    Conflict(WireLogId),
    /// The follower's vote is higher than the leader's.
    HigherVote(WireVote),
    /// A conflict, with log ids that show the leader where the follower's log ends.
    HintedConflict(WireLogId, Vec<WireLogId>),
}

impl From<AppendResult<TypeConfig>> for AppendAnswer {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(matching) => Self::Matching(matching.map(Into::into)),
            Err(AppendError::Conflict { log_id, hint: None }) => Self::Conflict(log_id.into()),
            Err(AppendError::Conflict { log_id, hint: Some(hint) }) => {
                Self::HintedConflict(log_id.into(), hint.log_ids.into_iter().map(Into::into).collect())
            }
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<AppendAnswer> for AppendResult<TypeConfig> {
    fn from(answer: AppendAnswer) -> Self {
        match answer {
            AppendAnswer::Matching(matching) => Ok(matching.map(Into::into)),
            AppendAnswer::Conflict(id) => Err(AppendError::Conflict { log_id: id.into(), hint: None }),
            AppendAnswer::HintedConflict(id, hint) => {
                let hint = Some(ConflictHint::new(hint.into_iter().map(Into::into).collect()));
                Err(AppendError::Conflict { log_id: id.into(), hint })
            }
            AppendAnswer::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        }
    }
}

/// A Raft vote or pre-vote request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct VoteFrame {
    vote: WireVote,
    last: Option<WireLogId>,
    /// Whether a leader has told the candidate to take over.
    pub(in crate::raft) leadership_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for VoteFrame {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        let leadership_transfer = leadership_transfer_from.is_some();
        Self { vote: vote.into(), last: last_log_id.map(Into::into), leadership_transfer }
    }
}

/// Leaves out the transfer, because the frame does not name its leader.
impl From<VoteFrame> for VoteRequest<TypeConfig> {
    fn from(frame: VoteFrame) -> Self {
        Self::new(frame.vote.into(), frame.last.map(Into::into))
    }
}

/// A voter's answer to a [`VoteFrame`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct VoteAnswer {
    vote: WireVote,
    granted: bool,
    last: Option<WireLogId>,
}

impl From<VoteResponse<TypeConfig>> for VoteAnswer {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        let VoteResponse { vote, vote_granted, last_log_id } = response;
        Self { vote: vote.into(), granted: vote_granted, last: last_log_id.map(Into::into) }
    }
}

impl From<VoteAnswer> for VoteResponse<TypeConfig> {
    fn from(answer: VoteAnswer) -> Self {
        let VoteAnswer { vote, granted, last } = answer;
        Self { vote: vote.into(), vote_granted: granted, last_log_id: last.map(Into::into) }
    }
}

/// A leader's request that another node take over leadership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct TransferFrame {
    from: WireVote,
    to: NodeNumber,
    last: Option<WireLogId>,
}

impl From<&TransferLeaderRequest<TypeConfig>> for TransferFrame {
    fn from(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferFrame> for TransferLeaderRequest<TypeConfig> {
    fn from(frame: TransferFrame) -> Self {
        Self::new(frame.from.into(), frame.to, frame.last.map(Into::into))
    }
}

/// The answer to a [`TransferFrame`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum TransferAnswer {
    /// Accepted. The receiver starts an election if it is the target.
    Taken,
    /// The receiver's vote differs from the expected one.
    VoteChanged { expected: WireVote, actual: WireVote },
    /// The receiver has not flushed its log up to the expected entry.
    LogNotFlushed { expected: Option<WireLogId>, actual: Option<WireLogId> },
}

impl From<TransferLeaderResponse<TypeConfig>> for TransferAnswer {
    fn from(response: TransferLeaderResponse<TypeConfig>) -> Self {
        match response {
            Ok(()) => Self::Taken,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Self::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}

impl From<TransferAnswer> for TransferLeaderResponse<TypeConfig> {
    fn from(answer: TransferAnswer) -> Self {
        match answer {
            TransferAnswer::Taken => Ok(()),
            TransferAnswer::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged { expected: expected.into(), actual: actual.into() })
            }
            TransferAnswer::LogNotFlushed { expected, actual } => Err(TransferLeaderError::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            }),
        }
    }
}

/// The first message of a Raft snapshot, before its bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct SnapshotFrame {
    vote: WireVote,
    last: Option<WireLogId>,
    membership_id: Option<WireLogId>,
    membership: WireMembership,
    /// How many bytes follow.
    pub(in crate::raft) length: u64,
}

impl SnapshotFrame {
    pub(in crate::raft) fn new(vote: Vote, meta: &SnapshotMeta, length: u64) -> Self {
        Self {
            vote: vote.into(),
            last: meta.last_log_id.map(Into::into),
            membership_id: meta.last_membership.log_id().map(Into::into),
            membership: meta.last_membership.membership().into(),
            length,
        }
    }

    /// Converts to openraft's vote and snapshot metadata. Returns `None` if the membership is invalid.
    pub(in crate::raft) fn into_parts(self) -> Option<(Vote, SnapshotMeta)> {
        let membership = self.membership.into_membership()?;
        let last_membership = StoredMembership::new(self.membership_id.map(Into::into), membership);
        Some((self.vote.into(), SnapshotMeta { last_log_id: self.last.map(Into::into), last_membership }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::{codec, raft::batch::Proposal, registry::Operation};

    fn member(name: &str) -> Member {
        Member { addr: format!("{name}:7400"), server_id: name.to_owned() }
    }

    fn log_id(index: u64) -> LogId {
        LogId { leader_id: LeaderId { term: 3, node_id: u64::MAX }, index }
    }

    fn membership() -> Membership<NodeNumber, Member> {
        let voters = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
        let nodes: BTreeMap<_, _> = [(1, member("a")), (2, member("b")), (3, member("c")), (4, member("d"))].into();
        Membership::<NodeNumber, Member>::new(voters, nodes).expect("every voter has an address")
    }

    #[test]
    fn append_request_is_unchanged_by_encoding_and_decoding() {
        let tick = Proposal::new(&Operation::Tick).expect("plain data");
        let batch = Batch::new([&tick]).expect("plain data").at(5);
        let entry = |index, payload| Entry { log_id: log_id(index), payload };
        let request = AppendEntriesRequest::<TypeConfig> {
            vote: Vote { leader_id: LeaderId { term: 3, node_id: 9 }, committed: true },
            prev_log_id: Some(log_id(6)),
            entries: vec![
                entry(7, EntryPayload::Blank),
                entry(8, EntryPayload::Normal(batch)),
                entry(9, EntryPayload::Membership(membership())),
            ],
            leader_commit: None,
        };
        let bytes = codec::encode(&AppendFrame::from(request.clone())).expect("plain data");
        let back = codec::decode::<AppendFrame>(&bytes).expect("whole").into_request().expect("it can be");
        assert_eq!(back.entries, request.entries);
        assert_eq!((back.vote, back.prev_log_id), (request.vote, request.prev_log_id));
    }

    #[test]
    fn snapshot_frame_is_unchanged_by_encoding_and_decoding() {
        let last_membership = StoredMembership::new(Some(log_id(4)), membership());
        let meta = SnapshotMeta { last_log_id: Some(log_id(5)), last_membership };
        let vote = Vote { leader_id: LeaderId { term: 4, node_id: 1 }, committed: true };
        let bytes = codec::encode(&SnapshotFrame::new(vote, &meta, 77)).expect("plain data");
        let frame = codec::decode::<SnapshotFrame>(&bytes).expect("whole");
        assert_eq!((frame.length, frame.into_parts()), (77, Some((vote, meta))));
    }

    #[test]
    fn vote_frame_carries_a_transfer_as_one_flag() {
        let bytes = |leadership_transfer_from| {
            let request = VoteRequest { vote: Vote::new(4, 2), last_log_id: None, leadership_transfer_from };
            codec::encode(&VoteFrame::from(request)).expect("plain data")
        };
        assert_eq!(bytes(None), [1, 4, 2, 0, 0, 0]);
        assert_eq!(bytes(Some(Vote::new_committed(3, 1))), [1, 4, 2, 0, 0, 1]);
    }

    #[test]
    fn empty_set_of_voters_is_rejected() {
        let wrong = WireMembership { voters: vec![vec![]], nodes: vec![(1, member("a"))] };
        assert_eq!(wrong.into_membership(), None);
    }

    #[test]
    fn voter_without_an_address_is_rejected() {
        let wrong = WireMembership { voters: vec![vec![1, 2]], nodes: vec![(1, member("a"))] };
        assert_eq!(wrong.into_membership(), None);
    }
}
