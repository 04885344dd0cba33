//! Join requests and their outcomes.

pub(crate) mod token;

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::JoinError;
use crate::{
    model::{
        InternalName, Metadata, Names, PlayerId, Preferences, RoomId, RoomRegistration, RoomType, SeatId, ServerId,
    },
    room::{Connection, Outgoing},
    util::key_order::{InOrder, KeyOrder},
};

/// A player's request to join a room.
pub struct JoinRequest {
    /// The room to join.
    pub target: JoinTarget,
    /// The reservation from a redirect, if any.
    pub reservation: Option<SeatId>,
    /// The player's id. With a reservation, the player id of the reserved seat is used instead.
    pub player_id: PlayerId,
    /// The initial value of the player's [`data`](super::Player::data) in the room.
    pub player_data: Value,
    /// The player's connection.
    pub connection: Connection,
    /// Builds the response packet.
    pub respond: Responder,
    /// A hash of the player's network address, used to limit reservations per address; 0 if the address is unknown. Old
    /// clients drop their reservation id when redirected. If the hash is an even number, it is also used to find the
    /// seat held for such a client.
    pub address_hash: u64,
    /// The player's server preferences.
    pub preferences: Preferences,
    /// Whether to join as a spectator. A spectator takes no seat, and its session token is empty.
    pub watches: bool,
}

impl JoinRequest {
    /// Creates a join request with no player data, reservation, preferences or response packet.
    pub fn new(target: JoinTarget, player_id: PlayerId, connection: Connection) -> Self {
        Self {
            target,
            reservation: None,
            player_id,
            player_data: Value::Null,
            connection,
            respond: Box::new(|_| None),
            address_hash: 0,
            preferences: Preferences::default(),
            watches: false,
        }
    }
}

/// Which room a player wants to join.
#[derive(Debug, Clone, PartialEq)]
pub enum JoinTarget {
    /// Any open room of a type, or a new room if none is open.
    Type {
        /// The room type.
        room_type: RoomType,
        /// The options for a new room's `on_create`; at most 16 KiB of JSON.
        options: Value,
        /// Attributes that an existing room must have. A new room is created with these attributes.
        metadata: Metadata,
    },
    /// The room with this id.
    Room(RoomId),
    /// A new private room: it is unlisted, and other players find it only by its id, which ends in eight random letters
    /// and digits.
    Private {
        /// The room type.
        room_type: RoomType,
        /// The options for the room's `on_create`; at most 16 KiB of JSON.
        options: Value,
        /// Attributes of the new room, in addition to those of its room type.
        metadata: Metadata,
    },
    /// A new room, even if others are open. It is listed, and joins by type may choose it.
    New {
        /// The room type.
        room_type: RoomType,
        /// The options for the room's `on_create`; at most 16 KiB of JSON.
        options: Value,
        /// Attributes of the new room, in addition to those of its room type.
        metadata: Metadata,
    },
}

impl JoinTarget {
    pub(crate) fn room_id(&self) -> Option<&RoomId> {
        if let Self::Room(room_id) = self { Some(room_id) } else { None }
    }

    pub(crate) fn room_type(&self) -> Option<&RoomType> {
        match self {
            Self::Room(_) => None,
            Self::Type { room_type, .. } | Self::Private { room_type, .. } | Self::New { room_type, .. } => {
                Some(room_type)
            }
        }
    }
}

impl Names for JoinTarget {
    fn check_names(&self) -> Result<(), InternalName> {
        match self {
            Self::Room(room_id) => room_id.check_names(),
            Self::Type { room_type, metadata, .. }
            | Self::Private { room_type, metadata, .. }
            | Self::New { room_type, metadata, .. } => room_type.check_names().and(metadata.check_names()),
        }
    }
}

impl Names for GroupRequest {
    fn check_names(&self) -> Result<(), InternalName> {
        self.room_type.check_names().and(self.metadata.check_names())
    }
}

impl From<InternalName> for JoinError {
    fn from(name: InternalName) -> Self {
        match name {
            InternalName::Type(_) | InternalName::Room(_) => Self::NotFound(name.to_string()),
            InternalName::MatchLabel => Self::Invalid(name.to_string()),
        }
    }
}

/// A request to [`reserve`](super::DistributedRoomManager::reserve) seats for several players at once.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupRequest {
    /// The room type.
    pub room_type: RoomType,
    /// The players, without duplicates.
    pub players: Vec<PlayerId>,
    /// The options for a new room's `on_create`; at most 16 KiB of JSON.
    #[serde(default)]
    pub options: Value,
    /// Attributes that an existing room must have. A new room is created with these attributes.
    #[serde(default)]
    pub metadata: Metadata,
    /// Whether to create a new private room, which others can join only by its id.
    #[serde(default)]
    pub private: bool,
    /// How long the seats are kept for players who have not come yet, in milliseconds; up to 10 minutes. Default 30 s.
    #[serde(default = "default_hold_ms")]
    pub hold_ms: u64,
    #[doc(hidden)]
    #[serde(skip)]
    pub options_order: KeyOrder,
}

fn default_hold_ms() -> u64 {
    30_000
}

impl GroupRequest {
    /// Creates a request for seats in any room of a type, with a hold time of 30 s.
    pub fn new(room_type: RoomType, players: Vec<PlayerId>) -> Self {
        let options = Value::Null;
        let metadata = Metadata::default();
        Self {
            room_type,
            players,
            options,
            metadata,
            private: false,
            hold_ms: default_hold_ms(),
            options_order: KeyOrder::Unknown,
        }
    }

    pub(crate) fn ordered_options(&self) -> InOrder<'_> {
        self.options_order.apply(&self.options)
    }
}

/// The seats that were reserved for a group of players.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GroupSeats {
    /// The room in which the seats are reserved.
    pub room_id: RoomId,
    /// Each player's session token. The player passes it to `ReconnectRoom` on any server to take its seat.
    pub players: BTreeMap<PlayerId, String>,
}

/// Callback that builds a join's response packet, or returns `None` to send no response. The room queues the packet
/// ahead of the messages from `on_join`.
pub type Responder = Box<dyn FnOnce(&JoinedRoom) -> Option<Outgoing> + Send>;

/// The result of a successful join to a room on this server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JoinedRoom {
    /// The room that the player has joined.
    pub room_id: RoomId,
    /// The player's id in the room.
    pub player_id: PlayerId,
    /// The session token, to reconnect with; valid until the player leaves or its grace period is over. Empty for a
    /// spectator.
    pub session_token: String,
    /// Whether the room sends its state to its players. Only known for rooms on this server.
    #[serde(skip)]
    pub shows_state: bool,
    #[serde(skip)]
    pub(crate) is_script: bool,
}

/// Tells a player which server its room is on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Redirect {
    /// The server that the player is redirected to.
    pub server_id: Option<ServerId>,
    /// The address to connect to, as `address:port`.
    pub address: String,
    /// The room type.
    pub room_type: RoomType,
    /// The room that the player is redirected to.
    pub room_id: RoomId,
    /// The seat held for the player on the target server. The player passes it to `JoinRoom`.
    pub reservation: Option<SeatId>,
    /// The session token that the player passes to `ReconnectRoom`. Set instead of `reservation`.
    pub session_token: Option<String>,
}

impl Redirect {
    /// Creates a redirect to the server that owns the room according to `record`.
    pub(crate) fn to(record: &RoomRegistration, reservation: Option<SeatId>) -> Self {
        Self {
            server_id: record.server_id.clone(),
            address: record.server_address.clone(),
            room_type: record.room_type.clone(),
            room_id: record.room_id.clone(),
            reservation,
            session_token: None,
        }
    }
}

/// The outcome of a join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JoinOutcome {
    /// The player has joined a room on this server, and the join response is queued.
    Joined(JoinedRoom),
    /// The player's room is on another server.
    Redirect(Redirect),
}

impl fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinRequest")
            .field("target", &self.target)
            .field("player_id", &self.player_id)
            .field("reservation", &self.reservation)
            .finish_non_exhaustive()
    }
}

impl JoinedRoom {
    /// Whether this is a spectator.
    pub(crate) fn is_watching(&self) -> bool {
        self.session_token.is_empty()
    }
}

impl fmt::Debug for JoinedRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The token is a secret: logs name the room and the player only.
        f.debug_struct("JoinedRoom")
            .field("room_id", &self.room_id)
            .field("player_id", &self.player_id)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Redirect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redirect")
            .field("server_id", &self.server_id)
            .field("address", &self.address)
            .field("room_id", &self.room_id)
            .field("reservation", &self.reservation)
            .finish_non_exhaustive()
    }
}
