//! Determines a player's IP address, also behind trusted proxies.

use std::{
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

use axum::http::HeaderMap;
use ipnet::IpNet;
use sha2::{Digest, Sha256};

use crate::util::customer_address::customer_address;

/// Headers that show that a request came through a proxy.
const PROXY_HEADERS: [&str; 6] =
    ["x-forwarded-for", "forwarded", "via", "x-real-ip", "cf-connecting-ip", "true-client-ip"];
/// Headers that identify the client software and stay the same across its connections.
const SOFTWARE_HEADERS: [&str; 7] = [
    "user-agent",
    "accept-language",
    "accept-encoding",
    "origin",
    "sec-ch-ua",
    "sec-websocket-extensions",
    "sec-websocket-protocol",
];

/// A range of network addresses, written as `10.0.0.0/8`, or as one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Whether an address is in the range.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

impl FromStr for AddressRange {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let range = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        range
            .map(Self)
            .map_err(|_| format!("{text:?} is not an address range: write one such as 10.0.0.0/8 or 10.0.0.7"))
    }
}

/// The source address of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gateway) struct Sender {
    /// The nearest hop that is not a trusted proxy. The port is 0 if the header has none.
    pub(in crate::gateway) address: SocketAddr,
    /// Whether `address` belongs to the player rather than to a proxy, which many players may share.
    pub(in crate::gateway) is_own: bool,
}

/// Finds the sender of a request that came from `remote`.
pub(super) fn sender(remote: SocketAddr, headers: &HeaderMap, trusted: &[AddressRange]) -> Sender {
    let is_trusted = |address| trusted.iter().any(|range| range.contains(address));
    if !is_trusted(remote.ip()) {
        return Sender { address: remote, is_own: !PROXY_HEADERS.iter().any(|name| headers.contains_key(*name)) };
    }
    // Each proxy appends its peer's address. Entries to the left of an untrusted hop may be forged.
    let lines = headers.get_all("x-forwarded-for").iter().filter_map(|line| line.to_str().ok());
    let mut hops: Vec<&str> = lines.flat_map(|line| line.split(',')).collect();
    let mut address = remote;
    while let Some(hop) = hops.pop().and_then(hop_address) {
        address = hop;
        if !is_trusted(hop.ip()) {
            return Sender { address, is_own: hops.is_empty() };
        }
    }
    Sender { address, is_own: false }
}

/// Parses an `X-Forwarded-For` entry, with or without a port.
pub(in crate::gateway) fn hop_address(text: &str) -> Option<SocketAddr> {
    let text = text.trim().trim_matches('"');
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse().map(|address| SocketAddr::new(address, 0)).or_else(|_| text.parse()).ok()
}

/// Hashes a client's address and the headers that identify its software. Legacy clients do not present their
/// reservation after a redirect, so servers find their held seat by this hash. Returns 0 if the client's own address is
/// unknown.
pub(in crate::gateway) fn client_hash(sender: Sender, headers: &HeaderMap) -> u64 {
    if !sender.is_own {
        return 0;
    }
    let mut hash = Sha256::new();
    hash.update(sender.address.ip().to_canonical().to_string());
    for name in SOFTWARE_HEADERS {
        for value in headers.get_all(name) {
            hash.update([0]);
            hash.update(name);
            hash.update(*b":");
            hash.update(value.as_bytes());
        }
    }
    // Make the hash even and nonzero: the registry uses only even hashes to find a client's held seat.
    (first_bytes(hash) & !1).max(2)
}

/// Hashes a client's address, so that held seats can be counted per address. Returns 0 (not counted) for loopback and
/// for a trusted proxy that names no client. Every other result is odd.
pub(in crate::gateway) fn address_hash(sender: Sender, trusted: &[AddressRange]) -> u64 {
    let address = customer_address(sender.address.ip());
    if address.is_loopback() || trusted.iter().any(|range| range.contains(sender.address.ip())) {
        return 0;
    }
    first_bytes(Sha256::new_with_prefix(address.to_string())) | 1
}

fn first_bytes(hash: Sha256) -> u64 {
    let digest = hash.finalize();
    u64::from_be_bytes(std::array::from_fn(|place| digest[place]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(texts: &[&str]) -> Vec<AddressRange> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    fn found(remote: &str, forwarded: &[&str], trusted: &[&str]) -> (String, bool) {
        let mut map = HeaderMap::new();
        for line in forwarded {
            map.append("x-forwarded-for", line.parse().unwrap());
        }
        let Sender { address, is_own } = sender(SocketAddr::new(remote.parse().unwrap(), 9), &map, &ranges(trusted));
        (address.ip().to_string(), is_own)
    }

    #[test]
    fn range_contains_only_its_addresses() {
        for (range, inside, outside) in [
            ("10.0.0.0/8", "10.255.0.1", "11.0.0.0"),
            ("10.1.2.3", "10.1.2.3", "10.1.2.2"),
            ("10.1.2.3/31", "::ffff:10.1.2.2", "10.1.2.4"),
            ("0.0.0.0/0", "255.255.255.255", "::1"),
            ("fd00::/8", "fdff::1", "fe00::"),
            ("::/0", "ffff::", "1.1.1.1"),
        ] {
            let parsed: AddressRange = range.parse().unwrap();
            assert!(parsed.contains(inside.parse().unwrap()), "{range} {inside}");
            assert!(!parsed.contains(outside.parse().unwrap()), "{range} {outside}");
        }
        for wrong in ["", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0/8", "proxy", "::/129", "10.0.0.0/"] {
            assert!(wrong.parse::<AddressRange>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn x_forwarded_for_header_is_ignored_unless_the_proxy_is_trusted() {
        let own = |address: &str| (address.to_owned(), true);
        let shared = |address: &str| (address.to_owned(), false);
        let trusted = ["10.0.0.0/8", "::1"];
        assert_eq!(found("5.5.5.5", &[], &trusted), own("5.5.5.5"));
        assert_eq!(found("5.5.5.5", &["6.6.6.6"], &trusted), shared("5.5.5.5"), "a stranger's header");
        assert_eq!(found("10.0.0.1", &["6.6.6.6"], &trusted), own("6.6.6.6"));
        assert_eq!(found("10.0.0.1", &["6.6.6.6, 10.0.0.2"], &trusted), own("6.6.6.6"));
        assert_eq!(found("10.0.0.1", &["6.6.6.6", "7.7.7.7"], &trusted), shared("7.7.7.7"), "the first is made up");
        assert_eq!(found("10.0.0.1", &["6.6.6.6:4711"], &trusted), own("6.6.6.6"));
        assert_eq!(found("::1", &["[2001:db8::7]:80"], &trusted), own("2001:db8::7"));
        assert_eq!(found("10.0.0.1", &[], &trusted), shared("10.0.0.1"), "the proxy's own question");
        assert_eq!(found("10.0.0.1", &["6.6.6.6, unknown"], &trusted), shared("10.0.0.1"));
    }

    #[test]
    fn no_header_of_a_client_changes_the_address_that_its_seats_count_for() {
        let trusted = ranges(&["10.0.0.1"]);
        let hash =
            |remote: &str, given| address_hash(sender(remote.parse().unwrap(), &headers(given), &trusted), &trusted);
        let own = hash("5.5.5.5:9", &[]);
        assert_ne!(own, 0);
        assert_eq!(hash("5.5.5.5:9", &[("via", "1.1 me")]), own);
        assert_eq!(hash("10.0.0.1:9", &[("x-forwarded-for", "6.6.6.6, 5.5.5.5")]), own);
        assert_eq!(hash("10.0.0.1:9", &[]), 0);
    }

    #[test]
    fn client_hash_depends_on_ip_and_user_agent() {
        let at = |address: &str, is_own| Sender { address: SocketAddr::new(address.parse().unwrap(), 1), is_own };
        let fox = headers(&[("user-agent", "fox"), ("x-other", "1")]);
        let hash = client_hash(at("5.5.5.5", true), &fox);
        assert_eq!(hash, client_hash(at("::ffff:5.5.5.5", true), &headers(&[("user-agent", "fox")])));
        assert_ne!(hash, client_hash(at("5.5.5.6", true), &fox));
        assert_ne!(hash, client_hash(at("5.5.5.5", true), &headers(&[("user-agent", "owl")])));
        assert_eq!(client_hash(at("5.5.5.5", false), &fox), 0, "the address of a proxy is that of many");
    }
}
