//! A raw WebSocket client for packet-level tests.

use futures_util::{SinkExt, StreamExt};
use roomraft::server::Server;
use serde_json::{Value, json};
use test_support::wait::DEADLINE;
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::{
    MaybeTlsStream, WebSocketStream, connect_async,
    tungstenite::{
        self, ClientRequestBuilder, Message,
        protocol::frame::{
            Frame,
            coding::{Data, OpCode},
        },
    },
};

/// How a connection ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The server sent a close frame with this code.
    Code(u16),
    /// The connection ended without a close code.
    Silence(String),
}

/// One open WebSocket.
pub(crate) struct Raw {
    pub(crate) socket: WebSocketStream<MaybeTlsStream<TcpStream>>,
}

impl Raw {
    /// Connects to `path` on the server.
    pub(crate) async fn open(server: &Server, path: &str) -> Result<Self, Box<tungstenite::Error>> {
        let url = format!("ws://{}{path}", server.address());
        let opened = timeout(DEADLINE, connect_async(url)).await.expect("the server answers in time");
        opened.map(|(socket, _)| Self { socket }).map_err(Box::new)
    }

    /// Connects with extra request headers.
    pub(crate) async fn with(server: &Server, headers: &[(&str, &str)]) -> Result<Self, Box<tungstenite::Error>> {
        let url = format!("ws://{}/", server.address()).parse().expect("an address");
        let request = headers
            .iter()
            .fold(ClientRequestBuilder::new(url), |request, (name, value)| request.with_header(*name, *value));
        let opened = timeout(DEADLINE, connect_async(request)).await.expect("the server answers in time");
        opened.map(|(socket, _)| Self { socket }).map_err(Box::new)
    }

    pub(crate) async fn to(server: &Server) -> Self {
        Self::open(server, "/").await.expect("the server lets us in")
    }

    pub(crate) async fn send(&mut self, message: Message) {
        timeout(DEADLINE, self.socket.send(message)).await.expect("sent in time").expect("the connection lives");
    }

    pub(crate) async fn say(&mut self, packet: Value) {
        self.send(Message::text(packet.to_string())).await;
    }

    /// The next WebSocket message, including control frames.
    pub(crate) async fn next(&mut self) -> Option<Result<Message, tungstenite::Error>> {
        timeout(DEADLINE, self.socket.next()).await.expect("something in time")
    }

    /// Receives the next protocol packet as JSON.
    pub(crate) async fn packet(&mut self) -> Value {
        loop {
            match self.next().await {
                Some(Ok(Message::Text(text))) => return serde_json::from_str(&text).expect("a packet is JSON"),
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                other => panic!("no packet: {other:?}"),
            }
        }
    }

    /// Sends a call with id 1 and returns the next packet.
    pub(crate) async fn call(&mut self, name: &str, input: Value) -> Value {
        self.say(json!([0, 1, name, input])).await;
        self.packet().await
    }

    /// Asserts that the server answers a heartbeat.
    pub(crate) async fn assert_alive(&mut self) {
        self.say(json!([9])).await;
        assert_eq!(self.packet().await, json!([9]));
    }

    /// Reads until the connection closes.
    pub(crate) async fn ending(mut self) -> Ending {
        loop {
            match self.next().await {
                Some(Ok(Message::Close(Some(frame)))) => return Ending::Code(frame.code.into()),
                Some(Ok(_)) => {}
                Some(Err(error)) => return Ending::Silence(error.to_string()),
                None => return Ending::Silence("the stream ended".to_owned()),
            }
        }
    }
}

/// Asserts that `packet` is an error response to call 1, and returns its code.
pub(crate) fn code(packet: &Value) -> &str {
    assert_eq!((&packet[0], &packet[1]), (&json!(2), &json!(1)), "no error of call 1: {packet}");
    assert!(packet[3].as_str().is_some_and(|words| !words.is_empty()), "no words for people: {packet}");
    packet[2].as_str().expect("a code is text")
}

/// Builds a fragmented text message of `count` frames, each containing `content`.
pub(crate) fn fragments(content: &str, count: usize) -> Vec<Frame> {
    let fragment = |place| {
        let code = OpCode::Data(if place == 0 { Data::Text } else { Data::Continue });
        Frame::message(content.to_owned().into_bytes(), code, place + 1 == count)
    };
    (0..count).map(fragment).collect()
}
