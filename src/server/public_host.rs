//! Chooses the host for redirects if no public address is configured.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Addresses reserved for documentation, used to look up the default route. Nothing is sent to them.
const FAR_AWAY: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)), 9),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9),
];

/// Returns the gateway's listen address, with `wss://` if it uses TLS. For a wildcard address, returns this machine's
/// outbound address.
pub(super) fn public_host(listen: IpAddr, has_tls: bool) -> String {
    let address = if listen.is_unspecified() { own_address(listen) } else { listen };
    let host = match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("[{address}]"),
    };
    if has_tls { format!("wss://{host}") } else { host }
}

fn own_address(listen: IpAddr) -> IpAddr {
    let fits = |far: &&SocketAddr| far.is_ipv4() || listen.is_ipv6();
    if let Some(address) = FAR_AWAY.iter().filter(fits).find_map(|far| address_towards(*far)) {
        tracing::info!(
            %address,
            "players on other servers are redirected here by this address: \
             if they cannot reach it, set --public-address"
        );
        return address;
    }
    tracing::warn!(
        "this machine has no network: players on other servers are redirected here by 127.0.0.1, which only works on this \
         machine: set --public-address"
    );
    IpAddr::V4(Ipv4Addr::LOCALHOST)
}

/// Returns the local address that this machine would use to reach `far`.
pub(super) fn address_towards(far: SocketAddr) -> Option<IpAddr> {
    let any = if far.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    // Connecting a UDP socket selects a route without sending anything.
    socket.connect(far).ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_unspecified() && !address.is_loopback()).then_some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_host_is_never_a_wildcard_address() {
        for all in ["0.0.0.0", "::"] {
            let host = public_host(all.parse().unwrap(), false);
            let address: IpAddr = host.trim_matches(['[', ']']).parse().unwrap();
            assert!(!address.is_unspecified(), "{host}");
        }
        assert_eq!(public_host("127.0.0.1".parse().unwrap(), false), "127.0.0.1");
        assert_eq!(public_host("::1".parse().unwrap(), true), "wss://[::1]");
    }
}
