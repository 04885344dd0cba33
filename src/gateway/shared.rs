//! What all connections of a gateway share.

use std::{collections::HashMap, fmt, net::SocketAddr, sync::Arc};

use axum::Router;
use metrics::{Counter, gauge};
use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::task::TaskTracker;

use super::{
    accept::address_limit::AddressLimit,
    calls::{budget::CallBudget, room_quota::RoomQuota},
    config::GatewayConfig,
    login::{AuthError, Authenticator, User},
    other_servers::OtherServers,
    room_lists::RoomLists,
};
use crate::{
    matchmaking::Queues,
    relay::Relay,
    room::{Connection, ConnectionId, DistributedRoomManager},
};

/// The most connections that end at the same time.
pub(super) const ENDINGS_MAX: usize = 16;

/// A player's connection, as the hooks get it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// Its number, unique in this process.
    pub id: ConnectionId,
    /// The player's network address, as far as it is known: that of a proxy, if the proxy is not trusted. The port is 0 if
    /// a proxy has named only the address.
    pub remote: SocketAddr,
}

/// Who has opened a connection.
#[derive(Debug, Clone)]
pub(super) struct Visitor {
    pub(super) remote: SocketAddr,
    /// By this number an old client is known again after a redirect; 0 = not at all.
    pub(super) client_hash: u64,
    /// By this number its reservations are counted; 0 = not at all.
    pub(super) address_hash: u64,
    /// Why the token in its URL was not accepted.
    pub(super) token_refusal: Option<AuthError>,
}

impl Visitor {
    /// The error message for a join without a login.
    pub(super) fn login_required(&self) -> String {
        match &self.token_refusal {
            Some(refusal) => format!("this server needs a login, and the token in the URL was refused: {refusal}"),
            None => "this server needs a login: call Authenticate first".to_owned(),
        }
    }
}

/// The game's callbacks for connections.
#[derive(Clone, Default)]
pub struct Hooks {
    /// Called when a WebSocket is open.
    pub on_connect: Option<Arc<dyn Fn(ConnectionInfo) + Send + Sync>>,
    /// Called when a WebSocket has ended.
    pub on_disconnect: Option<Arc<dyn Fn(ConnectionInfo) + Send + Sync>>,
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks").finish_non_exhaustive()
    }
}

/// The rooms, the options and the open connections.
pub(super) struct Shared {
    pub(super) manager: DistributedRoomManager,
    pub(super) config: GatewayConfig,
    pub(super) authenticator: Arc<dyn Authenticator>,
    pub(super) hooks: Hooks,
    pub(super) permits: Arc<Semaphore>,
    pub(super) address_limit: Arc<AddressLimit>,
    pub(super) room_quota: Arc<RoomQuota>,
    pub(super) call_budget: CallBudget,
    pub(super) open: Mutex<HashMap<ConnectionId, Connection>>,
    pub(super) tasks: TaskTracker,
    /// One for each connection that ends.
    pub(super) endings: Semaphore,
    /// Players that must be brought back to their rooms if these leave this server, and those that are on their way.
    pub(super) bound_here: TaskTracker,
    /// The way to rooms of other servers; `None`: players are redirected there.
    pub(super) relay: Option<Relay>,
    pub(super) other_servers: OtherServers,
    pub(super) room_lists: RoomLists,
    pub(super) queues: Queues,
    /// Counts what players send.
    pub(super) messages: Counter,
    /// The game's own, for requests that are none of players.
    pub(super) routes: Option<Router>,
}

impl Shared {
    /// Whether an address is that of a trusted proxy.
    pub(super) fn is_proxy(&self, address: SocketAddr) -> bool {
        self.config.trusted_proxies.iter().any(|range| range.contains(address.ip()))
    }

    /// Has the game's login check a token, within the time limit of a handshake.
    pub(super) async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let asked = timeout(self.config.handshake_timeout, self.authenticator.authenticate(token)).await;
        asked.map_err(|_| AuthError::late())?.and_then(User::checked)
    }

    /// Waits until a connection whose player is gone may end. When thousands of players leave in the same moment, their
    /// rooms would otherwise do nothing else for seconds, and a player who joins meanwhile would wait behind all of them.
    pub(super) async fn turn_to_end(&self) {
        let _turn = self.endings.acquire().await;
        // The turn lasts until the tasks that are ready now have run: so the next ones come as fast as the processor allows.
        tokio::task::yield_now().await;
    }

    pub(super) fn connected(&self, info: ConnectionInfo, connection: &Connection) {
        gauge!("roomraft_gateway_connections").increment(1);
        self.open.lock().insert(info.id, connection.clone());
        if let Some(hook) = &self.hooks.on_connect {
            hook(info);
        }
    }

    pub(super) fn disconnected(&self, info: ConnectionInfo) {
        gauge!("roomraft_gateway_connections").decrement(1);
        self.open.lock().remove(&info.id);
        if let Some(hook) = &self.hooks.on_disconnect {
            hook(info);
        }
    }
}
