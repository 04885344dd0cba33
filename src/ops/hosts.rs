//! Validates the `Host` header to prevent DNS rebinding.
//!
//! A malicious web page can point its host name at an operator's machine and read the listener's responses. Such
//! requests carry the page's name in `Host`, so unknown names are rejected.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};

/// Says why the request must be rejected, if so. IP addresses, localhost and `names` are allowed. So is a missing
/// header, since browsers always send one.
pub(super) fn problem(headers: &HeaderMap, names: &[String]) -> Option<String> {
    let given = String::from_utf8_lossy(headers.get(header::HOST)?.as_bytes()).to_ascii_lowercase();
    let host = without_port(&given);
    let is_known = host.parse::<IpAddr>().is_ok()
        || host == "localhost"
        || names.iter().any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&given));
    (!is_known).then(|| {
        let host: String = given.chars().take(64).collect();
        format!("{host:?} is not a known name of this node: use its address, or add the name to --ops-hosts")
    })
}

/// Also removes the brackets of an IPv6 address.
fn without_port(given: &str) -> &str {
    let in_brackets = given.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    in_brackets.or_else(|| given.rsplit_once(':')).map_or(given, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_header_must_be_an_ip_address_or_a_known_name() {
        let names = ["node-1.game.svc".to_owned()];
        let known = |host: &str| {
            let headers = [(header::HOST, host.parse().unwrap())].into_iter().collect();
            problem(&headers, &names).is_none()
        };
        for good in ["127.0.0.1:9400", "10.0.0.7", "[::1]:9400", "[::1]", "localhost:9400", "Node-1.game.svc:9400"] {
            assert!(known(good), "{good}");
        }
        for bad in ["evil.example:9400", "localhost.evil.example", "1.2.3.4.evil.example", "", "node-2.game.svc"] {
            assert!(!known(bad), "{bad}");
        }
        assert_eq!(problem(&HeaderMap::new(), &names), None, "no browser");
    }
}
