//! A room that a server offers to a backend which may have lost it.

use tokio::time::Instant;

use super::RawSnapshot;
use crate::model::{Epoch, Metadata, NewRoom, PlayerId, SavedLogins, SeatId, ServerId, TokenHash};
use crate::model::{RoomRegistration, RoomSnapshot, RoomTypeSpec};

/// What a server still knows of a room whose ownership it has lost.
#[derive(Debug)]
pub struct LostRoom {
    pub(crate) server_id: ServerId,
    pub(crate) epoch: Epoch,
    pub(crate) created_at: u64,
    /// `None` if this run has created the room, or has not finished its restore and so may not know the seats.
    pub(crate) origin: Option<RunOrigin>,
    /// When the run began or took `snapshot`, whichever is later. A loss that was noticed before cannot concern it.
    pub(crate) confirmed_at: Option<Instant>,
    pub(crate) lease_gap: Option<LeaseGap<Instant>>,
    pub(crate) record: NewRoom,
    pub(crate) has_own_max_players: bool,
    pub(crate) is_locked: bool,
    /// A token is unknown if its player has not connected to this server.
    pub(crate) seats: Vec<(SeatId, PlayerId, Option<TokenHash>)>,
    /// The last snapshot that the backend has acknowledged.
    pub(crate) snapshot: RawSnapshot,
    pub(crate) logins: SavedLogins,
}

impl LostRoom {
    /// Describes the run that got `record` and `origin`, and has saved `last`. For tests. `None` if the record has no
    /// owner.
    pub fn of_run(record: &RoomRegistration, origin: Option<&RoomSnapshot>, last: &RoomSnapshot) -> Option<Self> {
        let origin = origin.map(RawSnapshot::of).transpose().ok()?;
        let new = NewRoom::new(record.room_type.clone(), RoomTypeSpec::default());
        Some(Self {
            server_id: record.server_id.clone()?,
            epoch: record.epoch,
            created_at: record.created_at,
            origin: origin.map(|origin| RunOrigin::of(&origin, record.is_locked, &record.metadata)),
            confirmed_at: None,
            lease_gap: None,
            record: NewRoom { room_id: Some(record.room_id.clone()), ..new },
            has_own_max_players: false,
            is_locked: record.is_locked,
            seats: Vec::new(),
            snapshot: RawSnapshot::of(last).ok()?,
            logins: SavedLogins::default(),
        })
    }

    /// Sets the time of the run's last save. For tests.
    #[must_use]
    pub fn confirmed_at(self, confirmed_at: Option<Instant>) -> Self {
        Self { confirmed_at, ..self }
    }

    /// Records that the run's lease has expired at `start`. For tests.
    #[must_use]
    pub fn with_lease_gap(self, start: Instant, renewed_at: Option<Instant>) -> Self {
        Self { lease_gap: Some(LeaseGap { start, renewed_at }), ..self }
    }
}

/// The latest period in which a server had no lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaseGap<Time> {
    pub(crate) start: Time,
    /// `None` unless the same registration got its lease back, and so has kept its rooms.
    pub(crate) renewed_at: Option<Time>,
}

/// Identifies what a run was restored from. Two histories can save the same version in the same millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunOrigin {
    version: u64,
    timestamp: u64,
    is_locked: bool,
    /// Of the state, the players and the metadata.
    checksums: [u32; 3],
}

impl RunOrigin {
    pub(crate) fn of(snapshot: &RawSnapshot, is_locked: bool, metadata: &Metadata) -> Self {
        let metadata = serde_json::to_vec(metadata).unwrap_or_default();
        let parts = [snapshot.content.state.as_bytes(), snapshot.content.players.as_bytes(), &metadata];
        Self {
            version: snapshot.version,
            timestamp: snapshot.timestamp,
            is_locked,
            checksums: parts.map(crc32fast::hash),
        }
    }
}

/// What a backend does with a [`LostRoom`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// The room needs no recovery: nothing suggests that its last save is lost.
    Needless,
    /// The room is parked with its last save.
    Stored,
    /// The room is not stored. Its last save may be lost, but storing it could undo another run's save, or the room's
    /// end.
    Refused,
}
