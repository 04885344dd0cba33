//! The two other servers that this server stays connected to. They act as its standby and witnesses.
//!
//! Partners are a pure function of the server list. The choice is not stored: any server can recompute a dead server's
//! partners. The list is read only when membership changes, and the number of connections per server does not grow with
//! the fleet. Partner connections use the relay's UDP socket.
//!
//! | to understand | read |
//! |---|---|
//! | which servers can be partners; which are chosen | `attribute`; `choice` |
//! | which servers there are, and which died recently | `roster`, `following` |
//! | the copies of rooms that a partner keeps | `copies` |
//! | one partner; the streams to it | `partner`; `stream` |
//! | how partners notice the end of a process | `witness` |
//! | how a server learns that the cluster runs without it | `cut_off` |

mod attribute;
mod choice;
mod copies;
mod cut_off;
mod following;
mod partner;
mod problems;
mod roster;
mod stream;
#[cfg(test)]
mod tests;
mod witness;

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::{
    sync::{OnceCell, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

pub use attribute::Attribute;
use choice::Member;
use copies::Copies;
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use copies::DECODERS as COPY_DECODERS;
pub use partner::Partner;
use roster::Roster;
pub use stream::Kind;
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use witness::DECODERS as WITNESS_DECODERS;
use witness::OpenPort;
pub use witness::Tcp;
pub use witness::{Listener, Socket};

use crate::{
    manager::DistributedRoomManager,
    model::ServerRegistration,
    quic::{Endpoint, Hello, Peer, StreamHandler},
    util::{boxed::boxed, task::spawn},
};

/// This server's side of all partnerships. Cheap to clone.
#[derive(Clone)]
pub struct Partners {
    inner: Arc<Inner>,
}

struct Inner {
    endpoint: Endpoint,
    manager: DistributedRoomManager,
    roster: Mutex<Roster>,
    /// Held while the list of servers is read, so that a stale list cannot replace a newer one.
    reading: tokio::sync::Mutex<()>,
    chosen: watch::Sender<Vec<Partner>>,
    copies: Arc<Copies>,
    closed: CancellationToken,
    tcp: OnceLock<Arc<dyn Tcp>>,
    /// The TCP port for partners, or why it could not be opened.
    port: OnceCell<Result<OpenPort, String>>,
}

impl Partners {
    /// Starts choosing partners whenever the manager is registered, until [`close`](Self::close). The caller must serve
    /// the endpoint. Returns `None` if the manager's attributes lack the [`Attribute`].
    pub fn start(endpoint: Endpoint, manager: DistributedRoomManager) -> Option<Self> {
        let roster = Mutex::new(Roster::new(Member::own(&manager)?, Instant::now()));
        let changes = manager.server_changes();
        let chosen = watch::Sender::default();
        let closed = CancellationToken::new();
        let (copies, requests) = Copies::new(chosen.subscribe());
        let (reading, tcp, port) = Default::default();
        let partners =
            Self { inner: Arc::new(Inner { endpoint, manager, roster, reading, chosen, copies, closed, tcp, port }) };
        partners.spawn(partners.clone().follow_servers(changes));
        partners.spawn(partners.clone().report_problems());
        partners.spawn(partners.clone().disconnect_when_cut_off());
        partners.spawn(partners.clone().tell_of_lost_lease());
        partners.start_copies(requests);
        Some(partners)
    }

    /// The partners that this server has chosen, the best first.
    pub fn chosen(&self) -> watch::Receiver<Vec<Partner>> {
        self.inner.chosen.subscribe()
    }

    /// Returns a handle to any server, dialled on first use, or `None` if the server cannot be a partner.
    pub fn reach(&self, server: &ServerRegistration) -> Option<Partner> {
        Member::of(server).map(|member| self.partner(member))
    }

    /// Returns the servers that may have been partners of a recently dead server. Reuses the connections in `known`.
    async fn of_ended_servers(&self, known: &[Partner]) -> Vec<Partner> {
        // Reread the list, because the offline event may not have arrived yet.
        if let Err(error) = self.read_servers().await {
            tracing::debug!(%error, "the servers could not be read: the last list is used");
        }
        let members = self.inner.roster.lock().partners_of_ended(Instant::now());
        let known = |member: &Member| known.iter().find(|partner| *partner.server() == member.server).cloned();
        members.into_iter().map(|member| known(&member).unwrap_or_else(|| self.partner(member))).collect()
    }

    /// The open connection to the partner at this address, if there is one.
    pub(crate) fn connection_to(&self, address: &str) -> Option<Peer> {
        let chosen = self.inner.chosen.borrow();
        chosen.iter().map(Partner::peer).find(|peer| peer.address() == address && peer.is_connected()).cloned()
    }

    pub(crate) fn manager(&self) -> &DistributedRoomManager {
        &self.inner.manager
    }

    /// Stops the background tasks and dismisses the partners.
    pub fn close(&self) {
        self.inner.closed.cancel();
    }

    /// Serves a stream that another server has opened. The caller has already read `kind` from the first frame.
    pub(crate) async fn serve(&self, kind: Kind, from: Hello, mut send: SendStream, mut receive: RecvStream) {
        let copies = &self.inner.copies;
        let served = match kind {
            Kind::Witness => self.witness(&from, &mut send, &mut receive).await,
            Kind::CrashMarkers => self.keep_crash_markers(&from, &mut send, &mut receive).await,
            Kind::Ping => stream::write(&mut send, &()).await,
            Kind::CutOff => self.answer_cut_off(&mut send, &mut receive).await,
            Kind::Copies => copies.keep(&mut send, &mut receive).await,
            Kind::Fetch => copies.hand_out(from.node_id, &mut send, &mut receive).await,
        };
        if let Err(error) = served {
            tracing::debug!(server = %from.server_id, ?kind, %error, "the stream of a partner was lost");
        }
    }

    /// Returns a handle to `member`, reusing the connection if it is a current partner.
    fn partner(&self, member: Member) -> Partner {
        let chosen = self.inner.chosen.borrow().iter().find(|partner| *partner.server() == member.server).cloned();
        chosen.unwrap_or_else(|| Partner::new(&self.inner.endpoint, member, self.inner.closed.child_token()))
    }

    /// Spawns a task that is cancelled by `close`.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        spawn(self.inner.closed.clone().run_until_cancelled_owned(task));
    }
}

/// Handler for an endpoint that carries only partner streams.
impl StreamHandler for Partners {
    boxed!(
        Partners,
        async fn handle(&self, from: Hello, send: SendStream, receive: RecvStream) {
            let mut receive = receive;
            if let Some(kind) = stream::read(&mut receive).await.ok().flatten().and_then(Kind::from_number) {
                self.serve(kind, from, send, receive).await;
            }
        }
    );
}

impl fmt::Debug for Partners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partners").field("chosen", &*self.inner.chosen.borrow()).finish_non_exhaustive()
    }
}
