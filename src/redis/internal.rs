//! The internal calls of the Redis backend.

use async_trait::async_trait;

use super::{
    core::Core,
    keys::servers_base,
    scripts::{self, arguments::arguments, records},
};
use crate::{
    adapter::{AdapterError, AdapterResult, ClockRequest, Consistency, InternalRegistry, encode_snapshot},
    clock::{Clock, ClockReading},
    model::{RoomId, RoomSnapshot, RoomType, SavedLogins, ServerEpoch},
    registry::{Rejection, RoomDetails, RoomImport, RoomSurvey, SleepRule},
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

    fn backend_clock(&self) -> &Clock {
        &self.options.clock
    }

    fn read_other_clocks(&self) -> Vec<ClockRequest<'_>> {
        let read = async {
            let reply = self.call(&scripts::CLOCK, &servers_base(&self.options.prefix), &arguments!({}), &[]).await;
            let system_ms = reply.and_then(|reply| reply.done("the clock's script")?.number()).ok()?;
            // A starting server that disagrees with Redis adopts Redis's time.
            Some(ClockReading { system_ms, agreed_ms: Some(system_ms) })
        };
        vec![Box::pin(read)]
    }

    async fn needs_sleep_rule(&self, room_type: &RoomType, consistency: Consistency) -> AdapterResult<bool> {
        self.any_shard_needs_rule(room_type, consistency).await
    }

    async fn declare_sleep(&self, server: &ServerEpoch, room_type: &RoomType, rule: SleepRule) -> AdapterResult<()> {
        self.declare_to_shards(server, room_type, rule).await
    }

    async fn room_details(&self, room_id: &RoomId, _: Consistency) -> AdapterResult<Option<RoomDetails>> {
        match self.room_call(&scripts::ROOMS, room_id, arguments!({ "op": "details", "room": room_id }), &[]).await {
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(None),
            answer => records::details(&answer?.fields()?).map(Some),
        }
    }
}
