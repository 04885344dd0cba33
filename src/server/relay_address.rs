//! Chooses the relay's address on Redis, where servers have no address of their own for each other.

use std::{net::IpAddr, time::Duration};

use tokio::{
    net::lookup_host,
    time::{Instant, sleep},
};

use super::public_host::address_towards;

/// A new name may resolve at one name server, while another still has its absence cached.
const LOOKUPS_MAX: Duration = Duration::from_secs(30);
const LOOKUP_PAUSE: Duration = Duration::from_millis(250);

/// Returns the address from which this machine reaches the first of `hosts` that resolves, if it is a private one.
pub(super) async fn private_address_towards(hosts: &[(String, u16)]) -> Option<IpAddr> {
    let deadline = Instant::now() + LOOKUPS_MAX;
    while Instant::now() < deadline {
        for host in hosts {
            if let Ok(mut found) = lookup_host(host.clone()).await {
                return found.find_map(address_towards).filter(|address| is_private(*address));
            }
        }
        sleep(LOOKUP_PAUSE).await;
    }
    tracing::warn!("no name of Redis resolves, so the relay stays on loopback: set --relay");
    None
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
