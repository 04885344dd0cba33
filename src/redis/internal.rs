//! The internal calls of the Redis backend.

use async_trait::async_trait;

use super::{
    core::Core,
    scripts::{self, arguments::arguments, records},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, InternalRegistry, encode_snapshot},
    model::{RoomId, RoomSnapshot, SavedLogins},
    registry::{Rejection, RoomDetails, RoomImport, RoomSurvey},
};

#[async_trait]
impl InternalRegistry for Core {
    async fn import_room(&self, import: RoomImport, snapshot: &RoomSnapshot) -> AdapterResult<()> {
        let bytes = encode_snapshot(snapshot, &SavedLogins::default(), self.options.snapshots.bytes_max)?;
        self.store_import(&import, snapshot.version, &bytes).await
    }

    async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>> {
        self.survey_shards().await
    }

    async fn room_details(&self, room_id: &RoomId, _: Consistency) -> AdapterResult<Option<RoomDetails>> {
        match self.room_call(&scripts::ROOMS, room_id, arguments!({ "op": "details", "room": room_id }), &[]).await {
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(None),
            answer => records::details(&answer?.fields()?).map(Some),
        }
    }
}
