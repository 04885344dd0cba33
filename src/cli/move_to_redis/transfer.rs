//! Copies one room to Redis, unless the room is already there or its id conflicts with another room.
//!
//! Once a room is in Redis, servers may change or dispose of it. To make reruns safe, each copy writes two markers
//! ("receipts") as locks that are never released. `begun` distinguishes the copy from an unrelated room with the same
//! id. `done` prevents a rerun from recreating a disposed room.

use std::time::Duration;

use super::report::Fate;
use crate::{
    adapter::{
        AdapterError, AdapterResult, Carrier, Consistency, DistributedAdapter, decode_snapshot, encode_snapshot,
    },
    model::{RoomId, RoomRegistration, RoomSnapshot, SavedLogins},
    registry::{Registry, Rejection},
};

const RECEIPT_TTL: Duration = Duration::from_hours(30 * 24);

#[derive(Clone, Copy)]
pub(super) struct Transfer<'a> {
    pub(super) source: &'a Registry,
    pub(super) target: &'a dyn DistributedAdapter,
    /// Writes rooms to the target backend; `None` in a dry run.
    pub(super) carrier: Option<&'a Carrier<'a>>,
    /// The target backend's snapshot size limit, in bytes.
    pub(super) bytes_max: usize,
}

impl Transfer<'_> {
    /// Copies one room. Returns [`Fate::Failed`] if only this room is affected, or an error to abort the run.
    pub(super) async fn room(&self, room_id: &RoomId, snapshot: &[u8]) -> AdapterResult<Fate> {
        let room = self.source.room(room_id).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
        match async { self.copy(room, &decode_snapshot(room_id, snapshot)?).await }.await {
            Err(
                error @ (AdapterError::Damaged(_)
                | AdapterError::TooLarge { .. }
                | AdapterError::Rejected(Rejection::Invalid(_) | Rejection::RoomExists(_))),
            ) => Ok(Fate::Failed(error.to_string())),
            outcome => outcome,
        }
    }

    async fn copy(&self, room: &RoomRegistration, snapshot: &RoomSnapshot) -> AdapterResult<Fate> {
        // Check the snapshot's size without the players' logins, which are not copied: sessions do not survive the
        // move.
        if let Err(AdapterError::TooLarge { bytes, .. }) =
            encode_snapshot(snapshot, &SavedLogins::default(), self.bytes_max)
        {
            return Ok(Fate::Failed(format!("its snapshot has {bytes} bytes: raise --room-snapshot-bytes-max")));
        }
        let room_id = &room.room_id;
        let [begun, done] = ["begun", "done"]
            .map(|step| format!("move-to-redis:{step}:{}:{}:{room_id}", room.created_at, snapshot.version));
        let present = self.target.room(room_id, Consistency::Linearizable).await?;
        if self.has(&done).await? {
            return Ok(if present.is_some() { Fate::Present } else { Fate::Ended });
        }
        if present.is_some()
            && !self.has(&begun).await?
            && self.target.load_snapshot(room_id).await?.as_ref() != Some(snapshot)
        {
            let problem =
                "Redis has another room, or another version, with this id: `roomraft dispose` it there to replace it";
            return Ok(Fate::Failed(problem.to_owned()));
        }
        let is_saved = present.is_some_and(|present| present.snapshot_version.is_some());
        if let Some(carrier) = self.carrier {
            if !is_saved {
                self.target.acquire_lock(&begun, RECEIPT_TTL).await?;
                carrier.carry(room, self.source.room_details(room_id), snapshot).await?;
            }
            self.target.acquire_lock(&done, RECEIPT_TTL).await?;
        }
        Ok(if is_saved { Fate::Present } else { Fate::Copied })
    }

    async fn has(&self, receipt: &str) -> AdapterResult<bool> {
        Ok(self.target.lock_holder(receipt, Consistency::Linearizable).await?.is_some())
    }
}
