//! One WebSocket: sends and receives packets, and detects a dead server with pings.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout, timeout_at},
};
use tokio_tungstenite::{
    Connector, MaybeTlsStream, WebSocketStream, client_async_tls_with_config,
    tungstenite::{
        self, Message,
        client::IntoClientRequest,
        error::CapacityError,
        protocol::{WebSocketConfig, frame::coding::CloseCode},
    },
};

use super::{
    ClientConfig, address,
    error::refusal_text,
    exceeded::Exceeded,
    metered::{Metered, Traffic},
};
use crate::protocol::{Packet, refusal_reason};

/// How many bytes are read at once. Most packets are small; larger ones take several reads.
const READ_BYTES: usize = 8 * 1024;
/// The maximum number of pings in a row without an answer.
const PINGS_UNANSWERED_MAX: u32 = 3;

/// A message from the server.
#[derive(Debug)]
pub(crate) enum Incoming {
    Packet(Packet),
    /// Game data.
    Binary(Bytes),
}

/// An open connection. Errors are human-readable strings. After any error the connection cannot be used.
#[derive(Debug)]
pub(crate) struct Socket {
    stream: WebSocketStream<MaybeTlsStream<Metered<TcpStream>>>,
    traffic: Arc<Traffic>,
    /// The total number of bytes read at the time of the last ping.
    read_at_ping: usize,
    /// The limit that ended the connection, if one did.
    pub(super) exceeded: Option<Exceeded>,
    ping_every: Duration,
    next_ping: Instant,
    pings_unanswered: u32,
}

impl Socket {
    /// Connects to a URL returned by [`address::url`].
    pub(crate) async fn connect(url: &str, config: &ClientConfig) -> Result<Self, String> {
        let connector = if address::is_secure(url) { tls()? } else { Connector::Plain };
        let read_max = config.message_bytes_max.saturating_mul(2);
        let limits = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .max_message_size(Some(read_max))
            .max_frame_size(Some(read_max));
        let handshake = async {
            let request = url.into_client_request()?;
            let port = request.uri().port_u16().unwrap_or(if address::is_secure(url) { 443 } else { 80 });
            let tcp = TcpStream::connect(format!("{}:{port}", request.uri().host().unwrap_or_default())).await?;
            tcp.set_nodelay(true)?;
            let tcp = Metered::new(tcp);
            let traffic = Arc::clone(&tcp.traffic);
            let (stream, _) = client_async_tls_with_config(request, tcp, Some(limits), Some(connector)).await?;
            Ok((stream, traffic))
        };
        let (stream, traffic) = handshake.await.map_err(|error| {
            format!("{} does not take the connection: {}", address::without_query(url), refusal(&error))
        })?;
        let ping_every = (config.silence_max / (PINGS_UNANSWERED_MAX + 1)).max(Duration::from_millis(10));
        Ok(Self {
            stream,
            read_at_ping: traffic.read(),
            traffic,
            exceeded: None,
            ping_every,
            next_ping: Instant::now() + ping_every,
            pings_unanswered: 0,
        })
    }

    /// Sends one text message.
    pub(crate) async fn send(&mut self, text: String) -> Result<(), String> {
        self.put(Message::text(text)).await
    }

    /// Receives the next packet or binary message. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Incoming, String> {
        loop {
            let message = match timeout_at(self.next_ping, self.stream.next()).await {
                Err(_) => {
                    self.ping().await?;
                    continue;
                }
                Ok(None) => return Err("the server ended the connection".to_owned()),
                Ok(Some(Err(tungstenite::Error::Capacity(CapacityError::MessageTooLong { size, max_size })))) => {
                    let exceeded = Exceeded::Incoming { bytes: size, limit: max_size };
                    return Err(self.exceeded.insert(exceeded).to_string());
                }
                Ok(Some(message)) => message.map_err(|error| error.to_string())?,
            };
            match message {
                Message::Text(text) => match Packet::decode(text.as_bytes()) {
                    Ok(Packet::Error { id, code, message }) => {
                        let message = refusal_text(&message, refusal_reason(&text));
                        return Ok(Incoming::Packet(Packet::Error { id, code, message }));
                    }
                    Ok(packet) => return Ok(Incoming::Packet(packet)),
                    Err(error) => tracing::debug!(%error, "ignored a malformed message from the server"),
                },
                Message::Binary(data) => return Ok(Incoming::Binary(data)),
                Message::Close(frame) => {
                    self.exceeded = frame.as_ref().and_then(|frame| match (frame.code, frame.reason.as_str()) {
                        (CloseCode::Size, _) => Some(Exceeded::Outgoing),
                        (CloseCode::Policy, "slow") => Some(Exceeded::SendQueue),
                        (CloseCode::Policy, "malformed") => Some(Exceeded::Malformed),
                        _ => None,
                    });
                    let reason = frame.map(|frame| frame.to_string()).unwrap_or_default();
                    return Err(format!("the server closed the connection {reason}"));
                }
                Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => {}
            }
        }
    }

    async fn ping(&mut self) -> Result<(), String> {
        // Any bytes count as an answer: the pong may be stuck behind a large message.
        if self.traffic.read() != self.read_at_ping {
            (self.read_at_ping, self.pings_unanswered) = (self.traffic.read(), 0);
        }
        if self.pings_unanswered >= PINGS_UNANSWERED_MAX {
            return Err(format!("the server answered none of {PINGS_UNANSWERED_MAX} pings"));
        }
        self.pings_unanswered += 1;
        self.next_ping = Instant::now() + self.ping_every;
        self.put(Message::Ping(Bytes::new())).await
    }

    /// Sends a message. Fails if the write makes no progress for too long.
    async fn put(&mut self, message: Message) -> Result<(), String> {
        let mut sending = pin!(self.stream.send(message));
        let mut stalls = 0;
        while stalls <= PINGS_UNANSWERED_MAX {
            let written = self.traffic.written();
            if let Ok(sent) = timeout(self.ping_every, &mut sending).await {
                return sent.map_err(|error| error.to_string());
            }
            stalls = if self.traffic.written() == written { stalls + 1 } else { 0 };
        }
        Err("the server does not read".to_owned())
    }
}

/// Describes a failed handshake. Includes the response body, in which a gateway reports its connection limits.
fn refusal(error: &tungstenite::Error) -> String {
    let tungstenite::Error::Http(response) = error else { return error.to_string() };
    let body = String::from_utf8_lossy(response.body().as_deref().unwrap_or_default());
    body.lines().next().map_or_else(|| error.to_string(), |line| format!("{error}: {line:.200}"))
}

fn tls() -> Result<Connector, String> {
    let provider = Arc::new(crate::util::cryptography::provider());
    let roots = rustls::RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| format!("TLS cannot be used: {error}"))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Connector::Rustls(Arc::new(config)))
}
