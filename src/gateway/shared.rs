//! State shared by all connections of a gateway.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use axum::Router;
use metrics::{Counter, gauge};
use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};
use tokio_util::task::TaskTracker;

use super::{
    accept::{address_limit::AddressLimit, downloads::Downloads, readiness::Readiness},
    calls::{blocked_joins::BlockedJoins, budget::CallBudget, room_quota::RoomQuota},
    config::GatewayConfig,
    login::{AuthError, Authenticator, User},
    other_servers::OtherServers,
    room_lists::RoomLists,
    socket::state::ConnectionState,
};
use crate::{
    manager::DistributedRoomManager,
    matchmaking::Queues,
    protocol::ErrorCode,
    relay::Relay,
    room::{Connection, ConnectionId},
};

/// Maximum number of disconnects processed concurrently.
pub(super) const ENDINGS_MAX: usize = 16;

/// The connection details passed to the hooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionInfo {
    /// The connection's id, unique in this process.
    pub id: ConnectionId,
    /// The player's network address. Behind an untrusted proxy, this is the proxy's address. The port is 0 if a trusted
    /// proxy reported an address without a port.
    pub remote: SocketAddr,
}

/// Details of a client, from its handshake.
#[derive(Debug, Clone)]
pub(super) struct Visitor {
    pub(super) remote: SocketAddr,
    /// Hash that identifies a legacy client after a redirect; 0 if the client cannot be identified.
    pub(super) client_hash: u64,
    /// Key for counting reservations per address; 0 if they are not counted.
    pub(super) address_hash: u64,
    /// The error, if the token in the URL was rejected.
    pub(super) token_refusal: Option<AuthError>,
}

impl Visitor {
    /// The error for a join without a login.
    pub(super) fn login_required(&self) -> (ErrorCode, String) {
        let message = match &self.token_refusal {
            Some(refusal) if refusal.is_temporary() => return (ErrorCode::Unavailable, refusal.to_string()),
            Some(refusal) => format!("this server needs a login, and the token in the URL was refused: {refusal}"),
            None => "this server needs a login: call Authenticate first".to_owned(),
        };
        (ErrorCode::Unauthorized, message)
    }
}

/// The game's callbacks for connections.
#[derive(Clone, Default)]
pub(crate) struct Hooks {
    /// Called when a WebSocket is open.
    pub on_connect: Option<Arc<dyn Fn(ConnectionInfo) + Send + Sync>>,
    /// Called when a WebSocket has ended.
    pub on_disconnect: Option<Arc<dyn Fn(ConnectionInfo) + Send + Sync>>,
}

/// A player's open WebSocket.
#[derive(Clone)]
pub(super) struct OpenConnection {
    pub(super) connection: Connection,
    pub(super) state: Arc<ConnectionState>,
}

/// State shared by all connections of a gateway.
pub(super) struct GatewayState {
    pub(super) manager: DistributedRoomManager,
    pub(super) config: GatewayConfig,
    pub(super) authenticator: Arc<dyn Authenticator>,
    pub(super) hooks: Hooks,
    pub(super) permits: Arc<Semaphore>,
    pub(super) address_limit: Arc<AddressLimit>,
    pub(super) room_quota: Arc<RoomQuota>,
    pub(super) call_budget: CallBudget,
    /// For the seats that are held under a `client_hash`, which a client can change with its headers.
    pub(super) hold_budget: CallBudget,
    pub(super) open: Mutex<HashMap<ConnectionId, OpenConnection>>,
    /// Set by a graceful stop: until when connections wait for a pong before they close.
    pub(super) pong_deadline: OnceLock<Instant>,
    pub(super) tasks: TaskTracker,
    /// Tracks connections until they close or become WebSockets.
    pub(super) http_connections: TaskTracker,
    /// Limits concurrent disconnects.
    pub(super) endings: Semaphore,
    /// Tracks the players in local rooms who rely on the gateway to reconnect them after a migration. A drain waits for
    /// these players.
    pub(super) bound_here: TaskTracker,
    /// The relay to rooms on other servers. If `None`, players are redirected.
    pub(super) relay: Option<Relay>,
    pub(super) blocked_joins: Mutex<BlockedJoins>,
    pub(super) other_servers: OtherServers,
    pub(super) room_lists: RoomLists,
    pub(super) queues: Queues,
    /// Counts messages received from players.
    pub(super) messages: Counter,
    /// The game's routes for plain HTTP requests.
    pub(super) routes: Option<Router>,
    /// The files for the plain HTTP requests that no route takes.
    pub(super) downloads: Option<Downloads>,
    /// `None` for a gateway outside a server, which has no `/readyz`.
    pub(super) readiness: Option<Readiness>,
}

impl GatewayState {
    pub(super) fn is_proxy(&self, address: SocketAddr) -> bool {
        self.config.trusted_proxies.iter().any(|range| range.contains(address.ip()))
    }

    /// Passes a token to the authenticator, with the handshake timeout.
    pub(super) async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let asked = timeout(self.config.handshake_timeout, self.authenticator.authenticate(token)).await;
        asked.map_err(|_| AuthError::late())?.and_then(User::checked)
    }

    /// Throttles disconnects. Without this, thousands of simultaneous disconnects would occupy the rooms for seconds
    /// and delay new joins.
    pub(super) async fn throttle_disconnect(&self) {
        let _turn = self.endings.acquire().await;
        // Hold the permit until the other ready tasks have run, so that the rate adapts to the available CPU.
        tokio::task::yield_now().await;
    }

    pub(super) fn connected(&self, info: ConnectionInfo, open: OpenConnection) {
        gauge!("roomraft_gateway_connections").increment(1);
        self.open.lock().insert(info.id, open);
        if let Some(hook) = &self.hooks.on_connect {
            hook(info);
        }
    }

    pub(super) fn disconnected(&self, info: ConnectionInfo) {
        gauge!("roomraft_gateway_connections").decrement(1);
        self.open.lock().remove(&info.id);
        self.other_servers.forget(info.id);
        if let Some(hook) = &self.hooks.on_disconnect {
            hook(info);
        }
    }
}
