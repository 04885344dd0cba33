//! Another server, and the connection to it.

use std::{fmt, sync::Arc, time::Duration};

use quinn::{RecvStream, SendStream};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Attribute, Kind, choice::Member, stream};
use crate::{
    manager::DistributedRoomManager,
    model::ServerEpoch,
    quic::{Endpoint, Peer, QuicError},
};

/// Time between two checks that the connection is open.
const CONNECTION_CHECK: Duration = Duration::from_millis(500);

/// A handle to another server at one epoch. Cheap to clone. The connection closes once all clones and streams are
/// dropped.
#[derive(Clone)]
pub struct Partner {
    member: Arc<Member>,
    peer: Peer,
    dismissed: CancellationToken,
}

impl Partner {
    pub(super) fn new(endpoint: &Endpoint, member: Member, dismissed: CancellationToken) -> Self {
        let label = format!("the relay port of server {}", member.server.server_id);
        let peer = Peer::labelled(endpoint.clone(), &member.attribute.address, label);
        Self { member: Arc::new(member), peer, dismissed }
    }

    /// The server's id and epoch.
    pub fn server(&self) -> &ServerEpoch {
        &self.member.server
    }

    /// The attribute that the server has published.
    pub fn attribute(&self) -> &Attribute {
        &self.member.attribute
    }

    /// The smoothed round-trip time; `None` without a connection.
    pub fn round_trip(&self) -> Option<Duration> {
        self.peer.round_trip()
    }

    /// Opens a stream. Dials the server if there is no connection.
    ///
    /// # Errors
    /// [`QuicError`] if the dial fails, or a different server now has the address.
    pub async fn open(&self, kind: Kind) -> Result<(SendStream, RecvStream), QuicError> {
        let found = self.peer.hello().await?.server_id;
        if found != self.server().server_id {
            let address = self.peer.address().to_owned();
            return Err(QuicError::Unreachable { address, reason: format!("server {found} has this address") });
        }
        let (mut send, receive) = self.peer.stream().await?;
        stream::write(&mut send, &kind.number()).await?;
        Ok((send, receive))
    }

    /// Pings the server and waits for the response.
    ///
    /// # Errors
    /// [`QuicError`] if the server cannot be reached, or ends the stream.
    pub async fn ping(&self) -> Result<(), QuicError> {
        let (_send, mut receive) = self.open(Kind::Ping).await?;
        stream::expect(&mut receive).await
    }

    /// Waits until this partner is replaced or the local server stops.
    pub async fn dismissed(&self) {
        self.dismissed.cancelled().await;
    }

    pub(super) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(super) fn dismiss(&self) {
        self.dismissed.cancel();
    }

    /// Keeps the connection open until the partner is dismissed, so that a takeover need not wait for a handshake.
    pub(super) async fn stay_connected(self, manager: DistributedRoomManager) {
        let dial = async {
            loop {
                // `Peer` logs dial failures.
                if self.peer.hello().await.is_err() {
                    manager.watch_relay_link(self.server(), &self.peer);
                }
                sleep(CONNECTION_CHECK).await;
            }
        };
        self.dismissed.run_until_cancelled(dial).await;
    }
}

impl PartialEq for Partner {
    fn eq(&self, other: &Self) -> bool {
        self.server() == other.server()
    }
}

impl fmt::Debug for Partner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partner").field("server", self.server()).field("peer", &self.peer).finish_non_exhaustive()
    }
}
