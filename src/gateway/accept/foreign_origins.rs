//! Warns when a web page from another machine connects to a gateway of `dev`. Any page that the developer opens can.

use std::{collections::BTreeSet, net::IpAddr};

use axum::http::Uri;
use parking_lot::Mutex;

/// Limits the warnings, since a site can have any number of subdomains.
const ORIGINS_MAX: usize = 256;
const ORIGIN_BYTES_MAX: usize = 300;

/// The origins that have had their warning.
#[derive(Debug, Default)]
pub(in crate::gateway) struct ForeignOrigins(Mutex<BTreeSet<String>>);

impl ForeignOrigins {
    pub(super) fn warn_once(&self, header: &[u8]) {
        let origin = String::from_utf8_lossy(header.get(..ORIGIN_BYTES_MAX).unwrap_or(header)).to_ascii_lowercase();
        let mut warned = self.0.lock();
        if !is_local(&origin) && warned.len() < ORIGINS_MAX && warned.insert(origin.clone()) {
            tracing::warn!(
                origin,
                "a web page that this machine does not serve has connected: to refuse such pages, \
                 list yours in --origins (embedded: `GatewayConfig::origins`)"
            );
        }
    }
}

/// The origin `null` is not local: any page can create a sandboxed frame.
fn is_local(origin: &str) -> bool {
    let Ok(uri) = origin.parse::<Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.rsplit('.').next() == Some("localhost") || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
