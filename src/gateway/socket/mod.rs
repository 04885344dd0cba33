//! One player's WebSocket: the byte stream, packet parsing and rate limits.

pub(super) mod backlog;
pub(super) mod close_reason;
pub(super) mod packets;
mod read_rate;
pub(super) mod reader;
pub(super) mod state;
pub(super) mod stream;
pub(super) mod transfer;

/// A player's WebSocket.
pub(super) type PlayerSocket = tokio_tungstenite::WebSocketStream<stream::Socket>;
