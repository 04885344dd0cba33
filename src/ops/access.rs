//! Decides who may ask the listener without the token.
//!
//! Most reads name rooms or players, and the id of a private room admits to it. So only programs on this machine get
//! them without the token. A proxy on this machine connects from loopback too, but asks for somebody else.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{HeaderName, Method, StatusCode, Version, header},
    middleware::Next,
    response::Response,
};

use super::{OpsState, admin::Caller, failure, hosts, token::authorize};

/// The routes that name no room and no player, besides the files of the page.
const OPEN: [&str; 5] = ["/", "/healthz", "/readyz", "/metrics", "/roomraft/openapi.json"];
/// The beginnings of the headers that proxies and sidecars add.
const PROXY_HEADERS: [&str; 7] = ["forwarded", "x-forwarded-", "x-real-ip", "via", "x-envoy-", "l5d-", "cf-"];

/// Whether both ends of the connection are on loopback. A sidecar connects from loopback to the pod's address.
#[derive(Clone, Copy)]
pub(super) struct OnLoopback(bool);

impl OnLoopback {
    pub(super) fn of(Caller(from): Caller, to: Option<IpAddr>) -> Self {
        let is_loopback = |address: IpAddr| address.to_canonical().is_loopback();
        Self(is_loopback(from.ip()) && to.is_some_and(is_loopback))
    }
}

pub(super) async fn check(State(state): State<Arc<OpsState>>, request: Request, next: Next) -> Response {
    let Some((status, problem)) = refusal(&state, &request) else { return next.run(request).await };
    ::metrics::counter!("roomraft_ops_refused_total").increment(1);
    failure(status, problem)
}

fn refusal(state: &OpsState, request: &Request) -> Option<(StatusCode, String)> {
    let headers = request.headers();
    let (status, problem) = authorize(state.token.as_ref(), headers).err()?;
    authorize(state.backend_key.as_ref(), headers).err()?;
    if let Some(problem) = hosts::problem(headers, &state.hosts) {
        return Some((StatusCode::MISDIRECTED_REQUEST, problem));
    }
    // Each `POST` checks the token itself, and logs a refusal. Under `dev` it does not.
    let checks_itself = request.method() == Method::POST && !state.manager.is_dev();
    let path = request.uri().path();
    let may_pass = checks_itself || OPEN.contains(&path) || path.starts_with("/page/") || is_from_this_machine(request);
    (!may_pass).then(|| (status, problem.to_owned()))
}

fn is_from_this_machine(request: &Request) -> bool {
    let headers = request.headers();
    let is_of_proxy = |name: &HeaderName| PROXY_HEADERS.iter().any(|start| name.as_str().starts_with(start));
    request.extensions().get().is_some_and(|OnLoopback(is_so)| *is_so)
        // By default nginx adds no header and rewrites `Host`, but speaks HTTP/1.0, which browsers and curl do not.
        && request.version() != Version::HTTP_10
        && !headers.keys().any(is_of_proxy)
        && headers.get(header::HOST).is_some_and(hosts::is_this_machine)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_must_be_on_loopback() {
        let is_on_loopback = |from: &str, to: &str| OnLoopback::of(Caller(from.parse().unwrap()), to.parse().ok()).0;
        assert!(is_on_loopback("127.0.0.1:1", "127.0.0.1") && is_on_loopback("[::ffff:127.0.0.1]:1", "::1"));
        assert!(!is_on_loopback("10.0.0.2:1", "10.0.0.1") && !is_on_loopback("127.0.0.6:1", "10.0.0.1"));
    }
}
