//! Tracks the addresses of Redis nodes and opens connections to them.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    fmt,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, IntoConnectionInfo, ProtocolVersion,
    RedisError, RedisResult, ServerErrorKind, TlsCertificates,
    aio::{AsyncPushSender, MultiplexedConnection},
    cluster::NodeAddress,
    io::tcp::TcpSettings,
};
use tokio::time::{Instant, timeout};

use super::{
    failure::{Failure, was_closed},
    greeting,
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    redis::{keys::servers_base, options::RedisOptions},
};

/// Capacity of a connection's command queue. Callers wait while it is full.
const COMMANDS_QUEUED: usize = 1_024;

/// Addresses, credentials and timeouts for Redis.
pub(in crate::redis) struct Access {
    /// The nodes from the configured URLs.
    pub(super) endpoints: Vec<ConnectionInfo>,
    /// The nodes of the cluster's latest topology.
    found: Mutex<Vec<ConnectionInfo>>,
    /// The master reported by the Sentinels, if Sentinels are configured.
    master: Mutex<Option<NodeAddress>>,
    /// The Sentinels that do not name the master, by their place among the URLs.
    pub(super) silent_sentinels: Mutex<BTreeSet<usize>>,
    pub(in crate::redis) announced: AnnouncedNodes,
    /// A key that the ACL allows and that never exists.
    pub(super) dummy_key: String,
    certificates: TlsCertificates,
    tls: bool,
    /// Whether any connection has succeeded. Once set, connection errors no longer suggest checking the TLS settings.
    has_connected: AtomicBool,
    is_cluster: AtomicBool,
    /// The last sign of a failover, or a loss of data or events.
    troubled_at: Mutex<Option<Instant>>,
    /// The timeout of one attempt of a command.
    pub(in crate::redis) attempt: Duration,
    /// The timeout for opening a connection.
    pub(in crate::redis) opening: Duration,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("endpoints", &self.endpoints.len()).finish_non_exhaustive()
    }
}

impl Access {
    pub(in crate::redis) fn sentinel_problem(&self) -> Option<String> {
        let silent = self.silent_sentinels.lock().len();
        let all = self.endpoints.len();
        (2 * silent > all)
            .then(|| format!("{silent} of {all} Sentinels do not name the master, so Redis cannot fail over"))
    }

    pub(in crate::redis) fn new(options: &RedisOptions) -> AdapterResult<Self> {
        options.check()?;
        let endpoint = |url: &String| {
            let info = url.as_str().into_connection_info()?;
            let mut settings = info.redis_settings().clone();
            if let Some(user) = &options.user {
                settings = settings.set_username(user);
            }
            if let Some(password) = &options.password {
                settings = settings.set_password(password);
            }
            Ok(info.set_redis_settings(settings).set_tcp_settings(tcp_settings()))
        };
        let endpoints: RedisResult<Vec<_>> = options.urls.iter().map(endpoint).collect();
        let endpoints = endpoints.map_err(|error| Failure::of_connecting(&error).into_error(false))?;
        let tls = endpoints.iter().any(|endpoint| matches!(endpoint.addr(), ConnectionAddr::TcpTls { .. }));
        let access = Self {
            endpoints,
            found: Mutex::default(),
            master: Mutex::default(),
            silent_sentinels: Mutex::default(),
            announced: AnnouncedNodes::default(),
            dummy_key: servers_base(&options.prefix),
            certificates: options.tls.certificates(),
            tls,
            has_connected: AtomicBool::new(false),
            is_cluster: AtomicBool::new(false),
            troubled_at: Mutex::default(),
            // Allow two attempts within the call timeout.
            attempt: options.call_max / 2,
            opening: options.call_max / 4,
        };
        if tls {
            // Fails only if the process has chosen a provider already.
            let _ = crate::util::cryptography::provider().install_default();
        } else if options.tls.ca.is_some() || options.tls.identity.is_some() {
            let problem = "certificates for Redis are given, but no rediss:// URL: write rediss:// or leave them out";
            return Err(AdapterError::Startup(problem.to_owned()));
        }
        access.client(0).map_err(|error| Failure::of_connecting(&error).into_error(false))?;
        Ok(access)
    }

    /// Notes a sign that writes or events may be lost, such as a broken connection or another master.
    pub(in crate::redis) fn note_trouble(&self) {
        *self.troubled_at.lock() = Some(Instant::now());
    }

    pub(in crate::redis) fn time_since_trouble(&self) -> Option<Duration> {
        self.troubled_at.lock().map(|time| time.elapsed())
    }

    /// Returns all known data nodes, starting with the configured ones.
    pub(super) fn nodes(&self) -> Vec<ConnectionInfo> {
        match self.master() {
            Some(master) => vec![self.endpoint(&master)],
            None => self.endpoints.iter().cloned().chain(self.found()).collect(),
        }
    }

    pub(in crate::redis) fn found(&self) -> Vec<ConnectionInfo> {
        self.found.lock().clone()
    }

    pub(in crate::redis) fn master(&self) -> Option<NodeAddress> {
        self.master.lock().clone()
    }

    pub(super) fn set_master(&self, master: NodeAddress) {
        *self.master.lock() = Some(master);
    }

    pub(super) fn set_cluster<'a>(&self, nodes: impl Iterator<Item = &'a NodeAddress>) {
        *self.found.lock() = nodes.map(|node| self.endpoint(node)).collect();
        self.is_cluster.store(true, Ordering::Relaxed);
    }

    /// Whether a connection to a Redis Cluster has been established.
    pub(in crate::redis) fn is_cluster(&self) -> bool {
        self.is_cluster.load(Ordering::Relaxed)
    }

    /// Returns one of the nodes, chosen round-robin by `turn`. A cluster's URLs get only the first turn, since they may
    /// lead to another cluster later.
    pub(in crate::redis) fn node(&self, turn: usize) -> ConnectionInfo {
        let mut found = self.found();
        if turn > 0 && !found.is_empty() {
            return found.swap_remove((turn - 1) % found.len());
        }
        let mut nodes = self.nodes();
        nodes.swap_remove(turn % nodes.len())
    }

    /// Returns the node to which a `MOVED` error redirects. `asked` is the node that sent the error.
    pub(in crate::redis) fn moved_to(&self, asked: &ConnectionInfo, error: &RedisError) -> Option<ConnectionInfo> {
        let is_moved = error.kind() == ErrorKind::Server(ServerErrorKind::Moved);
        redirection(asked, error).filter(|_| is_moved).map(|address| self.endpoint(&address))
    }

    /// Creates a client for the [`node`](Self::node) selected by `turn`.
    pub(in crate::redis) fn client(&self, turn: usize) -> RedisResult<Client> {
        self.client_of(self.node(turn))
    }

    fn client_of(&self, node: ConnectionInfo) -> RedisResult<Client> {
        if self.tls { Client::build_with_tls(node, self.certificates.clone()) } else { Client::open(node) }
    }

    fn config(&self) -> AsyncConnectionConfig {
        AsyncConnectionConfig::new()
            .set_connection_timeout(Some(self.opening))
            .set_response_timeout(Some(self.attempt))
            .set_pipeline_buffer_size(COMMANDS_QUEUED)
    }

    /// Opens a RESP3 connection, which the client library requires for sharded channels.
    pub(in crate::redis) async fn open_for_pushes(
        &self,
        node: ConnectionInfo,
        receiver: impl AsyncPushSender,
    ) -> RedisResult<MultiplexedConnection> {
        let settings = node.redis_settings().clone().set_protocol(ProtocolVersion::RESP3);
        let client = self.client_of(node.set_redis_settings(settings))?;
        client.get_multiplexed_async_connection_with_config(&self.config().set_push_sender(receiver)).await
    }

    /// Applies the per-attempt timeout to `request`.
    pub(in crate::redis) async fn in_time<T>(&self, request: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        timeout(self.attempt, request).await.unwrap_or_else(|_| Err(no_response()))
    }

    /// Opens a connection to one node.
    pub(in crate::redis) async fn connect(&self, node: ConnectionInfo) -> Result<MultiplexedConnection, Failure> {
        let address = node.addr().clone();
        let connect =
            async { self.client_of(node)?.get_multiplexed_async_connection_with_config(&self.config()).await };
        let outcome = connect.await;
        let has_connected = self.has_connected.fetch_or(outcome.is_ok(), Ordering::Relaxed);
        let error = match outcome {
            Ok(connection) => return Ok(connection),
            Err(error) if has_connected => return Err(Failure::of_connecting(&error)),
            Err(error) => error,
        };
        if was_closed(&error)
            && let Ok(Some(refusal)) = timeout(self.opening, greeting::refusal(&address)).await
        {
            return Err(Failure::of_connecting(&refusal));
        }
        Err(Failure::of_handshake(&error, self.tls))
    }

    /// Returns the endpoint of an announced node, using the host name that matches its certificate.
    pub(super) fn endpoint(&self, announced: &NodeAddress) -> ConnectionInfo {
        self.endpoint_at(self.announced.names().get(announced).unwrap_or(announced))
    }

    /// Builds the endpoint of a discovered node with the credentials and TLS settings of the first URL.
    pub(super) fn endpoint_at(&self, address: &NodeAddress) -> ConnectionInfo {
        let host = address.host().to_owned();
        let port = address.port();
        // In a list of Sentinel URLs, often only the last one has the database number.
        let database = self.endpoints.iter().map(|endpoint| endpoint.redis_settings().db()).find(|&number| number != 0);
        let settings = self.endpoints[0].redis_settings().clone().set_db(database.unwrap_or_default());
        let first = self.endpoints[0].clone().set_redis_settings(settings);
        let address = match first.addr().clone() {
            ConnectionAddr::TcpTls { insecure, tls_params, .. } => {
                ConnectionAddr::TcpTls { host, port, insecure, tls_params }
            }
            _ => ConnectionAddr::Tcp(host, port),
        };
        first.set_addr(address)
    }
}

/// Disables Nagle's algorithm, which could delay a request by a round trip.
fn tcp_settings() -> TcpSettings {
    TcpSettings::default().set_nodelay(true)
}

/// Caches how to reach the nodes that Redis announces: directly or through a host name.
#[derive(Debug, Default)]
pub(in crate::redis) struct AnnouncedNodes {
    /// Nodes that are reachable at their announced address.
    pub(super) direct: Mutex<HashSet<NodeAddress>>,
    pub(super) names: Mutex<HashMap<NodeAddress, NodeAddress>>,
}

impl AnnouncedNodes {
    /// Returns the host name to use in place of each announced address.
    pub(in crate::redis) fn names(&self) -> HashMap<NodeAddress, NodeAddress> {
        self.names.lock().clone()
    }
}

/// Builds a node address from the `host` and `port` in a reply. As in the client library, an empty or wildcard host
/// means the host of `asked`, the node that replied.
pub(in crate::redis) fn announced_address(asked: &ConnectionInfo, host: &str, port: u16) -> Option<NodeAddress> {
    match host {
        "?" => None,
        "" | "0.0.0.0" | "::" => Some(NodeAddress::new(NodeAddress::try_from(asked.addr()).ok()?.host(), port)),
        _ => Some(NodeAddress::new(host, port)),
    }
}

/// Returns the address in a `MOVED` or `ASK` error from the node `asked`.
pub(super) fn redirection(asked: &ConnectionInfo, error: &RedisError) -> Option<NodeAddress> {
    let (host, port) = error.redirect_node()?.0.rsplit_once(':')?;
    announced_address(asked, host.trim_matches(['[', ']']), port.parse().ok()?)
}

/// Returns the error for a response that did not come in time.
pub(super) fn no_response() -> RedisError {
    std::io::Error::new(std::io::ErrorKind::TimedOut, "no response in time").into()
}
