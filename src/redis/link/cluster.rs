//! Discovers the nodes and slots of a Redis Cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use futures_util::future::select_ok;
use redis::{ConnectionInfo, Value, aio::MultiplexedConnection, cluster::NodeAddress};

use super::{
    access::{Access, announced_address},
    announced,
    failure::{Failure, FailureKind},
    mode::is_cluster_node,
};
use crate::util::{log_limit::log_limited, task::join_all};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Master,
    Replica,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topology {
    pub(super) members: BTreeMap<NodeAddress, Role>,
    /// Ranges of slots, each with its master.
    pub(super) ranges: Vec<(RangeInclusive<u16>, NodeAddress)>,
    pub(super) node_ids: NodeIds,
}

/// The ids of a cluster's nodes. Unlike their addresses, they never pass to another cluster.
pub(super) type NodeIds = BTreeSet<String>;

impl Topology {
    /// The addresses of all nodes, masters first.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &NodeAddress> {
        let with = |wanted| self.members.iter().filter(move |(_, role)| **role == wanted).map(|(address, _)| address);
        with(Role::Master).chain(with(Role::Replica))
    }
}

/// Reads the topology at the first connect. Even an outdated reply helps, since it lists the other nodes.
pub(super) async fn discover(access: &Access) -> Result<Topology, Failure> {
    ask_any(&access.endpoints, |seed| async move { Ok(ask(access, seed).await?.0) }).await
}

/// Reads the topology of the cluster with the nodes `known`, from the URLs or else from the discovered addresses.
///
/// Any address may have passed to another cluster. Only if the known cluster answers nowhere does it count as replaced by
/// the one behind the URLs.
pub(super) async fn rediscover(access: &Access, known: &NodeIds) -> Result<Topology, Failure> {
    let has_answered = &AtomicBool::new(false);
    let replacement = &OnceLock::new();
    let ask_known = |seed, is_url: bool| async move {
        let (topology, mut connection) = ask(access, seed).await?;
        let is_known = known.is_empty() || !known.is_disjoint(&topology.node_ids);
        has_answered.fetch_or(is_known, Ordering::Relaxed);
        reject_if_cut_off(access, &mut connection).await?;
        if is_known {
            return Ok(topology);
        }
        if is_url {
            log_limited!(warn, "a Redis URL leads to another cluster now: it is used only if the present one is gone");
            replacement.get_or_init(|| topology);
        }
        Err(Failure::new(FailureKind::Temporary, "an address belongs to another Redis Cluster now".to_owned()))
    };
    let mut outcome = ask_any(&access.endpoints, |seed| ask_known(seed, true)).await;
    let found = access.found();
    if outcome.is_err() && !found.is_empty() {
        outcome = ask_any(&found, |seed| ask_known(seed, false)).await;
    }
    outcome
        .or_else(|failure| replacement.get().filter(|_| !has_answered.load(Ordering::Relaxed)).cloned().ok_or(failure))
}

async fn ask_any<F>(seeds: &[ConnectionInfo], ask: impl Fn(ConnectionInfo) -> F) -> Result<Topology, Failure>
where
    F: Future<Output = Result<Topology, Failure>>,
{
    let requests: Vec<_> = seeds.iter().map(|seed| Box::pin(ask(seed.clone()))).collect();
    Ok(select_ok(requests).await?.0)
}

async fn ask(access: &Access, seed: ConnectionInfo) -> Result<(Topology, MultiplexedConnection), Failure> {
    let mut connection = access.connect(seed.clone()).await?;
    match redis::cmd("CLUSTER").arg("SLOTS").query_async::<Vec<Vec<Value>>>(&mut connection).await {
        // A node that was removed from the cluster knows no slots.
        Ok(slots) if slots.is_empty() => {
            Err(Failure::new(FailureKind::Temporary, "the Redis Cluster has no slots assigned".to_owned()))
        }
        Ok(slots) => Ok((topology_in(&slots, &seed), connection)),
        Err(error) => {
            // If the node is a Sentinel, this fails with a clearer error than "unknown command".
            is_cluster_node(&mut connection).await?;
            Err(Failure::of_connecting(&error))
        }
    }
}

/// Fails if a node considers the cluster down. It may be cut off from the other nodes, and have missed a failover.
async fn reject_if_cut_off(access: &Access, connection: &mut MultiplexedConnection) -> Result<(), Failure> {
    // The documented ACL lacks `CLUSTER INFO`, and `cluster-allow-reads-when-down` would let a read pass.
    match redis::cmd("DEL").arg(&access.dummy_key).exec_async(connection).await {
        Err(error) if error.is_timeout() || error.to_string().contains("The cluster is down") => {
            Err(Failure::of_connecting(&error))
        }
        _ => Ok(()),
    }
}

/// Tests the connection to each new node and logs failures. Fails if no node is usable. On the first connect, also fails
/// if any master is misconfigured.
pub(super) async fn check(access: &Access, Topology { members, .. }: &Topology) -> Result<(), Failure> {
    let outcomes = join_all(members.keys().map(|address| announced::check(access, address))).await;
    let none_is_usable = outcomes.iter().all(Result::is_err);
    for (outcome, role) in outcomes.into_iter().zip(members.values()) {
        let Err(failure) = outcome else { continue };
        if none_is_usable || (failure.is_denied() && *role == Role::Master && !access.is_cluster()) {
            return Err(failure);
        }
        log_limited!(warn, problem = failure.problem(), "a node of the Redis Cluster cannot be used");
    }
    Ok(())
}

/// Parses a `CLUSTER SLOTS` reply. `asked` is the node that sent it. Skips nodes with an unknown host.
fn topology_in(slots: &[Vec<Value>], asked: &ConnectionInfo) -> Topology {
    let mut topology = Topology::default();
    for range in slots {
        let [Value::Int(first), Value::Int(last), master, replicas @ ..] = &range[..] else { continue };
        let Ok(first) = u16::try_from(*first) else { continue };
        let Ok(last) = u16::try_from(*last) else { continue };
        topology.node_ids.extend(replicas.iter().chain([master]).filter_map(id_in));
        topology.members.extend(replicas.iter().filter_map(|node| Some((address_in(node, asked)?, Role::Replica))));
        if let Some(master) = address_in(master, asked) {
            topology.members.insert(master.clone(), Role::Master);
            topology.ranges.push((first..=last, master));
        }
    }
    topology
}

fn id_in(node: &Value) -> Option<String> {
    redis::from_redis_value_ref(node.as_sequence()?.get(2)?).ok()
}

fn address_in(node: &Value, asked: &ConnectionInfo) -> Option<NodeAddress> {
    let (host, port) = match node.as_sequence()? {
        [Value::BulkString(host), Value::Int(port), ..] => (std::str::from_utf8(host).ok()?, port),
        [Value::Nil, Value::Int(port), ..] => ("", port),
        _ => return None,
    };
    announced_address(asked, host, u16::try_from(*port).ok()?)
}
