//! HTTP for operators: health, readiness, status, rooms, metrics and administration.
//!
//! The guide lists the [routes and metrics](crate::guide::operation#monitoring).
//!
//! The listener reads the registry with local consistency, gets the process's state from a [`NodeView`], and delegates
//! node actions under `/admin/` to a [`NodeControl`]. Without the token or the key, it only serves requests addressed to an
//! IP address, localhost or a configured host name, and names rooms and players only to programs on its own machine.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

mod access;
mod admin;
mod audit;
mod backend;
mod backlog;
mod history;
mod hosts;
mod journal;
mod listener;
mod metric_names;
mod metrics;
mod page;
mod resting;
mod room_files;
mod rooms;
mod route_names;
mod script_figures;
mod status;
mod token;
mod tolerance;

use std::{io, sync::Arc, time::Duration};

use async_trait::async_trait;
use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    middleware,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use bytes::Bytes;
use serde_json::json;
use tokio::sync::mpsc;
use tower_http::timeout::TimeoutLayer;

pub use listener::OpsListener;
pub use metrics::install_metrics;
pub use status::{ClusterStatus, MemberStatus, Role};
pub use token::OpsToken;

use self::{
    history::History,
    journal::Journal,
    route_names::{ROUTES, names},
};
use crate::{manager::DistributedRoomManager, room::DrainReport};

/// Timeout for handling a `GET` and for reading a request body. Actions under `/admin/` have no timeout.
const ANSWER_TIME: Duration = Duration::from_secs(10);

/// Provides the node's local state, which is not in the registry.
#[async_trait]
pub trait NodeView: Send + Sync + 'static {
    /// Returns the node's cluster status. Must return promptly even if the backend is unreachable.
    async fn cluster(&self) -> ClusterStatus;
    /// Checks whether this node can accept players. The error is a human-readable reason.
    async fn readiness(&self) -> Result<(), String>;

    /// Returns a configuration warning that `/readyz` always includes. This method may change in any release.
    #[doc(hidden)]
    fn configuration_warning(&self) -> Option<String> {
        None
    }
    /// How many of this gateway's players are in rooms of other servers.
    fn relayed_players(&self) -> usize {
        0
    }
}

/// The actions that operators can trigger on a node.
#[async_trait]
pub trait NodeControl: Send + Sync + 'static {
    /// Accepts no more players and moves every room to other servers. The node keeps running, without rooms.
    async fn drain(&self) -> DrainReport;
    /// Drains the node and permanently removes it from its cluster. The process exits shortly after.
    ///
    /// # Errors
    /// A human-readable reason why the node is still a member. The call can be retried.
    async fn leave(&self) -> Result<DrainReport, String>;
    /// Removes a member that is gone, by its server id or node id. Returns whether it was a member. By default it refuses.
    ///
    /// # Errors
    /// A human-readable reason why the member was not removed. The call can be retried.
    async fn remove_member(&self, name: &str) -> Result<bool, String> {
        Err(format!("this node cannot remove members: ask another one to remove {name}"))
    }
    /// Streams a backup of the cluster's state in chunks. The backup is invalid if any item is an error.
    ///
    /// # Errors
    /// A human-readable reason why the backup could not be started.
    async fn backup(&self) -> Result<mpsc::Receiver<io::Result<Bytes>>, String>;
    /// Streams a backup like [`backup`](Self::backup), but may leave out damaged rooms. By default it leaves out none.
    ///
    /// # Errors
    /// As for `backup`.
    async fn partial_backup(&self) -> Result<mpsc::Receiver<io::Result<Bytes>>, String> {
        self.backup().await
    }
}

/// State shared by the listener's request handlers.
#[derive(Clone)]
pub struct OpsState {
    /// The room manager, which provides access to this server's rooms and to the registry.
    pub manager: DistributedRoomManager,
    /// The state of the node.
    pub node: Arc<dyn NodeView>,
    /// Executes the operators' actions.
    pub control: Arc<dyn NodeControl>,
    /// The token that `POST /admin/*` and reads from other machines require; without one, every such request is refused.
    pub token: Option<OpsToken>,
    /// The key that authorizes the game's web backend to call `POST /roomraft/*`. If `None`, these routes require
    /// the operator token.
    pub backend_key: Option<OpsToken>,
    /// Host names that the listener accepts, besides IP addresses and `localhost`.
    pub hosts: Vec<String>,
}

impl std::fmt::Debug for OpsState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OpsState").field("manager", &self.manager).finish_non_exhaustive()
    }
}

fn router(state: OpsState, journal: Arc<Journal>, history: Arc<History>) -> Router {
    Router::new()
        .route("/", get(page::index))
        .route("/page.js", get(page::script))
        .route("/page.css", get(page::style))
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
