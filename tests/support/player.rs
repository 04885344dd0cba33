//! A minimal protocol client on a plain WebSocket.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::{
    net::{TcpSocket, TcpStream},
    time::{Instant, timeout, timeout_at},
};
use tokio_tungstenite::{
    Connector, MaybeTlsStream, WebSocketStream, client_async_with_config, connect_async_tls_with_config,
    tungstenite::{self, Message, protocol::WebSocketConfig},
};

use super::{read_socket::ReadSocket, wait::DEADLINE};

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallError {
    /// The server returned an error.
    Refused { code: String, message: String },
    /// The connection could not be made, or ended.
    Gone(String),
}

impl CallError {
    /// Returns the server's error code, or `GONE` if the connection failed.
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { code, .. } => code,
            Self::Gone(_) => "GONE",
        }
    }
}

/// Identifies a player's seat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub room_id: String,
    pub player_id: String,
    pub session_token: String,
}

/// Connects from `source` to a URL of the form `ws://IP:PORT/`.
async fn dial(url: &str, source: IpAddr) -> Result<TcpStream, tungstenite::Error> {
    let server = url.trim_start_matches("ws://").trim_end_matches('/');
    let server: SocketAddr = server.parse().map_err(|error| std::io::Error::other(format!("{server}: {error}")))?;
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(source, 0))?;
    Ok(socket.connect(server).await?)
}

/// A player's WebSocket.
pub type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// One connection of one player. It reads, and so answers pings, also while nobody awaits it.
pub struct Player {
    socket: ReadSocket,
    /// TLS configuration that overrides the default trust roots.
    connector: Option<Connector>,
    /// Local address to bind, or `None` to let the OS choose.
    source: Option<IpAddr>,
    next_id: u64,
    messages: VecDeque<(String, Value)>,
    /// The gateway address, as passed to `connect`.
    pub gateway: String,
    /// Number of redirects that the player followed to reach this gateway.
    pub redirects: usize,
}

impl Player {
    pub async fn connect(address: &str) -> Result<Self, CallError> {
        Self::connect_by(address, None, None).await
    }

    /// Like `connect`, but with custom TLS roots or a specific source address.
    pub async fn connect_by(
        address: &str,
        connector: Option<Connector>,
        source: Option<IpAddr>,
    ) -> Result<Self, CallError> {
        let url = if address.contains("://") { address.to_owned() } else { format!("ws://{address}/") };
        // Use a small read buffer: with the default size, 50,000 players in one process would need 7 GB.
        let small = WebSocketConfig::default().read_buffer_size(4096);
        let connected = timeout(DEADLINE, async {
            match source {
                Some(source) => {
                    let stream = MaybeTlsStream::Plain(dial(&url, source).await?);
                    client_async_with_config(url, stream, Some(small)).await
                }
                None => connect_async_tls_with_config(url, Some(small), false, connector.clone()).await,
            }
        });
        match connected.await {
            Ok(Ok((socket, _))) => {
                let (socket, gateway) = (ReadSocket::new(socket), address.to_owned());
                Ok(Self { socket, connector, source, next_id: 1, messages: VecDeque::new(), gateway, redirects: 0 })
            }
            Ok(Err(error)) => Err(CallError::Gone(error.to_string())),
            Err(_) => Err(CallError::Gone("no connection in time".to_owned())),
        }
    }

    /// Makes a call and waits for its response. Earlier messages are buffered for [`Player::message`].
    pub async fn call(&mut self, name: &str, input: Value) -> Result<Value, CallError> {
        let id = self.next_id;
        self.next_id += 1;
        self.send_text(&json!([0, id, name, input]).to_string()).await?;
        let deadline = Instant::now() + DEADLINE;
        loop {
            let packet = self.packet(deadline).await?;
            match (packet[0].as_u64(), packet[1].as_u64()) {
                (Some(1), Some(answered)) if answered == id => return Ok(packet[2].clone()),
                (Some(2), Some(answered)) if answered == id => {
                    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                    return Err(CallError::Refused { code: text(&packet[2]), message: text(&packet[3]) });
                }
                _ => self.keep(&packet),
            }
        }
    }

    /// Joins a room of a type through `address`, following redirects as a client does.
    pub async fn join(address: &str, room_type: &str) -> Result<(Self, Place), CallError> {
        let player = Self::connect(address).await?;
        player.join_with(json!({ "roomType": room_type, "reservations": true })).await
    }

    /// Sends one `JoinRoom` and follows its redirects.
    pub async fn join_with(mut self, mut input: Value) -> Result<(Self, Place), CallError> {
        let mut answer = self.call("JoinRoom", input.clone()).await?;
        for hop in 1..=4 {
            let Some(address) = answer["redirect"].as_str() else {
                let text = |key: &str| answer[key].as_str().unwrap_or_default().to_owned();
                let place =
                    Place { room_id: text("roomId"), player_id: text("playerId"), session_token: text("sessionToken") };
                return Ok((self, place));
            };
            self = Self::connect_by(address, self.connector.take(), self.source).await?;
            self.redirects = hop;
            if hop > 1 {
                input["roomType"].take();
            }
            (input["roomId"], input["reservation"]) = (answer["roomId"].take(), answer["reservation"].take());
            answer = self.call("JoinRoom", input.clone()).await?;
        }
        Err(CallError::Gone("sent on more than 4 times".to_owned()))
    }

    /// Sends `RoomMessage {type, data}`.
    pub async fn say(&mut self, message_type: &str, data: Value) -> Result<(), CallError> {
        self.send_text(&json!([3, "RoomMessage", { "type": message_type, "data": data }]).to_string()).await
    }

    /// Waits for the next room message of `message_type` and returns its data. Discards earlier messages.
    pub async fn heard(&mut self, message_type: &str) -> Result<Value, CallError> {
        loop {
            let data = self.message("RoomMessage").await?;
            if data["type"] == message_type {
                return Ok(data["data"].clone());
            }
        }
    }

    /// Waits for the next message of any kind, and returns its name and data.
    pub async fn next_message(&mut self) -> Result<(String, Value), CallError> {
        let deadline = Instant::now() + DEADLINE;
        while self.messages.is_empty() {
            let packet = self.packet(deadline).await?;
            self.keep(&packet);
        }
        self.messages.pop_front().ok_or_else(|| CallError::Gone("no message".to_owned()))
    }

    /// Waits for the next message called `name` and returns its data. Discards earlier messages.
    pub async fn message(&mut self, name: &str) -> Result<Value, CallError> {
        let deadline = Instant::now() + DEADLINE;
        loop {
            while let Some((kept, data)) = self.messages.pop_front() {
                if kept == name {
                    return Ok(data);
                }
            }
            let packet = self.packet(deadline).await?;
            self.keep(&packet);
        }
    }

    /// Sends raw text without validation.
    pub async fn send_text(&mut self, text: &str) -> Result<(), CallError> {
        self.socket.send(Message::text(text)).await.map_err(|error| CallError::Gone(error.to_string()))
    }

    /// Reads until the connection closes or a `$redirect` arrives.
    pub async fn undisturbed(mut self) {
        while let Some(Ok(message)) = self.socket.next().await {
            if matches!(message, Message::Text(text) if text.contains("$redirect")) {
                return;
            }
        }
    }

    /// Reads nothing and answers no pings, until the next call that waits for the server.
    pub fn stop_reading(&mut self) {
        self.socket.pause();
    }

    /// Returns the underlying WebSocket, without the messages that have arrived so far.
    pub fn into_socket(self) -> Socket {
        self.socket.into_inner()
    }

    /// Drops the connection without a close frame.
    pub fn cut(self) {
        drop(self);
    }

    /// Waits until the server ends the connection.
    pub async fn ended(&mut self, within: Duration) -> bool {
        let end = async { while let Some(Ok(_)) = self.socket.next().await {} };
        timeout(within, end).await.is_ok()
    }

    fn keep(&mut self, packet: &Value) {
        if packet[0] == 3 {
            let name = packet[1].as_str().unwrap_or_default().to_owned();
            self.messages.push_back((name, packet[2].clone()));
        }
    }

    async fn packet(&mut self, deadline: Instant) -> Result<Value, CallError> {
        loop {
            let next = timeout_at(deadline, self.socket.next()).await;
            match next.map_err(|_| CallError::Gone("no answer in time".to_owned()))? {
                Some(Ok(Message::Text(text))) => {
                    return serde_json::from_str(&text).map_err(|error| CallError::Gone(error.to_string()));
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(CallError::Gone(error.to_string())),
                None => return Err(CallError::Gone("the server closed the connection".to_owned())),
            }
        }
    }
}
