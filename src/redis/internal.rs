//! The internal calls of the Redis backend.

use async_trait::async_trait;

use super::{
    core::Core,
    scripts::{self, arguments::arguments, records},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, InternalRegistry},
    model::RoomId,
    registry::{Rejection, RoomDetails},
};

#[async_trait]
impl InternalRegistry for Core {
    async fn room_details(&self, room_id: &RoomId, _: Consistency) -> AdapterResult<Option<RoomDetails>> {
        match self.room_call(&scripts::ROOMS, room_id, arguments!({ "op": "details", "room": room_id }), &[]).await {
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(None),
            answer => records::details(&answer?.fields()?).map(Some),
        }
    }
}
