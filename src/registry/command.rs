//! Commands: every change that can be made to a registry.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Format, InternalOperation, ProposerId};
use crate::model::{
    LockToken, NewRoom, NewServer, OrphanClaim, RoomClaim, RoomEpoch, RoomId, RoomOffer, RoomUpdate, SeatConfirmation,
    SeatRelease, SeatRequest, ServerEpoch, ServerUpdate,
};

/// Identifies a command for deduplication, so that a retried command is applied only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandId {
    /// The process that proposed the command.
    pub proposer: ProposerId,
    /// The proposer's sequence number for this command. Retries reuse it.
    pub serial: u64,
    /// The proposer has received all replies below this serial, so the registry can discard them.
    pub settled_below: u64,
}

/// An operation with its id and timestamp.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Command {
    /// Cluster time in milliseconds, set by the leader. Ignored if it is earlier than the registry's current time.
    pub time_ms: u64,
    /// The id for deduplication; `None` for internal commands that are safe to apply twice.
    pub id: Option<CommandId>,
    /// The operation to apply.
    pub operation: Operation,
}

/// Short form for logs: author and time.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.id {
            Some(CommandId { proposer, serial, .. }) => {
                write!(f, "command {serial} of node {} at {} ms", proposer.node, self.time_ms)
            }
            None => write!(f, "bookkeeping at {} ms", self.time_ms),
        }
    }
}

/// A change to the registry. Each variant documents the [`Reply`](super::Reply) that it returns on success.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Operation {
    /// Only runs the expiry step that precedes every command. The step removes whatever has expired: locks, seats,
    /// offers, parked rooms and offline servers. Returns `Done`.
    Tick,
    /// Registers a server. If it was registered before, its rooms are orphaned. Returns `Epoch`.
    RegisterServer(NewServer),
    /// Removes a server and disposes of its rooms. Returns `Done`.
    UnregisterServer(ServerEpoch),
    /// Changes a server. Returns `Done`.
    UpdateServer {
        /// The server, with the epoch of its registration.
        server: ServerEpoch,
        /// The fields to change.
        update: ServerUpdate,
    },
    /// Marks a server offline after its lease expired, and orphans its rooms. Returns `Done`, even
    /// if that registration no longer exists.
    ExpireServer {
        /// The server, with the epoch of its registration.
        server: ServerEpoch,
        /// A human-readable reason.
        reason: String,
    },
    /// Registers a room on a server. Returns `Room`.
    RegisterRoom {
        /// The room's owner, with the epoch of its registration.
        server: ServerEpoch,
        /// The room.
        room: NewRoom,
    },
    /// Removes a room with its seats and its snapshot. Returns `Done`, even if it is gone already.
    UnregisterRoom {
        /// The room, with its owner's epoch.
        room: RoomEpoch,
        /// A human-readable reason.
        reason: String,
    },
    /// Changes a room. Returns `Done`.
    UpdateRoom {
        /// The room, with its owner's epoch.
        room: RoomEpoch,
        /// The fields to change.
        update: RoomUpdate,
    },
    /// Atomically finds or creates a room and reserves a seat in it. Returns `Seat`.
    ReserveSeat(SeatRequest),
    /// Marks a held or away seat as joined. Returns `Seat`.
    ConfirmSeat(SeatConfirmation),
    /// Frees seats in a server's rooms, or marks them as away; skips seats that no longer exist. Returns `Done`.
    ReleaseSeats {
        /// The owner of the rooms, with the epoch of its registration.
        server: ServerEpoch,
        /// The seats.
        releases: Vec<SeatRelease>,
    },
    /// Makes a server the owner of a room that is orphaned, parked or offered to it. If the server is already the
    /// owner, only the epoch is renewed. The room's epoch must match the claim's. Returns `Room`, in state `Creating`
    /// if the room was never live.
    ClaimRoom(RoomClaim),
    /// Assigns a fair share of ownerless rooms to a server, within its capacity: orphaned rooms first, then parked
    /// ones. Disposes of orphaned rooms that were live but have no snapshot. Returns `Rooms`.
    ClaimOrphans(OrphanClaim),
    /// Saves a room's snapshot, if it is newer than the last. Returns `Done`.
    SaveSnapshot {
        /// The room, with its owner's epoch.
        room: RoomEpoch,
        /// The snapshot's version, which must be greater than the stored one.
        version: u64,
        /// The encoded snapshot.
        bytes: Bytes,
        /// How long the snapshot is kept once the room is parked, in milliseconds; 0 means no expiry.
        ttl_ms: u64,
    },
    /// Deletes a room's snapshot. Returns `Done`.
    DeleteSnapshot(RoomEpoch),
    /// Takes a lock that is free or has expired. Returns `Lock`, or the rejection `LockHeld`.
    AcquireLock {
        /// The lock's name, 1 to 512 bytes.
        key: String,
        /// The lock's TTL in milliseconds, counted from this command's time.
        ttl_ms: u64,
    },
    /// Frees a lock that is held with this token. Returns `Done`, or the rejection `LockNotHeld`.
    ReleaseLock {
        /// The lock's name.
        key: String,
        /// The holder's token.
        token: LockToken,
    },
    /// Sets a new time limit for a held lock. Returns `Done`, or the rejection `LockNotHeld`.
    ExtendLock {
        /// The lock's name.
        key: String,
        /// The holder's token.
        token: LockToken,
        /// The new TTL in milliseconds, counted from this command's time.
        ttl_ms: u64,
    },
    /// Offers a room to another server, which may claim it until the offer expires. The offer also ends when that
    /// server goes offline or drains. Returns `Done`.
    OfferRoom(RoomOffer),
    /// Switches to a format that all members support. Returns `Done`, even if a newer format is already in use.
    RaiseFormat(Format),
    /// Parks a room that its owner could not restore, and records the reason. Needs [`Format::Second`]. Returns `Done`.
    ParkFailedRoom {
        /// The room and the owner's epoch.
        room: RoomEpoch,
        /// A human-readable reason.
        reason: String,
    },
    /// Resets a room's failed restore attempts, so that any server may retry. Needs [`Format::Second`]. Returns `Done`.
    RetryRoom(RoomId),
    /// Sets the maximum length of the server leases that a leader may grant. Needs [`Format::Third`]. Returns `Done`.
    LimitLeases {
        /// The length in milliseconds.
        lease_ms: u64,
    },
    /// Parks a room that keeps failing while it runs, and records the reason. Only a newer release of the game may
    /// retry. Needs [`Format::Fifth`]. Returns `Done`.
    GiveUpRoom {
        /// The room and the owner's epoch.
        room: RoomEpoch,
        /// A human-readable reason.
        reason: String,
    },
    /// A change whose content is private to this crate, such as a request to a service. A backend orders and applies it
    /// like any other.
    Internal(InternalOperation),
}
