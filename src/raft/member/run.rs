//! The Raft thread: starts the parts and tasks of a node, and stops them.

use std::{sync::Arc, time::Duration};

use openraft::{Raft, async_runtime::WatchReceiver};
use tokio::{
    sync::{Notify, oneshot, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info, warn};

use super::{
    admission::{self, Admission},
    bound::Bound,
    damaged_state,
    duplicates::Duplicates,
    elections::Elections,
    parts::{Parts, RaftNodeError, Signals},
    repair::Repair,
    service::Service,
    settings::openraft_settings,
    snapshot_trigger::SnapshotTrigger,
    voter::Voter,
};
use crate::{
    adapter::EventHub,
    model::NodeId,
    quic::{ClusterId, Endpoint},
    raft::{
        config::RaftConfig,
        heartbeats::Heartbeats,
        learners::Learners,
        membership::{
            Membership,
            bootstrap::{discovery::Discovery, run::Bootstrapper},
            departure::Departure,
            leadership::Leadership,
            monitor::MemberMonitor,
            plan::VoterSettings,
        },
        peers::{links::Links, network::NetworkFactory},
        storage::{RaftHandle, Storage, file_check::FileCheck, rejection::Rejection, state::restore::is_state_damaged},
        timing::Timing,
    },
    util::{task::boxed, threads},
};

/// Timeout for shutting down Raft, which waits for pending disk writes.
const SHUTDOWN_MAX: Duration = Duration::from_secs(10);

type Started = oneshot::Sender<Result<Parts, RaftNodeError>>;

/// Runs a node until it is told to stop.
pub(in crate::raft) async fn run(
    config: RaftConfig,
    timing: Timing,
    events: EventHub,
    started: Started,
    signals: Signals,
) {
    match Running::start(&config, timing, events).await {
        // The caller may have stopped waiting for `started`.
        Err(error) => drop(started.send(Err(error))),
        Ok(running) => match started.send(Ok(running.parts.clone())) {
            Ok(()) => running.run_until_stopped(&config, signals).await,
            // The caller has given up, so there is no handle to stop this node.
            Err(_) => running.close().await,
        },
    }
}

/// The components and tasks of a running node, owned by the Raft thread.
struct Running {
    storage: Arc<Storage>,
    endpoint: Endpoint,
    discovery: Arc<Discovery>,
    parts: Parts,
    tasks: JoinSet<()>,
    /// A random id of this process.
    process: u64,
    must_stand: Arc<Notify>,
    /// Peer addresses recovered from an outdated data directory before it was discarded.
    former_peers: Vec<String>,
}

impl Running {
    async fn start(config: &RaftConfig, timing: Timing, events: EventHub) -> Result<Self, RaftNodeError> {
        let (former, storage) = match open(config, events.clone()).await {
            Err(RaftNodeError::Storage(error)) if is_state_damaged(&error, &config.data_dir) => {
                damaged_state::give_up_directory(config, error).await?;
                open(config, events).await?
            }
            opened => opened?,
        };
        storage.log().run_on(config.machine.clone());
        let node = storage.identity().node_id;
        let bound = Bound::new(config, node, NodeId(node), former.as_ref());
        let Bound { record, endpoint, own, address } = match bound {
            Ok(bound) => bound,
            Err(error) => {
                if let Err(error) = storage.close().await {
                    warn!(%error, "the data directory was not closed cleanly");
                }
                return Err(error);
            }
        };
        let links = Links::new(endpoint.clone(), Arc::clone(&record));
        let learners = Learners::default();
        let factory = NetworkFactory::new(
            links.clone(),
            storage.registry().clone(),
            timing.clone(),
            config.timing.install_snapshot,
            learners.clone(),
        );
        let settings = openraft_settings(config).validate();
        let settings = Arc::new(settings.map_err(|error| RaftNodeError::Raft(error.to_string()))?);
        let state_machine = storage.state_machine().with_learners(learners.clone());
        let raft = Raft::new(own.node, settings, factory, storage.log(), state_machine).await;
        let raft = raft.map_err(|error| RaftNodeError::Raft(error.to_string()))?;
        learners.follow(raft.server_metrics());
        let voter_settings = VoterSettings {
            voters_max: config.voters_max,
            replace_after: config.voter_silence_max,
            remove_after: config.member_silence_max,
        };
        let membership = Membership::new(raft.clone(), links.clone(), voter_settings);
        let (heartbeats, sender) = Heartbeats::new(raft.clone(), links.clone(), timing.clone());
        let leadership = Leadership {
            raft: raft.clone(),
            links: links.clone(),
            heartbeats: heartbeats.clone(),
            learners: learners.clone(),
            timing: timing.clone(),
            log: storage.log(),
        };
        let departure = Departure {
            raft: raft.clone(),
            links: links.clone(),
            membership,
            leadership,
            record,
            leaving: Arc::default(),
        };
        let parts = Parts {
            raft,
            registry: storage.registry().clone(),
            proposer: storage.identity().proposer(),
            links,
            departure,
            handler: Arc::default(),
            answered: Arc::default(),
            timing,
            heartbeats,
            learners,
            log: storage.log(),
            runtime: tokio::runtime::Handle::current(),
        };
        let running = Self {
            storage: Arc::new(storage),
            endpoint,
            discovery: Arc::new(Discovery::new(config, own, address)),
            parts,
            tasks: JoinSet::from_iter([sender]),
            process: rand::random(),
            must_stand: Arc::default(),
            former_peers: former.map_or_default(|former| former.peers),
        };
        running.endpoint.serve(Arc::new(running.service()));
        Ok(running)
    }

    fn service(&self) -> Service {
        let Parts { raft, links, timing, .. } = &self.parts;
        Service {
            discovery: Arc::clone(&self.discovery),
            raft: raft.clone(),
            record: Arc::clone(&self.parts.departure.record),
            links: links.clone(),
            membership: self.parts.departure.membership.clone(),
            leadership: self.parts.departure.leadership.clone(),
            voter: self.voter(),
            process: self.process,
            duplicates: Duplicates { raft: raft.clone(), links: links.clone(), timing: timing.clone() },
            registry: self.storage.registry().clone(),
            answered: Arc::clone(&self.parts.answered),
            handler: Arc::clone(&self.parts.handler),
        }
    }

    fn voter(&self) -> Voter {
        let Parts { raft, heartbeats, timing, .. } = &self.parts;
        let must_stand = Arc::clone(&self.must_stand);
        Voter { raft: raft.clone(), heartbeats: heartbeats.clone(), timing: timing.clone(), must_stand }
    }

    async fn run_until_stopped(mut self, config: &RaftConfig, signals: Signals) {
        let Signals { joined, fatal, stopping } = signals;
        let mut tasks = std::mem::take(&mut self.tasks);
        let Departure { raft, membership, leadership, .. } = &self.parts.departure;
        tasks.spawn(boxed(leadership.clone().keep_near_majority()));
        tasks.spawn(boxed(self.admission().run(fatal.clone())));
        tasks.spawn(boxed(membership.clone().maintain(leadership.clone(), Arc::clone(&self.parts.answered))));
        tasks.spawn(boxed(self.monitor().watch()));
        tasks.spawn(boxed(self.elections().run()));
        tasks.spawn(boxed(self.snapshot_trigger(config).run()));
        tasks.spawn(boxed(self.repair().run()));
        if config.machine.is_none() {
            tasks.spawn(boxed(FileCheck::new(&self.storage).run()));
        }
        tasks.spawn(boxed(report_disk_failure(Arc::clone(&self.storage), fatal.clone())));
        tasks.spawn(boxed(report_end(raft.clone(), Arc::clone(&self.storage), fatal.clone(), stopping.clone())));
        tasks.spawn(boxed(become_member(self.bootstrapper(config), Arc::clone(&self.storage), joined, fatal.clone())));
        tokio::select! {
            () = stopping.cancelled() => {}
            () = first_panic(&mut tasks) => {
                error!("a task of this node has panicked");
                fatal.send_replace(Some("a task of this node has panicked".to_owned()));
                stopping.cancelled().await;
            }
        }
        leadership.hand_over_before_stop().await;
        tasks.shutdown().await;
        self.close().await;
    }

    fn admission(&self) -> Admission {
        Admission {
            own: self.discovery.own(),
            process: self.process,
            raft: self.parts.raft.clone(),
            links: self.parts.links.clone(),
            record: Arc::clone(&self.parts.departure.record),
            storage: Arc::clone(&self.storage),
        }
    }

    fn monitor(&self) -> MemberMonitor {
        MemberMonitor {
            former_peers: self.former_peers.clone(),
            own: self.discovery.own(),
            discovery: Arc::clone(&self.discovery),
            links: self.parts.links.clone(),
            record: Arc::clone(&self.parts.departure.record),
            raft: self.parts.raft.clone(),
            membership: self.parts.departure.membership.clone(),
            leaving: Arc::clone(&self.parts.departure.leaving),
            timing: self.parts.timing.clone(),
            applied: Arc::clone(&self.parts.answered),
        }
    }

    fn snapshot_trigger(&self, config: &RaftConfig) -> SnapshotTrigger {
        let Parts { raft, links, registry, log, timing, .. } = self.parts.clone();
        SnapshotTrigger { raft, links, registry, log, timing, log_bytes: config.snapshots.log_bytes }
    }

    fn repair(&self) -> Repair {
        let Parts { raft, links, registry, .. } = self.parts.clone();
        Repair { raft, links, registry }
    }

    fn elections(&self) -> Elections {
        let Parts { raft, links, log, timing, .. } = self.parts.clone();
        Elections { raft, links, log, timing, voter: self.voter() }
    }

    fn bootstrapper(&self, config: &RaftConfig) -> Bootstrapper {
        Bootstrapper {
            former_peers: self.former_peers.clone(),
            discovery: Arc::clone(&self.discovery),
            voters_max: config.voters_max,
            links: self.parts.links.clone(),
            record: Arc::clone(&self.parts.departure.record),
            identity: self.endpoint.identity().clone(),
            raft: self.parts.raft.clone(),
        }
    }

    async fn close(self) {
        let shutdown = timeout(SHUTDOWN_MAX, self.parts.raft.shutdown()).await;
        if let Ok(Err(error)) = &shutdown {
            warn!(%error, "consensus did not stop cleanly");
        }
        self.parts.links.close();
        self.endpoint.close().await;
        if shutdown.is_err() {
            warn!("consensus does not stop, perhaps because the disk hangs");
            return;
        }
        let Some(storage) = Arc::into_inner(self.storage) else {
            warn!("the data directory is still in use");
            return;
        };
        if let Err(error) = storage.close().await {
            warn!(%error, "the data directory was not closed cleanly");
        }
    }
}

async fn open(config: &RaftConfig, events: EventHub) -> Result<(Option<Rejection>, Storage), RaftNodeError> {
    let former = admission::prepare(&config.data_dir).await?;
    Ok((former, Storage::open(&config.data_dir, events).await?))
}

/// Returns once a task has panicked: a node must not continue without one of its tasks.
async fn first_panic(tasks: &mut JoinSet<()>) {
    loop {
        match tasks.join_next().await {
            Some(Err(error)) if error.is_panic() => return,
            Some(_) => {}
            None => std::future::pending().await,
        }
    }
}

/// Looks for the cluster until the node is a member, and saves the cluster's id.
async fn become_member(
    bootstrapper: Bootstrapper,
    storage: Arc<Storage>,
    joined: watch::Sender<Option<ClusterId>>,
    fatal: watch::Sender<Option<String>>,
) {
    let ended = match bootstrapper.run().await {
        Ok(cluster_id) => {
            let text = cluster_id.to_string();
            let saved = threads::blocking(move || storage.save_cluster_id(&text)).await;
            match saved {
                Ok(Ok(())) => {
                    info!(%cluster_id, "this node is a member of the cluster");
                    joined.send_replace(Some(cluster_id));
                    return;
                }
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            }
        }
        Err(error) => error.to_string(),
    };
    debug!(reason = ended, "this node cannot become a member");
    fatal.send_replace(Some(ended));
}

async fn report_disk_failure(storage: Arc<Storage>, fatal: watch::Sender<Option<String>>) {
    fatal.send_replace(Some(storage.failed().await));
}

/// Reports a fatal error if Raft stops unexpectedly, for example after a disk failure.
async fn report_end(
    raft: RaftHandle,
    storage: Arc<Storage>,
    fatal: watch::Sender<Option<String>>,
    stopping: CancellationToken,
) {
    let mut metrics = raft.metrics();
    loop {
        let state = metrics.borrow_and_update().running_state.clone();
        if let Err(end) = state
            && !stopping.is_cancelled()
        {
            error!(%end, "consensus has stopped");
            fatal.send_replace(Some(storage.failure().unwrap_or_else(|| format!("consensus has stopped: {end}"))));
            return;
        }
        if metrics.changed().await.is_err() {
            // A panic in openraft closes the metrics channel without an error.
            if !stopping.is_cancelled() {
                error!("consensus has panicked");
                fatal.send_replace(Some("consensus has panicked".to_owned()));
            }
            return;
        }
    }
}
