//! Answers plain HTTP requests: with the clients' files, the game's routes, the served folder, or the server's
//! readiness, in that order.

use axum::{
    Router,
    body::Body,
    extract::{ConnectInfo, Request},
    http::{Method, StatusCode, header},
    response::Response,
};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;

use super::{
    address::{Sender, sender},
    downloads::Downloads,
    handshake,
    place::{Accepted, count_refused},
    readiness,
};
use crate::{
    gateway::{sdk_files, shared::GatewayState},
    util::log_limit::log_limited,
};

pub(super) async fn answer(shared: &GatewayState, accepted: &Accepted, mut request: Request) -> Response {
    if let Some(file) = sdk_files::file(&request) {
        return file;
    }
    let sender = sender(accepted.remote, request.headers(), &shared.config.trusted_proxies);
    request.extensions_mut().insert(ConnectInfo(sender.address));
    // Such a request comes from a player whose proxy dropped the `Upgrade` header; others may be health checks.
    let is_player = request.headers().contains_key(header::SEC_WEBSOCKET_KEY);
    if let Some(is_ready) = &shared.readiness
        && request.uri().path() == readiness::PATH
        && is_read(&request)
        && !is_player
    {
        let own = own_readiness(shared, accepted, sender, request).await;
        return own.unwrap_or_else(|| readiness::response(is_ready()));
    }
    let prefixed = web_file_under_prefix(&request);
    let for_folder =
        shared.downloads.as_ref().filter(|_| !is_player).zip(copy_of_read(&request, request.uri().clone()));
    let unrouted = match shared.routes.clone() {
        Some(routes) => match call(routes, request).await {
            response if response.status() == StatusCode::NOT_FOUND => response,
            response => return response,
        },
        None if for_folder.is_some() => {
            handshake::refusal(StatusCode::NOT_FOUND, "the folder of --serve has no such file")
        }
        None => not_a_websocket(is_player, shared.manager.is_dev()),
    };
    match (prefixed, for_folder) {
        (Some(file), _) => file,
        (None, Some((downloads, request))) => {
            download(shared, downloads, accepted, sender, request).await.unwrap_or(unrouted)
        }
        (None, None) => unrouted,
    }
}

/// Returns the game's own response for `/readyz`, if it has such a route or file.
async fn own_readiness(
    shared: &GatewayState,
    accepted: &Accepted,
    sender: Sender,
    request: Request,
) -> Option<Response> {
    let for_folder = copy_of_read(&request, request.uri().clone())?;
    if let Some(routes) = shared.routes.clone() {
        let response = call(readiness::marked(routes), request).await;
        if readiness::is_games_own(&response) {
            return Some(response);
        }
    }
    let downloads = shared.downloads.as_ref()?;
    // Without `Accept`, this finds no fallback page. It takes no permit, so that downloads cannot fail a health check.
    let lookup = Request::head(readiness::PATH).body(Body::empty()).ok()?;
    if call(downloads.files.clone(), lookup).await.status() == StatusCode::NOT_FOUND {
        return None;
    }
    download(shared, downloads, accepted, sender, for_folder).await
}

fn not_a_websocket(is_player: bool, is_dev: bool) -> Response {
    if is_player {
        count_refused();
    }
    let what = "this is a roomraft gateway: connect with a WebSocket, from a page with the client at /roomraft.js";
    let advice = if is_dev && !is_player {
        "To serve a page here, save it as web/index.html and start dev with --serve web"
    } else {
        "A proxy must use HTTP/1.1 and forward the headers Upgrade and Connection"
    };
    handshake::refusal(StatusCode::UPGRADE_REQUIRED, &format!("{what}. {advice}"))
}

/// Returns `None` if the folder has no such file.
async fn download(
    shared: &GatewayState,
    downloads: &Downloads,
    accepted: &Accepted,
    sender: Sender,
    request: Request,
) -> Option<Response> {
    let address = sender.address.ip();
    let Some(permit) = accepted.begin_download(shared, downloads, sender).await else {
        log_limited!(warn, %address, "a download was refused: too many are running, from this address or in all");
        return Some(handshake::refusal(StatusCode::SERVICE_UNAVAILABLE, "too many downloads are running: try again"));
    };
    let mut response = call(downloads.files.clone(), request).await;
    downloads.close_if_scarce(&permit, &mut response);
    (response.status() != StatusCode::NOT_FOUND).then(|| accepted.progress.follow(response))
}

async fn call(router: Router, request: Request) -> Response {
    TowerToHyperService::new(router).call(request).await.unwrap_or_else(|never| match never {})
}

/// Serves the browser client at a path such as `/game/roomraft.js`, for proxies that do not strip their prefix.
fn web_file_under_prefix(request: &Request) -> Option<Response> {
    let path = request.uri().path();
    sdk_files::file(&copy_of_read(request, path[path.rfind("/roomraft")?..].parse().ok()?)?)
}

/// Returns the same request for `uri`, if its method is `GET` or `HEAD`.
fn copy_of_read(request: &Request, uri: axum::http::Uri) -> Option<Request> {
    let method = is_read(request).then(|| request.method())?;
    let mut copy = Request::builder().method(method).uri(uri).body(Body::empty()).ok()?;
    copy.headers_mut().clone_from(request.headers());
    Some(copy)
}

fn is_read(request: &Request) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD)
}
