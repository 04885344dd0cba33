//! Accepts connections from other nodes and serves their streams.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use metrics::counter;
use quinn::{Connection, ConnectionError, Incoming, RecvStream, SendStream, ServerConfig, TransportErrorCode, VarInt};
use tokio::{sync::watch, time::timeout};
use tracing::{debug, warn};

use super::{
    Hello, Identity, QuicError, Refusal,
    certificates::Certificates,
    frame::{read_frame, write_message},
    handshakes::Handshakes,
    hello::{HANDSHAKE_MAX, HELLO_BYTES_MAX},
    link::end_revoked,
    tls::peer_names,
};
use crate::{
    codec,
    util::{log_limit::LineLimit, task::spawn},
};

/// With this many handshakes in progress, new connections must validate their source address first, so that spoofed
/// packets are cheap to handle.
const HANDSHAKES_FREE: usize = 32;
/// Minimum interval between log lines about refused connections.
const LOG_PAUSE: Duration = Duration::from_secs(5);

/// Serves the streams that other nodes open.
#[async_trait]
pub trait StreamHandler: Send + Sync + 'static {
    /// Serves one stream from the node that `from` identifies. Runs in its own task.
    async fn handle(&self, from: Hello, send: SendStream, receive: RecvStream);
}

/// Accepts connections from other nodes. Closes them when a certificate authority is removed from the trusted set.
pub(super) async fn accept_all(
    endpoint: quinn::Endpoint,
    identity: Identity,
    handler: Arc<dyn StreamHandler>,
    certificates: Arc<Certificates>,
) {
    let refusals = Arc::new(LineLimit::every(LOG_PAUSE));
    let handshakes = Handshakes::default();
    while let Some(incoming) = endpoint.accept().await {
        if handshakes.count() >= HANDSHAKES_FREE && incoming.may_retry() {
            // If this fails, the peer retransmits.
            let _ = incoming.retry();
            continue;
        }
        let handshake = handshakes.begin(incoming.remote_address().ip());
        let identity = identity.clone();
        let handler = Arc::clone(&handler);
        let refusals = Arc::clone(&refusals);
        // Subscribe to revocations before reading the TLS config, so that no revocation is missed. Do not use the
        // endpoint's default config: quinn captured that config when the connection's first packet arrived, and the
        // certificates may have changed since.
        let revocations = certificates.revocations();
        let config = certificates.server();
        spawn(async move {
            let accepted = tokio::select! {
                accepted = accept(incoming, config, &identity, &refusals) => accepted,
                () = handshake.displaced() => {
                    counter!("roomraft_peer_connections_refused_total").increment(1);
                    None
                }
            };
            drop(handshake);
            if let Some((connection, hello)) = accepted {
                serve(connection, hello, handler, revocations).await;
            }
        });
    }
}

/// Completes the handshake and exchanges hellos. Returns `None` if that fails or the other side is refused.
async fn accept(
    incoming: Incoming,
    config: Arc<ServerConfig>,
    identity: &Identity,
    refusals: &LineLimit,
) -> Option<(Connection, Hello)> {
    let from = incoming.remote_address();
    let accepted = timeout(HANDSHAKE_MAX, async {
        let connecting = match incoming.accept_with(config) {
            Err(error) if is_stale_packet(&error) => return Ok(None),
            accepted => accepted.map_err(|error| QuicError::malformed(&error))?,
        };
        let connection = match connecting.await {
            Err(error) if is_abandoned(&error) => return Ok(None),
            connected => connected.map_err(|error| QuicError::malformed(&error))?,
        };
        match exchange_hellos(&connection, identity).await {
            Err(_) if connection.close_reason().as_ref().is_some_and(is_abandoned) => Ok(None),
            exchanged => exchanged.map(|hello| Some((connection, hello))),
        }
    });
    match accepted.await {
        Ok(Ok(None)) => debug!(%from, "the other side abandoned a handshake"),
        Ok(Ok(Some((connection, Ok(hello))))) => {
            debug!(%from, server = %hello.server_id, "another node is connected");
            return Some((connection, hello));
        }
        Ok(Ok(Some((connection, Err(refusal))))) => {
            counter!("roomraft_peer_connections_refused_total").increment(1);
            if let Some(not_logged) = refusals.admit(Instant::now()) {
                warn!(%from, %refusal, not_logged, "refused another node");
            }
            // Give the peer time to read the reason and close the connection itself.
            let _ = timeout(HANDSHAKE_MAX, connection.closed()).await;
            connection.close(VarInt::from_u32(1), b"refused");
        }
        Ok(Err(error)) => {
            counter!("roomraft_peer_connections_refused_total").increment(1);
            if let Some(not_logged) = refusals.admit(Instant::now()) {
                warn!(%from, %error, not_logged, "refused a connection to the port for other nodes");
            }
        }
        Err(_) => {
            counter!("roomraft_peer_connections_refused_total").increment(1);
            debug!(%from, "a handshake did not end in time");
        }
    }
    None
}

/// Detects a late packet from a finished handshake, which looks like a new connection but cannot be decrypted.
fn is_stale_packet(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::TransportError(error) if error.code == TransportErrorCode::PROTOCOL_VIOLATION)
}

/// Whether the dialling node abandoned this attempt, as it does when a parallel attempt succeeds.
fn is_abandoned(error: &ConnectionError) -> bool {
    match error {
        // Before the handshake is confirmed, QUIC sends an application's close as a transport error.
        ConnectionError::ConnectionClosed(close) => close.error_code == TransportErrorCode::APPLICATION_ERROR,
        ConnectionError::ApplicationClosed(_) => true,
        _ => false,
    }
}

async fn serve(
    connection: Connection,
    hello: Hello,
    handler: Arc<dyn StreamHandler>,
    mut revocations: watch::Receiver<u64>,
) {
    loop {
        tokio::select! {
            stream = connection.accept_bi() => {
                let Ok((send, receive)) = stream else { return };
                let handler = Arc::clone(&handler);
                let hello = hello.clone();
                spawn(async move { handler.handle(hello, send, receive).await });
            }
            Ok(()) = revocations.changed() => return end_revoked(&connection),
        }
    }
}

async fn exchange_hellos(connection: &Connection, identity: &Identity) -> Result<Result<Hello, Refusal>, QuicError> {
    let (mut send, mut receive) = connection.accept_bi().await.map_err(|error| QuicError::malformed(&error))?;
    let frame = read_frame(&mut receive, HELLO_BYTES_MAX).await?;
    let frame = frame.ok_or_else(|| QuicError::Malformed("no hello came".to_owned()))?;
    let hello: Hello = codec::decode(&frame).map_err(|error| QuicError::malformed(&error))?;
    let verdict = identity.check(&hello, &peer_names(connection));
    let answer = verdict.clone().map(|()| identity.hello());
    write_message(&mut send, &answer).await?;
    // Finishing the stream flushes it. If the connection is already lost, its next use fails.
    let _ = send.finish();
    Ok(verdict.map(|()| hello))
}
