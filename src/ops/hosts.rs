//! Validates the `Host` header to prevent DNS rebinding.
//!
//! A malicious web page can point its host name at an operator's machine and read the listener's responses. Such
//! requests carry the page's name in `Host`, so unknown names are rejected.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header},
    middleware::Next,
    response::Response,
};

use super::{OpsState, failure, token::authorize};

pub(super) async fn check(State(state): State<Arc<OpsState>>, request: Request, next: Next) -> Response {
    // Such a page has neither the token nor the key.
    let has_secret =
        [&state.token, &state.backend_key].iter().any(|secret| authorize(secret.as_ref(), request.headers()).is_ok());
    match refused(request.headers(), &state.hosts).filter(|_| !has_secret) {
        None => next.run(request).await,
        Some(host) => {
            ::metrics::counter!("roomraft_ops_refused_total").increment(1);
            let host: String = host.chars().take(64).collect();
            let problem = format!(
                "{host:?} is not a known name of this node: use its address, or add the name to --ops-hosts \
                    (embedded: `OpsOptions::hosts`)"
            );
            failure(StatusCode::MISDIRECTED_REQUEST, problem)
        }
    }
}

/// Returns the `Host` header if it must be rejected. IP addresses, localhost and `names` are allowed. So is a missing
/// header, since browsers always send one.
fn refused(headers: &HeaderMap, names: &[String]) -> Option<String> {
    let given = String::from_utf8_lossy(headers.get(header::HOST)?.as_bytes()).to_ascii_lowercase();
    let (host, port) = given.rsplit_once(':').unwrap_or((&given, ""));
    // In an IPv6 address without a port, the last colon is part of the address.
    let host = if port.ends_with(']') { &given } else { host };
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let known = bare.parse::<IpAddr>().is_ok()
        || host == "localhost"
        || names.iter().any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&given));
    (!known).then_some(given)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_header_must_be_an_ip_address_or_a_known_name() {
        let names = ["node-1.game.svc".to_owned()];
        let known = |host: &str| {
            let headers = [(header::HOST, host.parse().unwrap())].into_iter().collect();
            refused(&headers, &names).is_none()
        };
        for good in ["127.0.0.1:9400", "10.0.0.7", "[::1]:9400", "[::1]", "localhost:9400", "Node-1.game.svc:9400"] {
            assert!(known(good), "{good}");
        }
        for bad in ["evil.example:9400", "localhost.evil.example", "1.2.3.4.evil.example", "", "node-2.game.svc"] {
            assert!(!known(bad), "{bad}");
        }
        assert_eq!(refused(&HeaderMap::new(), &names), None, "no browser");
    }
}
