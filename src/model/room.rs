//! Rooms in the registry.

use serde::{Deserialize, Serialize};

#[cfg(test)]
use super::NewServer;
use super::{Epoch, Metadata, RoomId, RoomMigration, RoomType, RoomTypeSpec, ServerId, ServerRegistration};

/// The state of a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoomState {
    /// Its owner runs `on_create`. Seats can be taken already; their players wait.
    Creating,
    /// Its owner runs it.
    Live,
    /// Its owner is gone; it waits until another server claims it.
    Orphaned,
    /// It has a snapshot and no owner. Players who look for an open room do not get it; a server claims it on demand.
    /// See also [`RoomRegistration::is_asleep`].
    Parked,
}

/// The registry's record of a room.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomRegistration {
    /// Its unique name.
    pub room_id: RoomId,
    /// Its type.
    pub room_type: RoomType,
    /// Its owner; none while it is orphaned or parked.
    pub server_id: Option<ServerId>,
    /// Its owner's `address:port`; empty without an owner.
    pub server_address: String,
    /// Players in it: joined and away.
    pub player_count: u32,
    /// The number of its seats.
    pub max_players: u32,
    /// Whether it takes new players.
    pub is_locked: bool,
    /// Free-form attributes.
    pub metadata: Metadata,
    /// When it was registered, in milliseconds of cluster time.
    pub created_at: u64,
    /// When it last changed, in milliseconds of cluster time.
    pub updated_at: u64,
    /// The epoch of its present ownership.
    pub epoch: Epoch,
    /// Its state.
    pub state: RoomState,
    /// Seats taken: held, joined and away. The room is full when they reach `max_players`.
    pub seat_count: u32,
    /// The version of its last snapshot.
    pub snapshot_version: Option<u64>,
    /// What its `on_create` gets, as JSON text; empty once the room is created. Internal while it sleeps.
    #[serde(default)]
    pub options: String,
    /// Its migration to another server, while one is running.
    #[serde(default)]
    pub migration: Option<RoomMigration>,
    /// Why it could not be restored; none once it runs. Part of the JSON form only.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "super::json_only")]
    pub failure: Option<RoomFailure>,
}

/// Failed attempts to restore a room. The room is kept, with its snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomFailure {
    /// How many servers have claimed it since it last ran.
    pub attempts: u32,
    /// Why the last one could not restore it, for people; empty if that server ended before it could tell.
    pub reason: String,
    /// The newest [`release`](crate::room::ManagerOptions::release) that has tried.
    pub release: u64,
    /// The registrations of the servers that have tried.
    pub tried: Vec<Epoch>,
}

impl RoomFailure {
    /// Whether a server has said why it could not restore the room. Every claim of a room without an owner counts as an
    /// attempt, so attempts alone do not tell.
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

    /// The room with its present epoch.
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

/// A room with the epoch of one ownership. Its owner's writes carry it, so that those of an older owner are fenced.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RoomEpoch {
    /// The room.
    pub room_id: RoomId,
    /// The epoch of the ownership.
    pub epoch: Epoch,
}

/// What a server sends to register a room.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewRoom {
    /// A name that the server chose, or `None` for one that the registry makes from the type.
    pub room_id: Option<RoomId>,
    /// Its type.
    pub room_type: RoomType,
    /// Its seats, grace time and attributes.
    pub spec: RoomTypeSpec,
    /// [`RoomState::Creating`] until `on_create` has run, or [`RoomState::Live`] at once.
    pub state: RoomState,
    /// What `on_create` gets, as JSON text of 16 KiB at most; kept while the room is creating.
    pub options: String,
}

impl NewRoom {
    /// A room that the registry names and whose `on_create` has yet to run, without options.
    pub fn new(room_type: RoomType, spec: RoomTypeSpec) -> Self {
        Self { room_id: None, room_type, spec, state: RoomState::Creating, options: String::new() }
    }
}

/// A change to a room by its owner; `None` leaves the field as it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RoomUpdate {
    /// Whether it takes new players.
    pub is_locked: Option<bool>,
    /// Replaces all its attributes.
    pub metadata: Option<Metadata>,
    /// The number of its seats; not below the seats taken.
    pub max_players: Option<u32>,
    /// [`RoomState::Live`] once created or restored; [`RoomState::Parked`] to give up a room that has a snapshot.
    pub state: Option<RoomState>,
}
