//! The options of a room manager.

use std::{sync::Arc, time::Duration};

use super::public_address;
use crate::{
    bounds::{HEARTBEAT_INTERVAL, MIGRATION_TIMEOUT, SEAT_HOLD},
    clock::Clock,
    model::{InvalidId, Metadata, NewServer, Place, ServerId, encoding::server_keys::RELEASE},
    routing::{LoadBalancedRouter, Router},
};

/// The options of a [`DistributedRoomManager`](super::DistributedRoomManager).
///
/// Any time may be `Duration::MAX`, except for `flush_interval`. A time that is too short fails the start.
#[derive(Debug, Clone)]
pub struct ManagerOptions {
    /// This server's unique name. Defaults to a random name.
    pub server_id: ServerId,
    /// The host that players are redirected to; a `ws://` or `wss://` prefix is kept. Default empty: a
    /// [`Server`](crate::server::Server) uses its listen address, or the machine's outbound address if it listens on
    /// all interfaces. Without a `Server` it is `127.0.0.1`. A port after the host replaces `server_port`.
    pub server_address: String,
    /// The port that players are redirected to. Default 0: a [`Server`](crate::server::Server) takes the port on which
    /// it listens.
    pub server_port: u16,
    /// Time between heartbeats; shorter if the backend's lease requires it. Default 5 s.
    pub heartbeat_interval: Duration,
    /// How long messages to players are buffered in rooms that do not set
    /// [`RoomConfig::flush_interval`](crate::room::RoomConfig::flush_interval). Default zero.
    pub flush_interval: Duration,
    /// Time between snapshots of a room whose state has changed; zero = none. Default 30 s.
    pub snapshot_interval: Duration,
    /// Timeout for migrating one room. Also limits how long a stopping server waits for its rooms to end,
    /// counted from the latest save. Default 10 s.
    pub migration_timeout: Duration,
    /// Whether this server takes over rooms that lost their server. Default true.
    pub enable_failover: bool,
    /// Maximum number of rooms on this server. Default 100.
    pub capacity: u32,
    /// Free-form attributes of the server. Default none.
    pub metadata: Metadata,
    /// The game's release number. A newer release retries rooms that older releases could not restore, and gets the
    /// rooms with [fields that they do not know](crate::guide::live_game#release-numbers). Added to the metadata as `release`.
    /// Defaults to the executable's modification time, in seconds since 1970.
    pub release: u64,
    /// The server's location, added to its metadata as `region`, `latitude` and `longitude`. Unknown by default.
    pub place: Place,
    /// Chooses the server for new rooms. Default [`LoadBalancedRouter`] with its own defaults.
    pub router: Arc<dyn Router>,
    /// How long a redirected player's seat is held: at least 1 ms, and capped at 10 minutes. Default 15 s.
    pub seat_hold: Duration,
    /// The source of time. Defaults to the system clock.
    pub clock: Clock,
}

impl Default for ManagerOptions {
    fn default() -> Self {
        Self {
            server_id: ServerId::random(),
            server_address: String::new(),
            server_port: 0,
            heartbeat_interval: Duration::from_secs(5),
            flush_interval: Duration::ZERO,
            snapshot_interval: Duration::from_secs(30),
            migration_timeout: Duration::from_secs(10),
            enable_failover: true,
            capacity: 100,
            metadata: Metadata::default(),
            release: built_at(),
            place: Place::default(),
            router: Arc::new(LoadBalancedRouter::default()),
            seat_hold: Duration::from_secs(15),
            clock: Clock::system(),
        }
    }
}

impl ManagerOptions {
    /// Returns the default options for the server `server_id`, which players reach at `server_address:server_port`.
    ///
    /// # Errors
    /// [`InvalidId`] if the name is not valid.
    pub fn new(server_id: &str, server_address: &str, server_port: u16) -> Result<Self, InvalidId> {
        let server_id = ServerId::new(server_id)?;
        let server_address = server_address.to_owned();
        Ok(Self { server_id, server_address, server_port, ..Self::default() })
    }

    /// Caps the times, and moves a port from the address to its own field.
    pub(super) fn normalised(self) -> Self {
        let (server_address, port) = public_address::split(&self.server_address);
        Self {
            server_address,
            server_port: port.unwrap_or(self.server_port),
            heartbeat_interval: HEARTBEAT_INTERVAL.cap(self.heartbeat_interval),
            migration_timeout: MIGRATION_TIMEOUT.cap(self.migration_timeout),
            seat_hold: SEAT_HOLD.cap(self.seat_hold),
            ..self
        }
    }

    /// Refuses options with which no room could be joined.
    pub(super) fn check(&self) -> Result<(), String> {
        SEAT_HOLD.check(self.seat_hold)
    }

    /// Describes the options that do no harm on a single server, and so are not refused.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let address = &self.server_address;
        let unusable = (!address.is_empty() && !public_address::is_host(address)).then(|| {
            format!(
                "server_address {address:?} is not a host, so players cannot follow a redirect to this server: give a \
                 host, with ws:// or wss:// in front or not"
            )
        });
        let no_moves = self.migration_timeout.is_zero().then(|| {
            "migration_timeout is zero, so no room can move, and a stop waits for no save: give some seconds".to_owned()
        });
        unusable.into_iter().chain(no_moves).chain(self.router.warning())
    }

    /// Builds this server's registration, without room types.
    pub(super) fn registration(&self) -> NewServer {
        let release = Metadata::EMPTY.with(RELEASE, Some(self.release.into()));
        let metadata = self.place.written_to(&self.metadata);
        let address = if self.server_address.is_empty() { "127.0.0.1" } else { &self.server_address };
        NewServer {
            capacity: self.capacity,
            metadata: release.merged(&metadata),
            ..NewServer::new(self.server_id.clone(), address, self.server_port)
        }
    }
}

/// Returns the executable's modification time in seconds since 1970, or 0 if it is unknown.
fn built_at() -> u64 {
    let modified = std::env::current_exe().and_then(std::fs::metadata).and_then(|file| file.modified());
    let since_1970 = modified.ok().and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    since_1970.map_or(0, |age| age.as_secs())
}
