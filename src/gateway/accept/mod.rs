//! Accepts connections and upgrades them to WebSockets. A connection counts against the limits once it is accepted.

pub(super) mod address;
pub(super) mod address_limit;
pub(super) mod certificate;
pub(super) mod foreign_origins;
mod handshake;
pub(super) mod proxy_header;
pub(super) mod web_origin;

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    body::Body,
    extract::{Query, Request, State},
    http::{StatusCode, header},
    response::Response,
};
use futures_util::future::join;
use hyper::{server::conn::http1, service::Service, upgrade::OnUpgrade};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::protocol::{Role, WebSocketConfig},
};
use tokio_util::{either::Either, sync::CancellationToken};

use self::{
    address::{Sender, address_hash, client_hash, sender},
    address_limit::Counted,
    certificate::Certificate,
    handshake::Handshake,
};
use super::{
    AuthError, AuthRequest, GatewayConfig, User, connection, sdk_files,
    shared::{Shared, Visitor},
    socket::{
        PlayerSocket,
        stream::{HttpStream, Socket},
        transfer::Transfers,
    },
};
use crate::util::{
    open_files::{Shares, pause_after},
    task::spawn,
};

/// Size of each connection's read buffer. Tungstenite zeroes the buffer before every read, so an 8 KiB buffer would
/// thrash the CPU caches. Most packets are small; larger packets take several reads.
const READ_BYTES: usize = 1024;
/// Size of each connection's write buffer. A WebSocket never frees this memory once it is allocated.
const WRITE_BYTES: usize = 8 * 1024;

/// Connection details for the request handler.
#[derive(Clone)]
struct Accepted {
    remote: SocketAddr,
    /// The connection's permit, which moves to the WebSocket on upgrade.
    place: Arc<Mutex<Place>>,
}

/// A connection's permit, or the HTTP status and message to reject it with.
type Place = Result<Permit, (StatusCode, String)>;

/// Counts a connection against the gateway's total and per-address limits.
struct Permit {
    _of_all: OwnedSemaphorePermit,
    /// Counts this connection against the per-address limit. `None` for a loopback connection. For a connection from a
    /// trusted proxy, `None` until the player's address is known.
    of_address: Option<Counted>,
}

/// Accepts connections until `stopping` is cancelled.
pub(super) async fn accept_all(
    listener: TcpListener,
    certificate: Option<Certificate>,
    shared: Arc<Shared>,
    stopping: CancellationToken,
) {
    let refusals = Arc::new(Semaphore::new(Shares::of_this_process().refusals));
    let router = Router::new().fallback(upgrade).with_state(Arc::clone(&shared));
    let accept = async {
        loop {
            let (stream, remote) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    pause_after(&error, "the gateway").await;
                    continue;
                }
            };
            let place = place(&shared, remote);
            let Ok(refusal) = place.is_err().then(|| Arc::clone(&refusals).try_acquire_owned()).transpose() else {
                count_refused();
                continue;
            };
            let accepted = Accepted { remote, place: Arc::new(Mutex::new(place)) };
            let (router, certificate, shared) = (router.clone(), certificate.clone(), Arc::clone(&shared));
            spawn(async move {
                // An error before the upgrade affects only this connection.
                let _ = answer(stream, certificate, router, accepted, &shared).await;
                drop(refusal);
            });
        }
    };
    stopping.run_until_cancelled(join(accept, shared.room_quota.clean_up())).await;
}

fn place(shared: &Shared, remote: SocketAddr) -> Place {
    let Ok(of_all) = Arc::clone(&shared.permits).try_acquire_owned() else {
        let text = "this gateway is full or stopping: try another one";
        return Err((StatusCode::SERVICE_UNAVAILABLE, text.to_owned()));
    };
    Ok(Permit { _of_all: of_all, of_address: count_address(shared, remote)? })
}

/// Counts a connection against the per-address limit. Trusted proxies are exempt.
fn count_address(shared: &Shared, address: SocketAddr) -> Result<Option<Counted>, (StatusCode, String)> {
    if shared.is_proxy(address) {
        return Ok(None);
    }
    shared.address_limit.enter(address.ip()).map_err(|problem| (StatusCode::TOO_MANY_REQUESTS, problem))
}

async fn answer(
    mut stream: TcpStream,
    certificate: Option<Certificate>,
    router: Router,
    mut accepted: Accepted,
    shared: &Shared,
) -> io::Result<()> {
    // No other option helps: thin-stream timeouts, a lower minimum timeout and BBR repair a lost packet no sooner.
    stream.set_nodelay(true)?;
    let limit = shared.config.handshake_timeout;
    if shared.is_proxy(accepted.remote)
        && let Some(source) = timeout(limit, proxy_header::read(&mut stream)).await??
    {
        accepted.remote = source;
    }
    let stream = match certificate {
        None => Either::Left(stream),
        Some(certificate) => Either::Right(Box::new(timeout(limit, certificate.acceptor().accept(stream)).await??)),
    };
    serve_request(stream, router.layer(Extension(accepted)), limit).await;
    Ok(())
}

/// Serves HTTP until the connection closes or is upgraded. An upgraded connection continues in its own task.
async fn serve_request(stream: HttpStream, service: Router, limit: Duration) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limit)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
    // Count only parse errors as refused connections, since ordinary TCP health checks cause resets and timeouts.
    if connection.with_upgrades().await.is_err_and(|error| error.is_parse()) {
        count_refused();
    }
}

async fn upgrade(
    State(shared): State<Arc<Shared>>,
    Extension(Accepted { remote, place }): Extension<Accepted>,
    mut request: Request,
) -> Response {
    let response = match Handshake::of(&request) {
        Handshake::Valid(response) => response,
        Handshake::Invalid(status, problem) => return refuse(status, problem),
        Handshake::PlainHttp => return answer_page(&shared, request).await,
    };
    let sender = sender(remote, request.headers(), &shared.config.trusted_proxies);
    let permit = match take_place(&shared, &place, sender) {
        Ok(permit) => permit,
        Err((status, problem)) => return refuse(status, &problem),
    };
    let page = request.headers().get(header::ORIGIN);
    if let Some(page) = page
        && !shared.config.origins.is_empty()
        && !shared.config.origins.iter().any(|origin| origin.is(page.as_bytes()))
    {
        let text = "this gateway does not serve players of this web page: its operator can add the page to --origins";
        return refuse(StatusCode::FORBIDDEN, text);
    }
    if let Some(page) = page.filter(|_| shared.config.origins.is_empty() && shared.manager.is_dev()) {
        shared.foreign_origins.warn_once(page.as_bytes());
    }
    let mut visitor = Visitor {
        remote: sender.address,
        client_hash: client_hash(sender, request.headers()),
        address_hash: address_hash(sender),
        token_refusal: None,
    };
    let upgrade = hyper::upgrade::on(&mut request);
    let token = shared.authenticator.accepts_url_token().then(|| url_token(&request)).flatten();
    let request = auth_request(&request, sender.address);
    let asked = timeout(shared.config.handshake_timeout, shared.authenticator.connect(&request)).await;
    let asked = asked.unwrap_or_else(|_| Err(AuthError::late()));
    let mut user = match asked.and_then(|user| user.map(User::checked).transpose()) {
        Ok(user) => user,
        Err(refusal) => return refuse(StatusCode::UNAUTHORIZED, &refusal.to_string()),
    };
    if let Some(token) = token.filter(|_| user.is_none()) {
        match shared.authenticate(&token).await {
            Ok(known) => user = Some(known),
            // Accept the connection even though the login token is invalid. A browser would hide the reason for a
            // refused handshake. Also, `ReconnectRoom` must still work after the login token has expired.
            Err(refusal) => visitor.token_refusal = Some(refusal),
        }
    }
    spawn(async move {
        // The upgrade fails if the player disconnected before the response.
        if let Some(socket) = upgraded(upgrade, &shared.config).await {
            let tasks = shared.tasks.clone();
            tasks.track_future(connection::serve(socket, visitor, user, shared)).await;
        }
        drop(permit);
    });
    response
}

/// Handles a plain HTTP request.
async fn answer_page(shared: &Shared, request: Request) -> Response {
    if let Some(file) = sdk_files::file(&request) {
        return file;
    }
    let prefixed = web_file_under_prefix(&request);
    let Some(routes) = shared.routes.clone() else {
        let text = "this is a roomraft gateway: connect with a WebSocket, from a page with the client at /roomraft.js. \
                    A proxy must use HTTP/1.1 and forward the headers Upgrade and Connection";
        // Count a refused connection only if the request has a WebSocket key. Such a request comes from a player whose
        // proxy dropped the `Upgrade` header; others may be health checks.
        if request.headers().contains_key(header::SEC_WEBSOCKET_KEY) {
            count_refused();
        }
        return prefixed.unwrap_or_else(|| handshake::refusal(StatusCode::UPGRADE_REQUIRED, text));
    };
    let response = TowerToHyperService::new(routes).call(request).await.unwrap_or_else(|never| match never {});
    prefixed.filter(|_| response.status() == StatusCode::NOT_FOUND).unwrap_or(response)
}

/// Serves the browser client at a path such as `/game/roomraft.js`, for proxies that do not strip their prefix.
fn web_file_under_prefix(request: &Request) -> Option<Response> {
    let path = request.uri().path();
    let name = &path[path.rfind("/roomraft")?..];
    let mut stripped = Request::builder().method(request.method()).uri(name).body(Body::empty()).ok()?;
    stripped.headers_mut().clone_from(request.headers());
    sdk_files::file(&stripped)
}

/// Waits for the upgrade to complete, and returns the WebSocket.
async fn upgraded(upgrade: OnUpgrade, config: &GatewayConfig) -> Option<Box<PlayerSocket>> {
    let (stream, read) = Socket::of(upgrade.await.ok()?, Arc::new(Transfers::new(config.ping_interval)))?;
    let bytes_max = config.message_bytes_max;
    let config = WebSocketConfig::default()
        .max_message_size(Some(bytes_max))
        .max_frame_size(Some(bytes_max))
        .read_buffer_size(READ_BYTES)
        .write_buffer_size(WRITE_BYTES);
    // Copy the few bytes already read, so that the WebSocket does not keep the 8 KiB HTTP buffer alive.
    Some(Box::new(WebSocketStream::from_partially_read(stream, read.to_vec(), Role::Server, Some(config)).await))
}

/// Takes the connection's permit. Behind a trusted proxy, also applies the per-address limit to the player.
fn take_place(shared: &Shared, place: &Mutex<Place>, sender: Sender) -> Place {
    let taken = Err((StatusCode::BAD_REQUEST, "one connection carries one WebSocket".to_owned()));
    let mut permit = std::mem::replace(&mut *place.lock(), taken)?;
    if permit.of_address.is_none() {
        permit.of_address = count_address(shared, sender.address)?;
    }
    Ok(permit)
}

fn refuse(status: StatusCode, text: &str) -> Response {
    count_refused();
    handshake::refusal(status, text)
}

fn count_refused() {
    counter!("roomraft_gateway_connections_refused_total").increment(1);
}

fn url_token(request: &Request) -> Option<String> {
    let Query(parameters) = Query::<Vec<(String, String)>>::try_from_uri(request.uri()).ok()?;
    parameters.into_iter().find_map(|(name, value)| (name == "token").then_some(value))
}

fn auth_request(request: &Request, remote: SocketAddr) -> AuthRequest {
    let text = |(name, value): (&axum::http::HeaderName, &axum::http::HeaderValue)| {
        // Avoid `to_str`: it rejects non-ASCII values, so one non-ASCII cookie would discard all cookies.
        Some((name.as_str().to_owned(), str::from_utf8(value.as_bytes()).ok()?.to_owned()))
    };
    let headers = request.headers().iter().filter_map(text).collect();
    let target = request.uri().path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string);
    AuthRequest { target, headers, remote }
}
