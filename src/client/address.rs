//! Converts server addresses such as `host:port` to WebSocket URLs.

use super::ClientError;

/// Converts `host:port`, `ws://…` or `wss://…` to a URL. The default scheme is `wss://` if `secure`, else `ws://`.
pub(crate) fn url(address: &str, secure: bool) -> Result<String, ClientError> {
    let address = address.trim();
    let invalid = |problem| invalid(address, problem);
    let (scheme, rest) = match address.split_once("://") {
        Some((scheme @ ("ws" | "wss"), rest)) => (scheme, rest),
        Some(_) => return Err(invalid("its scheme is neither ws nor wss")),
        None => (if secure { "wss" } else { "ws" }, address),
    };
    if rest.is_empty() || rest.starts_with('/') {
        return Err(invalid("it names no host"));
    }
    if without_query(rest).len() > 1024 || rest.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(invalid("it is longer than 1024 bytes or has spaces in it"));
    }
    let (host, query) = rest.split_at(without_query(rest).len());
    Ok(if host.contains('/') { format!("{scheme}://{rest}") } else { format!("{scheme}://{host}/{query}") })
}

/// Like [`url`], but also takes `http://…` and `https://…`, and checks the port before any connection is tried.
pub(super) fn checked_url(address: &str, secure: bool) -> Result<String, ClientError> {
    let address = address.trim();
    let web = address.strip_prefix("http").filter(|rest| rest.starts_with("://") || rest.starts_with("s://"));
    let url = url(&web.map_or_else(|| address.to_owned(), |rest| format!("ws{rest}")), secure)?;
    let port = host(&url).rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
    if port.is_some_and(|(_, port)| port.parse::<u16>().is_err()) {
        return Err(invalid(address, "its port is not a number up to 65535"));
    }
    Ok(url)
}

pub(super) fn invalid(address: &str, problem: &str) -> ClientError {
    let address = without_query(address).chars().take(128).collect();
    ClientError::InvalidAddress { address, problem: problem.to_owned() }
}

/// The host and port of a URL returned by [`url`].
fn host(url: &str) -> &str {
    let authority = url.split('/').nth(2).unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// Strips the query, which may hold a login token that must not reach errors, logs or other servers.
pub(super) fn without_query(address: &str) -> &str {
    address.split_once('?').map_or(address, |(public, _)| public)
}

/// Whether two addresses have the same host, port and path. Ignores the scheme and the query.
pub(super) fn is_same_server(one: &str, other: &str) -> bool {
    fn server(address: &str) -> &str {
        let address = without_query(address);
        address.split_once("://").map_or(address, |(_, rest)| rest).trim_end_matches('/')
    }
    server(one) == server(other)
}

/// Whether a URL returned by [`url`] uses TLS.
pub(crate) fn is_secure(url: &str) -> bool {
    url.starts_with("wss://")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_without_a_scheme_gets_the_default_scheme() {
        assert_eq!(url("game:3000", false).as_deref(), Ok("ws://game:3000/"));
        assert_eq!(url("game:3000", true).as_deref(), Ok("wss://game:3000/"));
        assert_eq!(url("game?token=x", false).as_deref(), Ok("ws://game/?token=x"));
        assert_eq!(url("wss://game/play", false).as_deref(), Ok("wss://game/play"));
    }

    #[test]
    fn invalid_address_error_shows_expected_format() {
        for text in ["", "http://game", "ws://", "a b", "ws:///x"] {
            let error = url(text, false).expect_err(text).to_string();
            assert!(error.contains("host:port"), "{error}");
        }
    }
}
