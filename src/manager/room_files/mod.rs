//! Exports and imports single rooms for operators.

mod import;
pub(super) mod live_state;

pub(crate) use self::import::ImportOptions;
use super::DistributedRoomManager;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    model::{RoomFile, RoomId},
    registry::Rejection,
};

/// How often an export asks a room that changes its owner meanwhile.
const ATTEMPTS_MAX: usize = 3;

impl DistributedRoomManager {
    /// Returns a room's current state, or with `is_saved_only` its last snapshot. Never wakes or changes the room.
    pub(crate) async fn export_room(&self, room_id: &RoomId, is_saved_only: bool) -> AdapterResult<RoomFile> {
        let read = async || -> AdapterResult<_> {
            let record = self.adapter().room(room_id, Consistency::Linearizable).await?;
            Ok(record.ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?)
        };
        let mut record = read().await?;
        for _ in 0..ATTEMPTS_MAX {
            let Some(owner) = record.server_id.as_ref().filter(|_| !is_saved_only) else {
                let unsaved = || Rejection::Invalid(format!("room {room_id} has no saved state"));
                let (snapshot, _) = self.parts.local.adapter.load_raw(room_id).await?.ok_or_else(unsaved)?;
                return Ok(RoomFile::new(&record, snapshot.parse_with_order()?));
            };
            let problem = match live_state::fetch(&self.parts.hosting, owner, &record.room_epoch()).await {
                Ok(snapshot) => return Ok(RoomFile::new(&record, snapshot)),
                Err(problem) => problem,
            };
            let current = read().await?;
            if current.server_id.is_some() && current.epoch == record.epoch {
                let fix = "use --saved for its last snapshot";
                let problem = format!("cannot get the current state of room {room_id} from {owner} ({problem}): {fix}");
                return Err(Rejection::Invalid(problem).into());
            }
            record = current;
        }
        Err(AdapterError::Unavailable(format!("room {room_id} keeps changing its server")))
    }
}
