//! The options of a server.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{
    GatewayState, Operators, OpsOptions, Parts, RelayStart, Server, ServerError, public_host::public_host,
    relay_address::RouteToRedis,
};
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter},
    gateway::{
        Authenticator, BoundGateway, ConnectionInfo, DuplicateJoinPolicy, Gateway, GatewayConfig, Hooks, NoLogin,
    },
    manager::{DistributedRoomManager, ManagerOptions, OverloadPolicy},
    ops::{OpsListener, install_metrics},
    relay::{Relay, RelayOptions},
};

/// The default tick rate of rooms, in ticks per second.
const DEFAULT_TICK_RATE: u32 = 20;

/// The options of a [`Server`].
pub struct ServerBuilder {
    gateway: GatewayConfig,
    tick_rate: u32,
    authenticator: Arc<dyn Authenticator>,
    hooks: Hooks,
    adapter: Option<Arc<dyn DistributedAdapter>>,
    options: ManagerOptions,
    relay: Option<RelayOptions>,
    relay_towards: Option<RouteToRedis>,
    fast_failover: bool,
    rooms_per_address: Option<usize>,
    files: Option<axum::Router>,
    ops: Option<OpsOptions>,
    waits_for_cluster: bool,
    listens: bool,
}

impl Default for ServerBuilder {
    fn default() -> Self {
        Self {
            gateway: GatewayConfig::default(),
            tick_rate: DEFAULT_TICK_RATE,
            authenticator: Arc::new(NoLogin),
            hooks: Hooks::default(),
            adapter: None,
            options: ManagerOptions::default(),
            relay: None,
            relay_towards: None,
            fast_failover: false,
            rooms_per_address: None,
            files: None,
            ops: None,
            waits_for_cluster: false,
            listens: true,
        }
    }
}

impl ServerBuilder {
    /// The port for players; 0 picks a free one. Default 3000.
    #[must_use]
    pub fn port(mut self, port: u16) -> Self {
        self.gateway.listen.set_port(port);
        self
    }

    /// The address to listen on. Default `0.0.0.0`: every IPv4 address of this machine.
    #[must_use]
    pub fn bind_address(mut self, address: IpAddr) -> Self {
        self.gateway.listen.set_ip(address);
        self
    }

    /// Sets the ticks per second for rooms whose own `tick_rate` is 0. Pass 0 to disable their ticks. Default
    /// 20.
    #[must_use]
    pub fn tick_rate(mut self, per_second: u32) -> Self {
        self.tick_rate = per_second;
        self
    }

    /// The policy for a connection that joins a room while it is in another. Default auto-leave.
    #[must_use]
    pub fn duplicate_join_policy(mut self, policy: DuplicateJoinPolicy) -> Self {
        self.gateway.duplicate_join_policy = policy;
        self
    }

    /// Sets a callback that runs when a player connects. The callback must not block.
    #[must_use]
    pub fn on_connect(mut self, hook: impl Fn(ConnectionInfo) + Send + Sync + 'static) -> Self {
        self.hooks.on_connect = Some(Arc::new(hook));
        self
    }

    /// Sets a callback that runs when a player disconnects. The callback must not block.
    #[must_use]
    pub fn on_disconnect(mut self, hook: impl Fn(ConnectionInfo) + Send + Sync + 'static) -> Self {
        self.hooks.on_disconnect = Some(Arc::new(hook));
        self
    }

    /// The authenticator that checks players' logins. Default none: every player may join.
    #[must_use]
    pub fn authentication(mut self, authenticator: impl Authenticator) -> Self {
        self.authenticator = Arc::new(authenticator);
        self
    }

    /// The backend that this server shares with the rest of its cluster. Default in-memory: a cluster of one server.
    #[must_use]
    pub fn adapter(mut self, adapter: Arc<dyn DistributedAdapter>) -> Self {
        self.adapter = Some(adapter);
        self
    }

    /// This server's id, address, capacity and timing in the cluster. Default [`ManagerOptions::default`].
    #[must_use]
    pub fn distributed(mut self, options: ManagerOptions) -> Self {
        self.options = options;
        self
    }

    /// Enables relaying, so that one public address can serve the whole cluster. This server accepts players relayed
    /// from other servers, and relays its own players according to [`GatewayConfig::redirect`]. Default: players are
    /// redirected.
    #[must_use]
    pub fn relay(mut self, options: RelayOptions) -> Self {
        self.relay = Some(options);
        self.relay_towards = None;
        self
    }

    /// Moves the relay to the private address from which this machine reaches the backend at `hosts`, once that answers.
    #[cfg(feature = "cli")]
    pub(crate) fn relay_towards(mut self, hosts: Vec<(String, u16)>, expects_other_machines: bool) -> Self {
        self.relay_towards = Some(RouteToRedis { hosts, expects_other_machines });
        self
    }

    /// Binds no port for players. They connect within the process.
    #[cfg(feature = "cli")]
    pub(crate) fn without_listener(self) -> Self {
        Self { listens: false, ..self }
    }

    /// Serves files for the requests that no route takes.
    #[cfg(feature = "cli")]
    pub(crate) fn files(self, files: Option<axum::Router>) -> Self {
        Self { files, ..self }
    }

    /// Lets two other servers monitor this process, so that its rooms fail over as soon as it exits, without waiting
    /// for the lease to expire. The risk is that a firewall that resets connections can make a live process look dead.
    /// Requires the [`relay`](Self::relay), and either Raft or Redis. The monitoring servers connect to the relay's
    /// address over TCP. Default off.
    #[must_use]
    pub fn fast_failover(mut self, enabled: bool) -> Self {
        self.fast_failover = enabled;
        self
    }

    /// Sets the address, TLS and the limits for player connections. If `listen` or `duplicate_join_policy` has its
    /// default, what an earlier call has set stays.
    #[must_use]
    pub fn gateway(mut self, mut config: GatewayConfig) -> Self {
        let default = GatewayConfig::default();
        if config.listen == default.listen {
            config.listen = self.gateway.listen;
        }
        if config.duplicate_join_policy == default.duplicate_join_policy {
            config.duplicate_join_policy = self.gateway.duplicate_join_policy;
        }
        self.gateway = config;
        self
    }

    /// Limits the rooms that one IP address can create through this server. Only rooms that still exist count; 0 =
    /// unlimited. Loopback addresses are exempt. Default twice [`GatewayConfig::connections_per_address`].
    #[must_use]
    pub fn rooms_per_address(mut self, limit: usize) -> Self {
        self.rooms_per_address = Some(limit);
        self
    }

    /// Serves what `roomraft node` serves on `--ops`, from [`build`](Self::build) until the stop: the operators' page,
    /// health checks, metrics and the [commands](crate::guide::operation). Installs a recorder of metrics, unless the
    /// process has one. Default off.
    #[must_use]
    pub fn ops(mut self, options: OpsOptions) -> Self {
        self.ops = Some(options);
        self
    }

    /// Makes [`Server::start`] wait for a Raft majority or for Redis however long that takes, as `roomraft node` does.
    /// Default off: it fails after some seconds.
    #[must_use]
    pub fn wait_for_cluster(mut self, waits: bool) -> Self {
        self.waits_for_cluster = waits;
        self
    }

    /// Binds the players' socket. No player is served before [`Server::start`].
    ///
    /// # Errors
    /// [`ServerError::Gateway`] if the address, the certificate or an option of the gateway cannot be used,
    /// [`ServerError::Relay`] if the address for relayed players or its certificate cannot be used,
    /// [`ServerError::Ops`] if the ops listener's cannot, and [`ServerError::Token`] if its token could be guessed.
    pub async fn build(mut self) -> Result<Server, ServerError> {
        self.ops.as_ref().map_or(Ok(()), OpsOptions::check)?;
        let ops = match self.ops.take() {
            Some(options) => Some((bind_ops(options.listen).await?, options)),
            None => None,
        };
        let security = self.relay.as_ref().map(|relay| relay.security.clone());
        let waits_for_cluster = self.waits_for_cluster;
        let parts = Arc::new(self.build_parts().await?);
        let operators = ops.map(|(bound, options)| Operators::start(bound, options, security.as_ref(), &parts));
        Ok(Server { parts, operators, waits_for_cluster })
    }

    async fn build_parts(self) -> Result<Parts, ServerError> {
        let config = self.gateway;
        let has_tls = config.tls.is_some();
        let mut bound =
            if self.listens { Gateway::bind(config).await? } else { BoundGateway::without_listener(config) };
        bound.rooms_per_address = self.rooms_per_address;
        bound.files = self.files;
        let address = bound.address;
        let adapter = self.adapter.unwrap_or_else(|| Arc::new(MemoryAdapter::default()));
        let mut options = self.options;
        let is_public = !options.server_address.is_empty();
        let relay_start = self.relay.as_ref().map(|relay| RelayStart {
            listen: relay.listen,
            towards: self.relay_towards,
            fast_failover: self.fast_failover,
        });
        let relay = self.relay.map(|relay| Relay::bind(&relay, &options.server_id, is_public)).transpose()?;
        if let Some(relay) = &relay {
            options.metadata = relay.publish(&options.metadata);
        } else if is_public {
            options.metadata = crate::gateway::publish_as_public(&options.metadata);
        }
        if self.fast_failover && relay.is_none() {
            tracing::warn!("fast failover has no effect without `ServerBuilder::relay`: failover waits for the lease");
        }
        if options.server_port == 0 {
            options.server_port = address.port();
        }
        if options.server_address.is_empty() {
            options.server_address = public_host(address.ip(), has_tls);
        }
        bound.relay.clone_from(&relay);
        let manager = DistributedRoomManager::new(adapter, options);
        manager.set_overload_policy(OverloadPolicy::Move);
        Ok(Parts {
            manager,
            tick_rate: self.tick_rate,
            address,
            authenticator: self.authenticator,
            hooks: self.hooks,
            routes: Mutex::default(),
            saved_checks: Mutex::default(),
            queues: bound.queues.clone(),
            gateway: Mutex::new(GatewayState::Bound(Box::new(bound))),
            relay,
            relay_start: tokio::sync::Mutex::new(relay_start),
            stopping: CancellationToken::new(),
            left: CancellationToken::new(),
        })
    }
}

async fn bind_ops(address: SocketAddr) -> Result<(OpsListener, SocketAddr), ServerError> {
    install_metrics();
    let bound = OpsListener::bind(address).await.and_then(|listener| Ok((listener.address()?, listener)));
    bound.map(|(address, listener)| (listener, address)).map_err(|source| ServerError::Ops { address, source })
}

impl fmt::Debug for ServerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerBuilder")
            .field("address", &self.gateway.listen)
            .field("distributed", &self.options)
            .finish_non_exhaustive()
    }
}
