//! Starts an election when the leader's heartbeats stop.
//!
//! This timer replaces openraft's, which cannot adapt to the network or the disk. A candidate first requests pre-votes,
//! so that a partitioned node cannot depose a healthy leader. Then openraft runs the election.
//!
//! On a slow disk the candidate also collects the real votes itself, with a longer timeout. openraft then requests the
//! same votes again, and they are granted at once. Heartbeats do not wait for the disk, so missing heartbeats still
//! indicate a failed leader.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use openraft::{
    Instant as _, TokioInstant as Instant,
    async_runtime::WatchReceiver,
    raft::{VoteRequest, VoteResponse},
    vote::leader_id_adv::LeaderId,
};
use rand::RngExt;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::voter::{VoteState, Voter};
use crate::raft::{
    config::RaftTiming,
    peers::{
        links::Links,
        messages::{PeerRequest, PeerResponse},
    },
    storage::{RaftHandle, log::LogStore},
    timing::{Timeouts, Timing},
    types::{NodeNumber, TypeConfig, Vote, Voters, is_quorum},
};

/// Maximum interval between checks of the election timeout.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Timeout for a vote response, excluding disk time.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// Maximum backoff after failed elections, unless the disk needs longer.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// Starts this node's elections.
#[derive(Debug)]
pub(in crate::raft) struct Elections {
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) log: LogStore,
    pub(in crate::raft) timing: Timing,
    pub(in crate::raft) voter: Voter,
}

impl Elections {
    /// Starts an election whenever the election timeout expires, until Raft stops.
    pub(in crate::raft) async fn run(self) {
        if !self.links.gate().opens().await {
            return;
        }
        let own = BTreeSet::from([*self.raft.node_id()]);
        let mut was_slow = false;
        let mut failed = 0;
        let mut jitter = rand::rng().random();
        let mut tried = Instant::now();
        let mut pause = Some(Duration::ZERO);
        loop {
            let must_stand = self.voter.must_stand.notified();
            let due = pause.take().map_or_else(|| self.timing.next_check(CHECK_EVERY), sleep);
            let must_stand = tokio::select! {
                biased;
                () = must_stand => true,
                () = due => false,
            };
            let flush = self.log.flush_time();
            let timeouts = self.timing.current();
            let slow = is_slow(flush, &timeouts.raft);
            if std::mem::replace(&mut was_slow, slow) != slow {
                report_disk(slow, flush);
            }
            // Read the clock before requesting the state. openraft handles requests in order, so the state reflects
            // every heartbeat received before the time `asked`, even if the reply is late.
            let asked = Instant::now();
            let Ok(state) = self.voter.state().await else { return };
            let Some(voters) = self.electorate() else { continue };
            if is_quorum(&own, &voters) {
                self.elect_alone().await;
                continue;
            }
            let heard = state.heard.map_or(tried, |heard| heard.max(tried));
            let had_leader = heard > tried && state.vote.committed;
            if had_leader {
                failed = 0;
            }
            let timeout = if slow {
                slow_disk_timeout(state.vote.committed, &timeouts.raft, flush, failed, jitter)
            } else if must_stand && had_leader {
                timeouts.raft.election_max
            } else {
                election_timeout(had_leader, &timeouts.raft, jitter)
            };
            let left = timeout.saturating_sub(asked.saturating_duration_since(heard));
            pause = Some(left.min(CHECK_EVERY));
            if left.is_zero() {
                let asks_openraft = self.campaign(&state, &voters, &timeouts, flush).await;
                debug!(failed, asks_openraft, ?state, "tried to be elected");
                tried = if slow { Instant::now() } else { asked };
                failed = failed.saturating_add(1);
                jitter = rand::rng().random();
            }
        }
    }

    /// Returns the voters if this node may stand for election. A voter is eligible until its removal is committed.
    fn electorate(&self) -> Option<Voters> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut voters = metrics.membership_config.voter_ids().chain(metrics.committed_membership_config.voter_ids());
        let may_run = !metrics.state.is_leader() && voters.any(|voter| voter == metrics.id);
        may_run.then(|| metrics.membership_config.get_joint_config().clone())
    }

    /// Starts an election as the sole voter, unless one is already waiting for the disk.
    async fn elect_alone(&self) {
        let is_candidate = self.raft.metrics().borrow_watched().state.is_candidate();
        if !is_candidate {
            // Ignore the error: it means that Raft has stopped, which `run` detects in its next iteration.
            let _ = self.raft.trigger().elect(false).await;
        }
    }

    /// Triggers an openraft election if a quorum would vote for this node. Returns whether it was triggered.
    async fn campaign(&self, state: &VoteState, voters: &Voters, timeouts: &Timeouts, flush: Duration) -> bool {
        let leader_id = LeaderId { term: state.vote.leader_id.term + 1, node_id: *self.raft.node_id() };
        let request = VoteRequest::<TypeConfig>::new(Vote { leader_id, committed: false }, state.last);
        let slow = is_slow(flush, &timeouts.raft);
        // On a slow disk, the voter may need three flushes to respond: one already in progress, one to save a vote for
        // another candidate, and one to save its vote for this node.
        let time = timeouts.round_trip + if slow { ANSWER_MAX + flush * 3 } else { timeouts.raft.election_min };
        let vote = slow.then(|| PeerRequest::Vote(request.clone().into()));
        for ask in [PeerRequest::PreVote(request.into())].into_iter().chain(vote) {
            if let Err(highest) = self.ask_all(&ask, voters, time).await {
                if highest > state.vote.leader_id {
                    // Adopt the highest term seen, so that the next attempt uses a later one.
                    let known = Vote { leader_id: highest, committed: false };
                    let _ = self.voter.vote(VoteRequest::new(known, state.last), false).await;
                }
                return false;
            }
        }
        // Abort if another candidate has appeared or the old leader has made contact again. On a slow disk, contact
        // from the old leader does not count: this node has already collected real votes, which depose the old leader.
        let is_unchanged = |now: VoteState| now.vote == state.vote && (slow || now.heard == state.heard);
        self.voter.state().await.is_ok_and(is_unchanged) && self.raft.trigger().elect(false).await.is_ok()
    }

    /// Sends `request` to all other voters, and succeeds once a quorum, including this node, has granted it. The error
    /// is the highest vote among the rejections.
    async fn ask_all(
        &self,
        request: &PeerRequest,
        voters: &Voters,
        time: Duration,
    ) -> Result<(), LeaderId<u64, NodeNumber>> {
        let own = *self.raft.node_id();
        let others: BTreeSet<NodeNumber> = voters.iter().flatten().copied().filter(|node| *node != own).collect();
        let mut answers: FuturesUnordered<_> = others.into_iter().map(|node| self.ask(node, request, time)).collect();
        let mut granted = BTreeSet::from([own]);
        let mut highest = LeaderId { term: 0, node_id: 0 };
        while let Some(answer) = answers.next().await {
            let Some((node, answer)) = answer else { continue };
            if answer.vote_granted {
                granted.insert(node);
            } else {
                highest = highest.max(answer.vote.leader_id);
            }
            if is_quorum(&granted, voters) {
                return Ok(());
            }
        }
        Err(highest)
    }

    async fn ask(
        &self,
        node: NodeNumber,
        request: &PeerRequest,
        time: Duration,
    ) -> Option<(NodeNumber, VoteResponse<TypeConfig>)> {
        let listed =
            self.raft.metrics().borrow_watched().membership_config.get_node(&node).map(|member| member.addr.clone());
        let address = self.links.address_of(node, &listed?);
        match self.links.ask(&address, Some(node), request.clone(), time).await {
            Ok(PeerResponse::Vote(answer)) => Some((node, answer.into())),
            _ => None,
        }
    }
}

/// Whether syncing a vote risks taking longer than `election_min`.
pub(in crate::raft) fn is_slow(flush: Duration, timing: &RaftTiming) -> bool {
    flush * 4 > timing.election_min * 3
}

fn report_disk(is_slow: bool, flush: Duration) {
    let flush_ms = flush.as_millis();
    if is_slow {
        warn!(flush_ms, "the disk of the data directory is slow: writes and elections take longer");
    } else {
        info!(flush_ms, "the disk of the data directory is fast enough again");
    }
}

/// Returns a randomized election timeout. Adds `election_max` if there was a leader, because voters reject candidates
/// for that long after its last heartbeat.
fn election_timeout(had_leader: bool, timing: &RaftTiming, jitter: f64) -> Duration {
    let random = timing.election_min + timing.election_max.saturating_sub(timing.election_min).mul_f64(jitter);
    if had_leader { timing.election_max + random } else { random }
}

/// The election timeout on a slow disk. `failed` counts attempts since the last leader. `jitter` ranges from 0 to 1.
fn slow_disk_timeout(had_leader: bool, timing: &RaftTiming, flush: Duration, failed: u32, jitter: f64) -> Duration {
    if had_leader && failed == 0 {
        // Wait longer before the first attempt: a healthy new leader may pause its heartbeats while its followers'
        // disks are busy.
        return timing.quorum_silence() + timing.election_max * 2 + flush.mul_f64(jitter);
    }
    // Allow for a candidate's disk writes: it sends nothing while syncing its own vote and the election result.
    let least = (flush * 3).max(timing.election_max * 2);
    let wait = least.saturating_mul(1 << failed.saturating_sub(1).min(8)).min(WAIT_MAX.max(least));
    wait + (wait / 2).mul_f64(jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn slow_disk_threshold_scales_with_the_election_timeout() {
        let timing = RaftTiming::default();
        assert!(!is_slow(MS(0), &timing) && !is_slow(MS(150), &timing) && is_slow(MS(151), &timing));
    }

    #[test]
    fn joint_quorum_needs_a_majority_of_each_voter_set() {
        let voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4])];
        assert!(!is_quorum(&[1, 3].into(), &voters));
        assert!(!is_quorum(&[3, 4].into(), &voters));
        assert!(is_quorum(&[1, 3, 4].into(), &voters));
    }

    #[test]
    fn slow_disk_backoff_doubles_up_to_four_seconds() {
        let timing = RaftTiming::default();
        let wait = |flush, failed, jitter| slow_disk_timeout(false, &timing, MS(flush), failed, jitter);
        assert_eq!(
            [0, 1, 2, 3, 9, 99].map(|failed| wait(200, failed, 0.0)),
            [600, 600, 1_200, 2_400, 4_000, 4_000].map(MS)
        );
        assert_eq!(wait(2_000, 5, 0.0), MS(6_000), "or as long as the disk needs");
        assert_eq!(wait(200, 1, 1.0), MS(900));
        let after_a_leader = slow_disk_timeout(true, &timing, MS(1_000), 0, 0.5);
        assert_eq!(after_a_leader, MS(2_000));
    }
}
