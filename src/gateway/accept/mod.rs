//! Accepts connections and upgrades them to WebSockets. A connection counts against the limits once it is accepted.
//!
//! | subject | files |
//! |---|---|
//! | the player's address, also behind a proxy | `address`, `proxy_header` |
//! | limits of connections | `place`, `address_limit`, `downloads` |
//! | TLS, and the WebSocket's handshake | `certificate`, `handshake` |
//! | which web pages may connect | `web_origin`, `foreign_origins` |
//! | plain HTTP requests | `pages`, `readiness` |

pub(super) mod address;
pub(super) mod address_limit;
pub(super) mod certificate;
pub(super) mod downloads;
mod foreign_origins;
mod handshake;
mod pages;
mod place;
pub(super) mod proxy_header;
pub(super) mod readiness;
pub(super) mod web_origin;

use std::{
    io,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::StatusCode,
    response::Response,
};
use futures_util::future::join;
use hyper::{
    server::conn::http1,
    service::{Service, service_fn},
    upgrade::OnUpgrade,
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::protocol::{Role, WebSocketConfig},
};
use tokio_util::{either::Either, sync::CancellationToken};

use self::{
    address::{address_hash, client_hash, sender},
    certificate::Certificate,
    handshake::Handshake,
    place::{Accepted, count_refused},
};
use super::{
    AuthError, AuthRequest, GatewayConfig, User, connection,
    shared::{GatewayState, Visitor},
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

/// Accepts connections until `stopping` is cancelled.
pub(super) async fn accept_all(
    listener: TcpListener,
    certificate: Option<Certificate>,
    shared: Arc<GatewayState>,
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
            let Some(accepted) = Accepted::new(&shared, remote, &refusals) else {
                count_refused();
                continue;
            };
            let answering =
                answer(stream, certificate.clone(), router.clone(), accepted, Arc::clone(&shared), stopping.clone());
            spawn(shared.http_connections.track_future(answering));
        }
    };
    stopping.run_until_cancelled(join(accept, shared.room_quota.clean_up())).await;
}

async fn answer(
    stream: TcpStream,
    certificate: Option<Certificate>,
    router: Router,
    mut accepted: Accepted,
    shared: Arc<GatewayState>,
    stopping: CancellationToken,
) {
    let opening = open_stream(stream, certificate, &mut accepted, &shared);
    // An error before the upgrade affects only this connection.
    let Some(Ok(stream)) = stopping.run_until_cancelled(opening).await else { return };
    let progress = accepted.progress.clone();
    let service = router.layer(Extension(accepted));
    tokio::select! {
        () = serve_requests(stream, service, shared.config.handshake_timeout, &stopping) => {}
        () = progress.stalled() => {}
    }
}

/// Reads what precedes HTTP: a proxy's header, and the TLS handshake.
async fn open_stream(
    mut stream: TcpStream,
    certificate: Option<Certificate>,
    accepted: &mut Accepted,
    shared: &GatewayState,
) -> io::Result<HttpStream> {
    // No other option helps: thin-stream timeouts, a lower minimum timeout and BBR repair a lost packet no sooner.
    stream.set_nodelay(true)?;
    let limit = shared.config.handshake_timeout;
    if shared.is_proxy(accepted.remote)
        && let Some(source) = timeout(limit, proxy_header::read(&mut stream)).await??
    {
        accepted.remote = source;
    }
    Ok(match certificate {
        None => Either::Left(stream),
        Some(certificate) => Either::Right(Box::new(timeout(limit, certificate.acceptor().accept(stream)).await??)),
    })
}

/// Serves HTTP until the connection closes or is upgraded. An upgraded connection continues in its own task.
async fn serve_requests(stream: HttpStream, router: Router, limit: Duration, stopping: &CancellationToken) {
    let router = TowerToHyperService::new(router);
    let has_had_request = AtomicBool::new(false);
    let service = service_fn(|request: Request<hyper::body::Incoming>| {
        has_had_request.store(true, Ordering::Relaxed);
        router.call(request)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limit)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection.with_upgrades());
    let outcome = tokio::select! {
        // Read a request that has already arrived.
        biased;
        outcome = connection.as_mut() => outcome,
        () = stopping.cancelled() => {
            // hyper would wait for the rest of a first header.
            if !has_had_request.load(Ordering::Relaxed) {
                return;
            }
            // Closes an idle connection at once, and any other after its response.
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    // Count only parse errors as refused connections, since ordinary TCP health checks cause resets and timeouts.
    if outcome.is_err_and(|error| error.is_parse()) {
        count_refused();
    }
}

async fn upgrade(
    State(shared): State<Arc<GatewayState>>,
    Extension(accepted): Extension<Accepted>,
    mut request: Request,
) -> Response {
    accepted.progress.reset();
    let response = match Handshake::of(&mut request) {
        Handshake::Valid(response) => response,
        Handshake::Invalid(status, problem) => return refuse(status, problem),
        Handshake::PlainHttp => return pages::answer(&shared, &accepted, request).await,
    };
    let sender = sender(accepted.remote, request.headers(), &shared.config.trusted_proxies);
    let permit = match accepted.take_permit(&shared, sender) {
        Ok(permit) => permit,
        Err((status, problem)) => return refuse(status, &problem),
    };
    if !foreign_origins::screen(request.headers_mut(), &shared.config.origins, shared.manager.is_dev()) {
        let text = "this gateway does not serve players of this web page: its operator can add the page to --origins";
        return refuse(StatusCode::FORBIDDEN, text);
    }
    let mut visitor = Visitor {
        remote: sender.address,
        client_hash: client_hash(sender, request.headers()),
        address_hash: address_hash(sender, &shared.config.trusted_proxies),
        token_refusal: None,
    };
    let upgrade = hyper::upgrade::on(&mut request);
    let request = auth_request(&request, sender.address);
    let token = shared.authenticator.accepts_url_token().then(|| request.url_tokens().next()).flatten();
    let asked = timeout(shared.config.handshake_timeout, shared.authenticator.connect(&request)).await;
    let asked = asked.unwrap_or_else(|_| Err(AuthError::late()));
    let mut user = match asked.and_then(|user| user.map(User::checked).transpose()) {
        Ok(user) => user,
        Err(refusal) if refusal == AuthError::guest_in_url() => {
            visitor.token_refusal = Some(refusal);
            None
        }
        Err(refusal) => return refuse(StatusCode::UNAUTHORIZED, &refusal.to_string()),
    };
    if let Some(token) = token.filter(|_| user.is_none() && visitor.token_refusal.is_none()) {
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

fn refuse(status: StatusCode, text: &str) -> Response {
    count_refused();
    handshake::refusal(status, text)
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
