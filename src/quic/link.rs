//! The connection that a peer has dialled. The peer makes it; a change of certificates may end it.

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
    /// Why the last dial failed, and until when it is not repeated.
    pub(super) failed: Option<(QuicError, Instant)>,
    pub(super) failures: u32,
    /// The last error that was logged since there was a connection.
    pub(super) logged: Option<String>,
}

impl Link {
    /// Ends the connection: the other node's certificate may be accepted no longer.
    pub(super) fn revoke(&self) {
        if let Some((connection, _)) = self.state.lock().connected.take() {
            end_revoked(&connection);
        }
    }
}

/// Ends a connection whose other side may have a certificate that is accepted no longer. If it has a new one too, it
/// connects again at once.
pub(super) fn end_revoked(connection: &Connection) {
    connection.close(VarInt::from_u32(2), b"an authority is accepted no longer");
}
