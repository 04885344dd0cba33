//! Routing requests and results, which select a server and a room for a player.

use serde::{Deserialize, Serialize};

use super::{Place, PlayerId, RoomId, RoomQuery, RoomType, RoundTrips, ServerId};

/// A player's server preferences, passed unchanged from `JoinRoom` to the router.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Preferences {
    /// A server to prefer for a new room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preferred_server_id: Option<ServerId>,
    /// The player's location: `{region?, latitude?, longitude?}`. Used by
    /// [`Strategy::Geo`](crate::routing::Strategy::Geo).
    #[serde(skip_serializing_if = "Place::is_unknown")]
    pub place: Place,
    /// The round trips that the player measured. Used by [`Strategy::Latency`](crate::routing::Strategy::Latency).
    #[serde(skip_serializing_if = "RoundTrips::is_empty")]
    pub round_trips: RoundTrips,
}

/// A player's request for a room.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoutingRequest {
    /// The player.
    pub player_id: PlayerId,
    /// The type of the room, if any room of that type will do.
    #[serde(default)]
    pub room_type: Option<RoomType>,
    /// The id of the room, if the player wants a specific one.
    #[serde(default)]
    pub room_id: Option<RoomId>,
    /// A filter that the room must match.
    #[serde(default)]
    pub query: Option<RoomQuery>,
    /// Which server the player prefers.
    #[serde(default, flatten)]
    pub preferences: Preferences,
}

impl RoutingRequest {
    /// A request for any room on any server.
    pub fn new(player_id: PlayerId) -> Self {
        Self { player_id, room_type: None, room_id: None, query: None, preferences: Preferences::default() }
    }
}

/// The server and room that a player should connect to. The result can become stale: only a reserved seat is
/// guaranteed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase", rename_all_fields = "camelCase")]
pub enum RoutingResult {
    /// A room on this server.
    Local {
        /// The room.
        room_id: RoomId,
    },
    /// A room on another server.
    Redirect {
        /// The address of the server that the player should connect to.
        server_address: String,
        /// The room, if it exists already.
        room_id: Option<RoomId>,
    },
    /// No room is open; a join would create one on this server.
    Create,
    /// No room is open and none can be created.
    Unavailable {
        /// A human-readable reason.
        reason: String,
    },
}
