//! Sends each command to its node of a Redis Cluster. No command waits for another node, or for the map of slots.
//!
//! The cluster client of redis-rs does not suit: after each redirection it holds all commands until every node has
//! answered, and under load it causes such redirections itself, by sending `ASKING` apart from its command.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use futures_util::future::select_ok;
use parking_lot::Mutex;
use redis::{
    Cmd, ErrorKind, RedisError, RedisResult, ServerErrorKind, Value, cluster::NodeAddress, cluster_routing::Slot,
};
use tokio::{runtime::Handle, sync::Notify, time::sleep};

use super::{
    access::{Access, redirection},
    cluster::{self, NodeIds, Role, Topology},
    failure::Failure,
    node::{Node, not_sent},
    route::Route,
};
use crate::util::task::{spawn, try_join_all};

/// Minimum time between two reads of the cluster's topology.
const REFRESH_PAUSE: Duration = Duration::from_millis(500);
/// How many redirections one attempt follows.
const REDIRECTIONS_MAX: usize = 3;
/// A slot that refuses scripts gets one of them in this time, however many callers retry.
const PROBE_PAUSE: Duration = Duration::from_millis(25);
/// How long a refusal counts if no further one follows.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(2);
/// A slot is stalled once it has been unavailable for this long. A small slot moves faster.
const STALLED_AFTER: Duration = Duration::from_millis(200);

pub(in crate::redis) struct Router {
    access: Arc<Access>,
    runtime: Handle,
    table: Mutex<Table>,
    /// Asks for a refresh of `table`.
    outdated: Arc<Notify>,
}

#[derive(Default)]
struct Table {
    nodes: BTreeMap<NodeAddress, (Arc<Node>, Role)>,
    masters: HashMap<Slot, Arc<Node>>,
    refusals: HashMap<Slot, Refusals>,
    node_ids: NodeIds,
    /// The slots that an address has denied to serve since the last refresh.
    denials: HashSet<(Slot, NodeAddress)>,
}

/// The times at which a slot has refused scripts, as it does during its move.
struct Refusals {
    first: Instant,
    last: Instant,
    probed_at: Instant,
}

impl Refusals {
    fn are_recent(&self) -> bool {
        self.last.elapsed() < REFUSAL_LIFETIME
    }
}

impl Router {
    /// Reads the cluster's topology. The current runtime will drive the connections.
    pub(super) async fn connect(access: &Arc<Access>) -> Result<Arc<Self>, Failure> {
        let topology = cluster::discover(access).await?;
        cluster::check(access, &topology).await?;
        let (table, outdated) = Default::default();
        let router = Arc::new(Self { access: Arc::clone(access), runtime: Handle::current(), table, outdated });
        router.adopt(&topology);
        spawn(keep_refreshed(Arc::downgrade(&router), Arc::clone(&router.outdated)));
        Ok(router)
    }

    /// Sends a command without retrying it. A command for several nodes gives an array of their replies.
    pub(super) async fn send(&self, command: &Cmd) -> RedisResult<Value> {
        match Route::of(command) {
            Route::Script(slot) => self.send_script(slot, command).await,
            Route::Key(slot) => self.send_to_slot(slot, command, true).await,
            route => Box::pin(self.send_to_many(route, command)).await,
        }
    }

    /// Whether the slot of `key` has been moving, or without a working master, for some time.
    pub(super) fn is_stalled(&self, key: &str) -> bool {
        let slot = Slot::for_key(key);
        let table = self.table.lock();
        let refused = table.refusals.get(&slot).filter(|refusals| refusals.are_recent()).map(|refusals| refusals.first);
        table.masters.get(&slot).is_none_or(|master| {
            let signs = [master.down_since(), master.paused_since(), refused];
            signs.into_iter().flatten().any(|since| since.elapsed() >= STALLED_AFTER)
        })
    }

    pub(super) fn is_paused(&self, key: &str) -> bool {
        self.table.lock().masters.get(&Slot::for_key(key)).is_some_and(|master| master.paused_since().is_some())
    }

    pub(super) fn has_paused_master(&self) -> bool {
        self.table.lock().masters.values().any(|master| master.paused_since().is_some())
    }

    pub(super) fn master(&self, slot: Slot) -> RedisResult<Arc<Node>> {
        self.table.lock().masters.get(&slot).cloned().ok_or_else(|| {
            self.outdated.notify_one();
            not_sent(&format!("{slot:?} has no master"))
        })
    }

    pub(super) fn masters(&self) -> Vec<Arc<Node>> {
        let table = self.table.lock();
        table.nodes.values().filter(|(_, role)| *role == Role::Master).map(|(node, _)| Arc::clone(node)).collect()
    }

    async fn send_script(&self, slot: Slot, command: &Cmd) -> RedisResult<Value> {
        self.table.lock().admit_script(slot)?;
        let reply = self.send_to_slot(slot, command, false).await;
        self.table.lock().note_script(slot, reply.as_ref().is_err_and(is_refusal));
        reply
    }

    async fn send_to_slot(&self, slot: Slot, command: &Cmd, follows_ask: bool) -> RedisResult<Value> {
        let mut node = self.master(slot)?;
        let mut reply = self.send_to_node(&node, command, false).await;
        for _ in 0..REDIRECTIONS_MAX {
            let Err(error) = &reply else { break };
            if is_misrouted(error) {
                self.table.lock().denials.insert((slot, node.address.clone()));
            }
            let asking = error.kind() == ErrorKind::Server(ServerErrorKind::Ask);
            let target = redirection(&self.access.endpoint_at(&node.address), error);
            let Some(target) = target.filter(|_| follows_ask || !asking) else { break };
            node = self.node(&target);
            if !asking {
                self.table.lock().masters.insert(slot, Arc::clone(&node));
            }
            reply = self.send_to_node(&node, command, asking).await;
        }
        reply
    }

    async fn send_to_many(&self, route: Route, command: &Cmd) -> RedisResult<Value> {
        let mut nodes: Vec<_> = self.table.lock().nodes.values().cloned().collect();
        nodes.retain(|(_, role)| *role == Role::Master || route == Route::AllNodes);
        let replies: Vec<_> = nodes.iter().map(|(node, _)| Box::pin(self.send_to_node(node, command, false))).collect();
        if route == Route::AnyMaster && !replies.is_empty() {
            return Ok(select_ok(replies).await?.0);
        }
        try_join_all(replies).await.map(Value::Array)
    }

    async fn send_to_node(&self, node: &Node, command: &Cmd, asking: bool) -> RedisResult<Value> {
        let reply = node.send(command, asking).await;
        if reply.as_ref().is_err_and(|error| is_misrouted(error) || node.down_since().is_some()) {
            self.access.note_trouble();
            self.outdated.notify_one();
        }
        reply
    }

    /// Returns the node at `address`, adding it if it is new.
    fn node(&self, address: &NodeAddress) -> Arc<Node> {
        let new = || Arc::new(Node::new(address.clone(), Arc::clone(&self.access), self.runtime.clone()));
        Arc::clone(&self.table.lock().nodes.entry(address.clone()).or_insert_with(|| (new(), Role::Master)).0)
    }

    /// Replaces the map of slots. Nodes that remain keep their connections, unless they contradict it.
    fn adopt(&self, topology: &Topology) {
        let mut nodes = BTreeMap::new();
        let mut masters = HashMap::new();
        for (address, role) in &topology.members {
            nodes.insert(address.clone(), (self.node(address), *role));
        }
        for (slots, address) in &topology.ranges {
            let master = self.node(address);
            masters.extend(slots.clone().filter_map(Slot::new).map(|slot| (slot, Arc::clone(&master))));
        }
        self.access.set_cluster(topology.addresses());
        let mut table = self.table.lock();
        if table.masters.iter().any(|(slot, old)| masters.get(slot).is_none_or(|new| new.address != old.address)) {
            self.access.note_trouble();
        }
        for (slot, address) in table.denials.drain() {
            // The address has passed to the slot's master, but the connection still leads to its former node.
            if let Some(master) = masters.get(&slot).filter(|master| master.address == address) {
                master.disconnect();
            }
        }
        table.nodes = nodes;
        table.masters = masters;
        table.node_ids.clone_from(&topology.node_ids);
        table.refusals.retain(|_, refusals| refusals.are_recent());
    }
}

impl Table {
    fn admit_script(&mut self, slot: Slot) -> RedisResult<()> {
        let Some(refusals) = self.refusals.get_mut(&slot).filter(|refusals| refusals.are_recent()) else {
            return Ok(());
        };
        if refusals.probed_at.elapsed() < PROBE_PAUSE {
            return Err(not_sent(&format!("{slot:?} is moving, loading or down")));
        }
        refusals.probed_at = Instant::now();
        Ok(())
    }

    fn note_script(&mut self, slot: Slot, is_refused: bool) {
        let before = self.refusals.remove(&slot).filter(Refusals::are_recent);
        if is_refused {
            let now = Instant::now();
            let first = before.map_or(now, |before| before.first);
            self.refusals.insert(slot, Refusals { first, last: now, probed_at: now });
        }
    }
}

fn is_misrouted(error: &RedisError) -> bool {
    matches!(error.code(), Some("MOVED" | "CLUSTERDOWN" | "READONLY"))
}

fn is_refusal(error: &RedisError) -> bool {
    matches!(error.code(), Some("ASK" | "TRYAGAIN" | "CLUSTERDOWN" | "LOADING" | "BUSY"))
}

/// Reads the topology again whenever a command has found it outdated.
async fn keep_refreshed(router: Weak<Router>, outdated: Arc<Notify>) {
    loop {
        outdated.notified().await;
        let Some(router) = router.upgrade() else { return };
        let refresh = async {
            let known = router.table.lock().node_ids.clone();
            let topology = cluster::rediscover(&router.access, &known).await?;
            router.adopt(&topology);
            cluster::check(&router.access, &topology).await?;
            // The check may have found the host name of a new node.
            router.access.set_cluster(topology.addresses());
            Ok::<(), Failure>(())
        };
        if let Err(failure) = refresh.await {
            tracing::debug!(problem = failure.problem(), "cannot read the slots of the Redis Cluster");
        }
        sleep(REFRESH_PAUSE).await;
    }
}
