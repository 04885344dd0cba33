//! Transfers leadership when the leader stops or leaves, or when another voter has a much lower latency to a majority.

use std::time::Duration;

use openraft::{async_runtime::WatchReceiver, raft::VoteRequest, vote::leader_id_adv::LeaderId};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::{
    raft::{
        heartbeats::Heartbeats,
        learners::Learners,
        member::elections::is_slow,
        peers::{
            links::Links,
            messages::{PeerRequest, PeerResponse},
        },
        storage::{RaftHandle, log::LogStore},
        timing::{LOCAL_MAX, Timing},
        types::{NodeNumber, Vote, is_quorum},
    },
    util::{gather::Gather, task::join_all},
};

/// Timeout for a leadership transfer on a local network.
const HANDOVER_MAX: Duration = Duration::from_secs(1);
/// Number of sequential disk flushes in a leadership transfer. The successor flushes its log and its vote, the other
/// voters flush their votes, and then the successor and this node each flush the result.
const HANDOVER_FLUSHES: u32 = 5;
/// Cap on the extra wait for a slow disk, so that a hung disk cannot delay shutdown for long.
const HANDOVER_DISK_MAX: Duration = Duration::from_secs(7);
/// Interval between comparisons of the voters' latencies.
const COMPARE_EVERY: Duration = Duration::from_secs(3);

/// Transfers leadership if this node leads. Cheap to clone.
#[derive(Clone)]
pub(in crate::raft) struct Leadership {
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) heartbeats: Heartbeats,
    pub(in crate::raft) learners: Learners,
    pub(in crate::raft) timing: Timing,
    pub(in crate::raft) log: LogStore,
}

impl Leadership {
    /// Hands over leadership to the voter that lags least, if another voter answers.
    pub(in crate::raft) async fn hand_over(&self) {
        if let Some(successor) = self.least_lagging() {
            self.transfer(successor).await;
        }
    }

    /// Like [`hand_over`](Self::hand_over), but does not step down after a failure, which would wait for the disk.
    pub(in crate::raft) async fn hand_over_before_stop(&self) {
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let others = self.successors().into_iter().map(|(node, _)| node).gather();
        // Without a majority, the others cannot use a leader, and may be stopping too.
        if is_quorum(&others, membership.get_joint_config())
            && let Some(successor) = self.least_lagging()
        {
            self.try_transfer(successor).await;
        }
    }

    /// Transfers leadership, and steps down if nobody takes over in time. Must not be cancelled while the node runs on.
    ///
    /// openraft ends a failed transfer only with its election timer, which is off. The leader would refuse all requests
    /// and never stand for election, even if no other node can win one.
    pub(in crate::raft) async fn transfer(&self, successor: NodeNumber) {
        let own = self.raft.metrics().borrow_watched().vote;
        let leads = own.committed && own.leader_id.node_id == *self.raft.node_id();
        if leads && !self.try_transfer(successor).await {
            self.step_down(own).await;
        }
    }

    /// Compares the voters' latencies to a majority periodically. Transfers leadership if two comparisons in a row find
    /// a much faster voter. Never returns.
    pub(in crate::raft) async fn keep_near_majority(self) {
        // The log index that a successor must have replicated: this node's last index at the previous comparison.
        let mut required = None;
        loop {
            sleep(COMPARE_EVERY).await;
            match (self.nearer_voter(required).await, required.take()) {
                (Some(successor), Some(_)) => {
                    info!("transferring leadership to node {successor:016x}, which is nearer to a majority");
                    self.transfer(successor).await;
                }
                (Some(_), None) => required = self.raft.metrics().borrow_watched().last_log_index,
                (None, _) => {}
            }
        }
    }

    /// Returns this node's round-trip time to a majority, for ranking possible leaders. `None` if unknown or if the
    /// disk is slow.
    pub(in crate::raft) fn offer(&self) -> Option<Duration> {
        self.majority_round_trip().filter(|_| !is_slow(self.log.flush_time(), &self.timing.current().raft))
    }

    /// Whether the other voters that answer and have fast disks are a majority.
    pub(in crate::raft) async fn others_can_commit(&self) -> bool {
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let others = membership.voter_ids().filter(|node| node != self.raft.node_id());
        let offers = join_all(others.map(|node| self.offer_of(node))).await;
        is_quorum(&offers.into_iter().flatten().map(|(_, node)| node).gather(), membership.get_joint_config())
    }

    fn majority_round_trip(&self) -> Option<Duration> {
        let voters = self.raft.metrics().borrow_watched().membership_config.voter_ids().collect();
        self.timing.latencies().to_majority(*self.raft.node_id(), &voters, Instant::now())
    }

    async fn nearer_voter(&self, required: Option<u64>) -> Option<NodeNumber> {
        let own = self.majority_round_trip().filter(|own| *own > LOCAL_MAX)?;
        let caught_up = self.successors().into_iter().filter(|(_, matching)| *matching >= required);
        let offers = join_all(caught_up.map(|(node, _)| self.offer_of(node))).await;
        let (offer, node) = offers.into_iter().flatten().min()?;
        is_much_nearer(offer, own).then_some(node)
    }

    /// Queries a voter's round-trip time to a majority.
    async fn offer_of(&self, node: NodeNumber) -> Option<(Duration, NodeNumber)> {
        let address = self.links.address_of(node, "");
        let timeout = self.timing.current().raft.request;
        match self.links.ask(&address, Some(node), PeerRequest::MajorityRoundTrip, timeout).await {
            Ok(PeerResponse::MajorityRoundTrip(Some(ms))) => Some((Duration::from_millis(ms), node)),
            _ => None,
        }
    }

    fn least_lagging(&self) -> Option<NodeNumber> {
        self.successors().into_iter().max_by_key(|(_, matching)| *matching).map(|(node, _)| node)
    }

    /// Returns the other reachable voters, each with its last replicated index.
    fn successors(&self) -> Vec<(NodeNumber, Option<u64>)> {
        let silence_max = self.timing.current().raft.quorum_silence() / 2;
        let answers =
            |node: &NodeNumber| self.heartbeats.silence_of(*node).is_some_and(|silence| silence < silence_max);
        let metrics = self.raft.metrics().borrow_watched().clone();
        let matching = |node| Some((node, metrics.replication.as_ref()?.get(&node)?.map(|id| id.index)));
        metrics.membership_config.voter_ids().filter(answers).filter_map(matching).collect()
    }

    fn transfer_timeout(&self) -> Duration {
        let disk = (self.log.flush_time() * HANDOVER_FLUSHES).min(HANDOVER_DISK_MAX);
        HANDOVER_MAX + self.timing.current().round_trip * 3 + disk
    }

    /// Steps down by voting for the nonexistent node 0 in the next term. This vote ranks lowest, so any real candidate
    /// of that term can replace it, and it changes nothing once an election has begun.
    async fn step_down(&self, own: Vote) {
        let Ok(last) = self.raft.with_raft_state(|state| state.log_ids.last().copied()).await else { return };
        let vote = Vote { leader_id: LeaderId { term: own.leader_id.term + 1, node_id: 0 }, committed: false };
        // Fails only if Raft has stopped.
        let _ = self.raft.vote(VoteRequest { vote, last_log_id: last, leadership_transfer_from: Some(own) }).await;
    }

    /// Returns whether another node has taken over in time.
    async fn try_transfer(&self, successor: NodeNumber) -> bool {
        let own = *self.raft.node_id();
        let limit = self.transfer_timeout();
        // The successor needs the whole log.
        let _haste = self.learners.hurry();
        if !matches!(timeout(limit, self.raft.trigger().transfer_leader(successor)).await, Ok(Ok(()))) {
            return false;
        }
        let wait = self.raft.wait(Some(limit));
        let led = wait.metrics(|metrics| metrics.current_leader.is_some_and(|leader| leader != own), "another leads");
        if led.await.is_err() {
            warn!("leadership was not handed over in time: an election follows");
            return false;
        }
        info!("leadership was handed over");
        true
    }
}

/// Whether another voter's latency (`offer`) is so much lower than this node's (`own`) that a leadership transfer is
/// worth the delay to writes.
fn is_much_nearer(offer: Duration, own: Duration) -> bool {
    own.saturating_sub(offer) > LOCAL_MAX.max(own / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_moves_only_to_a_voter_with_much_lower_latency() {
        let moves = |offer, own| is_much_nearer(Duration::from_millis(offer), Duration::from_millis(own));
        assert!(moves(1, 40) && moves(80, 150));
        assert!(!moves(10, 30) && !moves(240, 300) && !moves(300, 150));
    }
}
