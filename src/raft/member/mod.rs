//! The handle that starts, inspects and stops a Raft node.
//!
//! Raft runs on one thread with a runtime of its own, so that players' traffic cannot starve it. The handle can be
//! used from any thread.

mod admission;
mod bound;
mod damaged_state;
mod duplicates;
pub(in crate::raft) mod elections;
mod log_limits;
pub(in crate::raft) mod parts;
pub(in crate::raft) mod purge_marks;
mod repair;
pub(in crate::raft) mod run;
pub(in crate::raft) mod service;
pub(in crate::raft) mod settings;
pub(in crate::raft) mod snapshot_trigger;
pub(in crate::raft) mod status;
pub(in crate::raft) mod voter;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use futures_util::future::{self, BoxFuture, FutureExt};
use openraft::{Instant as _, async_runtime::WatchReceiver, raft::TransferLeaderRequest};
use tokio::{
    sync::{SetOnce, oneshot, watch},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::{
    parts::{Parts, RaftNodeError, Signals},
    status::RaftStatus,
};
use super::{
    config::RaftConfig,
    heartbeats::Heartbeats,
    learners::Learners,
    membership::Membership,
    peers::{
        gate::Gate,
        messages::{ApplicationRequest, ApplicationResponse, PeerRequest, PeerResponse},
    },
    storage::{RaftHandle, state::shared_registry::SharedRegistry},
    timing::{FixedTimeouts, Timing},
    types::{Member, NodeNumber, TypeConfig},
};
use crate::{
    adapter::{BackendMember, EventHub},
    health::{HealthProblem, ProblemKind},
    model::NodeId,
    quic::ClusterId,
    registry::ProposerId,
    util::{task::boxed, threads::OwnThread},
};

/// Timeout for stopping a node, which includes writing its store to disk.
const STOP_MAX: Duration = Duration::from_secs(20);

/// Why a request to another member failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AskError {
    /// The request had no effect.
    #[error("{0}")]
    Unsent(String),
    /// The outcome is unknown.
    #[error("{0}: the outcome is unknown")]
    Unknown(String),
}

/// A handle to a running Raft node. Cheap to clone. The node runs until [`stop`](Self::stop) is called. Dropping the
/// last clone also stops the node, but does not wait for the shutdown.
#[derive(Clone)]
pub struct RaftNode {
    shared: Arc<RunningNode>,
}

struct RunningNode {
    parts: Parts,
    /// The cluster id; `None` until the node is a member.
    joined: watch::Receiver<Option<ClusterId>>,
    /// The fatal error, if one has occurred.
    fatal: watch::Receiver<Option<String>>,
    /// A fatal error that was reported through the handle. A sender of `fatal` here would hide a panic of the thread.
    reported: SetOnce<String>,
    stopping: CancellationToken,
    thread: NodeThread,
}

impl Drop for RunningNode {
    fn drop(&mut self) {
        self.stopping.cancel();
    }
}

impl fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftNode").field("proposer", &self.shared.parts.proposer).finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Opens the data directory and the socket and starts looking for the cluster. The registry's events are published
    /// at `events`. Returns before the node is a member: see [`joined`](Self::joined).
    ///
    /// # Errors
    /// [`RaftNodeError`]; nothing is left running then.
    pub async fn start(config: RaftConfig, events: EventHub) -> Result<Self, RaftNodeError> {
        Self::start_with(config, FixedTimeouts::default(), events, drop).await
    }

    /// Like [`start`](Self::start), but the timeouts in `fixed` never adapt to network latency, even if they have their
    /// default values. `on_thread` gets the thread at once, so that a caller who drops this future can await its end.
    pub(in crate::raft) async fn start_with(
        config: RaftConfig,
        fixed: FixedTimeouts,
        events: EventHub,
        on_thread: impl FnOnce(NodeThread),
    ) -> Result<Self, RaftNodeError> {
        config.validate()?;
        let timing = Timing::new(&config, fixed);
        let (started, starting) = oneshot::channel();
        let (joined_sender, joined) = watch::channel(None);
        let (fatal_sender, fatal) = watch::channel(None);
        let stopping = CancellationToken::new();
        let signals = Signals { joined: joined_sender, fatal: fatal_sender, stopping: stopping.clone() };
        let thread = OwnThread::start("raft", run::run(config, timing, events, started, signals));
        let thread = NodeThread(thread.map_err(RaftNodeError::Thread)?.ended().boxed().shared());
        on_thread(thread.clone());
        let stop_if_dropped = stopping.drop_guard();
        let parts = starting.await.map_err(|_| RaftNodeError::Raft("its thread ended".to_owned()))??;
        let stopping = stop_if_dropped.disarm();
        Ok(Self { shared: Arc::new(RunningNode { parts, joined, fatal, reported: SetOnce::new(), stopping, thread }) })
    }

    /// Sets the handler for other members' requests. Requests are rejected until it is set. Later calls have no effect.
    pub fn serve(&self, handler: Arc<dyn service::PeerHandler>) {
        // An error means that there is a handler already.
        let _ = self.shared.parts.handler.set(handler);
    }

    /// Waits until the node is a member of a cluster, and returns the cluster id.
    ///
    /// # Errors
    /// A description of the fatal error; the node should then be stopped.
    pub async fn joined(&self) -> Result<ClusterId, String> {
        let mut joined = self.shared.joined.clone();
        tokio::select! {
            biased;
            reason = self.fatal() => Err(reason),
            found = joined.wait_for(Option::is_some) => {
                found.ok().and_then(|found| *found).ok_or_else(|| "the node was stopped".to_owned())
            }
        }
    }

    /// Waits for a fatal error and returns its description. The process should then exit with an error. Never returns
    /// while the node is healthy, or after a normal stop.
    pub async fn fatal(&self) -> String {
        let mut fatal = self.shared.fatal.clone();
        let reason = tokio::select! {
            biased;
            reason = self.shared.reported.wait() => Some(reason.clone()),
            reason = fatal.wait_for(Option::is_some) => reason.ok().and_then(|reason| reason.clone()),
        };
        match reason {
            Some(reason) => reason,
            None if !self.shared.stopping.is_cancelled() => "the consensus thread has panicked".to_owned(),
            None => std::future::pending().await,
        }
    }

    /// Makes [`fatal`](Self::fatal) return. The node runs on until it is stopped.
    pub(in crate::raft) fn fail(&self, reason: String) {
        // The first reason stays.
        let _ = self.shared.reported.set(reason);
    }

    /// The cluster as this node sees it.
    pub fn status(&self) -> RaftStatus {
        let parts = &self.shared.parts;
        let cluster_id = *self.shared.joined.borrow();
        let answered = parts.answered.lock().clone();
        let quorum_answers = parts.heartbeats.quorum_silence().is_some_and(|silence| silence < self.quorum_silence());
        let metrics = parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        let status = status::status(&metrics, cluster_id, &answered, quorum_answers);
        let runtime = parts.runtime.metrics();
        // Update the gauge here, because every metrics scrape calls `status`.
        let tasks = u32::try_from(runtime.num_alive_tasks()).unwrap_or(u32::MAX);
        metrics::gauge!("roomraft_tasks", "runtime" => "consensus").set(tasks);
        RaftStatus { busy: runtime.worker_total_busy_duration(0), ..status }
    }

    /// The lasting conditions of this node, and the members that it needs for a majority.
    pub(in crate::raft) fn problems(&self) -> Vec<HealthProblem> {
        let mut problems = self.shared.parts.links.health().problems();
        problems.extend(self.timing().warning().map(|text| HealthProblem::of_server(ProblemKind::ShortTimeouts, text)));
        let status = self.status();
        if !status.quorum
            && let Some(advice) = status.majority_advice()
        {
            let message = format!("this node waits for a majority: {advice}");
            problems.push(HealthProblem::of_server(ProblemKind::WaitingServer, message));
        }
        problems
    }

    pub(in crate::raft) fn voters(&self) -> Vec<NodeNumber> {
        self.shared.parts.raft.metrics().borrow_watched().membership_config.voter_ids().collect()
    }

    /// Whether so many voters have stopped gracefully that the others are no majority.
    pub(in crate::raft) fn has_majority_stopped(&self) -> bool {
        let voters = self.voters();
        let stopped = voters.iter().filter(|voter| self.shared.parts.links.has_stopped(**voter)).count();
        // Only a voter polls all voters, and so notices their return.
        2 * stopped >= voters.len() && voters.contains(self.raft().node_id())
    }

    pub(in crate::raft) fn backend_members(&self) -> Vec<BackendMember> {
        let config = Arc::clone(&self.shared.parts.raft.metrics().borrow_watched().membership_config);
        let member = |node: NodeNumber| BackendMember {
            node_id: NodeId(node),
            is_voter: config.voter_ids().any(|voter| voter == node),
            unreached_at: self.shared.parts.links.unreached_address(node),
        };
        config.nodes().map(|(node, _)| member(*node)).collect()
    }

    /// Round-trip times to the other reachable members, by server id. The first call makes a learner measure them all.
    pub fn round_trips(&self) -> BTreeMap<String, Duration> {
        self.timing().latencies().is_wanted = true;
        self.measured_round_trips()
    }

    pub(in crate::raft) fn measured_round_trips(&self) -> BTreeMap<String, Duration> {
        let parts = &self.shared.parts;
        let members: Vec<(NodeNumber, Member)> = {
            let metrics = parts.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().map(|(node, member)| (*node, member.clone())).collect()
        };
        let round_trip = |(node, member): (NodeNumber, Member)| {
            let address = parts.links.address_of(node, &member.addr);
            let measured = parts.timing.latencies().round_trip(node);
            let measured = measured.filter(|_| parts.answered.lock().contains_key(&node));
            Some((member.server_id, parts.links.round_trip(&address).or(measured)?))
        };
        members.into_iter().filter_map(round_trip).collect()
    }

    /// Time without a quorum response after which a leader counts as partitioned.
    fn quorum_silence(&self) -> Duration {
        self.timing().current().raft.quorum_silence()
    }

    pub(in crate::raft) fn gate(&self) -> &Gate {
        self.shared.parts.links.gate()
    }

    pub(in crate::raft) fn timing(&self) -> &Timing {
        &self.shared.parts.timing
    }

    pub(in crate::raft) fn membership(&self) -> &Membership {
        &self.shared.parts.departure.membership
    }

    pub(in crate::raft) fn heartbeats(&self) -> &Heartbeats {
        &self.shared.parts.heartbeats
    }

    pub(in crate::raft) fn learners(&self) -> &Learners {
        &self.shared.parts.learners
    }

    /// Whether the disk is so slow that an election takes seconds.
    pub(in crate::raft) fn has_slow_disk(&self) -> bool {
        let parts = &self.shared.parts;
        elections::is_slow(parts.log.flush_time(), &parts.timing.current().raft)
    }

    /// The start time of the log's running flush.
    pub(in crate::raft) fn running_flush(&self) -> Option<Instant> {
        self.shared.parts.log.running_flush()
    }

    /// Whether the other voters that answer and have fast disks are a majority. Must be called on
    /// [`runtime`](Self::runtime).
    pub(in crate::raft) async fn others_can_commit(&self) -> bool {
        self.shared.parts.departure.leadership.others_can_commit().await
    }

    /// Whether this node has recently received a message from a leader, even if this node's log is behind.
    pub(in crate::raft) async fn hears_leader(&self) -> bool {
        let parts = &self.shared.parts;
        let heard =
            parts.raft.with_raft_state(|state| state.vote_last_modified().filter(|_| state.vote_ref().committed));
        heard.await.ok().flatten().is_some_and(|heard| heard.elapsed() < self.quorum_silence())
    }

    /// The id under which this process proposes commands.
    pub fn proposer(&self) -> ProposerId {
        self.shared.parts.proposer
    }

    /// The local registry, as of the last applied entry.
    pub fn registry(&self) -> &SharedRegistry {
        &self.shared.parts.registry
    }

    /// The Raft runtime, for tasks that work closely with consensus. They must not block.
    pub fn runtime(&self) -> &tokio::runtime::Handle {
        &self.shared.parts.runtime
    }

    /// openraft's handle.
    pub fn raft(&self) -> &RaftHandle {
        &self.shared.parts.raft
    }

    /// Transfers leadership to `successor` if this node leads, without checking that it can take over.
    pub async fn transfer_leadership(&self, successor: NodeNumber) {
        self.shared.parts.departure.leadership.transfer(successor).await;
    }

    /// The member that leads, as far as this node knows.
    pub fn leader(&self) -> Option<NodeNumber> {
        self.shared.parts.raft.metrics().borrow_watched().current_leader
    }

    /// The other members, including learners.
    pub fn others(&self) -> Vec<NodeNumber> {
        let metrics = self.shared.parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.nodes().map(|(node, _)| *node).filter(|node| *node != metrics.id).collect()
    }

    /// The other members that vote.
    pub(in crate::raft) fn other_voters(&self) -> Vec<NodeNumber> {
        let metrics = self.shared.parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.voter_ids().filter(|voter| *voter != metrics.id).collect()
    }

    /// The newest command format that a member supports, or `None` if the member is unreachable.
    pub(in crate::raft) async fn format_of(&self, node: NodeNumber) -> Option<u32> {
        let parts = &self.shared.parts;
        let listed = parts.raft.metrics().borrow_watched().membership_config.get_node(&node)?.addr.clone();
        parts.links.format_of(&parts.links.address_of(node, &listed)).await
    }

    /// Rejects peers that do not support this command format.
    pub(in crate::raft) fn require_format(&self, number: u32) {
        self.shared.parts.links.require_format(number);
    }

    /// Sends a request to another member and waits for the answer. Must be called on [`runtime`](Self::runtime).
    /// Detecting a dead peer takes 1.5 seconds, so callers should cancel a request to the leader as soon as the leader
    /// changes.
    ///
    /// # Errors
    /// [`AskError`] says whether the other member may have acted.
    pub async fn ask(
        &self,
        node: NodeNumber,
        request: ApplicationRequest,
        deadline: Duration,
    ) -> Result<ApplicationResponse, AskError> {
        let parts = &self.shared.parts;
        let listed =
            parts.raft.metrics().borrow_watched().membership_config.get_node(&node).map(|member| member.addr.clone());
        let listed = listed.ok_or_else(|| AskError::Unsent(format!("node {node:016x} is not a member")))?;
        let address = parts.links.address_of(node, &listed);
        match parts.links.ask(&address, Some(node), PeerRequest::Application(request), deadline).await {
            Ok(PeerResponse::Application(response)) => Ok(response),
            Ok(_) => Err(AskError::Unknown(format!("{address} sent an unexpected response"))),
            Err(error) if error.is_unsent() => Err(AskError::Unsent(error.to_string())),
            Err(error) => Err(AskError::Unknown(error.to_string())),
        }
    }

    /// Asks a voter, which may be this node, to call an election. If that fails, the election timeout starts one.
    pub(in crate::raft) async fn ask_to_lead(&self, request: TransferLeaderRequest<TypeConfig>) {
        let Parts { raft, links, timing, .. } = &self.shared.parts;
        let voter = *request.to_node_id();
        if voter == *raft.node_id() {
            let _ = raft.handle_transfer_leader(request).await;
        } else {
            let address = links.address_of(voter, "");
            let request = PeerRequest::TransferLeader((&request).into());
            let _ = links.ask(&address, Some(voter), request, timing.current().raft.request).await;
        }
    }

    /// Removes this node from the cluster permanently, even if it leads. Its data directory cannot be used afterwards:
    /// the next start refuses it. The node should then be stopped.
    ///
    /// # Errors
    /// A description of the failure. If no quorum answered within ten seconds, the node may still have been removed;
    /// retry the call.
    pub async fn leave(&self) -> Result<(), String> {
        let Parts { departure, runtime, .. } = &self.shared.parts;
        let left = runtime.spawn(boxed(departure.clone().leave())).await;
        left.unwrap_or_else(|_| Err("the node was stopped".to_owned()))
    }

    /// Removes a member that does not answer. Returns whether it was a member.
    ///
    /// # Errors
    /// A description of why it was not removed.
    pub async fn remove_member(&self, name: &str) -> Result<bool, String> {
        let Parts { departure, runtime, .. } = &self.shared.parts;
        let removed = runtime.spawn(boxed(departure.clone().remove(name.to_owned()))).await;
        removed.unwrap_or_else(|_| Err("the node was stopped".to_owned()))
    }

    /// Transfers leadership if this node leads, then stops the node, which remains a member. Does nothing if already
    /// stopped. Returns false on timeout, for example if the disk hangs.
    pub async fn stop(&self) -> bool {
        self.begin_stop().ended().await
    }

    pub(in crate::raft) fn begin_stop(&self) -> NodeThread {
        self.shared.stopping.cancel();
        self.shared.thread.clone()
    }
}

/// The thread of a node, which holds the data directory until it ends.
#[derive(Debug, Clone)]
pub(in crate::raft) struct NodeThread(future::Shared<BoxFuture<'static, ()>>);

impl NodeThread {
    /// Returns false on timeout.
    pub(in crate::raft) async fn ended(self) -> bool {
        let stopped = timeout(STOP_MAX, self.0).await.is_ok();
        if !stopped {
            warn!("consensus does not stop, perhaps because the disk hangs: the next start rebuilds the store");
        }
        stopped
    }
}
