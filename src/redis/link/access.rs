//! Knows where Redis is, and opens connections to single nodes.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, IntoConnectionInfo, ProtocolVersion,
    RedisError, RedisResult, ServerErrorKind, TlsCertificates,
    aio::{AsyncPushSender, MultiplexedConnection},
    cluster::{ClusterClient, NodeAddress},
    io::tcp::TcpSettings,
};
use tokio::time::timeout;

use super::failure::Failure;
use crate::{
    adapter::{AdapterError, AdapterResult},
    redis::options::RedisOptions,
};

/// How many commands one connection queues at most; further ones wait until there is space.
const COMMANDS_QUEUED: usize = 1_024;

/// Addresses, credentials and timeouts for Redis.
pub(in crate::redis) struct Access {
    /// Those of the URLs.
    pub(super) endpoints: Vec<ConnectionInfo>,
    /// The nodes of the Redis Cluster when it was last connected to: those of the URLs may all have ended since.
    found: Mutex<Vec<ConnectionInfo>>,
    /// The master that the Sentinels name, if the URLs are theirs.
    master: Mutex<Option<NodeAddress>>,
    pub(in crate::redis) announced: AnnouncedNodes,
    certificates: TlsCertificates,
    tls: bool,
    /// After the first connection, a failure is not blamed on the TLS settings.
    has_connected: AtomicBool,
    is_cluster: AtomicBool,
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
            announced: AnnouncedNodes::default(),
            certificates: options.tls.certificates(),
            tls,
            has_connected: AtomicBool::new(false),
            is_cluster: AtomicBool::new(false),
            // Two attempts fit into a call.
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

    /// All known nodes that serve data, those of the URLs first.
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

    /// Whether it has connected to a Redis Cluster.
    pub(in crate::redis) fn is_cluster(&self) -> bool {
        self.is_cluster.load(Ordering::Relaxed)
    }

    /// One of the nodes, chosen round-robin by `turn`.
    pub(in crate::redis) fn node(&self, turn: usize) -> ConnectionInfo {
        let mut nodes = self.nodes();
        nodes.swap_remove(turn % nodes.len())
    }

    /// The node that a `MOVED` error of `asked` names.
    pub(in crate::redis) fn moved_to(&self, asked: &ConnectionInfo, error: &RedisError) -> Option<ConnectionInfo> {
        let (address, _) =
            error.redirect_node().filter(|_| error.kind() == ErrorKind::Server(ServerErrorKind::Moved))?;
        let (host, port) = address.rsplit_once(':')?;
        Some(self.endpoint(&announced_address(asked, host.trim_matches(['[', ']']), port.parse().ok()?)?))
    }

    /// A client of the [`node`](Self::node) of this turn.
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

    /// Opens a RESP3 connection: the client library receives from sharded channels on no other.
    pub(in crate::redis) async fn open_for_pushes(
        &self,
        node: ConnectionInfo,
        receiver: impl AsyncPushSender,
    ) -> RedisResult<MultiplexedConnection> {
        let settings = node.redis_settings().clone().set_protocol(ProtocolVersion::RESP3);
        let client = self.client_of(node.set_redis_settings(settings))?;
        client.get_multiplexed_async_connection_with_config(&self.config().set_push_sender(receiver)).await
    }

    /// Gives a request the time of one attempt.
    pub(in crate::redis) async fn in_time<T>(&self, request: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        timeout(self.attempt, request).await.unwrap_or_else(|_| Err(no_response()))
    }

    /// Opens a connection to one node.
    pub(in crate::redis) async fn connect(&self, node: ConnectionInfo) -> Result<MultiplexedConnection, Failure> {
        let connect =
            async { self.client_of(node)?.get_multiplexed_async_connection_with_config(&self.config()).await };
        let outcome = connect.await;
        let has_connected = self.has_connected.fetch_or(outcome.is_ok(), Ordering::Relaxed);
        outcome.map_err(|error| {
            if has_connected { Failure::of_connecting(&error) } else { Failure::of_handshake(&error, self.tls) }
        })
    }

    pub(super) fn cluster_client(&self, nodes: Vec<ConnectionInfo>) -> RedisResult<ClusterClient> {
        let mut builder = ClusterClient::builder(nodes)
            // A node that does not answer is waited for twice: as one of these, and as one that has slots. Other calls wait
            // as long whenever the connection looks for the owner of a slot.
            .connection_timeout(self.opening * 3 / 4)
            .response_timeout(self.attempt)
            .tcp_settings(tcp_settings())
            // Redirections count as retries here. When these are used up, the link retries the command.
            .retries(4)
            .min_retry_wait(20)
            .max_retry_wait(100);
        if self.tls {
            builder = builder.certs(self.certificates.clone()).node_address_map(self.announced.names());
        }
        builder.build()
    }

    /// An announced node, under the name that its certificate needs.
    fn endpoint(&self, announced: &NodeAddress) -> ConnectionInfo {
        self.endpoint_at(self.announced.names().get(announced).unwrap_or(announced))
    }

    /// A node that no URL names, with the user, the password and the TLS of the first URL.
    pub(super) fn endpoint_at(&self, address: &NodeAddress) -> ConnectionInfo {
        let (host, port) = (address.host().to_owned(), address.port());
        // In a list of Sentinels, the database is often written only once, at the end.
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

/// With Nagle's algorithm, a request would wait up to a round trip for the acknowledgement of the one before.
fn tcp_settings() -> TcpSettings {
    TcpSettings::default().set_nodelay(true)
}

/// The results of [`check`].
#[derive(Debug, Default)]
pub(in crate::redis) struct AnnouncedNodes {
    /// Those that were reached as announced.
    pub(super) direct: Mutex<HashSet<NodeAddress>>,
    pub(super) names: Mutex<HashMap<NodeAddress, NodeAddress>>,
}

impl AnnouncedNodes {
    /// What to connect to instead of an announced address.
    pub(in crate::redis) fn names(&self) -> HashMap<NodeAddress, NodeAddress> {
        self.names.lock().clone()
    }
}

/// The address that the node `asked` means. As in the client library, a missing or wildcard host is that node's own.
pub(in crate::redis) fn announced_address(asked: &ConnectionInfo, host: &str, port: u16) -> Option<NodeAddress> {
    match host {
        "?" => None,
        "" | "0.0.0.0" | "::" => Some(NodeAddress::new(NodeAddress::try_from(asked.addr()).ok()?.host(), port)),
        _ => Some(NodeAddress::new(host, port)),
    }
}

/// The error for a response that did not come in time.
pub(super) fn no_response() -> RedisError {
    std::io::Error::new(std::io::ErrorKind::TimedOut, "no response in time").into()
}
