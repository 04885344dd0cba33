//! Seats: the records from which every player count is derived.

use serde::{Deserialize, Serialize};

use super::{Metadata, PlayerId, RoomEpoch, RoomId, RoomRegistration, RoomType, SeatId, ServerEpoch, ServerId};

/// The SHA-256 hash of a session token. Only the player has the token itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

/// The state of a seat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SeatState {
    /// The seat is reserved for a redirected player until the deadline.
    Held,
    /// The player is in the room. It may be disconnected: the room frees the seat when its grace period is over.
    Joined,
    /// No running room keeps the seat, as after a change of owner. The player may connect until the deadline.
    Away,
}

/// One seat of one room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// The seat's id, which clients know as the `reservation`.
    pub seat_id: SeatId,
    /// The player that holds the seat.
    pub player_id: PlayerId,
    /// Hash of the session token, once joined.
    pub token: Option<TokenHash>,
    /// Whether the seat is held, joined or away.
    pub state: SeatState,
    /// When a held or away seat becomes free, in milliseconds of cluster time; 0 for a joined one.
    pub deadline_ms: u64,
    /// The [`SeatRequest::address_hash`], used to find the seat of a player who has lost the reservation; 0 = unknown.
    pub address_hash: u64,
}

/// Selects the room for a seat request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SeatTarget {
    /// Exactly this room.
    Room(RoomId),
    /// Any open room of a type. The first choice is a room on the requesting server. The second choice is the oldest
    /// room on any server. The last choice is a new room.
    Type {
        /// The room type.
        room_type: RoomType,
        /// Attributes that an existing room must have. A new room is created with them.
        metadata: Metadata,
        /// Up to 8 servers for a new room, best first. The room is created on the first that is online, has free
        /// capacity and serves the type. If the list is empty, no room is created.
        candidates: Vec<ServerId>,
        /// The options for a new room's `on_create`, as JSON text of at most 16 KiB.
        options: String,
    },
    /// The nearest room of a type. For each tier of servers in turn, tries an open room and then a new one. Falls back
    /// to an open room on any server.
    Nearest {
        /// The room type.
        room_type: RoomType,
        /// Attributes that an existing room must have. A new room is created with them.
        metadata: Metadata,
        /// Tiers of equally good servers, the best tier first; 8 servers at most in total. Within a tier, the first
        /// choice is an open room on the requesting server. The second choice is the oldest open room. The last choice
        /// is a new room on the first server that is online, has capacity left and serves the type.
        tiers: Vec<Vec<ServerId>>,
        /// The options for a new room's `on_create`, as JSON text of at most 16 KiB.
        options: String,
    },
}

/// A request for one seat.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeatRequest {
    /// The id that the seat will have; a repeated request with the same id gets the same seat.
    pub seat_id: SeatId,
    /// The requesting player.
    pub player_id: PlayerId,
    /// Selects the room in which the seat is requested.
    pub target: SeatTarget,
    /// The server that the player is connected to. The seat starts as joined if this server owns the room. It starts as
    /// held if another server owns the room, or if a matchmaking queue assigned the seat.
    pub caller: ServerEpoch,
    /// Hash of the session token that the player gets if the seat is joined at once.
    pub token: TokenHash,
    /// How long a seat on another server is held, in milliseconds.
    pub hold_ms: u64,
    /// A hash of the player's network address, used to limit held seats per address; 0 = unknown. The hash is an even
    /// number if the client does not present reservations. If such a client would be refused or redirected, the client
    /// instead takes over a seat that is held for the same hash.
    pub address_hash: u64,
}

/// A seat that was granted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeatGrant {
    /// The seat.
    pub seat: Seat,
    /// The record of the seat's room. Its counts already include this seat.
    pub room: RoomRegistration,
    /// Whether this request created the room. If so, the owner must now run `on_create`.
    pub created: bool,
}

/// An owner's report that a player has joined or reconnected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeatConfirmation {
    /// The room, with the owner's epoch.
    pub room: RoomEpoch,
    /// The seat.
    pub seat_id: SeatId,
    /// Hash of the session token. For a seat in the `Held` state, the registry stores this hash. For a seat in the
    /// `Away` or `Joined` state, this hash must match the stored hash.
    pub token: TokenHash,
}

/// An owner's report that a player has left its seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatRelease {
    /// The room.
    pub room_id: RoomId,
    /// The seat.
    pub seat_id: SeatId,
    /// How long the seat is kept for the player, in milliseconds; 0 frees it at once.
    pub away_ms: u64,
}

/// A server's request to become the owner of one room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomClaim {
    /// The claiming server.
    pub claimant: ServerEpoch,
    /// The room, with the epoch that the claimant last saw. The claim is refused if the epoch has changed.
    pub room: RoomEpoch,
}

/// A server's request to become the owner of orphaned and parked rooms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrphanClaim {
    /// The claiming server.
    pub claimant: ServerEpoch,
    /// The room types to claim.
    pub room_types: Vec<RoomType>,
    /// Maximum number of rooms to claim, capped at 256. Claim again to get more.
    pub limit: u32,
}

/// A seat that is away for this long has no deadline: its room counts the grace period. Lua's numbers hold it exactly.
pub(crate) const KEPT_MS: u64 = 1 << 51;

impl Seat {
    /// Whether its room keeps it for an absent player. A room that has only such seats is not offered.
    pub(crate) fn is_kept(&self) -> bool {
        self.state == SeatState::Away && self.deadline_ms >= KEPT_MS
    }

    pub(crate) fn has_deadline(&self) -> bool {
        self.state != SeatState::Joined && !self.is_kept()
    }
}
