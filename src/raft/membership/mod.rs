//! Membership changes. Only the leader makes them, one at a time.
//!
//! [`plan`] decides which change comes next. A node asks the leader in order to join, leave or update its address. The
//! request waits for any change in progress, and is refused if a joint configuration is left unfinished.

mod awaited;
pub(in crate::raft) mod bootstrap;
pub(in crate::raft) mod departure;
pub(in crate::raft) mod leadership;
mod missing;
pub(in crate::raft) mod monitor;
pub(in crate::raft) mod plan;
mod polling;
mod stops;
mod swaps;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::{
    ChangeMembers, Instant as _,
    async_runtime::WatchReceiver,
    errors::{ClientWriteError, RaftError},
    raft::Precondition,
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::{debug, info, warn};

use self::{
    leadership::Leadership,
    missing::MissingVoters,
    plan::{Change, DEAD_AFTER, MemberView, VoterSettings, missing_without, next_change},
    stops::Stops,
    swaps::{Observation, Swaps},
};
use super::{
    peers::{
        links::Links,
        messages::{JoinAnswer, JoinRequest},
    },
    storage::RaftHandle,
    types::{LogId, Member, NodeNumber, TypeConfig},
};

/// Interval between checks of the membership.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// Timeout for one membership change. After a timeout, the leader plans the change again.
const CHANGE_MAX: Duration = Duration::from_secs(5);

/// Changes the membership if this node leads; otherwise redirects to the leader. Cheap to clone.
#[derive(Clone)]
pub(in crate::raft) struct Membership {
    raft: RaftHandle,
    links: Links,
    settings: VoterSettings,
    /// Lock that allows only one membership change at a time.
    changing: Arc<tokio::sync::Mutex<()>>,
    first_seen: Arc<Mutex<FirstSeen>>,
    stops: Arc<Mutex<Stops>>,
    /// The members that have enough disk space to vote; `None` while the disks are not compared.
    promotable: Arc<Mutex<Option<Vec<NodeNumber>>>>,
}

/// The time at which this leader first saw each member. Used as the last contact of a member that has never responded.
#[derive(Default)]
struct FirstSeen {
    term: u64,
    since: BTreeMap<NodeNumber, Instant>,
}

type Changes = ChangeMembers<NodeNumber, Member>;

impl Membership {
    pub(in crate::raft) fn new(raft: RaftHandle, links: Links, settings: VoterSettings) -> Self {
        let (changing, first_seen, stops, promotable) = Default::default();
        Self { raft, links, settings, changing, first_seen, stops, promotable }
    }

    /// Keeps all other learners from becoming voters.
    pub(in crate::raft) fn promote_only(&self, nodes: Vec<NodeNumber>) {
        *self.promotable.lock() = Some(nodes);
    }

    /// Checks the membership while this node leads, and changes it where needed. Never returns. `answered` has the
    /// members that the monitor has reached.
    pub(in crate::raft) async fn maintain(
        self,
        leadership: Leadership,
        answered: Arc<Mutex<BTreeMap<NodeNumber, u64>>>,
    ) {
        let own = *self.raft.node_id();
        let mut news = self.raft.server_metrics();
        let mut swaps = Swaps::new(own, self.settings.replace_after.max(DEAD_AFTER), Instant::now());
        let mut missing = MissingVoters::default();
        loop {
            tokio::select! {
                () = leadership.timing.next_check(CHECK_EVERY) => {}
                // A node that has just joined may get a vote before its next check.
                Ok(()) = news.changed(), if !self.raft.is_leader() => {}
            }
            if !self.raft.is_leader() {
                missing = MissingVoters::default();
                self.replaceable_voters();
                let answered: Vec<_> = answered.lock().keys().copied().collect();
                self.observe(&mut swaps, answered.into_iter().filter(|node| !self.links.has_stopped(*node)));
                continue;
            }
            let _changing = self.changing.lock().await;
            let (joint, mut members, last) = self.view();
            self.observe(&mut swaps, members.iter().filter(|member| member.is_present()).map(|member| member.node));
            for member in &mut members {
                member.stand_in = swaps.stand_in_of(member.node);
            }
            match missing.news(&members) {
                Some(news) if news.is_over() => info!("{news}"),
                Some(news) => warn!("{news}"),
                None => {}
            }
            match next_change(joint, &members, self.settings) {
                Some(Change::Restore { voter, stand_in }) if stand_in == own => {
                    info!("handing over leadership, so that node {voter:016x} can get its vote back from this one");
                    // Only once, since the next leader may know nothing of the swap.
                    swaps.forget(voter);
                    leadership.hand_over().await;
                }
                Some(change) => {
                    info!(?change, "changing the membership");
                    if let Err(error) = self.carry_out(change, last).await {
                        warn!(%error, "the membership could not be changed: the next check tries again");
                    }
                }
                None => {}
            }
        }
    }

    /// Adds a node to the membership, or updates its address.
    pub(in crate::raft) async fn join(&self, request: JoinRequest) -> JoinAnswer {
        if !self.raft.is_leader() {
            return self.not_leader();
        }
        let _changing = self.changing.lock().await;
        let (joint, members, last) = self.view();
        if joint.is_some() {
            return JoinAnswer::NotNow("the membership is changing".to_owned());
        }
        let JoinRequest { node, server_id, address } = request;
        let member = Member { addr: address, server_id: server_id.clone() };
        let known = self.member(node);
        if known.as_ref() == Some(&member) {
            return JoinAnswer::Done;
        }
        let same_name = |other: &&MemberView| other.node != node && other.server_id == server_id;
        if let Some(other) = members.iter().find(same_name)
            && other.silent < DEAD_AFTER
        {
            let at = self.member(other.node).map_or_default(|member| member.addr);
            return JoinAnswer::Refused(format!(
                "the server id {server_id} is used by the node at {at}: choose another --server-id, or stop that node"
            ));
        }
        info!(server = %member.server_id, address = %member.addr, "adding a node, or updating its address");
        let nodes = BTreeMap::from([(node, member)]);
        let changes = if known.is_some() { Changes::SetNodes(nodes) } else { Changes::AddNodes(nodes) };
        self.answer(self.change(changes, true, last).await)
    }

    /// Removes a node from the membership.
    pub(in crate::raft) async fn leave(&self, node: NodeNumber) -> JoinAnswer {
        if !self.raft.is_leader() {
            return self.not_leader();
        }
        let _changing = self.changing.lock().await;
        let (joint, members, last) = self.view();
        let voters = members.iter().filter(|member| member.voter).count();
        let changes = match members.iter().find(|member| member.node == node) {
            _ if joint.is_some() => return JoinAnswer::NotNow("the membership is changing".to_owned()),
            // Do not report success before the removal is committed, because the next leader could discard it.
            None if self.is_listed(node) => return JoinAnswer::NotNow("its removal has no quorum yet".to_owned()),
            None => return JoinAnswer::Done,
            Some(member) if !member.voter => Changes::RemoveNodes(BTreeSet::from([node])),
            Some(_) if voters == 1 => {
                return JoinAnswer::Refused(
                    "it is the only voter: let another node become one first, or delete its data folder".to_owned(),
                );
            }
            Some(_) => match *missing_without(&members, node) {
                [] => Changes::RemoveVoters(BTreeSet::from([node])),
                [silent, ..] => {
                    let problem = no_quorum_without(&silent.server_id);
                    // Allow a retry: a new leader may not have reached every voter yet.
                    return if silent.lives() { JoinAnswer::NotNow(problem) } else { JoinAnswer::Refused(problem) };
                }
            },
        };
        self.answer(self.change(changes, false, last).await)
    }

    /// Removes a node at another's request, unless it answers this leader.
    pub(in crate::raft) async fn remove_dead(&self, node: NodeNumber) -> JoinAnswer {
        if !self.raft.is_leader() {
            return self.not_leader();
        }
        let (_, members, _) = self.view();
        match members.iter().find(|member| member.node == node && member.lives()) {
            // Allow a retry: it may have stopped just now, or this leader may be new.
            Some(member) => JoinAnswer::NotNow(format!("{} still answers the leader", member.server_id)),
            None => self.leave(node).await,
        }
    }

    fn not_leader(&self) -> JoinAnswer {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|leader| *leader != metrics.id);
        let member = leader.and_then(|leader| metrics.membership_config.get_node(&leader));
        JoinAnswer::NotLeader(member.map(|member| member.addr.clone()))
    }

    /// Whether `node` is in the last committed membership.
    fn is_listed(&self, node: NodeNumber) -> bool {
        self.raft.metrics().borrow_watched().committed_membership_config.get_node(&node).is_some()
    }

    fn member(&self, node: NodeNumber) -> Option<Member> {
        self.raft.metrics().borrow_watched().membership_config.get_node(&node).cloned()
    }

    /// Records which voters have stopped, and returns those whose vote a learner should get.
    fn replaceable_voters(&self) -> BTreeSet<NodeNumber> {
        let membership = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let members = membership.nodes().map(|(node, _)| *node).collect();
        let stopped = membership.voter_ids().filter(|voter| self.links.has_stopped(*voter)).collect();
        self.stops.lock().replaceable(&members, &stopped, self.settings.replace_after.max(DEAD_AFTER), Instant::now())
    }

    fn observe(&self, swaps: &mut Swaps, running: impl Iterator<Item = NodeNumber>) {
        let membership = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        if let [voters] = &membership.get_joint_config()[..] {
            let members = membership.nodes().map(|(node, _)| *node).collect();
            swaps.observe(&Observation { members, voters: voters.clone(), running: running.collect() }, Instant::now());
        }
    }

    /// Returns the target voters of a joint configuration (if any), the members, and the membership's log id.
    fn view(&self) -> (Option<BTreeSet<NodeNumber>>, Vec<MemberView>, Option<LogId>) {
        let replaceable = self.replaceable_voters();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = &metrics.membership_config;
        let mut first_seen = self.first_seen.lock();
        first_seen.update(metrics.current_term, membership.nodes().map(|(node, _)| *node).collect());
        let sets = membership.get_joint_config();
        let joint = if sets.len() > 1 { sets.last().cloned() } else { None };
        let voters: BTreeSet<_> = membership.voter_ids().collect();
        let last_index = metrics.last_log_index.unwrap_or(0);
        let member = |(node, member): (&NodeNumber, &Member)| {
            let own = *node == metrics.id;
            let matching = metrics.replication.as_ref().and_then(|all| all.get(node).copied().flatten());
            let heard = metrics.heartbeat.as_ref().and_then(|all| all.get(node).copied().flatten());
            let silent = heard.map_or_else(|| first_seen.since[node].elapsed(), |heard| heard.elapsed());
            MemberView {
                node: *node,
                server_id: member.server_id.clone(),
                voter: voters.contains(node),
                has_space: self.promotable.lock().as_ref().is_none_or(|nodes| nodes.contains(node)),
                lag: if own { Some(0) } else { matching.map(|id| last_index.saturating_sub(id.index)) },
                silent: if own { Duration::ZERO } else { silent },
                has_stopped: !own && self.links.has_stopped(*node),
                is_replaceable: !own && replaceable.contains(node),
                stand_in: None,
            }
        };
        (joint, membership.nodes().map(member).collect(), *membership.log_id())
    }

    async fn carry_out(&self, change: Change, last: Option<LogId>) -> Result<(), ChangeError> {
        match change {
            Change::FinishJoint(voters) => self.change(Changes::ReplaceAllVoters(voters), true, last).await,
            Change::Promote(learners) => self.change(Changes::AddVoterIds(learners), true, last).await,
            Change::Forget(node) => self.change(Changes::RemoveNodes(BTreeSet::from([node])), true, last).await,
            Change::Retire(nodes) => self.change(Changes::RemoveVoters(nodes), false, last).await,
            Change::Replace { dead, by } => self.change(replace_voter(dead, by), false, last).await,
            Change::Relieve { dead: from, by: to } | Change::Restore { stand_in: from, voter: to } => {
                self.change(replace_voter(from, to), true, last).await
            }
        }
    }

    /// Applies `changes`, unless the membership has changed since the log entry `last`.
    async fn change(&self, changes: Changes, retain: bool, last: Option<LogId>) -> Result<(), ChangeError> {
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: last };
        let outcome = timeout(CHANGE_MAX, self.raft.change_membership_if(changes, retain, [unchanged])).await;
        outcome.map_err(|_| ChangeError::Slow)?.map(|_| ()).map_err(|error| ChangeError::Raft(Box::new(error)))
    }

    fn answer(&self, changed: Result<(), ChangeError>) -> JoinAnswer {
        match changed {
            Ok(()) => JoinAnswer::Done,
            Err(ChangeError::Raft(error)) if error.forward_to_leader().is_some() => self.not_leader(),
            Err(error) => {
                debug!(%error, "a request to change the membership failed");
                JoinAnswer::NotNow(error.to_string())
            }
        }
    }
}

impl FirstSeen {
    fn update(&mut self, term: u64, members: BTreeSet<NodeNumber>) {
        if self.term != term {
            *self = Self { term, since: BTreeMap::new() };
        }
        self.since.retain(|node, _| members.contains(node));
        for node in members {
            self.since.entry(node).or_insert_with(Instant::now);
        }
    }
}

/// Returns the error message for a voter whose departure would break the quorum.
pub(crate) fn no_quorum_without(silent: &str) -> String {
    format!(
        "{silent} does not answer, and without this node too the others would be no majority: start {silent} again first, \
         or another node with its --server-id in its place"
    )
}

fn replace_voter(voter: NodeNumber, by: NodeNumber) -> Changes {
    let add = Changes::AddVoterIds(BTreeSet::from([by]));
    let remove = Changes::RemoveVoters(BTreeSet::from([voter]));
    Changes::Batch(vec![add, remove])
}

#[derive(Debug, thiserror::Error)]
enum ChangeError {
    #[error("no quorum accepted it in time")]
    Slow,
    #[error(transparent)]
    Raft(Box<RaftError<TypeConfig, ClientWriteError<TypeConfig>>>),
}
