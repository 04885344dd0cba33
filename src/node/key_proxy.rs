//! Chooses the proxy for downloads of login keys and for the webhook from the environment, by curl's rules.
//!
//! `ureq`'s own choice differs: it prefers `ALL_PROXY` to `HTTPS_PROXY`, and its `NO_PROXY` covers neither the subdomains
//! of a name nor address ranges.

use std::net::IpAddr;

use ureq::{Proxy, ProxyProtocol, http::Uri};

use crate::gateway::AddressRange;

/// In order of precedence. curl ignores the last two for HTTPS, but existing deployments may rely on them.
const PROXY_VARIABLES: [&str; 6] = ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY", "http_proxy", "HTTP_PROXY"];
const EXCEPTION_VARIABLES: [&str; 2] = ["no_proxy", "NO_PROXY"];

/// Returns the proxy for `url`. The proxy carries its exceptions, so that they apply to redirects too.
pub(super) fn proxy_for(url: &str, variable: &dyn Fn(&str) -> Option<String>) -> Option<Proxy> {
    let value = |name| variable(name).filter(|value| !value.is_empty());
    let mut proxies = PROXY_VARIABLES.into_iter().filter_map(|name| Proxy::new(&value(name)?).ok());
    // `ureq` is built without SOCKS, and panics if it is given such a proxy.
    let proxy = proxies.find(|proxy| matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https))?;
    let mut builder = Proxy::builder(proxy.protocol()).host(proxy.host()).port(proxy.port());
    if let Some(username) = proxy.username() {
        builder = builder.username(username).password(proxy.password().unwrap_or_default());
    }
    let address = address_of(url);
    let exceptions = EXCEPTION_VARIABLES.into_iter().find_map(value).unwrap_or_default();
    for name in exceptions.split([',', ' ']).map(|name| name.trim_matches('.')).filter(|name| !name.is_empty()) {
        builder = match (name.parse::<AddressRange>(), address) {
            (Ok(range), Some(address)) if range.contains(address) => builder.no_proxy(&address.to_string()),
            _ => builder.no_proxy(name).no_proxy(&format!(".{name}")),
        };
    }
    builder.build().ok()
}

/// Returns a URL's host if it is an IP address.
fn address_of(url: &str) -> Option<IpAddr> {
    url.parse::<Uri>().ok()?.host()?.trim_matches(['[', ']']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exception_covers_a_domain_and_its_subdomains() {
        let variable = |name: &str| match name {
            "HTTPS_PROXY" => Some("proxy.test:3128".to_owned()),
            "NO_PROXY" => Some("other.test, Game.test".to_owned()),
            _ => None,
        };
        let proxy = proxy_for("https://keys.test/", &variable).unwrap();
        let is_direct = |host| proxy.is_no_proxy(&format!("https://{host}/").parse().unwrap());
        assert_eq!(["game.test", "id.game.test", "endgame.test"].map(is_direct), [true, true, false]);
    }
}
