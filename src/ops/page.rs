//! `GET /`: the operator page. Its three static files fetch all data from this listener.
//!
//! Clients that do not request HTML get a list of the routes.

use axum::{
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};

use super::OpsState;

/// Content security policy: allows only same-origin resources and requests, and forbids framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(super) async fn index(State(state): State<OpsState>, headers: HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|accepted| accepted.to_str().ok());
    if accepted.is_some_and(|accepted| accepted.contains("text/html")) {
        return file("text/html; charset=utf-8", include_str!("page/index.html"));
    }
    let version = env!("CARGO_PKG_VERSION");
    let server_id = &state.manager.options().server_id;
    format!(
        "roomraft {version}, server {server_id}\n\n/healthz\n/readyz\n/status\n/rooms\n/services\n/events\n/history\n/metrics\n"
    )
    .into_response()
}

pub(super) async fn script() -> Response {
    file("text/javascript; charset=utf-8", include_str!("page/page.js"))
}

pub(super) async fn style() -> Response {
    file("text/css; charset=utf-8", include_str!("page/page.css"))
}

fn file(kind: &'static str, content: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, content).into_response()
}
