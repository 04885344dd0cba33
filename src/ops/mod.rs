//! HTTP for operators: health, readiness, status, rooms, metrics and administration.
//!
//! The guide lists the [routes and metrics](crate::guide::operation#monitoring).
//!
//! The listener reads the registry with local consistency. Without the token or the key, it only serves requests addressed to an
//! IP address, localhost or a configured host name, and names no rooms or players unless the node has no token.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

mod access;
mod admin;
mod audit;
mod backend;
mod backlog;
pub(crate) mod cluster_status;
mod history;
mod hosts;
mod journal;
pub(crate) mod listener;
mod metric_names;
mod metrics;
mod page;
mod resting;
mod room_files;
mod rooms;
mod route_names;
mod script_figures;
pub(crate) mod state;
mod status;
mod token;
mod tolerance;

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    middleware,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde_json::json;
use tower_http::timeout::TimeoutLayer;

pub(crate) use cluster_status::ClusterStatus;
pub(crate) use listener::OpsListener;
pub(crate) use metrics::install_metrics;
pub(crate) use state::{NodeControl, NodeView, OpsState};
pub use token::OpsToken;

use self::{
    history::History,
    journal::Journal,
    route_names::{ROUTES, names},
};

/// Timeout for handling a `GET` and for reading a request body. Actions under `/admin/` have no timeout.
const ANSWER_TIME: Duration = Duration::from_secs(10);

fn router(state: OpsState, journal: Arc<Journal>, history: Arc<History>) -> Router {
    Router::new()
        .route("/", get(page::index))
        .route("/page/{file}", get(page::part))
        .route("/events", get(|| async move { Json(json!({ "events": journal.entries() })) }))
        .route("/history", get(|| async move { Json(history.to_json()) }))
        .route("/healthz", get(|| async { Json(json!({ "healthy": true })) }))
        .route("/readyz", get(readiness))
        .route("/status", get(status::status))
        .route("/rooms", get(rooms::rooms))
        .route("/rooms/{room}", get(rooms::room))
        .route("/room", get(rooms::room_by_query))
        .route("/services", get(backlog::services))
        .route("/metrics", get(metrics::metrics))
        .layer(TimeoutLayer::with_status_code(StatusCode::GATEWAY_TIMEOUT, ANSWER_TIME))
        .route("/roomraft/openapi.json", get(backend::openapi))
        .route("/roomraft/reserve", post(backend::reserve))
        .route("/roomraft/create", post(backend::create))
        .route("/roomraft/request", post(backend::request))
        .route("/roomraft/end", post(backend::end))
        .fallback(|| async {
            failure(StatusCode::NOT_FOUND, format!("no such path: operators have {}", names(&ROUTES)))
        })
        .layer(listener::body_limit())
        // An import has a limit of its own. No other action reads its body.
        .route("/admin/{*action}", post(admin::admin))
        .layer(middleware::from_fn_with_state(Arc::new(state.clone()), access::check))
        .with_state(state)
}

async fn readiness(State(state): State<OpsState>) -> Response {
    let (status, mut body) = match state.node.readiness().await {
        Ok(()) => (StatusCode::OK, json!({ "ready": true })),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, json!({ "ready": false, "reason": reason })),
    };
    if let Some(warning) = state.node.configuration_warning() {
        body["warning"] = warning.into();
    }
    (status, Json(body)).into_response()
}

/// Builds the error response used by all routes: `{"error": …}`.
fn failure(status: StatusCode, error: impl Into<String>) -> Response {
    (status, Json(json!({ "error": error.into() }))).into_response()
}
