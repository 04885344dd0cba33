//! The idle connection of one watch.

use std::io::ErrorKind;

use super::{messages::CLOSING, tcp::Socket};

/// Sends a close notice when it is dropped, also by a panic or with its runtime. So only the kernel closes it without one.
pub(super) struct WatchConnection(pub(super) Box<dyn Socket>);

/// How a connection has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionEnd {
    /// The other side has sent a close notice.
    Released,
    /// It was closed or reset without a close notice, as when the other process ends.
    Closed,
    /// It failed in a way that says nothing about the other process, such as a timeout.
    Failed,
}

impl WatchConnection {
    /// Cancel safe.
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
