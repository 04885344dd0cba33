//! Answers requests for votes.
//!
//! A voter that has recently heard from a leader refuses candidates, so that one node with a bad link cannot depose the
//! leader. openraft's timeout for this rule is fixed and far too long (see [`settings`](super::settings)), so this
//! module applies the rule with the current election timeout. openraft still decides and stores each real vote.

use std::sync::Arc;

use openraft::{
    Instant as _, TokioInstant,
    errors::{Fatal, RaftError},
    raft::{VoteRequest, VoteResponse},
};
use tokio::sync::Notify;

use crate::raft::{
    heartbeats::Heartbeats,
    storage::RaftHandle,
    timing::Timing,
    types::{LogId, TypeConfig, Vote},
};

type Voted = Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>>;

/// Answers candidates' vote and pre-vote requests. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Voter {
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) heartbeats: Heartbeats,
    pub(in crate::raft) timing: Timing,
    /// Notified when this node need not wait for its own election timeout.
    pub(in crate::raft) must_stand: Arc<Notify>,
}

/// A copy of openraft's voting state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct VoteState {
    pub(super) vote: Vote,
    pub(super) last: Option<LogId>,
    /// Time of the last message from a leader or a candidate.
    pub(super) heard: Option<TokioInstant>,
}

impl VoteState {
    /// Whether the log has lost an entry that this node acknowledged to `leader`. A node syncs each entry before
    /// acknowledging it. So a missing entry means data loss, unless a later leader has removed the entry.
    pub(super) fn has_lost(&self, acknowledged: LogId, leader: Vote) -> bool {
        self.vote == leader && self.last < Some(acknowledged)
    }
}

impl Voter {
    /// Whether this node would vote for the candidate. Changes no vote.
    pub(super) async fn pre_vote(&self, request: VoteRequest<TypeConfig>) -> Voted {
        let state = self.state().await?;
        let granted = !self.has_leader(&state) && request.last_log_id >= state.last && request.vote >= state.vote;
        // A spare that misses the leader first lacks its last saves. This node stands in its place.
        if request.last_log_id < state.last && !self.has_leader(&state) {
            self.must_stand.notify_waiters();
        }
        Ok(VoteResponse::new(state.vote, state.last, granted))
    }

    /// Decides a real vote. In a transfer of this node's leader, that it lives is no reason to refuse.
    pub(super) async fn vote(&self, request: VoteRequest<TypeConfig>, is_transfer: bool) -> Voted {
        let state = self.state().await?;
        // A transfer begins the term after its leader's. That of an earlier leader must not depose the present one.
        let is_authorized = is_transfer && request.vote.leader_id.term == state.vote.leader_id.term + 1;
        if self.has_leader(&state) && !is_authorized {
            return Ok(VoteResponse::new(state.vote, state.last, false));
        }
        // Claim a transfer only to make openraft skip its own check for a live leader.
        self.raft.vote(VoteRequest { leadership_transfer_from: Some(state.vote), ..request }).await
    }

    pub(super) async fn state(&self) -> Result<VoteState, Fatal<TypeConfig>> {
        let state = self.raft.with_raft_state(|state| VoteState {
            vote: *state.vote_ref(),
            last: state.log_ids.last().copied(),
            heard: state.vote_last_modified(),
        });
        state.await
    }

    fn has_leader(&self, state: &VoteState) -> bool {
        let election_max = self.timing.current().raft.election_max;
        let hears_one = state.vote.committed && state.heard.is_some_and(|heard| heard.elapsed() <= election_max);
        hears_one || self.heartbeats.has_quorum() == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_entry_counts_as_data_loss_only_if_leader_is_unchanged() {
        let leader = Vote::new_committed(2, 1);
        let id = |index| LogId::new(leader.leader_id, index);
        let has_lost = |vote, last| VoteState { vote, last, heard: None }.has_lost(id(7), leader);
        assert!(has_lost(leader, Some(id(6))) && has_lost(leader, None));
        assert!(!has_lost(leader, Some(id(7))) && !has_lost(leader, Some(id(8))));
        assert!(!has_lost(Vote::new_committed(2, 3), Some(id(6))));
    }
}
