//! The demo's page: the cluster as it is now, and a room of it in which whoever looks is a player among the bots.
//!
//! It is served on loopback. The page plays through the nodes' gateways like any other player; what this module adds is a
//! view of the cluster, and while the cluster is kept, a way to kill a node.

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

/// Where a node is found.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) server_id: String,
    pub(super) gateway: String,
    pub(super) ops: String,
}

/// The page, as long as this value exists.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
    _serving: AbortOnDropHandle<()>,
}

#[derive(Debug, Default)]
struct Shared {
    places: Mutex<Vec<Place>>,
    /// Takes the name of the next node to be killed, while one may be.
    order: Mutex<Option<oneshot::Sender<String>>>,
}

impl Page {
    pub(super) async fn open() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, shared) = (listener.local_addr()?, Arc::new(Shared::default()));
        let script = ([(header::CONTENT_TYPE, "text/javascript")], BROWSER_CLIENT);
        let routes = Router::new()
            .route("/", get(Html(include_str!("page.html"))))
            .route("/roomraft.js", get(script))
            .route("/view", get(view))
            .route("/kill/{server_id}", post(kill))
            .with_state(Arc::clone(&shared));
        let serving = spawn(async move {
            // It only ends with the demo.
            let _ = axum::serve(listener, routes).await;
        });
        Ok(Self { address, shared, _serving: AbortOnDropHandle::new(serving) })
    }

    /// Shows these nodes from now on.
    pub(super) fn show(&self, places: Vec<Place>) {
        *self.shared.places.lock() = places;
    }

    /// Lets visitors kill a node; returns the one that they have chosen.
    pub(super) async fn chosen(&self) -> String {
        let (order, ordered) = oneshot::channel();
        *self.shared.order.lock() = Some(order);
        match ordered.await {
            Ok(server_id) => server_id,
            Err(_) => std::future::pending().await,
        }
    }
}

async fn view(State(shared): State<Arc<Shared>>) -> Json<Value> {
    let places = shared.places.lock().clone();
    let (mut leader, mut rooms, mut living) = (None, Vec::new(), Vec::new());
    for place in &places {
        let status = watch::get(&place.ops, "/status").await;
        living.push(status.is_ok());
        let Ok(status) = status else { continue };
        leader = leader.or_else(|| status["leader"].as_str().map(str::to_owned));
        if rooms.is_empty()
            && let Ok(mut listed) = watch::get(&place.ops, "/rooms").await
        {
            rooms = listed["rooms"].as_array_mut().map(std::mem::take).unwrap_or_default();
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
    State(shared): State<Arc<Shared>>,
    Path(server_id): Path<String>,
    headers: HeaderMap,
) -> (StatusCode, &'static str) {
    // Browsers send a header of this kind to another site's server only if that server allows it.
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
