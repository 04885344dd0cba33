//! Game servers in the registry.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Epoch, Metadata, NodeId, RoomType, ServerId};

/// Whether a server accepts rooms and players.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServerStatus {
    /// The server holds its lease and accepts new rooms.
    Online,
    /// The server still runs its rooms, but accepts no new ones.
    Draining,
    /// The server's lease has ended, and its rooms were orphaned.
    Offline,
}

/// The settings with which a server creates rooms of one type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomTypeSpec {
    /// The number of seats in a new room; at least 1.
    pub max_players: u32,
    /// How long a seat is kept for a player whose connection ended, in milliseconds; 0 = not at all.
    pub reconnect_grace_ms: u64,
    /// Attributes of a new room.
    pub metadata: Metadata,
}

/// A request to register a server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NewServer {
    /// The server's unique id.
    pub server_id: ServerId,
    /// The host that players are redirected to; a `ws://` or `wss://` prefix is kept.
    pub address: String,
    /// The port that players are redirected to.
    pub port: u16,
    /// Maximum number of rooms on the server.
    pub capacity: u32,
    /// Free-form attributes.
    pub metadata: Metadata,
    /// The room types that the server can run.
    pub room_types: BTreeMap<RoomType, RoomTypeSpec>,
    /// The server's node; 0 = unknown. Adapters fill it in.
    pub node_id: NodeId,
}

impl Default for RoomTypeSpec {
    /// 16 seats, no reconnect grace period, no attributes.
    fn default() -> Self {
        Self { max_players: 16, reconnect_grace_ms: 0, metadata: Metadata::default() }
    }
}

impl NewServer {
    /// A server that players reach at `address:port`, with a capacity of 100 rooms, no attributes and no room types.
    pub fn new(server_id: ServerId, address: impl Into<String>, port: u16) -> Self {
        Self {
            server_id,
            address: address.into(),
            port,
            capacity: 100,
            metadata: Metadata::default(),
            room_types: BTreeMap::new(),
            node_id: NodeId(0),
        }
    }

    /// Where players are redirected to: `address:port`.
    pub fn player_address(&self) -> String {
        format!("{}:{}", self.address, self.port)
    }
}

/// The registry's record of a server. Its counts are always derived from its rooms and seats.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerRegistration {
    /// The server's unique id.
    pub server_id: ServerId,
    /// The host that players are redirected to.
    pub address: String,
    /// The port that players are redirected to.
    pub port: u16,
    /// The number of rooms that the server owns.
    pub room_count: u32,
    /// The number of players in the server's rooms, joined or away.
    pub player_count: u32,
    /// Maximum number of rooms on the server.
    pub capacity: u32,
    /// Whether the server accepts rooms and players.
    pub status: ServerStatus,
    /// The time of the last heartbeat, in milliseconds since 1970.
    pub last_heartbeat: u64,
    /// Free-form attributes.
    #[serde(default)]
    pub metadata: Metadata,
    /// The epoch of this registration.
    pub epoch: Epoch,
    /// The number of seats taken in the server's rooms: held, joined and away.
    pub seat_count: u32,
    /// The room types that the server can run.
    pub room_types: BTreeMap<RoomType, RoomTypeSpec>,
    /// The server's node; 0 = unknown.
    pub node_id: NodeId,
}

impl ServerRegistration {
    /// Creates the record of a newly registered server, which is online and has no rooms.
    pub fn new(server: &NewServer, epoch: Epoch, now_ms: u64) -> Self {
        Self {
            server_id: server.server_id.clone(),
            address: server.address.clone(),
            port: server.port,
            room_count: 0,
            player_count: 0,
            capacity: server.capacity,
            status: ServerStatus::Online,
            last_heartbeat: now_ms,
            metadata: server.metadata.clone(),
            epoch,
            seat_count: 0,
            room_types: server.room_types.clone(),
            node_id: server.node_id,
        }
    }

    /// Where players are redirected to: `address:port`.
    pub fn player_address(&self) -> String {
        format!("{}:{}", self.address, self.port)
    }

    /// The server's id and current epoch.
    pub fn server_epoch(&self) -> ServerEpoch {
        ServerEpoch { server_id: self.server_id.clone(), epoch: self.epoch }
    }

    /// Whether this is the record of that registration, and the registration has not ended.
    pub(crate) fn is_registered_as(&self, server: &ServerEpoch) -> bool {
        self.server_epoch() == *server && self.status != ServerStatus::Offline
    }
}

/// A server id with a registration epoch. The server sends it with each write, so that writes from earlier
/// registrations are rejected.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServerEpoch {
    /// The server.
    pub server_id: ServerId,
    /// The epoch of the registration.
    pub epoch: Epoch,
}

/// A change to a server; `None` leaves the field as it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServerUpdate {
    /// The new status: [`ServerStatus::Online`] or [`ServerStatus::Draining`]. Only the registry marks a server
    /// offline.
    pub status: Option<ServerStatus>,
    /// Maximum number of rooms on the server.
    pub capacity: Option<u32>,
    /// Replaces all of the server's attributes.
    pub metadata: Option<Metadata>,
    /// Replaces all room types that the server can run.
    pub room_types: Option<BTreeMap<RoomType, RoomTypeSpec>>,
}
