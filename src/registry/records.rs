//! Internal records of servers, rooms and locks, which extend the public records with bookkeeping fields.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::RoomDetails;
use crate::model::{
    LockToken, RoomMigration, RoomPhase, RoomRegistration, RoomType, Seat, SeatId, ServerId, ServerRegistration,
    ServerStatus,
};

/// The index of the command that created a room. Serves as a compact id that sorts rooms by age.
pub(super) type RoomNumber = u64;

/// Metadata of a room's snapshot. The snapshot's bytes are stored separately, keyed by room id and command index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The snapshot's version.
    pub version: u64,
    /// The epoch of the owner that saved the snapshot.
    pub epoch: crate::model::Epoch,
    /// Size of the encoded snapshot in bytes.
    pub size: u64,
    /// CRC-32 of the encoded snapshot.
    pub crc32: u32,
    /// The index of the command that saved the snapshot.
    pub index: u64,
    /// When the snapshot was saved, in milliseconds of cluster time.
    pub saved_at: u64,
    /// How long the snapshot is kept once its room is parked, in milliseconds; 0 means no expiry.
    pub ttl_ms: u64,
}

/// Describes how to release the rooms of a server that went offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leaving {
    /// A human-readable reason why the server went offline.
    pub(super) reason: String,
    /// If true, dispose of the rooms and remove the server. If false, orphan the rooms.
    pub(super) disposes: bool,
    /// Whether to publish `ServerOffline` once all rooms are released.
    pub(super) announces: bool,
}

/// A server's registration and the indexes of its rooms.
#[derive(Debug, Clone)]
pub(super) struct Server {
    /// The public server record. Its room and player counts are derived and not written to disk.
    pub(super) registration: ServerRegistration,
    /// When the server went offline, in milliseconds of cluster time; 0 if it is not offline.
    pub(super) offline_at: u64,
    /// Set while the server's remaining rooms are being released.
    pub(super) leaving: Option<Leaving>,
    /// Rooms that the server owns.
    pub(super) rooms: OrdSet<RoomNumber>,
    /// Rooms offered to the server, which count against its capacity.
    pub(super) offered: OrdSet<RoomNumber>,
    /// Owned rooms that accept new players, by type.
    pub(super) open: OrdMap<RoomType, OrdSet<RoomNumber>>,
}

impl Server {
    pub(super) fn new(registration: ServerRegistration, offline_at: u64) -> Self {
        Self {
            registration,
            offline_at,
            leaving: None,
            rooms: OrdSet::new(),
            offered: OrdSet::new(),
            open: OrdMap::new(),
        }
    }

    pub(super) fn is_online(&self) -> bool {
        self.registration.status == ServerStatus::Online
    }

    pub(super) fn has_capacity_left(&self) -> bool {
        self.rooms_left() > 0
    }

    /// Returns the capacity left after subtracting owned and offered rooms.
    pub(super) fn rooms_left(&self) -> u32 {
        let offered = u32::try_from(self.offered.len()).unwrap_or(u32::MAX);
        self.registration.capacity.saturating_sub(self.registration.room_count).saturating_sub(offered)
    }
}

/// A room's registration, seats and internal bookkeeping.
#[derive(Debug, Clone)]
pub(super) struct Room {
    pub(super) number: RoomNumber,
    /// The public room record. Its seat and player counts are derived and not written to disk.
    pub(super) registration: RoomRegistration,
    /// How long a seat is kept when its player's connection, or the room's server, is lost.
    pub(super) grace_ms: u64,
    /// When the room became orphaned or parked, in milliseconds of cluster time.
    pub(super) ownerless_since: u64,
    /// The previous owner, while the room has none.
    pub(super) last_server: Option<ServerId>,
    /// Whether the room was ever live. If so, it can only be restored, not created again.
    pub(super) lived: bool,
    pub(super) snapshot: Option<SnapshotMeta>,
    pub(super) details: RoomDetails,
    pub(super) seats: OrdMap<SeatId, Arc<Seat>>,
}

/// Selects the index in which a room is listed. Depends only on the room and on its owner's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// Owned, but not accepting new players.
    Closed,
    /// Owned and accepting new players.
    Open,
    /// Orphaned since this time, and claimable.
    Orphaned(u64),
    /// Orphaned since this time, and cannot be restored: it was live and has no snapshot.
    Lost(u64),
    /// Parked since this time, and to be claimed when a server has capacity left.
    Parked(u64),
    /// Asleep since this time. `wakes_at` is the wall-clock time of the next timer, or [`u64::MAX`] without one.
    Asleep { since: u64, wakes_at: u64 },
    /// All restore attempts have failed. Holds the game release that failed; only a newer release may retry.
    Failed(u64),
}

impl Room {
    /// Returns the room's open offer to another server, if any.
    pub(super) fn offer(&self) -> Option<&RoomMigration> {
        self.registration.migration.as_ref().filter(|migration| migration.is_open())
    }

    fn is_deserted(&self) -> bool {
        self.seats.get_min().is_some_and(|(_, seat)| seat.is_kept()) && self.seats.values().all(|seat| seat.is_kept())
    }

    pub(super) fn standing(&self, owner_online: bool) -> Standing {
        if self.registration.server_id.is_none()
            && let Some(release) = self.needs_newer_than()
        {
            return Standing::Failed(release);
        }
        match self.registration.phase() {
            RoomPhase::Orphaned if self.lived && self.snapshot.is_none() => Standing::Lost(self.ownerless_since),
            RoomPhase::Orphaned => Standing::Orphaned(self.ownerless_since),
            RoomPhase::Asleep(sleep) => {
                Standing::Asleep { since: self.ownerless_since, wakes_at: sleep.wakes_at.unwrap_or(u64::MAX) }
            }
            RoomPhase::Parked => Standing::Parked(self.ownerless_since),
            RoomPhase::Creating | RoomPhase::Live | RoomPhase::Waking => {
                let open = owner_online && !self.registration.is_locked && self.registration.has_space();
                if open && !self.is_deserted() { Standing::Open } else { Standing::Closed }
            }
        }
    }
}

/// The rooms of one type, by [`Standing`].
#[derive(Debug, Clone, Default)]
pub(super) struct RoomsOfType {
    pub(super) all: OrdSet<RoomNumber>,
    pub(super) sizes: RoomSizes,
    /// Rooms that are not asleep.
    pub(super) awake: OrdSet<RoomNumber>,
    /// Sleeping rooms, sorted by the time of their next timer.
    pub(super) asleep: OrdSet<(u64, RoomNumber)>,
    /// The same rooms, sorted by the time at which they fell asleep.
    pub(super) asleep_since: OrdSet<(u64, RoomNumber)>,
    pub(super) open: OrdSet<RoomNumber>,
    /// Orphaned rooms that can be claimed, sorted by the time at which they lost their owner.
    pub(super) orphaned: OrdSet<(u64, RoomNumber)>,
    pub(super) lost: OrdSet<(u64, RoomNumber)>,
    pub(super) parked: OrdSet<(u64, RoomNumber)>,
    /// Rooms with no restore attempts left, sorted by the game release that failed.
    pub(super) failed: OrdSet<(u64, RoomNumber)>,
}

/// The size of some rooms, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RoomSizes {
    pub(super) snapshots: u64,
    pub(super) records: u64,
}

/// A lock that is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockRecord {
    /// The holder's token.
    pub token: LockToken,
    /// When the lock expires, in milliseconds of cluster time.
    pub deadline_ms: u64,
}

/// The action to run at a deadline.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A held or away seat becomes free.
    Seat(RoomNumber, SeatId),
    /// A room's deadline passes: either its migration offer expires, or it has been without an owner for too long.
    Room(RoomNumber),
    /// A lock expires.
    Lock(Arc<str>),
    /// An offline server is removed.
    Server(ServerId),
    /// An idempotency key expires.
    Key(Arc<str>),
    /// A record of an ending expires.
    Ending(Arc<str>),
}
