//! The idle TCP connection between a server and its witness.

use std::io::ErrorKind;

use super::{messages::CLOSING, tcp::Socket};

/// The TCP connection between a server and its witness. Sends a close notice on drop, even on a panic or runtime
/// shutdown. If the process dies, the connection closes without the notice.
pub(super) struct WatchConnection(pub(super) Box<dyn Socket>);

/// How a connection has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionEnd {
    /// The other side has sent a close notice.
    Released,
    /// The connection was closed or reset without a close notice, as when the other process ends.
    Closed,
    /// An inconclusive error, such as a timeout.
    Failed,
}

impl WatchConnection {
    /// Waits for the connection to end. Cancel safe.
    pub(super) async fn ended(&mut self) -> ConnectionEnd {
        match self.0.receive().await.map_err(|error| error.kind()) {
            Ok(CLOSING) => ConnectionEnd::Released,
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => ConnectionEnd::Closed,
            Ok(_) | Err(_) => ConnectionEnd::Failed,
        }
    }
}

impl Drop for WatchConnection {
    fn drop(&mut self) {
        self.0.send_now(CLOSING);
    }
}
