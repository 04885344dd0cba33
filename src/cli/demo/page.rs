//! The demo's web page, which shows the live cluster and lets the visitor play in a room with the bots.
//!
//! The page is served on loopback and connects to the gateways like any other client. This module adds an endpoint for
//! the cluster's state and, with `--keep`, one to kill a node.

use std::{io, net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode, header},
    response::Html,
    routing::{get, post},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::watch;
use crate::{gateway::BROWSER_CLIENT, util::task::spawn};

/// A node's server id and addresses.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) server_id: String,
    pub(super) gateway: String,
    pub(super) ops: String,
}

/// The page's HTTP server. Stops when dropped.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) address: SocketAddr,
    shared: Arc<PageState>,
    _serving: AbortOnDropHandle<()>,
}

#[derive(Debug, Default)]
struct PageState {
    places: Mutex<Vec<Place>>,
    /// Channel for kill requests; `None` while kills are disabled.
    order: Mutex<Option<oneshot::Sender<String>>>,
}

impl Page {
    pub(super) async fn open() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let shared = Arc::new(PageState::default());
        let script = ([(header::CONTENT_TYPE, "text/javascript")], BROWSER_CLIENT);
        let routes = Router::new()
            .route("/", get(Html(include_str!("page.html"))))
            .route("/roomraft.js", get(script))
            .route("/view", get(view))
            .route("/kill/{server_id}", post(kill))
            .with_state(Arc::clone(&shared));
        let serving = spawn(async move {
            // The server runs until the task is aborted.
            let _ = axum::serve(listener, routes).await;
        });
        Ok(Self { address, shared, _serving: AbortOnDropHandle::new(serving) })
    }

    /// Sets the nodes that the page shows.
    pub(super) fn show(&self, places: Vec<Place>) {
        *self.shared.places.lock() = places;
    }

    /// Enables kill requests, waits for one, and returns its server id.
    pub(super) async fn chosen(&self) -> String {
        let (order, ordered) = oneshot::channel();
        *self.shared.order.lock() = Some(order);
        match ordered.await {
            Ok(server_id) => server_id,
            Err(_) => std::future::pending().await,
        }
    }
}

async fn view(State(shared): State<Arc<PageState>>) -> Json<Value> {
    let places = shared.places.lock().clone();
    let mut leader = None;
    let mut rooms = Vec::new();
    let mut living = Vec::new();
    for place in &places {
        let status = watch::get(&place.ops, "/status").await;
        living.push(status.is_ok());
        let Ok(status) = status else { continue };
        leader = leader.or_else(|| status["leader"].as_str().map(str::to_owned));
        if rooms.is_empty()
            && let Ok(mut listed) = watch::get(&place.ops, "/rooms").await
        {
            rooms = listed["rooms"].as_array_mut().map_or_default(std::mem::take);
        }
    }
    let node = |(place, lives): (&Place, bool)| {
        let leads = lives && leader.as_ref() == Some(&place.server_id);
        json!({ "id": place.server_id, "gateway": place.gateway, "lives": lives, "leads": leads })
    };
    let nodes: Vec<Value> = places.iter().zip(living).map(node).collect();
    Json(json!({ "nodes": nodes, "rooms": rooms, "canKill": shared.order.lock().is_some() }))
}

async fn kill(
    State(shared): State<Arc<PageState>>,
    Path(server_id): Path<String>,
    headers: HeaderMap,
) -> (StatusCode, &'static str) {
    // Require a custom header to prevent CSRF. This server does not enable CORS, so other sites cannot send one.
    if !headers.contains_key("x-demo") {
        return (StatusCode::FORBIDDEN, "only the demo's own page can do this");
    }
    if !shared.places.lock().iter().any(|place| place.server_id == server_id) {
        return (StatusCode::NOT_FOUND, "there is no such node");
    }
    match shared.order.lock().take().map(|order| order.send(server_id)) {
        Some(Ok(())) => (StatusCode::ACCEPTED, "it is killed"),
        _ => (StatusCode::CONFLICT, "no node can be killed now: a majority must live"),
    }
}
