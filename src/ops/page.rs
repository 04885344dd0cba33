//! `GET /`: the operator page. Its static files fetch all data from this listener.
//!
//! Clients that do not request HTML get a list of the routes.

use axum::{
    extract::{Path, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};

use super::{OpsState, failure};

/// Content security policy: allows only same-origin resources and requests, and forbids framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// The name, type and content of each file that the page loads.
const FILES: [(&str, &str, &str); 10] = [
    ("page.css", "text/css; charset=utf-8", include_str!("page/page.css")),
    ("page.js", SCRIPT, include_str!("page/page.js")),
    ("activity.js", SCRIPT, include_str!("page/activity.js")),
    ("cluster.js", SCRIPT, include_str!("page/cluster.js")),
    ("dom.js", SCRIPT, include_str!("page/dom.js")),
    ("node.js", SCRIPT, include_str!("page/node.js")),
    ("orders.js", SCRIPT, include_str!("page/orders.js")),
    ("room_dialog.js", SCRIPT, include_str!("page/room_dialog.js")),
    ("rooms.js", SCRIPT, include_str!("page/rooms.js")),
    ("words.js", SCRIPT, include_str!("page/words.js")),
];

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

pub(super) async fn part(Path(name): Path<String>) -> Response {
    match FILES.into_iter().find(|(known, ..)| *known == name) {
        Some((_, kind, content)) => file(kind, content),
        None => failure(StatusCode::NOT_FOUND, "the page has no such file"),
    }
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
