//! Forms or joins a cluster: asks the peers, decides and acts, in rounds, until the node is a member.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::errors::{InitializeError, RaftError};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::{
    decide::{Own, Step, decide},
    discovery::Discovery,
};
use crate::{
    health::ProblemKind,
    quic::{ClusterId, Identity},
    raft::{
        peers::{
            links::Links,
            messages::{JoinAnswer, JoinRequest, PeerRequest, PeerResponse, PledgeAnswer, PledgeRequest, Presence},
        },
        storage::{
            RaftHandle,
            binding::{Binding, RecordFile},
        },
        types::{Member, NodeNumber},
    },
    util::{gather::Gather, task::join_all, threads},
};

/// Minimum delay between bootstrap attempts. Jitter adds up to 100 %.
const PAUSE: Duration = Duration::from_millis(50);
/// Timeout for a status request.
const STATUS_MAX: Duration = Duration::from_secs(1);
/// Timeout for requests that a peer must write to disk: a promise to join a new cluster, or a membership change.
const WRITE_MAX: Duration = Duration::from_secs(6);
/// Bootstrap fails once all reachable peers have rejected this node for this long. The delay gives other peers time to
/// start.
const REFUSED_MAX: Duration = Duration::from_secs(3);
/// Time until the same reason for waiting is logged again.
const REPEAT_AFTER: Duration = Duration::from_secs(10);

/// A permanent failure to become a member.
#[derive(Debug, Clone, thiserror::Error)]
pub(in crate::raft) enum BootstrapError {
    /// Every reachable peer rejects this node.
    #[error("every reachable peer refuses this node: {0}")]
    Refused(String),
    /// The node would found a cluster that others can reach, although they may have one.
    #[error(
        "the data directory is empty and --peers names no other node, so this node could found a second cluster: give \
         --peers. To found a cluster alone, listen on loopback, or set --bootstrap-expect 1 for this start only"
    )]
    NoPeers,
    /// The record of this node's cluster cannot be written to disk.
    #[error("cannot save this node's binding to a cluster in its data directory: {0}")]
    Disk(String),
    /// Consensus stopped.
    #[error("consensus stopped: {0}")]
    Raft(String),
}

/// The peers' responses to one round of status requests.
#[derive(Default)]
struct Found {
    present: Vec<Presence>,
    refusals: Vec<String>,
    /// Messages for the log about addresses at which no peer was found.
    notes: Vec<String>,
    /// Why this node must not found a cluster, even if it has found enough nodes.
    doubt: Option<String>,
}

/// Makes a node a member of a cluster.
pub(in crate::raft) struct Bootstrapper {
    pub(in crate::raft) discovery: Arc<Discovery>,
    /// Peer addresses recovered from an outdated data directory before it was discarded. Needed because a cluster's
    /// first node may have no configured peers.
    pub(in crate::raft) former_peers: Vec<String>,
    /// Maximum number of voters in the initial membership. The other founding nodes join afterwards.
    pub(in crate::raft) voters_max: usize,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) record: Arc<RecordFile>,
    pub(in crate::raft) identity: Identity,
    pub(in crate::raft) raft: RaftHandle,
}

impl Bootstrapper {
    /// Forms or joins a cluster, and returns the cluster id once the node is a member.
    ///
    /// # Errors
    /// [`BootstrapError`] if the node cannot become a member.
    pub(in crate::raft) async fn run(&self) -> Result<ClusterId, BootstrapError> {
        let mut refused_since: Option<Instant> = None;
        let mut logged = (String::new(), Instant::now());
        let mut waiting = None;
        loop {
            let binding = self.settle(self.record.binding()).await?;
            if let Binding::Member { cluster_id } = binding {
                return Ok(cluster_id);
            }
            if binding == Binding::Fresh && self.former_peers.is_empty() && self.discovery.may_have_lost_cluster() {
                return Err(BootstrapError::NoPeers);
            }
            let found = self.ask_peers(&binding).await;
            if !found.present.is_empty() || found.refusals.is_empty() {
                refused_since = None;
            } else if refused_since.get_or_insert_with(Instant::now).elapsed() > REFUSED_MAX {
                return Err(BootstrapError::Refused(found.refusals.join("; ")));
            }
            if let Some(why) = self.act(binding, &found).await? {
                let problem = format!("this node waits for a cluster: {why}");
                self.links.health().update(&mut waiting, ProblemKind::WaitingServer, Some(problem));
                if why != logged.0 || logged.1.elapsed() > REPEAT_AFTER {
                    info!(why, "waiting for a cluster");
                    logged = (why, Instant::now());
                }
                sleep(PAUSE.mul_f64(1.0 + rand::random::<f64>())).await;
            }
        }
    }

    /// Changes the [`Binding`] to `Member` once the node has log entries from its cluster.
    async fn settle(&self, binding: Binding) -> Result<Binding, BootstrapError> {
        let bound = match &binding {
            Binding::Fresh | Binding::Collecting { .. } | Binding::Member { .. } => None,
            other => other.cluster_id(),
        };
        let begun = self.raft.is_initialized().await.map_err(|error| BootstrapError::Raft(error.to_string()))?;
        match bound.filter(|_| begun) {
            Some(cluster_id) => self.bind(binding, Binding::Member { cluster_id }).await,
            None => Ok(binding),
        }
    }

    /// Requests the status of all peers. If this node has promised to join a new cluster, also queries its founder.
    async fn ask_peers(&self, binding: &Binding) -> Found {
        let own = self.discovery.own();
        let entries = self.discovery.entries().await;
        let mut addresses: BTreeSet<String> = entries.iter().flat_map(|entry| &entry.addresses).cloned().gather();
        addresses.extend(self.former_peers.iter().cloned());
        if let Binding::Pledged { founder_address, .. } = binding {
            addresses.insert(founder_address.clone());
        }
        let asked = addresses.iter().map(|address| self.links.ask(address, None, PeerRequest::Status, STATUS_MAX));
        let responses = join_all(asked).await;
        let mut found = Found::default();
        let mut answers = BTreeMap::new();
        let unresolved = entries.iter().filter(|entry| entry.addresses.is_empty());
        found.notes.extend(unresolved.map(|entry| format!("{} has no usable address", entry.name)));
        for (address, response) in addresses.into_iter().zip(responses) {
            match response {
                Ok(PeerResponse::Status(presence)) if presence.node != own.node => {
                    answers.insert(address, presence.node);
                    found.present.push(presence);
                }
                Ok(PeerResponse::Status(presence)) if presence.member == own.member => {
                    answers.insert(address.clone(), own.node);
                    found.notes.push(format!("{address} is this node"));
                }
                Ok(PeerResponse::Status(_)) => {
                    found.notes.push(format!("{address} has a copy of this node's data directory: empty one of them"));
                }
                Err(error) if error.is_refusal() => found.refusals.push(error.to_string()),
                Ok(_) | Err(_) => found.notes.push(format!("{address} does not answer")),
            }
        }
        self.discovery.count(&entries, &answers);
        found.doubt = self.discovery.doubt(&entries, &answers);
        found
    }

    /// Decides and performs the next bootstrap step. Returns the reason if the node must wait.
    async fn act(&self, binding: Binding, found: &Found) -> Result<Option<String>, BootstrapError> {
        let bound = match decide(&self.discovery.own(), &binding, &found.present) {
            Step::Bind(next) => self.bind(binding, next).await.map(|_| None),
            Step::StartCollecting if found.doubt.is_some() => Ok(found.doubt.clone()),
            Step::StartCollecting => {
                self.bind(binding, Binding::Collecting { cluster_id: ClusterId::random() }).await.map(|_| None)
            }
            Step::Collect { cluster_id, members } => self.collect(binding, cluster_id, members).await,
            Step::Initialise { cluster_id, members } => {
                self.initialise(&members).await?;
                self.bind(binding, Binding::Member { cluster_id }).await.map(|_| None)
            }
            Step::Join { addresses, .. } => Ok(Some(self.join(addresses).await)),
            Step::Wait(why) => Ok(Some(match found.doubt.as_ref().filter(|_| binding == Binding::Fresh) {
                Some(doubt) => format!("{why}; {doubt}"),
                None => why,
            })),
            Step::Done => Ok(None),
        };
        bound.map(|why| why.map(|why| [vec![why], found.refusals.clone(), found.notes.clone()].concat().join("; ")))
    }

    /// Changes the [`Binding`] to `next` if it is still `from`, then updates the cluster id announced to peers.
    async fn bind(&self, from: Binding, next: Binding) -> Result<Binding, BootstrapError> {
        let record = Arc::clone(&self.record);
        let update = move || record.update(|present| (*present == from).then_some(next));
        let written = threads::blocking(update).await.map_err(|error| disk(&error))?;
        let binding = written.map_err(|error| disk(&error))?;
        if let Some(cluster_id) = binding.firm_cluster_id() {
            self.identity.joined(cluster_id);
        }
        Ok(binding)
    }

    /// Asks the other nodes to promise to join the new cluster. If all agree, changes the [`Binding`] to `Founding`.
    async fn collect(
        &self,
        binding: Binding,
        cluster_id: ClusterId,
        members: Vec<(NodeNumber, Member)>,
    ) -> Result<Option<String>, BootstrapError> {
        let Own { node: founder, member, expect } = self.discovery.own();
        let request = PledgeRequest { cluster_id, founder, member, expect };
        let others = members.iter().filter(|(node, _)| *node != founder);
        let asked = others.map(|(node, member)| {
            self.links.ask(&member.addr, Some(*node), PeerRequest::Pledge(request.clone()), WRITE_MAX)
        });
        for answer in join_all(asked).await {
            match answer {
                Ok(PeerResponse::Pledge(PledgeAnswer::Granted(granted))) if granted == cluster_id => {}
                Ok(PeerResponse::Pledge(PledgeAnswer::Refused(why))) => return Ok(Some(why)),
                Ok(_) => return Ok(Some("a peer sent an unexpected response".to_owned())),
                Err(error) => return Ok(Some(error.to_string())),
            }
        }
        self.bind(binding, Binding::Founding { cluster_id, members }).await.map(|_| None)
    }

    async fn initialise(&self, members: &[(NodeNumber, Member)]) -> Result<(), BootstrapError> {
        let voters: BTreeMap<_, _> = members.iter().take(self.voters_max).cloned().gather();
        info!(nodes = members.len(), voters = voters.len(), "founding the cluster");
        match self.raft.initialize(voters).await {
            // `NotAllowed` means that Raft was already initialised before a crash.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(BootstrapError::Raft(error.to_string())),
        }
    }

    /// Sends a join request to each address in turn until one succeeds. Returns the outcome as text for the log.
    async fn join(&self, addresses: Vec<String>) -> String {
        let Own { node, member, .. } = self.discovery.own();
        let request = JoinRequest { node, server_id: member.server_id, address: member.addr };
        let mut why = "no member could be asked to join".to_owned();
        for address in addresses {
            match ask_to_join(&self.links, &address, &request).await {
                Ok(()) => return "joined: the leader sends its log".to_owned(),
                Err(reason) => why = reason,
            }
        }
        why
    }
}

fn disk(error: &impl ToString) -> BootstrapError {
    BootstrapError::Disk(error.to_string())
}

/// Asks the leader to add a node or to update its address. `address` may belong to any member; a follower redirects to
/// the leader.
pub(in crate::raft) async fn ask_to_join(links: &Links, address: &str, request: &JoinRequest) -> Result<(), String> {
    let mut address = address.to_owned();
    for _ in 0..2 {
        let asked = links.ask(&address, None, PeerRequest::Join(request.clone()), WRITE_MAX).await;
        match asked {
            Ok(PeerResponse::Membership(JoinAnswer::Done)) => return Ok(()),
            Ok(PeerResponse::Membership(JoinAnswer::NotLeader(Some(leader)))) => address = leader,
            Ok(PeerResponse::Membership(JoinAnswer::NotLeader(None))) => return Err("there is no leader".to_owned()),
            Ok(PeerResponse::Membership(JoinAnswer::NotNow(why) | JoinAnswer::Refused(why))) => return Err(why),
            Ok(_) => return Err(format!("{address} sent an unexpected response")),
            Err(error) => return Err(error.to_string()),
        }
    }
    Err("the leader is changing".to_owned())
}
