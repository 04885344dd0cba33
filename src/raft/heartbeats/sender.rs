//! Sends rounds of heartbeats while this node leads, and answers the callers that wait for them.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use openraft::{LinearizerOption, async_runtime::WatchReceiver, errors::LinearizableReadError};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

use super::{Caller, SharedTracker, Urgency, round_timeout, tracker::Tracker};
use crate::raft::{
    peers::{
        links::Links,
        network::{append_once, empty_append},
        wire::AppendAnswer,
    },
    storage::RaftHandle,
    timing::{LOCAL_MAX, Timing},
    types::{LogId, NodeNumber, StoredMembership, Vote},
};

pub(super) struct Sender {
    raft: RaftHandle,
    links: Links,
    timing: Timing,
    tracker: SharedTracker,
    /// Callers waiting for the next round of heartbeats.
    callers: Vec<Caller>,
    urgency: Option<Urgency>,
    /// When the first of the `callers` came.
    asked: Instant,
    last_round: Instant,
    /// Heartbeats that await a response. Cleared when leadership changes, because round numbers then restart.
    in_flight: FuturesUnordered<BoxFuture<'static, Outcome>>,
}

struct Outcome {
    node: NodeNumber,
    round: u64,
    answer: Option<AppendAnswer>,
}

/// The leader's state at the start of a round of heartbeats.
struct Leadership {
    vote: Vote,
    read_index: LogId,
    membership: Arc<StoredMembership>,
}

impl Sender {
    pub(super) fn new(raft: RaftHandle, links: Links, timing: Timing, tracker: SharedTracker) -> Self {
        let callers = Vec::new();
        let last_round = Instant::now();
        let in_flight = FuturesUnordered::new();
        Self { raft, links, timing, tracker, callers, urgency: None, asked: last_round, last_round, in_flight }
    }

    /// Sends heartbeats whenever this node is the leader, until Raft stops.
    pub(super) async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<(Urgency, Caller)>) {
        let mut role = self.raft.server_metrics();
        let mut arrived = Vec::new();
        loop {
            let is_active = self.urgency.is_some() || role.borrow_watched().state.is_leader();
            // Send overdue heartbeats directly, because even an expired timer would wait until the next millisecond.
            if is_active && self.next_round() <= Instant::now() {
                self.begin_round().await;
            }
            let due = self.next_round();
            tokio::select! {
                biased;
                Some(outcome) = self.in_flight.next() => self.finish(outcome).await,
                changed = role.changed() => match changed {
                    // A follower's metrics change with each message from its leader.
                    Ok(()) if !role.borrow_watched().state.is_leader() && self.tracker.lock().is_none() => {}
                    Ok(()) => self.urgency = Some(Urgency::Now),
                    Err(_) => return,
                },
                1.. = inbox.recv_many(&mut arrived, usize::MAX) => {
                    if self.callers.is_empty() {
                        self.asked = Instant::now();
                    }
                    for (urgency, caller) in arrived.drain(..) {
                        self.urgency = self.urgency.max(Some(urgency));
                        self.callers.push(caller);
                    }
                }
                () = sleep_until(due), if is_active => {}
            }
        }
    }

    fn next_round(&self) -> Instant {
        let interval = self.timing.current().raft.heartbeat;
        let spacing = match self.urgency {
            None => interval,
            // Most renewals of leases can then share the rounds that are due anyway.
            Some(Urgency::Soon) => interval.min(self.asked - self.last_round + interval / 2),
            Some(Urgency::Now) if self.tracker.lock().as_ref().is_none_or(Tracker::is_idle) => Duration::ZERO,
            Some(Urgency::Now) => LOCAL_MAX.min(interval / 2),
        };
        self.last_round + spacing
    }

    async fn begin_round(&mut self) {
        self.urgency = None;
        self.last_round = Instant::now();
        let callers = std::mem::take(&mut self.callers);
        let timeouts = self.timing.current();
        let is_paused = self.raft.is_leader()
            && self.tracker.lock().as_ref().is_some_and(|it| it.is_paused(timeouts.raft.election_max, self.last_round));
        // Setting the switch wakes openraft, even if it stays the same.
        if self.raft.runtime_config().is_heartbeat_enabled() == is_paused {
            self.raft.runtime_config().heartbeat(!is_paused);
        }
        if is_paused {
            return;
        }
        let leadership = leadership(&self.raft).await;
        let mut shared = self.tracker.lock();
        if shared.take_if(|tracker| leadership.as_ref().is_none_or(|now| now.vote != tracker.vote)).is_some() {
            self.in_flight.clear();
        }
        let Some(Leadership { vote, read_index, membership }) = leadership else { return };
        let tracker = shared.get_or_insert_with(|| Tracker::new(vote));
        let now = Instant::now();
        let voters = membership.get_joint_config().clone();
        let timeout = round_timeout(&timeouts);
        tracker.expire(timeout, now);
        let (round, targets) = tracker.begin(voters, (read_index, callers), timeouts.raft.heartbeat, now);
        for node in targets {
            let listed = membership.get_node(&node).map_or("", |member| &member.addr);
            let address = self.links.address_of(node, listed);
            let links = self.links.clone();
            self.in_flight.push(Box::pin(async move {
                Outcome { node, round, answer: append_once(&links, &address, node, empty_append(vote), timeout).await }
            }));
        }
        // If this node is the only voter, its leadership is confirmed without any response.
        answer_callers(tracker, now);
    }

    async fn finish(&mut self, Outcome { node, round, answer }: Outcome) {
        let now = Instant::now();
        let election_max = self.timing.current().raft.election_max;
        let is_acknowledged = matches!(answer, Some(AppendAnswer::Matching(_)));
        let was_away = self.tracker.lock().as_mut().is_some_and(|tracker| {
            let was_away = tracker.answered(node).is_none_or(|answered| now - answered > election_max);
            tracker.finish(node, round, is_acknowledged, now);
            answer_callers(tracker, now);
            was_away
        });
        // Make openraft send its own heartbeat. If the voter rejected this leader, openraft learns of the higher vote.
        // If the voter has just reconnected, the voter learns the commit index.
        if answer.is_some() && (was_away || !is_acknowledged) {
            let _ = self.raft.trigger().heartbeat().await;
        }
    }
}

fn answer_callers(tracker: &mut Tracker<(LogId, Vec<Caller>)>, now: Instant) {
    while let Some((read_index, callers)) = tracker.pop_confirmed(now) {
        for caller in callers {
            // The caller may have timed out.
            let _ = caller.send(read_index);
        }
    }
}

/// Reads the leadership state from openraft. Returns `None` if this node does not lead or is transferring leadership.
async fn leadership(raft: &RaftHandle) -> Option<Leadership> {
    // Only the read index is needed from openraft. Leadership is confirmed separately, by the round of heartbeats.
    let read = raft.get_read_linearizer(LinearizerOption::new(None, false).with_wait_timeout(Duration::ZERO));
    let state = raft.with_raft_state(|state| {
        (*state.vote_ref(), state.log_ids.last().copied(), Arc::clone(state.membership_state.effective()))
    });
    let (read, state) = tokio::join!(read, state);
    let (vote, last, membership) = state.ok()?;
    let read_index = match read {
        Ok(read) => *read.read_log_id().log_id(),
        // openraft refuses writes until a quorum answers one of its own heartbeats.
        Err(error) if matches!(error.api_error(), Some(LinearizableReadError::QuorumNotEnough(_))) => {
            raft.trigger().heartbeat().await.ok()?;
            last?
        }
        Err(_) => return None,
    };
    let leads = vote.committed && vote.leader_id.node_id == *raft.node_id() && read_index.leader_id == vote.leader_id;
    leads.then_some(Leadership { vote, read_index, membership })
}
