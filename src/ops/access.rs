//! Decides who may ask the listener without the token.
//!
//! Most reads name rooms or players, and the id of a private room admits to it. A proxy on this machine cannot be told
//! from a local program, so loopback replaces the token only on a node that has none.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{Method, StatusCode},
    middleware::Next,
    response::Response,
};

use super::{OpsState, admin::Caller, failure, hosts, token::authorize};

/// The routes that name no room and no player, besides the files of the page.
const OPEN: [&str; 5] = ["/", "/healthz", "/readyz", "/metrics", "/roomraft/openapi.json"];

/// Whether both ends of the connection are on loopback. A sidecar connects from loopback to the pod's address.
#[derive(Clone, Copy)]
pub(super) struct OnLoopback(bool);

/// Whether the response may name rooms and players.
#[derive(Clone, Copy)]
pub(super) struct SeesNames(pub(super) bool);

impl OnLoopback {
    pub(super) fn of(Caller(from): Caller, to: Option<IpAddr>) -> Self {
        let is_loopback = |address: IpAddr| address.to_canonical().is_loopback();
        Self(is_loopback(from.ip()) && to.is_some_and(is_loopback))
    }
}

pub(super) async fn check(State(state): State<Arc<OpsState>>, mut request: Request, next: Next) -> Response {
    match admit(&state, &request) {
        Ok(sees_names) => {
            request.extensions_mut().insert(sees_names);
            next.run(request).await
        }
        Err((status, problem)) => {
            ::metrics::counter!("roomraft_ops_refused_total").increment(1);
            failure(status, problem)
        }
    }
}

fn admit(state: &OpsState, request: &Request) -> Result<SeesNames, (StatusCode, String)> {
    let headers = request.headers();
    let refusal = authorize(state.token.as_ref(), headers).err();
    let Some((status, problem)) = refusal.filter(|_| authorize(state.backend_key.as_ref(), headers).is_err()) else {
        return Ok(SeesNames(true));
    };
    if let Some(problem) = hosts::problem(headers, &state.hosts) {
        return Err((StatusCode::MISDIRECTED_REQUEST, problem));
    }
    let is_local = request.extensions().get().is_some_and(|OnLoopback(is_so)| *is_so);
    if is_local && (state.token.is_none() || state.manager.is_dev()) {
        return Ok(SeesNames(true));
    }
    // Each `POST` checks the token itself, and logs a refusal. Under `dev` it does not.
    let checks_itself = request.method() == Method::POST && !state.manager.is_dev();
    let path = request.uri().path();
    let is_open = OPEN.contains(&path) || path.starts_with("/page/") || (is_local && path == "/status");
    if checks_itself || is_open { Ok(SeesNames(false)) } else { Err((status, problem.to_owned())) }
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
