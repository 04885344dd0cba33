//! Reasons for rejecting a command. Rejections are normal replies, not faults.

use serde::{Deserialize, Serialize};

use crate::model::{RoomId, RoomType, ServerId};

/// Why the registry refused a command. Nothing was changed by it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The server id belongs to another node whose lease has not ended.
    #[error("server id {0} is in use by another node: choose another id, or wait until that node's lease ends")]
    ServerIdTaken(ServerId),
    /// No such server, or it is offline: it must register again.
    #[error("server {0} is not registered: register it again")]
    ServerUnknown(ServerId),
    /// The server already has as many rooms as its capacity allows.
    #[error("server {0} has no capacity left: add a server")]
    ServerFull(ServerId),
    /// The server does not serve the room's type.
    #[error("server {server_id} does not serve room type {room_type}: choose another one")]
    TypeNotServed {
        /// The server.
        server_id: ServerId,
        /// The type.
        room_type: RoomType,
    },
    /// The server moves its rooms to others and takes no new ones.
    #[error("server {0} is draining: register the room on another server")]
    ServerDraining(ServerId),
    /// None of the candidate servers can run the room: each is not online, is full, or does not serve the room type.
    #[error("no server has capacity left for a room of type {0}: add a server")]
    NoCapacity(RoomType),
    /// No such room.
    #[error("room {0} does not exist")]
    RoomUnknown(RoomId),
    /// A room with this id exists.
    #[error("room {0} exists already: choose another id, or let the registry choose")]
    RoomExists(RoomId),
    /// Every seat is taken.
    #[error("room {0} is full")]
    RoomFull(RoomId),
    /// The room is locked and accepts no new players.
    #[error("room {0} is locked")]
    RoomLocked(RoomId),
    /// The room has no owner until another server claims it.
    #[error("room {0} has lost its server and is not yet taken over: try again shortly")]
    RoomOrphaned(RoomId),
    /// The room is parked and must be claimed first.
    #[error("room {0} is parked: it comes back when a server claims it")]
    RoomParked(RoomId),
    /// The claim's epoch is not the current one, or another server owns the room.
    #[error("room {0} is owned by another server")]
    RoomOwned(RoomId),
    /// The seat does not exist, or it has expired.
    #[error("the reservation in room {0} is unknown or has expired: join again")]
    SeatUnknown(RoomId),
    /// The session token does not belong to the seat.
    #[error("the session token does not belong to this seat of room {0}")]
    TokenMismatch(RoomId),
    /// The snapshot is not newer than the stored one.
    #[error("snapshot version {offered} of room {room_id} is not above the kept version {kept}")]
    SnapshotOutdated {
        /// The room.
        room_id: RoomId,
        /// The version of the rejected snapshot.
        offered: u64,
        /// The stored version.
        kept: u64,
    },
    /// The room has no snapshot, so it cannot be parked or offered.
    #[error("room {0} has no snapshot: save one before it is parked")]
    SnapshotMissing(RoomId),
    /// Somebody else holds the lock.
    #[error("the lock is held by another")]
    LockHeld,
    /// The token is not the current holder's, or the lock has expired.
    #[error("the lock is not held with this token: it was released, or it has expired")]
    LockNotHeld,
    /// A field is out of its range.
    #[error("{0}")]
    Invalid(String),
    /// A newer process of the same node has replaced this one, or this command's outcome was already delivered.
    #[error("a newer process of this node proposes now: this one must stop")]
    Superseded,
    /// The rooms of the server's former registration are still being freed.
    #[error("the rooms of server {0} from before are still being handed over: try again in a moment")]
    ServerLeaving(ServerId),
    /// The room could not be restored, and this server may not try again.
    #[error("room {room_id} could not be restored ({reason}): it is kept, and is tried again later")]
    RoomFailed {
        /// The room.
        room_id: RoomId,
        /// The reason for the failure, if known.
        reason: String,
    },
    /// The client's IP address has too many unused reservations.
    #[error("too many reservations from this network address: use them first, or try again shortly")]
    TooManyReservations,
    /// The Raft backend's store has no space for a new room or a larger snapshot. The refusal ends when space is freed.
    #[error("the store is full: delete rooms, or raise its quota")]
    StoreFull,
}
