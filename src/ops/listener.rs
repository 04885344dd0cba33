//! The operators' HTTP listener. It limits the number of connections, and the size and time of requests.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Extension, Router, middleware};
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use metrics::counter;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{AcquireError, OwnedSemaphorePermit, Semaphore},
};
use tokio_util::{
    sync::CancellationToken,
    task::{AbortOnDropHandle, TaskTracker},
};
use tower_http::limit::RequestBodyLimitLayer;

use super::{
    OpsState, access::OnLoopback, admin::Caller, history::History, journal::Journal, metrics::refresh_other_recorder,
    resting, resting::IdleConnections, router,
};
use crate::util::{
    open_files::{Shares, pause_after},
    task::{boxed, spawn},
};

/// Timeout for reading request headers. Also acts as the idle timeout.
const HEAD_TIME: Duration = Duration::from_secs(10);
/// Maximum size of a request body.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of the request headers. Single sign-on proxies forward many kilobytes of cookies and tokens.
const HEAD_BYTES_MAX: usize = 32 * 1024;
/// How long shutdown waits for in-flight responses.
const STOP_TIME: Duration = Duration::from_secs(1);

/// The operators' listener, bound to its address.
#[derive(Debug)]
pub struct OpsListener {
    socket: TcpListener,
}

impl OpsListener {
    /// Listens at an address; port 0 picks a free one.
    ///
    /// # Errors
    /// If the address is in use or does not belong to this machine.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        Ok(Self { socket: TcpListener::bind(address).await? })
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    /// If the socket is broken.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves requests until `stop` is cancelled, then waits up to 1 s for in-flight responses.
    pub async fn serve(self, state: OpsState, stop: CancellationToken) {
        let journal = Arc::new(Journal::default());
        let history = Arc::new(History::default());
        let _work = [
            spawn(Arc::clone(&journal).follow_events(Arc::clone(state.manager.adapter()))),
            spawn(Arc::clone(&journal).follow_leader(Arc::clone(&state.node))),
            spawn(Arc::clone(&history).record()),
        ]
        .map(AbortOnDropHandle::new);
        tokio::join!(
            boxed(refresh_other_recorder(state.clone(), stop.clone())),
            self.serve_router(router(state, journal, history), Shares::of_this_process().operators, stop),
        );
    }

    /// Serves `router`. At `connections_max`, a new connection evicts the one that has been idle longest.
    async fn serve_router(self, router: Router, connections_max: usize, stop: CancellationToken) {
        let connections = Arc::new(Semaphore::new(connections_max));
        let resting = Arc::new(IdleConnections::default());
        let tasks = TaskTracker::new();
        let accept = async {
            loop {
                match self.socket.accept().await {
                    Ok((stream, from)) => {
                        let Ok(permit) = make_room(&connections, &resting).await else { return };
                        let visit = resting.enter();
                        let working = middleware::from_fn_with_state(Arc::clone(&visit), resting::work);
                        let on_loopback = OnLoopback::of(Caller(from), stream.local_addr().ok().map(|to| to.ip()));
                        let service = router.clone().layer((Extension(Caller(from)), Extension(on_loopback), working));
                        let connection = answer(stream, service, stop.clone());
                        tasks.spawn(boxed(async move {
                            tokio::select! {
                                // Write a finished response before checking for eviction.
                                biased;
                                () = connection => {}
                                () = visit.ended() => {}
                            }
                            drop(permit);
                        }));
                        // Let the new task read its request before later connections can evict it as idle.
                        tokio::task::yield_now().await;
                    }
                    Err(error) => pause_after(&error, "the ops listener").await,
                }
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = accept => {}
        }
        tasks.close();
        // Abandon responses that are unfinished at the timeout. Nothing depends on them.
        let _ = tokio::time::timeout(STOP_TIME, tasks.wait()).await;
    }
}

pub(super) fn body_limit() -> RequestBodyLimitLayer {
    RequestBodyLimitLayer::new(BODY_BYTES_MAX)
}

/// Acquires a connection permit, evicting an idle connection if needed. If all are busy, evicts the first to go idle.
async fn make_room(
    connections: &Arc<Semaphore>,
    resting: &IdleConnections,
) -> Result<OwnedSemaphorePermit, AcquireError> {
    if connections.available_permits() == 0 {
        tokio::select! {
            biased;
            permit = Arc::clone(connections).acquire_owned() => return permit,
            () = resting.evict_one() => {}
        }
    }
    Arc::clone(connections).acquire_owned().await
}

async fn answer(stream: TcpStream, service: Router, stop: CancellationToken) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
    tokio::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if outcome.is_err_and(|error| error.is_parse()) {
        counter!("roomraft_ops_bad_requests_total").increment(1);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const CONNECTIONS_MAX: usize = 8;

    /// Sends one raw request, and returns the whole answer.
    async fn exchange(address: SocketAddr, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request).await.unwrap();
        let mut answer = Vec::new();
        // A refused connection may be reset after its answer was written.
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8_lossy(&answer).into_owned()
    }

    async fn service() -> (SocketAddr, CancellationToken) {
        let listener = OpsListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = listener.address().unwrap();
        let stop = CancellationToken::new();
        let service = Router::new()
            .route("/", axum::routing::get(|| async { "here" }))
            .route("/", axum::routing::post(|body: axum::body::Bytes| async move { body.len().to_string() }));
        tokio::spawn(listener.serve_router(service.layer(body_limit()), CONNECTIONS_MAX, stop.clone()));
        (address, stop)
    }

    #[tokio::test]
    async fn garbage_is_refused_and_the_next_request_is_answered() {
        let (address, _stop) = service().await;
        for garbage in [&b"\x16\x03\x01\x02\x00garbage\r\n\r\n"[..], b"GET\r\n\r\n", b"\0\0\0\0\n\n\n"] {
            assert!(!exchange(address, garbage).await.contains("200 OK"));
        }
        let answer = exchange(address, b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.ends_with("here"), "{answer}");
    }

    #[tokio::test]
    async fn idle_connections_do_not_block_health_probes() {
        let (address, _stop) = service().await;
        let mut idle = Vec::new();
        for _ in 0..CONNECTIONS_MAX + 40 {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        let probe = exchange(address, b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        let answer = tokio::time::timeout(HEAD_TIME / 2, probe).await.expect("an answer long before the idle ones end");
        assert!(answer.ends_with("here"), "{answer}");
    }

    #[tokio::test]
    async fn health_probe_is_served_once_a_busy_connection_becomes_idle() {
        let (address, _stop) = service().await;
        let mut busy = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            let mut stream = TcpStream::connect(address).await.unwrap();
            let head = b"POST / HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n";
            stream.write_all(head).await.unwrap();
            // Wait for `100 Continue`, which shows that the handler is running.
            stream.read_u8().await.unwrap();
            busy.push(stream);
        }
        let probe = exchange(address, b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        tokio::pin!(probe);
        tokio::time::timeout(Duration::from_millis(100), &mut probe).await.expect_err("no request is cut off");
        busy[0].write_all(b"x").await.unwrap();
        let answer = tokio::time::timeout(HEAD_TIME / 2, probe).await.expect("an answer long before the idle one ends");
        assert!(answer.ends_with("here"), "{answer}");
    }

    #[tokio::test]
    async fn oversized_headers_and_bodies_are_rejected() {
        let (address, _stop) = service().await;
        let head = format!("GET / HTTP/1.1\r\nhost: x\r\nlong: {}\r\n\r\n", "x".repeat(2 * HEAD_BYTES_MAX));
        assert!(exchange(address, head.as_bytes()).await.starts_with("HTTP/1.1 431"));
        let length = BODY_BYTES_MAX + 1;
        let body = format!("POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
        assert!(exchange(address, body.as_bytes()).await.starts_with("HTTP/1.1 413"));
    }
}
