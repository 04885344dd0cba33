//! Chooses the relay's address on Redis, where servers have no address of their own for each other.

use std::net::IpAddr;

use super::config::{Backend, NodeConfig};
use crate::{redis::first_host, relay::RelayOptions, server::public_host::address_towards};

/// Without a stated address, the relay listens where this machine reaches Redis, unless that is a public address.
pub(super) async fn options(config: &NodeConfig) -> Option<RelayOptions> {
    let mut relay = config.relay.clone()?;
    if let (Backend::Redis(redis, _), false) = (&config.backend, config.states_own_address)
        && let Some(host) = first_host(redis)
        && let Ok(mut found) = tokio::net::lookup_host(host).await
        && let Some(address) = found.find_map(address_towards).filter(|address| is_private(*address))
    {
        tracing::info!(%address, "other servers reach this one's relay here: to change that, set --relay");
        relay.listen.set_ip(address);
    }
    Some(relay)
}

fn is_private(address: IpAddr) -> bool {
    match address {
        // 100.64.0.0/10 is common in clouds and overlay networks.
        IpAddr::V4(address) => address.is_private() || matches!(address.octets(), [100, 64..128, ..]),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relay_opens_no_public_port_by_itself() {
        let is_private = |text: &str| is_private(text.parse().unwrap());
        assert!(["10.0.0.1", "172.16.0.1", "192.168.1.1", "100.64.0.1", "fd00::1"].into_iter().all(is_private));
        assert!(!["192.0.2.1", "100.128.0.1", "172.32.0.1", "2001:db8::1"].into_iter().any(is_private));
    }
}
