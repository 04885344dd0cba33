//! Checks the addresses that a Redis Cluster or a Sentinel announces.
//!
//! Redis announces IP addresses by default, but certificates usually contain only host names. On a mismatch, the
//! adapter connects through a configured host name that resolves to the address. The certificate is always verified.

use std::net::IpAddr;

use redis::cluster::NodeAddress;
use tokio::{net::lookup_host, time::timeout};

use super::{access::Access, failure::Failure};

use crate::util::task::join_all;

const NAME_ADVICE: &str = "Give a URL with each node's own host name, or make Redis announce host names \
    (cluster-announce-hostname and cluster-preferred-endpoint-type; on Sentinels, announce-hostnames)";

/// Tests the connection to a newly announced node. Records a host name to use if the node's certificate requires one.
pub(in crate::redis) async fn check(access: &Access, address: &NodeAddress) -> Result<(), Failure> {
    let known = &access.announced;
    if known.direct.lock().contains(address) {
        return Ok(());
    }
    // Resolve a cached name again, since it may now point to another node.
    let former_name = known.names.lock().get(address).cloned();
    if former_name.is_some() && former_name == name_of(access, address).await {
        return Ok(());
    }
    let outcome = match access.connect(access.endpoint_at(address)).await {
        Ok(_) => {
            known.names.lock().remove(address);
            known.direct.lock().insert(address.clone());
            Ok(())
        }
        Err(mismatch) if mismatch.is_name_mismatch() => check_by_name(access, address, mismatch).await,
        Err(failure) => Err(failure),
    };
    outcome.map_err(|failure| failure.reworded(|problem| format!("at the announced address {address}: {problem}")))
}

async fn check_by_name(access: &Access, address: &NodeAddress, mismatch: Failure) -> Result<(), Failure> {
    let name = name_of(access, address).await;
    let name = name.ok_or_else(|| mismatch.reworded(|problem| format!("{problem}. {NAME_ADVICE}")))?;
    access.connect(access.endpoint_at(&name)).await?;
    access.announced.names.lock().insert(address.clone(), name);
    Ok(())
}

/// Finds a configured host name that resolves to `address`. Prefers URLs with the same port.
async fn name_of(access: &Access, address: &NodeAddress) -> Option<NodeAddress> {
    let ip = address.host().parse().ok()?;
    let urls = access.endpoints.iter().filter_map(|endpoint| NodeAddress::try_from(endpoint.addr()).ok());
    let lookups = urls.map(|url| async move {
        let resolved = timeout(access.opening / 2, lookup_host((url.host(), 0))).await.ok()?.ok()?;
        is_only(ip, resolved.map(|socket| socket.ip())).then(|| url.clone())
    });
    let url = join_all(lookups).await.into_iter().flatten().min_by_key(|url| url.port() != address.port())?;
    Some(NodeAddress::new(url.host(), address.port()))
}

/// Whether `ip` is the only address of its IP version in `resolved`. A host name with several addresses could lead to a
/// different node.
fn is_only(ip: IpAddr, resolved: impl Iterator<Item = IpAddr>) -> bool {
    let mut family = resolved.filter(|other| other.is_ipv4() == ip.is_ipv4());
    family.next() == Some(ip) && family.all(|other| other == ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_must_resolve_to_a_single_node() {
        let replaces = |all: &[&str]| is_only([10, 0, 0, 1].into(), all.iter().map(|ip| ip.parse().unwrap()));
        assert!(replaces(&["10.0.0.1", "fd00::1", "10.0.0.1"]));
        assert!(!replaces(&["10.0.0.1", "10.0.0.2"]));
        assert!(!replaces(&["fd00::1"]));
    }
}
