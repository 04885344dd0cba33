//! The state of an outgoing connection. `Peer` opens the connection, and a certificate change may close it.

use parking_lot::Mutex;
use quinn::{Connection, VarInt};
use tokio::time::Instant;

use super::{Hello, QuicError};

/// The connection to another node, if there is one.
#[derive(Default)]
pub(super) struct Link {
    pub(super) state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) connected: Option<(Connection, Hello)>,
    /// The last dial error, and the earliest time for the next dial.
    pub(super) failed: Option<(QuicError, Instant)>,
    pub(super) failures: u32,
    pub(super) has_connected: bool,
    /// The last error logged since the last successful dial.
    pub(super) logged: Option<String>,
}

impl Link {
    /// Closes the connection, because the peer's certificate may no longer be trusted.
    pub(super) fn revoke(&self) {
        if let Some((connection, _)) = self.state.lock().connected.take() {
            end_revoked(&connection);
        }
    }
}

/// Closes a connection whose peer may no longer be trusted. A peer with a valid certificate reconnects at once.
pub(super) fn end_revoked(connection: &Connection) {
    connection.close(VarInt::from_u32(2), b"an authority is accepted no longer");
}
