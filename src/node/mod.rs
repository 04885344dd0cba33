//! One game server as a process: builds the parts from the configuration, starts them, and stops them in order.
//!
//! [`Game`] is the entry point. `roomraft node` is a `Game` with only the built-in room.
//!
//! ```text
//! configuration ─► backend ─► server (rooms, gateway) ─┐
//!                     └─────► ops listener             ├─► ready ─► a signal or a fault ─► stop
//!                                                      ┘
//! ```
//! This module decides nothing about rooms or players. The ops listener starts before the cluster has formed, so that
//! operators can see what a node waits for.

mod backend;
pub(crate) mod config;
mod control;
mod delay;
mod fault;
mod game;
mod identity;
mod key_download;
mod key_proxy;
mod key_refresh;
mod login;
mod logs;
mod renewal;
mod secret_check;
mod settings_check;
mod shutdown;
mod signal;
mod view;
mod webhook;

use std::{io::Write, net::SocketAddr, sync::Arc, time::Duration};

use tokio::task::JoinHandle;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use backend::NodeBackend;
use control::Control;
use delay::DelayingProxy;
use fault::NodeFault;
pub use game::{Game, GameError};
use login::ReloadingLogin;
pub(crate) use logs::log_json_error;
use renewal::SecretFile;
pub(crate) use signal::StopSignals;
use view::ProcessView;

use self::config::{Backend, ConfigError, NodeConfig};
use crate::{
    adapter::DistributedAdapter,
    certificate::ExpiryMonitor,
    matchmaking::{Queue, SEATS_MAX, SkillMatcher},
    ops::{OpsListener, OpsState, OpsToken, install_metrics},
    platform::process::raise_open_files_limit,
    registry::limits::ROOM_TYPES_MAX,
    room::{InvalidRoomType, RelayRoom, RoomConfig},
    server::{Server, ServerBuilder, ServerError},
    util::{crash_point, task::spawn},
};

/// Time between two attempts to register while the backend does not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A game's customizations, applied on top of the configuration.
#[derive(Default)]
struct Setup {
    build: Vec<Box<dyn FnOnce(ServerBuilder) -> ServerBuilder + Send>>,
    prepare: Vec<Prepare>,
    queues: Vec<(String, Queue)>,
}

/// A callback that runs after the server is built and before it starts.
type Prepare = Box<dyn FnOnce(&Server) -> Result<(), InvalidRoomType> + Send>;

/// Runs a node until a signal stops it. Prints one line once it serves players.
async fn run(config: NodeConfig, setup: Setup, mut signals: StopSignals) -> Result<(), NodeFault> {
    let _crash_points = crash_point::arm();
    raise_open_files_limit();
    let build = async {
        // Let a second stop signal force an exit. This needs its own task, because the game's setup code or a hung
        // volume may block this thread.
        let _forced_exit = StopSignals::listen().exit_on_second();
        settings_check::check(&config).await?;
        Node::build(&config, setup).await
    };
    let node = tokio::select! {
        node = build => node?,
        signal = signals.next() => {
            tracing::info!(signal, "stopped during startup");
            return Ok(());
        }
    };
    // Install the SIGHUP handler only after the game's setup code has run, so that the game's own handler is detected.
    let mut signals = signals.with_hangup();
    let _expiry: Vec<_> = config.findings.redis_certificates.iter().map(ExpiryMonitor::start).collect();
    let outcome = tokio::select! {
        outcome = node.serve(&config) => outcome,
        signal = signals.next() => {
            tracing::info!(signal, "stopping; a second SIGTERM or Ctrl-C stops at once");
            node.stopping.cancel();
            Ok(())
        }
        () = node.left.cancelled() => Ok(()),
    };
    // Skip the graceful stop after a failure. The node's lease simply expires.
    if outcome.is_ok() {
        tokio::select! {
            stopped = node.stop(config.drain_wait) => {
                stopped?;
                tracing::info!("stopped");
            }
            signal = signals.second() => return Err(NodeFault::Other(format!("stopped at once by a second {signal}"))),
        }
    }
    outcome
}

struct Node {
    backend: NodeBackend,
    server: Arc<Server>,
    left: CancellationToken,
    /// Cancelled by the first stop signal, which makes `/readyz` fail.
    stopping: CancellationToken,
    /// The address that players connect to.
    gateway_address: SocketAddr,
    /// The proxy task that simulates network latency in `dev` mode.
    proxy: Option<AbortOnDropHandle<()>>,
    ops_address: SocketAddr,
    ops_stop: CancellationToken,
    ops_task: JoinHandle<()>,
    /// The task that reloads the cluster secret when its file changes.
    renewal: Option<AbortOnDropHandle<()>>,
}

impl Node {
    /// Binds every socket and starts the ops listener; no player is let in yet.
    async fn build(config: &NodeConfig, setup: Setup) -> Result<Self, NodeFault> {
        install_metrics();
        let listener = OpsListener::bind(config.ops).await.map_err(|error| {
            let fix = "stop what uses it, or give another address";
            NodeFault::Other(format!("--ops: cannot listen on {} ({error}): {fix}", config.ops))
        })?;
        let ops_address = listener.address().map_err(|error| NodeFault::Other(format!("--ops: {error}")))?;
        let backend = NodeBackend::new(config)?;
        let adapter = backend.adapter();
        let proxy = DelayingProxy::bind(config.gateway.listen, config.dev).await.map_err(ServerError::from)?;
        let proxy_address = proxy.as_ref().map(|proxy| proxy.address);
        let server = Arc::new(server(config, setup, adapter, proxy_address).await?);
        let gateway_address = proxy_address.unwrap_or(server.address());
        let proxy = proxy.map(|proxy| AbortOnDropHandle::new(spawn(proxy.serve(server.address()))));
        let (left, stopping) = (CancellationToken::new(), CancellationToken::new());
        let view = ProcessView { backend: backend.clone(), server: Arc::clone(&server), stopping: stopping.clone() };
        let control = Control { backend: backend.clone(), server: Arc::clone(&server), left: left.clone() };
        let tokens = config.operators_tokens();
        let token = (!tokens.is_empty()).then(|| OpsToken::any_of(&tokens));
        let renewal = config.secret_file().map(|(path, changes, secret)| {
            let token = token.clone().filter(|_| config.ops_token.is_none());
            let file = SecretFile { path, changes, secret, token, verbatim: config.secret_verbatim };
            AbortOnDropHandle::new(spawn(file.follow()))
        });
        let state = OpsState {
            manager: server.manager().clone(),
            node: Arc::new(view),
            control: Arc::new(control),
            token,
            backend_key: config.backend_key.as_deref().map(OpsToken::new),
            hosts: config.ops_hosts.clone(),
        };
        let ops_stop = CancellationToken::new();
        let ops_task = spawn(listener.serve(state, ops_stop.clone()));
        Ok(Self { backend, server, left, stopping, gateway_address, proxy, ops_address, ops_stop, ops_task, renewal })
    }

    /// Serves players; returns only if something fails.
    async fn serve(&self, config: &NodeConfig) -> Result<(), NodeFault> {
        self.start().await?;
        secret_check::remember(config);
        let (server_id, gateway, ops) = (&config.manager.server_id, self.gateway_address, self.ops_address);
        if config.dev.is_some() {
            tracing::info!("look at the rooms on http://{ops}/");
        }
        // Signal readiness to the parent process. A closed standard output is not an error.
        let _ = writeln!(std::io::stdout(), "ready server={server_id} gateway={gateway} ops={ops}");
        Err(NodeFault::Backend(self.backend.wait_for_fault().await))
    }

    /// Registers the server, retrying while the backend is unavailable. After a power failure, the other members may
    /// start much later than this one.
    async fn start(&self) -> Result<(), ServerError> {
        loop {
            match self.server.start().await {
                Err(ServerError::Adapter(error)) if error.is_temporary() => {
                    tracing::warn!(%error, "waiting for {}", self.backend.awaited());
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Stops the rooms, the player connections, the backend and the ops listener, in that order. After a signal, first
    /// keeps serving for `drain_wait` so that load balancers see `/readyz` fail.
    async fn stop(self, drain_wait: Duration) -> Result<(), NodeFault> {
        if self.stopping.is_cancelled() {
            tokio::time::sleep(drain_wait).await;
        }
        let stopped = shutdown::stop(&self.server, &self.backend).await;
        drop((self.renewal, self.proxy));
        self.ops_stop.cancel();
        // The task exits on cancellation and has no result.
        let _ = self.ops_task.await;
        stopped
    }
}

/// Builds and binds the game server with its room types, but does not start it. `proxy` is the
/// address of the latency proxy, if any.
async fn server(
    config: &NodeConfig,
    setup: Setup,
    adapter: Arc<dyn DistributedAdapter>,
    proxy: Option<SocketAddr>,
) -> Result<Server, NodeFault> {
    let mut manager = config.manager.clone();
    manager.server_port = proxy.map_or(manager.server_port, |proxy| proxy.port());
    let mut builder = Server::builder()
        .bind_address(config.gateway.listen.ip())
        .port(config.gateway.listen.port())
        // A room type with a tick rate of 0 inherits the server's rate. Set the server's rate to 0 too, so that such
        // rooms do not tick.
        .tick_rate(0)
        .duplicate_join_policy(config.gateway.duplicate_join_policy)
        .gateway(config.gateway.clone())
        .adapter(Arc::clone(&adapter))
        .fast_failover(config.fast_failover)
        .distributed(manager);
    if let Some(relay) = &config.relay {
        builder = builder.relay(relay.clone());
    }
    if let Some(limit) = config.rooms_per_address {
        builder = builder.rooms_per_address(limit);
    }
    let mut login_keys = None;
    if let Some(login) = &config.login {
        let login = ReloadingLogin::start(login.clone()).await?;
        login_keys = Some(login.keys());
        builder = builder.authentication(login);
    }
    builder = setup.build.into_iter().fold(builder, |builder, change| change(builder));
    if config.dev.is_some() {
        // Override the address and adapter that the game has set. `dev` mode must listen only on loopback, and must not
        // connect to a real cluster, whose rooms it could discard.
        let listen = config.gateway.listen;
        builder =
            builder.bind_address(listen.ip()).port(if proxy.is_some() { 0 } else { listen.port() }).adapter(adapter);
    }
    let server = builder.build().await?;
    if let Some(keys) = login_keys {
        keys.report_while_missing(server.manager().own_health());
    }
    server.manager().detect_aborts();
    if let Backend::Redis(_, data_dir) = &config.backend {
        server.manager().lost_rooms().keep_in(data_dir);
        server.manager().crash_markers().keep_in(data_dir);
    }
    if config.dev.is_some() {
        server.manager().enter_dev_mode();
    }
    for prepare in setup.prepare {
        prepare(&server).map_err(|error| NodeFault::Other(error.to_string()))?;
    }
    if let Some(webhook) = &config.webhook {
        webhook::define(server.manager(), webhook).map_err(|error| ConfigError::new(&format!("--webhook: {error}")))?;
    }
    for (room_type, spec) in &config.rooms {
        let room = RoomConfig {
            max_players: spec.max_players,
            tick_rate: spec.tick_rate,
            auto_dispose: spec.auto_dispose,
            reconnect_grace: spec.reconnect_grace,
            ..RoomConfig::default()
        };
        server.manager().set_clients_may_create(room_type.clone(), spec.clients_may_create);
        let saving = spec.saving;
        let defined = server.define(room_type.as_str(), room, move || RelayRoom::new(saving));
        defined.map_err(|error| ConfigError::new(&format!("--room: {error}")))?;
    }
    define_queues(&server, setup.queues, config)?;
    Ok(server)
}

/// Defines the game's queues. If there are none, defines a `relay` queue for the built-in `relay` room type.
fn define_queues(server: &Server, mut queues: Vec<(String, Queue)>, config: &NodeConfig) -> Result<(), NodeFault> {
    let relay = config.rooms.iter().find(|(room_type, spec)| room_type.as_str() == "relay" && spec.max_players > 1);
    // A server can register `ROOM_TYPES_MAX` type names. Each room type uses two, and the queue needs one more.
    let has_room_for_queue = 2 * config.rooms.len() < ROOM_TYPES_MAX;
    if let Some((_, spec)) = relay.filter(|_| queues.is_empty() && has_room_for_queue) {
        let matcher = SkillMatcher::new().fill_wait(Duration::from_secs(1));
        let queue = Queue::new("relay").players(2..=SEATS_MAX.min(spec.max_players as usize)).matcher(matcher);
        queues.push(("relay".to_owned(), queue));
    }
    let define = |(name, queue): (String, Queue)| server.queue(&name, queue);
    queues.into_iter().try_for_each(define).map_err(|error| NodeFault::Other(error.to_string()))
}
