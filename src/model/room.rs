//! Rooms in the registry.

use serde::{Deserialize, Serialize};

#[cfg(test)]
use super::NewServer;
use super::{
    Epoch, Metadata, RoomId, RoomMigration, RoomType, RoomTypeSpec, ServerId, ServerRegistration, ids::RoomEpoch,
};

/// The state of a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoomState {
    /// The owner is running `on_create`. Players can already take seats, but wait until it finishes.
    Creating,
    /// The room is running on its owner.
    Live,
    /// The owner is gone. The room waits for another server to claim it.
    Orphaned,
    /// The room has a snapshot and no owner. Searches for an open room skip it; a server claims it on demand. See also
    /// [`RoomRegistration::is_asleep`].
    Parked,
}

/// The registry's record of a room.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomRegistration {
    /// The room's unique id.
    pub room_id: RoomId,
    /// The room type.
    pub room_type: RoomType,
    /// The owner; `None` while the room is orphaned or parked.
    pub server_id: Option<ServerId>,
    /// The owner's `address:port`; empty without an owner.
    pub server_address: String,
    /// The number of players, joined or away.
    pub player_count: u32,
    /// The total number of seats.
    pub max_players: u32,
    /// Whether the room is closed to new players.
    pub is_locked: bool,
    /// Free-form attributes.
    pub metadata: Metadata,
    /// When the room was registered, in milliseconds of cluster time.
    pub created_at: u64,
    /// When the record last changed, in milliseconds of cluster time.
    pub updated_at: u64,
    /// The current ownership epoch.
    pub epoch: Epoch,
    /// The lifecycle state.
    pub state: RoomState,
    /// Seats taken: held, joined and away. The room is full when they reach `max_players`.
    pub seat_count: u32,
    /// The version of the latest snapshot.
    pub snapshot_version: Option<u64>,
    /// The options for `on_create`, as JSON text; empty once the room is created. Holds internal data while the room
    /// sleeps.
    #[serde(default)]
    pub options: String,
    /// The migration in progress, if any.
    #[serde(default)]
    pub migration: Option<RoomMigration>,
    /// Failed restore attempts; `None` once the room runs. Serialized only in JSON.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::json_only")]
    pub failure: Option<RoomFailure>,
}

/// Failed attempts to restore a room. The room is kept, with its snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomFailure {
    /// How many times servers have claimed the room since it last ran. Once the attempt limit is reached, the count
    /// restarts if a server on a newer release claims the room.
    pub attempts: u32,
    /// The human-readable error of the last restore attempt; empty if the restoring server died before reporting one.
    pub reason: String,
    /// The newest [`release`](crate::room::ManagerOptions::release) that has attempted a restore.
    pub release: u64,
    /// The registration epochs of the servers that have attempted a restore.
    pub tried: Vec<Epoch>,
}

impl RoomFailure {
    /// Whether a server has reported a restore error. `attempts` alone does not imply a failure, because it counts
    /// every claim of an ownerless room.
    pub(crate) fn has_reason(&self) -> bool {
        !self.reason.is_empty()
    }
}

impl RoomRegistration {
    /// The record of a new room without players.
    pub fn new(room_id: RoomId, room: &NewRoom, owner: &ServerRegistration, epoch: Epoch, now_ms: u64) -> Self {
        let creating = room.state == RoomState::Creating;
        Self {
            room_id,
            room_type: room.room_type.clone(),
            server_id: Some(owner.server_id.clone()),
            server_address: owner.player_address(),
            player_count: 0,
            max_players: room.spec.max_players,
            is_locked: false,
            metadata: room.spec.metadata.clone(),
            created_at: now_ms,
            updated_at: now_ms,
            epoch,
            state: room.state,
            seat_count: 0,
            snapshot_version: None,
            options: if creating { room.options.clone() } else { String::new() },
            migration: None,
            failure: None,
        }
    }

    /// Whether a seat is free.
    pub fn has_space(&self) -> bool {
        self.seat_count < self.max_players
    }

    /// The room's id and current epoch.
    pub fn room_epoch(&self) -> RoomEpoch {
        RoomEpoch { room_id: self.room_id.clone(), epoch: self.epoch }
    }
}

#[cfg(test)]
impl RoomRegistration {
    /// A live room without players, on the server `source`, for tests.
    pub(crate) fn sample(room_id: &str, epoch: u64) -> Self {
        let room_type = RoomType::new("arena").expect("a valid type");
        let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type, RoomTypeSpec::default()) };
        let server = NewServer::new(ServerId::new("source").expect("a valid id"), "", 0);
        let owner = ServerRegistration::new(&server, Epoch(1), 0);
        Self::new(RoomId::new(room_id).expect("a valid id"), &room, &owner, Epoch(epoch), 0)
    }
}

/// A request to register a room.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewRoom {
    /// The room id, or `None` to let the registry generate one from the type.
    pub room_id: Option<RoomId>,
    /// The room type.
    pub room_type: RoomType,
    /// The player limit, reconnect grace period and metadata.
    pub spec: RoomTypeSpec,
    /// The initial state: [`RoomState::Creating`] if `on_create` has yet to run, otherwise [`RoomState::Live`].
    pub state: RoomState,
    /// The options for `on_create`, as JSON text of at most 16 KiB. Stored until the room is created.
    pub options: String,
}

impl NewRoom {
    /// A room in the `Creating` state, with a generated id and no options.
    pub fn new(room_type: RoomType, spec: RoomTypeSpec) -> Self {
        Self { room_id: None, room_type, spec, state: RoomState::Creating, options: String::new() }
    }
}

/// A change to a room by its owner; `None` leaves the field as it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RoomUpdate {
    /// Whether the room is closed to new players.
    pub is_locked: Option<bool>,
    /// Replaces all of the room's attributes.
    pub metadata: Option<Metadata>,
    /// The total number of seats. Must be at least the number of seats taken.
    pub max_players: Option<u32>,
    /// The room's new state. The owner sets [`RoomState::Live`] after creating or restoring the room. The owner sets
    /// [`RoomState::Parked`] to give up ownership of a room that has a snapshot.
    pub state: Option<RoomState>,
}
