//! Decides what the web page behind a handshake may do. Any site that a player opens can make the browser connect.

use std::net::IpAddr;

use axum::http::{HeaderMap, Uri, header};

use super::web_origin::WebOrigin;
use crate::util::log_limit::log_limited;

/// Returns whether the page may connect. A page of another host that is not `listed` loses the credentials that a
/// browser adds by itself, so that it cannot play as its visitor.
pub(super) fn screen(headers: &mut HeaderMap, listed: &[WebOrigin], is_dev: bool) -> bool {
    let Some(origin) = headers.get(header::ORIGIN).cloned() else { return true };
    if !listed.is_empty() {
        return listed.iter().any(|listed| listed.is(origin.as_bytes()));
    }
    // The origin `null` has no host of its own: any page can create a sandboxed frame.
    let page = host(origin.as_bytes()).filter(|page| page != "null");
    // Ports are not compared: proxies leave them out, and cookies ignore them.
    let mut asked_for = ["host", "x-forwarded-host"].into_iter().filter_map(|name| host(headers.get(name)?.as_bytes()));
    let is_own = asked_for.any(|own| Some(own) == page);
    if is_dev {
        // Anybody can point a name at this machine, so only its addresses count.
        let is_trusted = |page: String| {
            let address = page.trim_matches(['[', ']']).parse::<IpAddr>();
            page.rsplit('.').next() == Some("localhost") || address.is_ok_and(|address| address.is_loopback() || is_own)
        };
        let may_connect = page.is_some_and(is_trusted);
        if !may_connect {
            // A browser does not show why a handshake was refused.
            log_limited!(
                warn,
                ?origin,
                "dev has refused a page that this machine does not serve: if it is yours, serve its folder with --serve, \
                 or list it in --origins (`GatewayConfig::origins`)"
            );
        }
        return may_connect;
    }
    if !is_own && [header::COOKIE, header::AUTHORIZATION].map(|name| headers.remove(name).is_some()).contains(&true) {
        log_limited!(
            info,
            ?origin,
            "the cookies and credentials of another host's page are ignored: if it is yours, list it in --origins"
        );
    }
    true
}

fn host(address: &[u8]) -> Option<String> {
    Some(Uri::try_from(address).ok()?.host()?.to_ascii_lowercase())
}
