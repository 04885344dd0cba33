//! Creates, saves and restores individual rooms on request, and replaces snapshots that the backend has lost.

use std::{collections::HashMap, sync::Arc};

use serde_json::Value;

use super::{Hosting, launch::options_text};
use crate::{
    adapter::{AdapterError, Backend, Consistency},
    manager::{
        DistributedRoomManager,
        refusal::{refusal, room_not_open},
    },
    model::{NewRoom, RoomId, RoomRegistration, RoomType, ServerEpoch},
    registry::Rejection,
    room::{Effect, JoinError, RoomError, RoomHandle, core::Ended},
};

impl DistributedRoomManager {
    /// Creates a room on this server and returns when `on_create` has run. The room is kept while
    /// it is empty, until its first player has joined.
    ///
    /// Not idempotent. After [`JoinError::Unavailable`], or if this future is dropped, the room may still be created
    /// once the backend answers. It then runs here, is open to joins, and counts towards `capacity`. Look for such rooms
    /// in [`rooms_by_type`](Self::rooms_by_type), and use or [dispose](RoomHandle::dispose) of them. A
    /// [named room](crate::guide::lasting_rooms#named-rooms) is never created twice.
    ///
    /// # Errors
    /// [`JoinError::NotFound`] if the type is not defined here, [`JoinError::Internal`] if
    /// `on_create` failed (the room is removed), otherwise as for [`join`](Self::join).
    pub async fn create(&self, room_type: &RoomType, options: Value) -> Result<RoomHandle, JoinError> {
        let server = self.parts.local.require_accepting().await?;
        let definition = self.parts.local.types.definition(room_type);
        let config = definition.ok_or_else(|| not_defined(room_type))?.config;
        if self.parts.hosting.is_reserving() && !room_type.kind().has_fixed_id() {
            return Err(refusal(Rejection::ServerFull(server.server_id).into()));
        }
        let options = options_text((&options).into());
        let room = NewRoom { options, ..NewRoom::new(room_type.clone(), config.spec()) };
        let record = self.parts.local.adapter.register_room(&server, room).await.map_err(refusal)?;
        self.parts.hosting.start_and_wait(&server, &record).await
    }

    /// Saves the current state of a room of this server. Returns the snapshot's version once the backend has it.
    ///
    /// The call is not forwarded. For a room of another server it saves nothing, and fails as for a room that has ended.
    ///
    /// # Errors
    /// [`RoomError::Ended`] if the room does not run here, [`RoomError::NothingToSave`], [`RoomError::Save`].
    pub async fn save_snapshot(&self, room_id: &RoomId) -> Result<u64, RoomError> {
        self.room(room_id).ok_or(RoomError::Ended)?.save().await
    }

    /// Claims an ownerless room for this server, and restores it from its snapshot. A room that already runs here is
    /// not changed.
    ///
    /// # Errors
    /// [`JoinError::NotFound`] if there is no such room or its type is not defined here,
    /// [`JoinError::Unavailable`] if another server runs it or this one is full.
    pub async fn restore_from_snapshot(&self, room_id: &RoomId) -> Result<RoomHandle, JoinError> {
        let server = self.parts.local.require_accepting().await?;
        if let Some(room) = self.room(room_id).filter(|room| room.core().has_started()) {
            return Ok(room);
        }
        let read = async || {
            let record = self.adapter().room(room_id, Consistency::Linearizable).await.map_err(refusal)?;
            record.ok_or_else(|| room_not_open(room_id))
        };
        let mut record = read().await?;
        if self.parts.local.types.definition(&record.room_type).is_none() {
            return Err(not_defined(&record.room_type));
        }
        if record.server_id.is_none() {
            record = match self.parts.hosting.claim(&server, record.room_epoch()).await {
                // The other claim may be this server's too.
                Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => read().await?,
                claimed => claimed.map_err(refusal)?,
            };
        }
        if record.server_id.as_ref() != Some(&server.server_id) {
            return Err(refusal(Rejection::RoomOwned(room_id.clone()).into()));
        }
        self.parts.hosting.start_and_wait(&server, &record).await
    }
}

/// The running rooms, each with the version of its last acknowledged snapshot.
pub(super) struct SavedVersions(HashMap<RoomId, (u64, RoomHandle)>);

impl Hosting {
    /// Starts the room for `record` if necessary, and waits until it is running.
    async fn start_and_wait(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
    ) -> Result<RoomHandle, JoinError> {
        let room = self.ensure_running(server, record)?.ok_or_else(|| room_not_open(&record.room_id))?;
        match room.begun().await {
            Ok(()) => Ok(room),
            Err(Ended::Failed(reason)) => Err(JoinError::Internal(format!("the room could not be started: {reason}"))),
            Err(_) => Err(JoinError::Unavailable("the room ended before it had started: try again".to_owned())),
        }
    }

    /// Collects the last saved snapshot version of each running room. The result is empty unless the registry is
    /// remote, since other backends never lose an acknowledged write.
    pub(super) fn saved_versions(&self) -> SavedVersions {
        let rooms = if self.local.adapter.is_remote() { self.table.rooms() } else { Vec::new() };
        SavedVersions(rooms.into_iter().map(|room| (room.id().clone(), (room.core().saved_version(), room))).collect())
    }
}

impl SavedVersions {
    /// Triggers a save in each room whose latest snapshot the backend has lost. The caller must read `records` after
    /// creating `self`. Returns whether there is such a room.
    pub(super) fn replace_lost(self, records: &[RoomRegistration], backend: &Backend) -> bool {
        let mut has_lost = false;
        for record in records {
            if let Some((version, room)) = self.0.get(&record.room_id)
                && record.snapshot_version.unwrap_or(0) < *version
            {
                // A missing snapshot may have been deleted on purpose, and a newer epoch may be that of a new room.
                if record.snapshot_version.is_some() && record.epoch <= room.epoch() {
                    backend.report_loss(&format!("room {} has an older snapshot again", record.room_id));
                }
                room.core().ask(Effect::SaveAgain);
                has_lost = true;
            }
        }
        has_lost
    }
}

fn not_defined(room_type: &RoomType) -> JoinError {
    JoinError::NotFound(format!("room type {room_type} is not defined on this server"))
}
