//! The Raft backend's adapter: the registry in a Raft cluster that the game servers form themselves.
//!
//! Each adapter runs one node of the cluster. Connecting starts the node and waits until it is a member; disconnecting
//! stops it cleanly. Any adapter accepts any call, whether or not its node is the leader.

use std::{collections::BTreeMap, io, path::Path, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use metrics::{counter, histogram};
use parking_lot::RwLock;
use tokio::{
    sync::{Mutex, mpsc, watch},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    calls::{CallTimeouts, RaftCalls, leases::Renewal, wall_clocks},
    config::RaftConfig,
    member::{NodeThread, RaftNode, parts::RaftNodeError, status::RaftStatus},
    quota::meter::SpaceMeter,
    recovery,
    timing::FixedTimeouts,
};
use crate::{
    adapter::{
        AdapterError, AdapterResult, BackendMember, BackendNode, ClockRequest, Consistency, DeathReport, EventHub,
        Lease, Recipients, RegistryBackend, SnapshotTerms, SnapshotTransform, StoreStatus,
    },
    bounds::CALL_MAX,
    clock::Clock,
    health::HealthProblem,
    model::{DistributedEvent, NodeId, RoomId, ServerEpoch, ServerId},
    registry::{Format, Operation, Registry, Rejection, Reply},
    util::boxed::boxed,
};

/// How long startup waits for the cluster to upgrade its data format. Members of the last release block the upgrade.
const FORMAT_WAIT: Duration = Duration::from_secs(1);
/// Time between two warnings while the data directory is being opened.
const OPENING_WARNING_EVERY: Duration = Duration::from_secs(5);

/// Options of a [`RaftAdapter`]. `snapshot_ttl` and `call_max` may be `Duration::MAX`.
#[derive(Debug, Clone)]
pub struct RaftOptions {
    /// The settings of the node.
    pub node: RaftConfig,
    /// How long a parked room is kept, if it is one that ends when it is empty. Zero, the default, means for ever.
    pub snapshot_ttl: Duration,
    /// Encrypts or compresses snapshots; `None` by default. Set the same one on all servers.
    pub snapshot_transform: Option<Arc<dyn SnapshotTransform>>,
    /// The longest wait for the outcome of a call, retries included; 5 s by default, 1 ms at least.
    pub call_max: Duration,
    /// The source of time.
    pub clock: Clock,
}

impl RaftOptions {
    /// Creates default options for the given node configuration.
    pub fn new(node: RaftConfig) -> Self {
        let snapshot_ttl = SnapshotTerms::default().ttl;
        Self { node, snapshot_ttl, snapshot_transform: None, call_max: Duration::from_secs(5), clock: Clock::system() }
    }
}

/// An adapter that runs one node of a Raft cluster.
///
/// ```no_run
/// # use std::{path::Path, sync::Arc};
/// # use roomraft::prelude::*;
/// # async fn run() -> Result<(), Box<dyn std::error::Error>> {
/// let security = ClusterSecurity::Secret(ClusterSecret::read(Path::new("secret"))?);
/// let mut config = RaftConfig::new("s1".parse()?, "data/s1".into(), security);
/// config.listen = "10.0.0.1:7400".parse()?;
/// config.peers = ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"].map(String::from).into();
/// let adapter = Arc::new(RaftAdapter::new(RaftOptions::new(config)));
/// let manager = DistributedRoomManager::new(adapter.clone(), ManagerOptions::new("s1", "s1.example.com", 3000)?);
/// manager.start().await?; // a new cluster forms once all three have started
///
/// let stopped = manager.stop(true).await;
/// adapter.disconnect().await?;
/// stopped?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct RaftAdapter {
    options: RaftOptions,
    fixed: FixedTimeouts,
    format_max: Format,
    store_quota: Option<u64>,
    hub: EventHub,
    calls: RwLock<Option<RaftCalls>>,
    /// The running node; `None` before it starts and after it stops.
    node: watch::Sender<Option<RaftNode>>,
    /// Held while the node is started or stopped.
    changing: Mutex<()>,
    /// Cancels a startup that is still searching for the cluster, since the search has no timeout.
    starting: RwLock<Option<CancellationToken>>,
    /// The thread of a node that has not opened its data directory yet.
    opening: RwLock<Option<NodeThread>>,
    /// The thread of the last node that was told to stop. A dropped call leaves both threads to the next one.
    stopping: RwLock<Option<NodeThread>>,
}

impl RaftAdapter {
    /// Creates an adapter without connecting it.
    pub fn new(options: RaftOptions) -> Self {
        let options =
            RaftOptions { clock: options.clock.checked(), call_max: CALL_MAX.cap(options.call_max), ..options };
        let calls = RwLock::new(None);
        let starting = RwLock::new(None);
        let node = watch::Sender::new(None);
        let changing = Mutex::new(());
        let fixed = FixedTimeouts::default();
        let format_max = Format::NEWEST;
        Self {
            options,
            fixed,
            format_max,
            store_quota: None,
            hub: EventHub::unconnected(),
            calls,
            node,
            changing,
            starting,
            opening: RwLock::default(),
            stopping: RwLock::default(),
        }
    }

    /// Keeps this node from raising the cluster's data format above `format_max`. Set on every node, it allows a rollback
    /// to the last release even after all nodes were updated. It never lowers the format. `connect` refuses a format
    /// below that of the last release.
    #[must_use]
    pub fn with_format_max(self, format_max: Format) -> Self {
        Self { format_max, ..self }
    }

    /// States the [store's quota](crate::guide::sizing#the-stores-quota) in bytes. The highest value of any member applies to the cluster. By
    /// default, or with 0, this node states none, and the quota is derived from the disks.
    #[must_use]
    pub fn with_store_quota(self, bytes: u64) -> Self {
        Self { store_quota: (bytes > 0).then_some(bytes), ..self }
    }

    /// Marks timeouts as explicitly configured. They do not adapt to network latency, even if they equal the defaults.
    #[cfg(feature = "cli")]
    pub(crate) fn with_fixed_timeouts(self, fixed: FixedTimeouts) -> Self {
        Self { fixed, ..self }
    }

    /// Returns a warning if any configured timeouts are too short for the network's latency.
    #[cfg(feature = "gateway")]
    pub(crate) fn timing_warning(&self) -> Option<String> {
        self.running()?.timing().warning()
    }

    /// Says what this node waits for while it cannot register.
    #[cfg(feature = "gateway")]
    pub(crate) fn awaited(&self) -> String {
        if self.status().is_some_and(|status| status.awaits_only_the_leader()) {
            let address = self.options.node.own_address();
            format!(
                "the leader: a majority runs, so check that the others reach this node at {address} \
                 (--advertise)"
            )
        } else {
            "a majority of the cluster's members".to_owned()
        }
    }

    /// Says what this node waits for while it opens its data directory.
    pub(crate) fn opening_problem(&self) -> Option<String> {
        let path = self.options.node.data_dir.display();
        let problem = || format!("this node is still opening {path}: unless the store is large, check its disk");
        self.opening.read().is_some().then(problem)
    }

    /// Returns this node's view of the cluster; `None` unless the adapter is connected or connecting.
    pub fn status(&self) -> Option<RaftStatus> {
        self.running().map(|node| node.status())
    }

    /// Removes this node from its cluster permanently, even if it is the leader. Its data directory cannot be used
    /// afterwards; disconnect the adapter.
    ///
    /// # Errors
    /// A human-readable reason why the node is still a member. If no quorum answers within ten seconds, the outcome is
    /// unknown: try again.
    pub async fn leave(&self) -> Result<(), String> {
        let node = self.running().ok_or("this node has not started yet: try again shortly")?;
        node.leave().await
    }

    /// Removes a member that is gone, by its server id or node id. Returns whether it was a member. Its rooms fail over
    /// when its lease ends, as after any crash. If it returns with its data directory, it joins again.
    ///
    /// # Errors
    /// A human-readable reason: there is no quorum, or the member answers this node or the leader. If the quorum is lost
    /// during the call, the outcome is unknown: try again.
    pub async fn remove_member(&self, name: &str) -> Result<bool, String> {
        let node = self.running().ok_or("this node has not started yet: try again shortly")?;
        // This also brings the node's list of members up to date.
        if let Err(error) = self.catch_up().await {
            let advice = node.status().majority_advice().unwrap_or_else(|| error.to_string());
            return Err(format!("a removal needs a majority of the voters: {advice}"));
        }
        node.remove_member(name).await
    }

    /// Streams a consistent backup of the registry and all room snapshots. It includes every write that was
    /// acknowledged before the call. The backup arrives in chunks, and is complete if no chunk is an error.
    /// `roomraft restore` creates a new cluster from it. Replace a stored backup only by one of the same
    /// [`cluster_id`](super::RaftStatus::cluster_id): nodes that have lost their disks are a new, empty cluster.
    ///
    /// # Errors
    /// `Unavailable` without a quorum; `Damaged` if no node has an intact copy of a room.
    pub async fn backup(&self) -> AdapterResult<mpsc::Receiver<io::Result<Bytes>>> {
        self.stream_backup(false).await
    }

    /// With `skips_damaged`, goes on if no reachable node has an intact copy of a room, and writes only its name.
    pub(crate) async fn stream_backup(&self, skips_damaged: bool) -> AdapterResult<mpsc::Receiver<io::Result<Bytes>>> {
        let calls = self.calls()?;
        calls.catch_up().await?;
        if !skips_damaged && let Err(error) = calls.registry().require_intact().await {
            return Err(AdapterError::Damaged(format!("{error}; `roomraft backup --partial` writes the other rooms")));
        }
        let cluster_id = self.status().and_then(|status| status.cluster_id);
        let cluster_id =
            cluster_id.ok_or_else(|| AdapterError::Unavailable("this node has no cluster yet".to_owned()))?;
        Ok(recovery::stream(calls.registry(), cluster_id, skips_damaged, |stamp_ms| calls.wall_ms_of(stamp_ms)))
    }

    /// Waits for a fatal error of the node, such as a disk that fails or hangs, and returns the reason. The process
    /// should then exit. Stays pending while the node works or the adapter is not connected.
    pub async fn failed(&self) -> String {
        let mut node = self.node.subscribe();
        let running = node.wait_for(Option::is_some).await.ok().and_then(|node| node.clone());
        match running {
            Some(node) => node.fatal().await,
            None => std::future::pending().await,
        }
    }

    /// Keeps `disconnect` from waiting for a data directory that a dropped `connect` is still loading.
    #[cfg(feature = "cli")]
    pub(crate) fn abandon_opening(&self) {
        *self.opening.write() = None;
    }

    pub(crate) fn running(&self) -> Option<RaftNode> {
        self.node.borrow().clone()
    }

    fn calls(&self) -> AdapterResult<RaftCalls> {
        self.calls.read().clone().ok_or(AdapterError::Disconnected)
    }

    fn begin_stop(&self) {
        if let Some(node) = self.node.send_replace(None) {
            *self.stopping.write() = Some(node.begin_stop());
        }
    }

    async fn stopped(&self) -> AdapterResult<()> {
        for slot in [&self.opening, &self.stopping] {
            let Some(thread) = slot.read().clone() else { continue };
            let has_ended = thread.ended().await;
            *slot.write() = None;
            if !has_ended {
                return Err(AdapterError::Startup("consensus did not stop, and was given up".to_owned()));
            }
        }
        Ok(())
    }

    /// Starts the node. If its data directory turns out to be outdated, restarts the node as a new member.
    async fn start(&self, cancel: &CancellationToken) -> AdapterResult<RaftCalls> {
        let started = self.start_once(cancel).await;
        let is_outdated = self.running().and_then(|node| node.gate().rejection()).is_some_and(|cause| !cause.is_copy());
        if started.is_ok() || !is_outdated || cancel.is_cancelled() {
            return started;
        }
        self.node.send_replace(None);
        self.start_once(cancel).await
    }

    /// Opens the data directory, however long its disk takes.
    async fn open_node(&self, config: RaftConfig) -> AdapterResult<RaftNode> {
        let on_thread = |thread| *self.opening.write() = Some(thread);
        let mut opened = pin!(RaftNode::start_with(config, self.fixed, self.hub.clone(), on_thread));
        loop {
            if let Ok(node) = timeout(OPENING_WARNING_EVERY, &mut opened).await {
                *self.opening.write() = None;
                return node.map_err(|error| start_error(&error));
            }
            if let Some(problem) = self.opening_problem() {
                tracing::warn!("{problem}");
            }
        }
    }

    async fn start_once(&self, cancel: &CancellationToken) -> AdapterResult<RaftCalls> {
        let RaftOptions { node: config, call_max, clock, .. } = self.options.clone();
        let times = CallTimeouts { answer_max: config.timing.request, call_max };
        let node = self.open_node(config).await?;
        self.node.send_replace(Some(node.clone()));
        let meter = Arc::new(SpaceMeter::new(&self.options.node, self.store_quota, node.registry().clone()).await);
        let calls = RaftCalls::start(node.clone(), self.hub.clone(), clock, times, self.format_max, meter).await;
        let joined = cancel.run_until_cancelled(node.joined()).await;
        let Some(joined) = joined else {
            drop(calls);
            node.stop().await;
            return Err(AdapterError::Disconnected);
        };
        let ready = match (calls, joined) {
            (_, Err(reason)) => Err(AdapterError::Startup(format!("this node cannot join its cluster: {reason}"))),
            (Err(error), Ok(_)) => Err(error),
            (Ok(calls), Ok(_)) => match cancel.run_until_cancelled(settle(&calls, self.format_max)).await {
                Some(Err(error)) => Err(error),
                _ => Ok(calls),
            },
        };
        if ready.is_err() {
            node.stop().await;
        }
        ready
    }

    /// Boxed here, and not in the generic `look`, for the reason that [`boxed`] gives.
    fn catch_up(&self) -> BoxFuture<'_, AdapterResult<()>> {
        Box::pin(async { self.calls()?.catch_up().await })
    }
}

/// Waits for a leader, and briefly for the cluster to reach `format`. Fails if the node has a fatal error.
async fn settle(calls: &RaftCalls, format: Format) -> AdapterResult<()> {
    let settled = async {
        calls.wait_for_leader().await;
        calls.wait_for_format(format, FORMAT_WAIT).await;
    };
    tokio::select! {
        biased;
        reason = calls.node().fatal() => Err(broken(&reason)),
        () = settled => Ok(()),
    }
}

/// The error for a node that has stopped after a fatal error.
fn broken(reason: &str) -> AdapterError {
    AdapterError::Startup(format!("this node cannot go on: {reason}"))
}

/// Stops the node if startup fails or is cancelled.
struct StartGuard<'a> {
    adapter: &'a RaftAdapter,
}

impl Drop for StartGuard<'_> {
    fn drop(&mut self) {
        if !self.adapter.is_open() {
            self.adapter.begin_stop();
        }
    }
}

fn lease_of(length: Duration) -> Lease {
    Lease { length, renewal: length / 6 }
}

fn start_error(error: &RaftNodeError) -> AdapterError {
    match error {
        RaftNodeError::Config(error) => Rejection::Invalid(error.to_string()).into(),
        other => AdapterError::Startup(format!("this node cannot start: {other}")),
    }
}

impl RegistryBackend for RaftAdapter {
    fn backend_name(&self) -> &'static str {
        "raft"
    }

    fn roomraft_node(&self) -> Option<&dyn BackendNode> {
        Some(self)
    }

    fn lease_terms(&self) -> Lease {
        lease_of(self.running().map_or(self.options.node.lease, |node| node.timing().current().lease))
    }

    fn snapshot_terms(&self) -> SnapshotTerms {
        SnapshotTerms { bytes_max: self.options.node.snapshots.room_bytes_max, ttl: self.options.snapshot_ttl }
    }

    fn snapshot_transform(&self) -> Option<&dyn SnapshotTransform> {
        self.options.snapshot_transform.as_deref()
    }

    fn clock(&self) -> &Clock {
        &self.options.clock
    }

    fn now_ms(&self, applied_ms: u64) -> u64 {
        self.calls().map_or(applied_ms, |calls| calls.now_ms(applied_ms))
    }

    fn wall_ms_of(&self, stamp_ms: u64) -> u64 {
        self.calls().map_or(stamp_ms, |calls| calls.wall_ms_of(stamp_ms))
    }

    fn node_id(&self) -> NodeId {
        self.running().map_or(NodeId(0), |node| NodeId(node.proposer().node))
    }

    fn round_trips_known(&self) -> BTreeMap<String, Duration> {
        self.running().map_or_default(|node| node.round_trips())
    }

    fn is_open(&self) -> bool {
        self.calls.read().is_some()
    }

    fn look<'s: 'f, 'f, T, F>(&'f self, consistency: Consistency, read: F) -> BoxFuture<'f, AdapterResult<T>>
    where
        T: Send + 'f,
        F: FnOnce(&Registry) -> T + Send + 'f,
    {
        let registry = self.calls().map(|calls| calls.registry().clone());
        let catching_up = (consistency == Consistency::Linearizable).then(|| self.catch_up());
        Box::pin(async move {
            if let Some(catching_up) = catching_up {
                catching_up.await?;
            }
            Ok(registry?.read(read))
        })
    }

    fn hub(&self) -> &EventHub {
        &self.hub
    }

    boxed!(
        RaftAdapter,
        async fn open(&self) -> AdapterResult<()> {
            CALL_MAX.check(self.options.call_max).map_err(AdapterError::Startup)?;
            if self.format_max < Format::OLDEST_IN_USE {
                let oldest = Format::OLDEST_IN_USE;
                return Err(AdapterError::Startup(format!("give `with_format_max` at least `Format::{oldest:?}`")));
            }
            let _changing = self.changing.lock().await;
            if self.is_open() {
                let failure = self.running().and_then(|node| node.fatal().now_or_never());
                return failure.map_or(Ok(()), |reason| Err(broken(&reason)));
            }
            self.stopped().await?;
            self.hub.reopen();
            let cancel = CancellationToken::new();
            *self.starting.write() = Some(cancel.clone());
            let _guard = StartGuard { adapter: self };
            let calls = self.start(&cancel).await;
            *self.starting.write() = None;
            *self.calls.write() = Some(calls?);
            self.hub.connected();
            Ok(())
        },
        async fn close(&self) -> AdapterResult<()> {
            if let Some(starting) = &*self.starting.read() {
                starting.cancel();
            }
            let _changing = self.changing.lock().await;
            let calls = self.calls.write().take();
            if calls.is_some() {
                self.begin_stop();
                self.hub.close();
            }
            drop(calls);
            self.stopped().await
        },
        async fn propose(&self, operation: Operation) -> AdapterResult<Reply> {
            let began = Instant::now();
            let calls = self.calls()?;
            let outcome = calls.propose(operation).await;
            if let Ok(reply) = &outcome
                && let Err(cause) = calls.node().gate().check_reply(reply)
            {
                let reason = timeout(self.options.call_max, calls.node().fatal()).await;
                return Err(broken(&reason.unwrap_or_else(|_| cause.to_string())));
            }
            if matches!(outcome, Ok(Reply::Rejected(Rejection::StoreFull))) {
                counter!("roomraft_store_refusals_total").increment(1);
            } else if outcome.is_ok() {
                histogram!("roomraft_commit_seconds").record(began.elapsed());
            }
            outcome
        },
        async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
            match self.calls()?.heartbeat(server).await? {
                Renewal::Granted(length) => Ok(lease_of(length)),
                Renewal::Over(Reply::Fenced { present }) => Err(AdapterError::Fenced { present }),
                Renewal::Over(Reply::Rejected(rejection)) => Err(rejection.into()),
                Renewal::Over(other) => {
                    Err(AdapterError::Unavailable(format!("the leader answered a heartbeat by {other:?}")))
                }
            }
        },
        async fn last_heartbeats(&self, consistency: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>> {
            let calls = self.calls()?;
            match consistency {
                Consistency::Linearizable => calls.last_heartbeats().await,
                Consistency::Local => Ok(BTreeMap::new()),
            }
        },
        async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
            self.calls()?.snapshot_bytes(room_id).await
        },
        async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()> {
            self.calls()?.broadcast(event)
        },
        async fn deliver(&self, node: NodeId, event: DistributedEvent) -> AdapterResult<()> {
            self.calls()?.deliver(node, event)
        }
    );
}

impl BackendNode for RaftAdapter {
    fn data_dir(&self) -> Option<&Path> {
        Some(&self.options.node.data_dir)
    }

    fn store_status(&self) -> Option<StoreStatus> {
        self.calls().ok().map(|calls| calls.store_status())
    }

    fn problems(&self) -> Vec<HealthProblem> {
        self.running().map_or_default(|node| node.problems())
    }

    fn members(&self) -> Vec<BackendMember> {
        self.running().map_or_default(|node| node.backend_members())
    }

    fn has_majority_stopped(&self) -> bool {
        self.running().is_some_and(|node| node.has_majority_stopped())
    }

    fn batch_delay(&self) -> Option<Duration> {
        self.running()?.learners().delay()
    }

    fn longest_round_trip(&self) -> Option<Duration> {
        self.running()?.measured_round_trips().into_values().max()
    }

    fn read_other_clocks(&self) -> Vec<ClockRequest<'_>> {
        self.running().as_ref().map_or_default(wall_clocks::ask_voters)
    }

    fn deliver_conditionally(&self, message: &mut DistributedEvent) -> Option<BoxFuture<'static, AdapterResult<bool>>> {
        self.calls().ok()?.deliver_conditionally(message)
    }

    fn recipients(&self) -> Option<&Recipients> {
        Some(self.hub.recipients())
    }

    boxed!(
        RaftAdapter,
        async fn report_death(&self, report: DeathReport) -> AdapterResult<()> {
            self.calls()?.report_death(report.server).await
        }
    );
}
