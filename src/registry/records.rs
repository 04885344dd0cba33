//! The registry's internal records of servers, rooms and locks: the public records and what only the registry needs.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::model::{
    LockToken, RoomMigration, RoomRegistration, RoomState, RoomType, Seat, SeatId, ServerId, ServerRegistration,
    ServerStatus,
};

/// The index of the command that made a room: identifies it, is shorter than its id, and sorts rooms by age.
pub(super) type RoomNumber = u64;

/// Metadata of a room's snapshot; its bytes are stored elsewhere, by room and index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// Its version.
    pub version: u64,
    /// The epoch of the owner that saved it.
    pub epoch: crate::model::Epoch,
    /// Size of the encoded snapshot in bytes.
    pub size: u64,
    /// CRC-32 of the encoded snapshot.
    pub crc32: u32,
    /// The index of the command that wrote it.
    pub index: u64,
    /// When it was saved, in milliseconds of cluster time.
    pub saved_at: u64,
    /// How long it is kept once its room is parked, in milliseconds; 0 = for ever.
    pub ttl_ms: u64,
}

/// How the rooms of a server that is gone are freed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leaving {
    /// Why the server is gone, for people.
    pub(super) reason: String,
    /// Whether its rooms are disposed of, and its record removed, instead of waiting for another server.
    pub(super) disposes: bool,
    /// Whether subscribers are told at the end.
    pub(super) announces: bool,
}

/// A server, and what is derived from its rooms.
#[derive(Debug, Clone)]
pub(super) struct Server {
    /// The record; its counts are derived and not written to disk.
    pub(super) registration: ServerRegistration,
    /// When it went offline, in milliseconds of cluster time; 0 while it is not.
    pub(super) offline_at: u64,
    /// Set while the rooms that it still owns are freed.
    pub(super) leaving: Option<Leaving>,
    /// The rooms that it owns.
    pub(super) rooms: OrdSet<RoomNumber>,
    /// The rooms that others offer to it; they count against its capacity.
    pub(super) offered: OrdSet<RoomNumber>,
    /// Its own rooms that take new players, by type.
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

    /// How many more rooms it may get, not counting those that are already offered to it.
    pub(super) fn rooms_left(&self) -> u32 {
        let offered = u32::try_from(self.offered.len()).unwrap_or(u32::MAX);
        self.registration.capacity.saturating_sub(self.registration.room_count).saturating_sub(offered)
    }
}

/// A room, its seats, and what only the registry knows of it.
#[derive(Debug, Clone)]
pub(super) struct Room {
    pub(super) number: RoomNumber,
    /// The record; its counts are derived and not written to disk.
    pub(super) registration: RoomRegistration,
    /// How long a seat is kept when its player's connection, or the room's server, is lost.
    pub(super) grace_ms: u64,
    /// When it became orphaned or parked, in milliseconds of cluster time.
    pub(super) ownerless_since: u64,
    /// Its last owner.
    pub(super) last_server: Option<ServerId>,
    /// Whether it was ever live. If so, it can only be restored, not created again.
    pub(super) lived: bool,
    pub(super) snapshot: Option<SnapshotMeta>,
    pub(super) seats: OrdMap<SeatId, Arc<Seat>>,
}

/// The index in which a room is listed. It depends only on the room and on its owner's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has an owner and takes no new players.
    Closed,
    /// It has an owner and takes new players.
    Open,
    /// Orphaned since this time, and to be claimed.
    Orphaned(u64),
    /// Orphaned since this time, and cannot be restored: it was live and has no snapshot.
    Lost(u64),
    /// Parked since this time, and to be claimed when a server has capacity left.
    Parked(u64),
    /// Asleep, with a timer that is due at this wall-clock time; [`u64::MAX`] without one.
    Asleep(u64),
    /// Not restored by several servers: only a release above this one may try again.
    Failed(u64),
}

impl Room {
    /// Its open offer to another server.
    pub(super) fn offer(&self) -> Option<&RoomMigration> {
        self.registration.migration.as_ref().filter(|migration| migration.is_open())
    }

    pub(super) fn standing(&self, owner_online: bool) -> Standing {
        if let (None, Some(release)) = (&self.registration.server_id, self.needs_newer_than()) {
            return Standing::Failed(release);
        }
        match self.registration.state {
            RoomState::Orphaned if self.lived && self.snapshot.is_none() => Standing::Lost(self.ownerless_since),
            RoomState::Orphaned => Standing::Orphaned(self.ownerless_since),
            RoomState::Parked => match self.registration.sleep() {
                Some(sleep) => Standing::Asleep(sleep.wakes_at.unwrap_or(u64::MAX)),
                None => Standing::Parked(self.ownerless_since),
            },
            RoomState::Creating | RoomState::Live => {
                let open = owner_online && !self.registration.is_locked && self.registration.has_space();
                if open { Standing::Open } else { Standing::Closed }
            }
        }
    }
}

/// The rooms of one type, by [`Standing`].
#[derive(Debug, Clone, Default)]
pub(super) struct RoomsOfType {
    pub(super) all: OrdSet<RoomNumber>,
    /// All but those that sleep.
    pub(super) awake: OrdSet<RoomNumber>,
    /// By the time of their first timer.
    pub(super) asleep: OrdSet<(u64, RoomNumber)>,
    pub(super) open: OrdSet<RoomNumber>,
    /// By the time since which they are orphaned.
    pub(super) orphaned: OrdSet<(u64, RoomNumber)>,
    pub(super) lost: OrdSet<(u64, RoomNumber)>,
    pub(super) parked: OrdSet<(u64, RoomNumber)>,
    /// By the release that has failed to restore them.
    pub(super) failed: OrdSet<(u64, RoomNumber)>,
}

/// A lock that is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockRecord {
    /// The holder's token.
    pub token: LockToken,
    /// When it expires, in milliseconds of cluster time.
    pub deadline_ms: u64,
}

/// What happens at a deadline.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A held or away seat becomes free.
    Seat(RoomNumber, SeatId),
    /// A room without an owner is parked or disposed of, or an offer expires.
    Room(RoomNumber),
    /// A lock expires.
    Lock(Arc<str>),
    /// An offline server is removed.
    Server(ServerId),
}
