//! The form of the host to which players are redirected.

use std::net::Ipv6Addr;

/// Whether `address` is a host without a port, with `ws://` or `wss://` in front or not.
pub(crate) fn is_host(address: &str) -> bool {
    let (_, host) = split_scheme(address);
    let is_plain = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/');
    let has_brackets = host.starts_with('[') && host.ends_with(']');
    is_plain && (has_brackets || !host.contains(':'))
}

/// Separates a host from its port, if it has one, and puts an IPv6 address in brackets. Keeps any other text.
pub(super) fn split(address: &str) -> (String, Option<u16>) {
    let (scheme, host) = split_scheme(address);
    if host.parse::<Ipv6Addr>().is_ok() {
        return (format!("{scheme}[{host}]"), None);
    }
    match address.rsplit_once(':').map(|(host, port)| (host, port.parse())) {
        Some((host, Ok(port @ 1..))) if is_host(host) => (host.to_owned(), Some(port)),
        _ => (address.to_owned(), None),
    }
}

fn split_scheme(address: &str) -> (&str, &str) {
    let scheme = ["ws://", "wss://"].into_iter().find(|scheme| address.starts_with(scheme));
    address.split_at(scheme.map_or(0, str::len))
}
