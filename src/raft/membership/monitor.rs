//! Polls the other members for reachability, latency, address and applied index.
//!
//! A node that restarts at a new address contacts its peers, or is found by peers that list that address. They
//! recognise it by its node id. The membership is updated as soon as there is a leader.
//!
//! [`polling`](super::polling) selects the members to poll; the leader reports on the rest.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::future::select_ok;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use super::{
    Membership,
    awaited::AwaitedVoters,
    bootstrap::{decide::Own, discovery::Discovery, run::ask_to_join},
    polling::Polling,
};
use crate::{
    health::ProblemKind,
    raft::{
        peers::{
            links::{LinkError, Links},
            messages::{JoinRequest, PeerRequest, PeerResponse, Presence, Standing},
        },
        storage::{
            RaftHandle,
            binding::{Binding, RecordFile},
            rejection::Cause,
        },
        timing::Timing,
        types::{Member, NodeNumber, SILENT_ADVICE},
    },
    util::{gather::Gather, task::join_all},
};

/// Interval between rounds of requests while every member answers.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// Polling interval while a member is unresponsive or no leader is known.
const ASK_AGAIN: Duration = Duration::from_millis(200);
/// Timeout for a status request.
const ANSWER_MAX: Duration = Duration::from_millis(900);

/// Asks the other members for their status, in rounds. Cheap to clone.
#[derive(Clone)]
pub(in crate::raft) struct MemberMonitor {
    pub(in crate::raft) own: Own,
    /// Source of the configured peer addresses, which are searched for members whose address has changed.
    pub(in crate::raft) discovery: Arc<Discovery>,
    /// Extra addresses that the bootstrapper connects to. The monitor keeps these connections open.
    pub(in crate::raft) former_peers: Vec<String>,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) record: Arc<RecordFile>,
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) membership: Membership,
    pub(in crate::raft) timing: Timing,
    /// Whether this node is about to leave its cluster.
    pub(in crate::raft) leaving: Arc<AtomicBool>,
    /// Last applied log index of each member that responded to this node or to the leader in the last polling round.
    pub(in crate::raft) applied: Arc<Mutex<BTreeMap<NodeNumber, u64>>>,
}

/// The result of one polling round.
#[derive(Default)]
struct Round {
    /// The members that answered, with the last log index that they applied.
    applied: BTreeMap<NodeNumber, u64>,
    /// The addresses at which other members answered.
    answered: Vec<String>,
    /// The address of a member that has reported that this node is no longer one.
    disowned_by: Option<String>,
    /// Why a node and this one refuse each other.
    refusal: Option<String>,
}

impl MemberMonitor {
    /// Runs the polling loop. Never returns.
    pub(in crate::raft) async fn watch(self) {
        let mut refused = BTreeSet::new();
        let mut all_answered = false;
        let mut unreported_since = None;
        let mut refusal = None;
        let mut logged_leader = None;
        let mut awaited = AwaitedVoters::default();
        // The nodes do not all search at the same members first.
        for turn in usize::from(self.own.node.to_le_bytes()[0]).. {
            let (members, leader) = self.members();
            if let Some(member) = leader.filter(|_| leader != logged_leader).and_then(|leader| members.get(&leader))
                // A restored node has no name in the membership until it has published its own.
                && !member.server_id.is_empty()
            {
                info!(leader = member.server_id, "the cluster has a new leader");
                logged_leader = leader;
            }
            self.links.list(&members);
            let voters = self.raft.metrics().borrow_watched().membership_config.voter_ids().collect();
            let unreported_for = unreported_since.as_ref().map(Instant::elapsed);
            let polling = Polling { own: self.own.node, leader, voters, members: members.len(), unreported_for, turn };
            let polled = self.polled(&members, &polling);
            // Also try the configured peers if a leader is known but a member is silent. The known leader may be stale:
            // after a restart, openraft reports the node that this one last voted for.
            // A node that is alone must learn whether its peers have formed other clusters.
            let seeks = leader.is_none() || !all_answered || members.len() == 1 || refusal.is_some();
            let addresses = self.addresses_of(&polled, seeks, &polling).await;
            let (round, report) = tokio::join!(self.round(&members, &addresses, &mut refused), self.report(&polling));
            all_answered = leader.is_some() && polled.keys().all(|node| round.applied.contains_key(node));
            let problem = round.refusal.or_else(|| self.refusal_while_alone(members.len()));
            self.links.health().update(&mut refusal, ProblemKind::RefusedPeer, problem);
            let lacks_report = polling.wants_report() && report.is_none();
            unreported_since = lacks_report.then(|| unreported_since.unwrap_or_else(Instant::now));
            let mut applied = report.unwrap_or_else(|| self.applied.lock().clone());
            applied
                .retain(|node, _| *node != self.own.node && members.contains_key(node) && !polled.contains_key(node));
            applied.extend(round.applied);
            self.timing.latencies().prune(|node| applied.contains_key(&node), Instant::now());
            self.timing.adapt(&polling.voters);
            *self.applied.lock() = applied;
            self.log_awaited(&mut awaited, &members, &polling.voters);
            match round.disowned_by {
                Some(address) => self.join_again(&address, &mut refused).await,
                None => self.publish_address(&members, leader, &round.answered).await,
            }
            sleep(if all_answered { ASK_EVERY } else { ASK_AGAIN }).await;
        }
    }

    /// A node that may found a cluster alone does so again if it has lost its disk. The only sign is that its former
    /// cluster connects.
    fn refusal_while_alone(&self, member_count: usize) -> Option<String> {
        let refusal = self.links.recent_foreign_refusal().filter(|_| member_count == 1)?;
        Some(format!("this node is a cluster of one, and another cluster tries to reach it: {refusal}"))
    }

    fn log_awaited(
        &self,
        awaited: &mut AwaitedVoters,
        members: &BTreeMap<NodeNumber, Member>,
        voters: &BTreeSet<NodeNumber>,
    ) {
        let silent = voters.iter().filter(|voter| **voter != self.own.node && !self.applied.lock().contains_key(voter));
        let silent: Vec<_> = silent.filter_map(|voter| members.get(voter)).collect();
        if let Some(names) = awaited.news(&silent, voters.len(), Instant::now()) {
            warn!("this node reaches no majority of the voters, and waits for {names}: {SILENT_ADVICE}");
        }
    }

    fn members(&self) -> (BTreeMap<NodeNumber, Member>, Option<NodeNumber>) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.nodes().map(|(node, member)| (*node, member.clone()));
        (members.gather(), metrics.current_leader)
    }

    /// Returns the members to poll next, with those whose latency must be measured. A voter needs all latencies in case
    /// it is elected. A learner opens no connection for them, unless the application has asked.
    fn polled(&self, members: &BTreeMap<NodeNumber, Member>, polling: &Polling) -> BTreeMap<NodeNumber, Member> {
        let answered = self.applied.lock().clone();
        let now = Instant::now();
        let measures_all = polling.voters.contains(&self.own.node) || self.timing.latencies().is_wanted;
        let is_connected = |node| self.links.round_trip(&self.links.address_of(node, "")).is_some();
        let needs_sample = |node| {
            answered.contains_key(&node)
                && (measures_all || is_connected(node))
                && self.timing.latencies().needs_sample(node, now)
        };
        let polled = polling.polled(members.keys().copied().filter(|node| *node != self.own.node));
        let is_polled = |node| node != self.own.node && (polled.contains(&node) || needs_sample(node));
        members.iter().filter(|(node, _)| is_polled(**node)).map(|(node, member)| (*node, member.clone())).gather()
    }

    /// Fetches the leader's list of reachable members.
    async fn report(&self, polling: &Polling) -> Option<BTreeMap<NodeNumber, u64>> {
        let leader = polling.leader.filter(|_| polling.wants_report())?;
        let address = self.links.address_of(leader, "");
        match self.links.ask(&address, Some(leader), PeerRequest::MemberReport, ANSWER_MAX).await {
            Ok(PeerResponse::MemberReport(report)) => Some(report.into_iter().gather()),
            _ => None,
        }
    }

    /// Returns the addresses to poll. If `seeks` is set, includes the configured peers, to find members that have
    /// moved.
    async fn addresses_of(
        &self,
        members: &BTreeMap<NodeNumber, Member>,
        seeks: bool,
        polling: &Polling,
    ) -> Vec<String> {
        let mut addresses = Vec::new();
        for (node, member) in members {
            addresses.push(self.links.address_of(*node, &member.addr));
            if seeks {
                addresses.push(member.addr.clone());
            }
        }
        if seeks {
            addresses.extend(polling.searched(self.discovery.addresses().await));
        }
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }

    /// Polls each address once. `refused` tracks the refusals already logged, to avoid repeats.
    async fn round(
        &self,
        members: &BTreeMap<NodeNumber, Member>,
        addresses: &[String],
        refused: &mut BTreeSet<String>,
    ) -> Round {
        self.links.keep(|address| addresses.iter().chain(&self.former_peers).any(|wanted| wanted == address));
        let own_applied = self.raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
        let asked = addresses.iter().map(|address| self.ask_status(address));
        let answers = join_all(asked).await;
        let duplicated = self.duplicated(&answers, refused);
        let mut round = Round::default();
        for (address, answer) in addresses.iter().zip(answers) {
            if let Err(error) = &answer
                && error.is_refusal()
            {
                if refused.insert(address.clone()) {
                    warn!(%error, "another node and this one refuse each other");
                }
                round.refusal = Some(error.to_string());
            }
            let Ok(PeerResponse::Status(presence)) = answer else { continue };
            self.links.answered(address, presence.node);
            if self.is_of_this_cluster(&presence) {
                // A member that lags may not have heard of this node yet.
                if presence.disowns && presence.applied >= own_applied {
                    self.links.gate().note_contact();
                    round.disowned_by = Some(address.clone());
                }
                // This node may have reached itself through an alias.
                let other = members.get(&presence.node).filter(|_| presence.node != self.own.node);
                let Some(listed) = other else { continue };
                round.applied.insert(presence.node, presence.applied);
                round.answered.push(address.clone());
                if !duplicated.contains(&presence.node) {
                    self.links.found(presence.node, &listed.addr, presence.member.addr);
                }
            }
        }
        round
    }

    /// Returns the node ids that are in use at two addresses. Each pair of addresses is logged once.
    fn duplicated(
        &self,
        answers: &[Result<PeerResponse, LinkError>],
        logged: &mut BTreeSet<String>,
    ) -> BTreeSet<NodeNumber> {
        let mut seen = BTreeMap::from([(self.own.node, self.own.member.addr.clone())]);
        let mut duplicated = BTreeSet::new();
        for answer in answers {
            let Ok(PeerResponse::Status(Presence { node, member, .. })) = answer else { continue };
            let first = seen.entry(*node).or_insert_with(|| member.addr.clone());
            if *first != member.addr {
                duplicated.insert(*node);
                let cause = Cause::Copy { first: first.clone(), second: member.addr.clone() };
                if logged.insert(cause.to_string()) {
                    warn!("{cause}: start one of them with an empty --data-dir");
                }
            }
        }
        duplicated
    }

    /// Asks for a node's status, and records the round trip.
    async fn ask_status(&self, address: &str) -> Result<PeerResponse, LinkError> {
        let sent = Instant::now();
        let response = self.links.ask(address, None, PeerRequest::Status, ANSWER_MAX).await?;
        if let PeerResponse::Status(presence) = &response {
            self.timing.latencies().record(presence.node, sent.elapsed(), Instant::now());
        }
        Ok(response)
    }

    /// Asks to become a member again, if this node was removed while it was away. Does nothing if it is leaving.
    async fn join_again(&self, member: &str, refused: &mut BTreeSet<String>) {
        let is_member = matches!(self.record.binding(), Binding::Member { .. });
        if !is_member || self.leaving.load(Ordering::SeqCst) {
            return;
        }
        let Member { addr: address, server_id } = self.own.member.clone();
        let request = JoinRequest { node: self.own.node, server_id, address };
        match ask_to_join(&self.links, member, &request).await {
            Ok(()) => info!("this node was removed from its cluster, and has joined it again"),
            Err(why) if refused.insert(why.clone()) => {
                warn!(why, "this node was removed from its cluster, and cannot join it again");
            }
            Err(_) => {}
        }
    }

    fn is_of_this_cluster(&self, presence: &Presence) -> bool {
        let theirs = match presence.standing {
            Standing::Member(id) | Standing::Joining(id) | Standing::Pledged(id, _) | Standing::Founding(id) => id,
            Standing::Fresh | Standing::Collecting(_) | Standing::Left(_) => return false,
        };
        self.record.binding().cluster_id() == Some(theirs)
    }

    /// Sends this node's address to the leader if the membership has a different one. A restarted node may not know the
    /// leader, so it asks the members at the addresses in `answered`, which redirect it.
    async fn publish_address(
        &self,
        members: &BTreeMap<NodeNumber, Member>,
        leader: Option<NodeNumber>,
        answered: &[String],
    ) {
        let known = members.get(&self.own.node);
        if known.is_none_or(|known| *known == self.own.member) {
            return;
        }
        let Member { addr: address, server_id } = self.own.member.clone();
        let request = JoinRequest { node: self.own.node, server_id, address };
        if leader == Some(self.own.node) {
            let answer = self.membership.join(request).await;
            return debug!(?answer, "this node leads, and has a new address");
        }
        if answered.is_empty() {
            return;
        }
        // Ask concurrently: some members may redirect to a dead leader.
        let asked = answered.iter().map(|member| Box::pin(ask_to_join(&self.links, member, &request)));
        match select_ok(asked).await {
            Ok(_) => info!(address = request.address, "the leader knows this node's new address"),
            Err(why) => debug!(why, "the leader does not know this node's new address yet"),
        }
    }
}
