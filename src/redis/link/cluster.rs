//! Connects to a Redis Cluster.

use std::collections::BTreeMap;

use futures_util::future::select_ok;
use redis::{ConnectionInfo, Value, cluster::NodeAddress, cluster_async::ClusterConnection};

use super::{
    access::{Access, announced_address},
    announced,
    failure::Failure,
    mode::is_cluster_node,
};
use crate::util::{gather::Gather, log_limit::log_limited, task::join_all};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Master,
    Replica,
}

type Members = BTreeMap<NodeAddress, Role>;

/// Connects through the configured URLs. Discovered addresses are only a fallback, since they may have been reassigned.
pub(in crate::redis) async fn connect(access: &Access) -> Result<ClusterConnection, Failure> {
    let by_urls = connect_by(access, access.endpoints.clone()).await;
    let found = access.found();
    if by_urls.is_ok() || found.is_empty() { by_urls } else { connect_by(access, found).await }
}

async fn connect_by(access: &Access, seeds: Vec<ConnectionInfo>) -> Result<ClusterConnection, Failure> {
    let requests: Vec<_> = seeds.iter().map(|seed| Box::pin(members(access, seed.clone()))).collect();
    let members = select_ok(requests).await?.0;
    check(access, &members).await?;
    let connect = async { access.cluster_client(seeds)?.get_async_connection().await };
    let connection = connect.await.map_err(|error| Failure::of_connecting(&error))?;
    access.set_cluster(members.keys());
    Ok(connection)
}

async fn members(access: &Access, seed: ConnectionInfo) -> Result<Members, Failure> {
    let mut connection = access.connect(seed.clone()).await?;
    match redis::cmd("CLUSTER").arg("SLOTS").query_async::<Vec<Vec<Value>>>(&mut connection).await {
        Ok(slots) => Ok(members_in(&slots, &seed)),
        Err(error) => {
            // If the node is a Sentinel, this fails with a clearer error than "unknown command".
            is_cluster_node(&mut connection).await?;
            Err(Failure::of_connecting(&error))
        }
    }
}

/// Tests the connection to each cluster node and logs failures, which the client library would ignore silently. Fails
/// if no node is usable. On the first connect, also fails if any master is misconfigured. A reconnect tolerates this,
/// to keep the other masters available.
async fn check(access: &Access, members: &Members) -> Result<(), Failure> {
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
fn members_in(slots: &[Vec<Value>], asked: &ConnectionInfo) -> Members {
    let nodes = slots.iter().flat_map(|range| range.iter().skip(2).enumerate());
    let members = nodes.filter_map(|(position, node)| {
        let (host, port) = match node.as_sequence()? {
            [Value::BulkString(host), Value::Int(port), ..] => (std::str::from_utf8(host).ok()?, port),
            [Value::Nil, Value::Int(port), ..] => ("", port),
            _ => return None,
        };
        let role = if position == 0 { Role::Master } else { Role::Replica };
        Some((announced_address(asked, host, u16::try_from(*port).ok()?)?, role))
    });
    members.gather()
}
