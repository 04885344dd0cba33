//! `GET /`: the operator page. Its static files fetch all data from this listener.
//!
//! Clients that do not request HTML get a list of the routes.

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
    routing::get,
};

use super::OpsState;

/// Content security policy: allows only same-origin resources and requests, and forbids framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// The path, type and content of each file that the page loads.
const FILES: [(&str, &str, &str); 10] = [
    ("/page/page.css", "text/css; charset=utf-8", include_str!("page/page.css")),
    ("/page/page.js", SCRIPT, include_str!("page/page.js")),
    ("/page/activity.js", SCRIPT, include_str!("page/activity.js")),
    ("/page/cluster.js", SCRIPT, include_str!("page/cluster.js")),
    ("/page/dom.js", SCRIPT, include_str!("page/dom.js")),
    ("/page/node.js", SCRIPT, include_str!("page/node.js")),
    ("/page/orders.js", SCRIPT, include_str!("page/orders.js")),
    ("/page/room_dialog.js", SCRIPT, include_str!("page/room_dialog.js")),
    ("/page/rooms.js", SCRIPT, include_str!("page/rooms.js")),
    ("/page/words.js", SCRIPT, include_str!("page/words.js")),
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

pub(super) fn files() -> Router<OpsState> {
    FILES.into_iter().fold(Router::new(), |router, (path, kind, content)| {
        router.route(path, get(move || async move { file(kind, content) }))
    })
}

pub(super) fn is_file(path: &str) -> bool {
    FILES.iter().any(|(known, ..)| *known == path)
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
