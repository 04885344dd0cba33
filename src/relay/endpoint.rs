//! This server's relay endpoint, and its connections to other servers' relays.

use std::{
    collections::HashMap,
    fmt,
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::{
    sync::broadcast::{self, error::RecvError},
    time::{Instant, sleep, timeout},
};
use tokio_util::task::TaskTracker;

use super::{
    frame::{Attribute, Entry, VERSION},
    host::Host,
    room_stream::{RelayedPlayer, RoomStream},
    session::RelayedSession,
};
use crate::{
    adapter::{DistributedAdapter, EventItem, Freshness},
    manager::{
        DistributedRoomManager,
        entry::{
            attempt::{Attempt, Entered},
            policy::Setback,
        },
    },
    model::{
        DistributedEvent, Epoch, EventKind, EventPayload, Metadata, NodeId, RoomId, ServerEpoch, ServerId,
        ServerRegistration, encoding::server_keys::RELAY,
    },
    partners::{self, Partners},
    platform::machine_name,
    quic::{ClusterSecurity, Endpoint, EndpointError, Identity, LinkLimits, Peer},
    room::{Connection, JoinOutcome, Redirect},
    util::task::{boxed, spawn},
};

/// Limits of relay connections. The idle timeout is about as long as a server lease, so that relayed players fail over
/// as fast as directly connected ones. If the server was only slow, its players reconnect to it.
const LIMITS: LinkLimits = LinkLimits { silence_max: Duration::from_secs(1), streams_max: 16_384 };
/// How long shutdown waits for in-flight messages in both directions.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of peers above which idle connections are closed. Keeping a connection saves a handshake at the next join.
const PEERS_KEPT: usize = 8;
/// Interval between checks for idle connections.
const IDLE_CHECK: Duration = Duration::from_secs(15);
/// Time between two attempts to reach a server.
const RETRY: Duration = Duration::from_millis(50);
/// How long a failed dial, or a question without an answer, counts as a sign that the server is dead.
const FAILURE_KEPT: Duration = Duration::from_secs(3);
/// How long the manager's ping may take. An overloaded server is slow to read the answer.
const PING_MAX: Duration = Duration::from_secs(3);

/// Settings of the endpoint that accepts players relayed by other servers.
#[derive(Debug, Clone)]
pub struct RelayOptions {
    /// The address to listen on for other servers' gateways (QUIC, UDP). Port 0 picks a free port.
    pub listen: SocketAddr,
    /// The host advertised to other servers. Default: the IP address of `listen`.
    pub host: Option<String>,
    /// The port advertised to other servers. Default: the bound port.
    pub port: Option<u16>,
    /// How servers authenticate each other.
    pub security: ClusterSecurity,
}

impl RelayOptions {
    /// Creates options that listen on `listen` and advertise the same address.
    pub fn new(listen: SocketAddr, security: ClusterSecurity) -> Self {
        Self { listen, host: None, port: None, security }
    }
}

/// Why a relay could not be started. Nothing stays open.
#[derive(Debug, thiserror::Error)]
pub struct RelayError {
    /// The address on which the relay was to listen.
    pub listen: SocketAddr,
    source: Box<EndpointError>,
}

impl fmt::Display for RelayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.source {
            EndpointError::Tls(error) => write!(f, "{error}"),
            EndpointError::Bind(error) => {
                write!(
                    f,
                    "cannot take players of other servers on {}: {error}: give --relay another address",
                    self.listen
                )
            }
        }
    }
}

/// A server's relay endpoint, as published in its registry record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RelayHost {
    pub(crate) server_id: ServerId,
    epoch: Epoch,
    attribute: Attribute,
}

impl RelayHost {
    /// Reads the relay endpoint from a server's record. Returns `None` if the server accepts no relayed players.
    pub(crate) fn of(server: &ServerRegistration) -> Option<Self> {
        let attribute: Attribute = serde_json::from_value(server.metadata.value(RELAY)?.clone()).ok()?;
        Some(Self { server_id: server.server_id.clone(), epoch: server.epoch, attribute })
    }

    pub(crate) fn server_epoch(&self) -> ServerEpoch {
        ServerEpoch { server_id: self.server_id.clone(), epoch: self.epoch }
    }

    /// Returns the newest frame version that both servers support.
    pub(super) fn version(&self) -> u32 {
        self.attribute.version.min(VERSION)
    }

    /// Whether the server has a public address configured for redirects.
    pub(crate) fn is_public(&self) -> bool {
        self.attribute.public
    }
}

/// Carries the packets of players between this server and the others. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Relay {
    inner: Arc<Inner>,
}

struct Inner {
    endpoint: Endpoint,
    address: Mutex<String>,
    /// Whether this server has a public address configured for redirects.
    public: bool,
    peers: Mutex<HashMap<ServerId, KnownPeer>>,
    room_streams: Mutex<HashMap<(ServerEpoch, RoomId), Arc<RoomStream>>>,
    /// The tasks of all streams, in both directions.
    streams: TaskTracker,
    /// The connections to this server's partners, which share the relay's socket.
    partners: OnceLock<Partners>,
}

#[derive(Clone)]
struct KnownPeer {
    /// The connection to the peer. Each open stream holds a clone of this `Arc`.
    peer: Arc<Peer>,
    /// Whether the peer was used since the last idle check.
    was_used: bool,
    /// When it has last failed to [answer](Relay::answers).
    silent_at: Option<Instant>,
}

impl Relay {
    /// Binds the socket. Must be called on the runtime that serves players. `public` is whether this server has a
    /// public address configured for redirects.
    pub(crate) fn bind(options: &RelayOptions, server_id: &ServerId, public: bool) -> Result<Self, RelayError> {
        let failed = |source| RelayError { listen: options.listen, source: Box::new(source) };
        // The id is used only for the certificate, so it need not be the real node id.
        let identity = Identity::new(NodeId(rand::random()), server_id.clone(), None);
        let endpoint = Endpoint::bind_for_relay(LIMITS, options.listen, identity, &options.security).map_err(failed)?;
        let bound = endpoint.local_addr().unwrap_or(options.listen);
        let port = options.port.unwrap_or(bound.port());
        let address = match &options.host {
            Some(host) => format!("{host}:{port}"),
            None => SocketAddr::new(bound.ip(), port).to_string(),
        };
        let peers = Mutex::default();
        let room_streams = Mutex::default();
        let streams = TaskTracker::new();
        let address = Mutex::new(address);
        let partners = OnceLock::new();
        let inner = Arc::new(Inner { endpoint, address, public, peers, room_streams, streams, partners });
        let relay = Arc::downgrade(&inner);
        spawn(async move {
            while relay.upgrade().inspect(|inner| inner.forget_idle_peers()).is_some() {
                sleep(IDLE_CHECK).await;
            }
        });
        Ok(Self { inner })
    }

    /// Listens on another address, and advertises that. Call it before [`serve`](Self::serve).
    pub(crate) fn rebind(&self, listen: SocketAddr) -> Result<(), RelayError> {
        let bound =
            self.inner.endpoint.rebind(listen).map_err(|source| RelayError { listen, source: Box::new(source) })?;
        *self.inner.address.lock() = bound.to_string();
        Ok(())
    }

    /// Adds the relay and partner addresses to a server's attributes.
    pub(crate) fn publish(&self, metadata: &Metadata) -> Metadata {
        let address = self.inner.address.lock().clone();
        let public = self.inner.public;
        let own = serde_json::json!(Attribute { address: address.clone(), version: VERSION, public });
        partners::Attribute::publish(&address, machine_name(), metadata).with(RELAY, Some(own))
    }

    /// Whether this server has a public address configured for redirects.
    pub(crate) fn is_public(&self) -> bool {
        self.inner.public
    }

    /// Starts accepting relayed players.
    pub(crate) fn serve(&self, manager: DistributedRoomManager) {
        spawn(follow_deaths(Arc::downgrade(&self.inner), Arc::clone(manager.adapter()), manager.server_events()));
        let partners = Partners::start(self.inner.endpoint.clone(), manager.clone());
        let partners = partners.map(|partners| self.inner.partners.get_or_init(|| partners).clone());
        let relay = Arc::downgrade(&self.inner);
        manager.set_relay_ping(Box::new(move |server| Box::pin(reaches(relay.clone(), server))));
        let host = Host { manager, streams: self.inner.streams.clone(), partners };
        self.inner.endpoint.serve(Arc::new(host));
    }

    /// Returns the partner connections, or `None` before [`serve`](Self::serve) is called.
    pub(crate) fn partners(&self) -> Option<&Partners> {
        self.inner.partners.get()
    }

    /// Relays a join or reconnect to a room on another server.
    pub(crate) async fn enter(
        &self,
        host: &RelayHost,
        redirect: Redirect,
        entry: Entry,
        call: Option<String>,
        connection: &Connection,
    ) -> Attempt {
        let session = self.add_player(host, &redirect.room_id, connection);
        match session.enter(entry, call).await.transpose()? {
            Some(JoinOutcome::Joined(joined)) => Ok(Entered::Seated(joined, Arc::new(session))),
            Some(JoinOutcome::Redirect(redirect)) => Err(Setback::Moved(redirect.into())),
            None => Err(Setback::NotReached(redirect.into())),
        }
    }

    /// Waits until the server is reachable.
    pub(crate) async fn wait_until_reached(&self, host: &RelayHost) {
        let peer = self.inner.peer(host).peer;
        while !peer.hello().await.is_ok_and(|hello| hello.server_id == host.server_id) {
            sleep(RETRY).await;
        }
    }

    /// Whether the server answers within a second. An open connection proves nothing: it outlives its server as long.
    pub(crate) async fn answers(&self, host: &RelayHost) -> bool {
        let KnownPeer { peer, silent_at, .. } = self.inner.peer(host);
        if peer.has_failed_within(FAILURE_KEPT) || silent_at.is_some_and(|time| time.elapsed() < FAILURE_KEPT) {
            // Only the first players wait for a dead server. The dial goes on without this one.
            let _ = peer.hello().now_or_never();
            return false;
        }
        let has_answered = matches!(timeout(LIMITS.silence_max, ping(&peer, host)).await, Ok(Some(())));
        if !has_answered && let Some(known) = self.inner.peers.lock().get_mut(&host.server_id) {
            known.silent_at = Some(Instant::now());
        }
        has_answered
    }

    /// Returns how many players of this server's gateway are in rooms of other servers.
    pub(crate) fn players(&self) -> usize {
        self.inner.room_streams.lock().values().map(|stream| stream.players()).sum()
    }

    /// Tells the rooms of other servers as late of this gateway's players' disconnects as a crash would. Until then the
    /// players can return through another gateway, even to a room without a grace.
    #[cfg(feature = "cli")]
    pub(crate) fn halt(&self) {
        let streams: Vec<_> = self.inner.room_streams.lock().values().map(|stream| stream.mute()).collect();
        spawn(async move {
            sleep(LIMITS.silence_max).await;
            drop(streams);
        });
    }

    /// Waits up to `CLOSE_TIMEOUT` for incoming and outgoing relay streams to end, then closes all connections.
    pub(crate) async fn close(&self) {
        if let Some(partners) = self.inner.partners.get() {
            partners.close();
        }
        self.inner.streams.close();
        // Ignore a timeout: an unresponsive server detects the closed connection through its own idle timeout.
        let _ = timeout(CLOSE_TIMEOUT, self.inner.streams.wait()).await;
        self.inner.endpoint.close().await;
    }

    /// Adds a player to the room's stream, opening a new stream if none is active.
    fn add_player(&self, host: &RelayHost, room_id: &RoomId, connection: &Connection) -> RelayedSession {
        let key = (host.server_epoch(), room_id.clone());
        let player = Arc::new(RelayedPlayer::new(connection.clone()));
        let mut room_streams = self.inner.room_streams.lock();
        loop {
            if let Some(stream) = room_streams.get(&key)
                && let Some(number) = stream.add_player(Arc::clone(&player))
            {
                return RelayedSession { stream: Arc::clone(stream), number, player };
            }
            let (stream, to_send) = RoomStream::new();
            room_streams.insert(key.clone(), Arc::clone(&stream));
            let inner = Arc::clone(&self.inner);
            let peer = self.inner.peer(host).peer;
            let key = key.clone();
            let version = host.version();
            self.inner.streams.spawn(boxed(async move {
                stream.run(&peer, &key.0.server_id, version, to_send).await;
                if let Some(partners) = inner.partners.get().filter(|_| !peer.is_connected()) {
                    partners.manager().watch_relay_link(&key.0, &peer);
                }
                let mut room_streams = inner.room_streams.lock();
                if room_streams.get(&key).is_some_and(|present| Arc::ptr_eq(present, &stream)) {
                    room_streams.remove(&key);
                }
            }));
        }
    }
}

impl Inner {
    /// Returns the cached peer for a server, or a new one if there is none for its current address.
    fn peer(&self, host: &RelayHost) -> KnownPeer {
        let mut peers = self.peers.lock();
        let address = &host.attribute.address;
        let known = peers.remove(&host.server_id).filter(|known| known.peer.address() == address);
        let mut known = known.unwrap_or_else(|| {
            let label = format!("the relay port of server {}", host.server_id);
            let peer = Arc::new(Peer::labelled(self.endpoint.clone(), address, label));
            KnownPeer { peer, was_used: true, silent_at: None }
        });
        if !known.peer.is_connected()
            && let Some(open) = self.partners.get().and_then(|partners| partners.connection_to(address))
        {
            // Reuse the open connection to a partner, which saves a handshake when a room moves to that partner.
            known.peer = Arc::new(open);
        }
        known.was_used = true;
        peers.insert(host.server_id.clone(), known.clone());
        known
    }

    /// Closes the streams to a server that was declared dead, except those to its `current` registration. Their players
    /// then need not wait for the QUIC timeout, which never comes if that server is only cut off from the registry.
    fn forget_dead_peer(&self, server_id: &ServerId, current: Option<Epoch>) {
        if current.is_none() {
            self.peers.lock().remove(server_id);
        }
        for ((server, _), stream) in &*self.room_streams.lock() {
            if server.server_id == *server_id && Some(server.epoch) != current {
                stream.abort();
            }
        }
    }

    /// Closes idle connections. Otherwise this server would end up connected to every other server, at a cost of three
    /// keep-alives per second each.
    fn forget_idle_peers(&self) {
        let mut peers = self.peers.lock();
        if peers.len() > PEERS_KEPT {
            peers.retain(|_, known| {
                let is_used = Arc::strong_count(&known.peer) > 1;
                std::mem::replace(&mut known.was_used, is_used) || is_used
            });
        }
    }
}

/// A server ends a stream that it gets empty.
async fn ping(peer: &Peer, host: &RelayHost) -> Option<()> {
    peer.hello().await.ok().filter(|hello| hello.server_id == host.server_id)?;
    let (mut send, mut receive) = peer.stream().await.ok()?;
    send.finish().ok()?;
    receive.read_to_end(0).await.ok().map(drop)
}

/// Pings a server for the manager, which then watches a link that has failed.
async fn reaches(relay: Weak<Inner>, server: ServerRegistration) -> bool {
    let Some((relay, host)) = relay.upgrade().zip(RelayHost::of(&server)) else { return true };
    let peer = relay.peer(&host).peer;
    let has_answered = matches!(timeout(PING_MAX, ping(&peer, &host)).await, Ok(Some(())));
    if let Some(partners) = relay.partners.get().filter(|_| !has_answered) {
        partners.manager().watch_relay_link(&host.server_epoch(), &peer);
    }
    has_answered
}

async fn follow_deaths(
    relay: Weak<Inner>,
    adapter: Arc<dyn DistributedAdapter>,
    mut events: broadcast::Receiver<EventItem>,
) {
    loop {
        let item = events.recv().await;
        let Some(relay) = relay.upgrade().filter(|_| item != Err(RecvError::Closed)) else { return };
        if let Ok(EventItem::Event(event)) = item
            && let Some(server_id) = declared_dead(&event)
            && relay.peers.lock().contains_key(server_id)
        {
            // The event names no epoch, and the server may have registered again since.
            let servers = adapter.server_list(Freshness::Current).await.unwrap_or_default();
            let current = servers.iter().find(|server| server.server_id == *server_id);
            relay.forget_dead_peer(server_id, current.map(|server| server.epoch));
        }
    }
}

/// A server that has unregistered ends its streams itself, and says how far each room got.
fn declared_dead(event: &DistributedEvent) -> Option<&ServerId> {
    let has_expired = matches!(&event.payload, EventPayload::Reason(reason) if reason != "unregistered");
    event.server_id.as_ref().filter(|_| event.kind == EventKind::ServerOffline && has_expired)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{adapter::MemoryAdapter, model::NewServer, quic::ClusterSecret};

    fn relay() -> Relay {
        let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests").unwrap());
        let options = RelayOptions::new("127.0.0.1:0".parse().unwrap(), security);
        Relay::bind(&options, &ServerId::random(), false).unwrap()
    }

    fn host_at(address: String) -> RelayHost {
        let attribute = Attribute { address, version: VERSION, public: false };
        RelayHost { server_id: ServerId::random(), epoch: Epoch(0), attribute }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_peers_are_dropped_in_a_large_fleet() {
        let relay = relay();
        let peer = |_| relay.inner.peer(&host_at(relay.inner.address.lock().clone()));
        let mut used: Vec<_> = (0..20).map(peer).collect();
        used.truncate(2);
        sleep(IDLE_CHECK * 3).await;
        assert_eq!(relay.inner.peers.lock().len(), used.len());
    }

    #[tokio::test(start_paused = true)]
    async fn streams_close_at_once_when_their_registration_is_declared_dead() {
        let relay = relay();
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let former = host_at(silent.local_addr().unwrap().to_string());
        let adapter = Arc::new(MemoryAdapter::default());
        adapter.connect().await.unwrap();
        let registration = NewServer::new(former.server_id.clone(), "host", 1);
        let current = RelayHost { epoch: adapter.register_server(registration).await.unwrap(), ..former.clone() };
        let (connection, _queue) = Connection::new(8);
        let sessions = [&former, &current].map(|host| relay.add_player(host, &"arena-1".parse().unwrap(), &connection));
        let (events, received) = broadcast::channel(1);
        tokio::spawn(follow_deaths(Arc::downgrade(&relay.inner), adapter, received));

        for (reason, ended) in [("unregistered", [false, false]), ("its lease has ended", [true, false])] {
            let kind = EventKind::ServerOffline;
            let payload = EventPayload::Reason(reason.to_owned());
            let server_id = Some(former.server_id.clone());
            let event = DistributedEvent { kind, server_id, room_id: None, payload, timestamp: 0, revision: None };
            events.send(EventItem::Event(event.into())).unwrap();
            sleep(Duration::from_millis(1)).await;
            assert_eq!(sessions.each_ref().map(|session| session.player.end.initialized()), ended);
        }
    }
}
