//! `/readyz` on the players' port, for hosting platforms that check no other.

use std::sync::Arc;

use axum::{
    Extension, Json, Router,
    http::{StatusCode, header},
    middleware::map_response,
    response::{IntoResponse, Response},
};
use serde_json::json;

pub(super) const PATH: &str = "/readyz";

/// Says whether players can be sent to this server.
pub(crate) type Readiness = Arc<dyn Fn() -> bool + Send + Sync>;

/// Marks the response of a route, as opposed to that of the router's fallback.
#[derive(Clone)]
struct Routed;

/// Unlike the ops listener's response, this one is public, and so gives no reason.
pub(super) fn response(is_ready: bool) -> Response {
    let status = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    // An idle connection would count as a player's.
    let headers = [(header::CONNECTION, "close"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, Json(json!({ "ready": is_ready }))).into_response()
}

/// Prepares the game's routes for [`is_games_own`].
pub(super) fn marked(routes: Router) -> Router {
    if routes.has_routes() {
        routes.route_layer(map_response(async |response: Response| (Extension(Routed), response)))
    } else {
        routes
    }
}

/// Whether the game has meant this response for [`PATH`]. A fallback or a middleware answers any path.
pub(super) fn is_games_own(response: &Response) -> bool {
    response.status() != StatusCode::NOT_FOUND && response.extensions().get::<Routed>().is_some()
}
