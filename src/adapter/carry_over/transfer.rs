//! The procedure of a move: copies keys, calls and rooms, and reports each room that conflicts with another.
//!
//! Once a room is in the new backend, servers may change or dispose of it. To make reruns safe, each copy writes two
//! markers ("receipts") as locks that are never released. `begun` distinguishes the copy from an unrelated room with the
//! same id. `done` prevents a rerun from recreating a disposed room.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{StreamExt, stream::BoxStream};

use super::{carrier::Carrier, inventory::Inventory};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, RawSnapshot},
    model::{RoomId, RoomRegistration},
    registry::{Rejection, RoomDetails},
    util::gather::Gather,
};

const RECEIPT_TTL: Duration = Duration::from_hours(30 * 24);
/// How many rooms are copied at a time.
pub(crate) const ROOMS_IN_FLIGHT: usize = 16;

/// The outcome for one room, or the predicted outcome in a dry run.
pub(crate) enum Fate {
    Copied,
    /// An earlier run copied the room.
    Present,
    /// An earlier run copied the room, and it has since been disposed of.
    Ended,
    /// The room has no snapshot.
    Unsaved,
    Failed(String),
}

/// What a room has besides its public record.
pub(crate) type SavedRoom = (RawSnapshot, Option<RoomDetails>);
/// Reads each room that has a snapshot from the old backend.
pub(crate) type SavedRooms<'a> = BoxStream<'a, (RoomId, AdapterResult<SavedRoom>)>;

pub(crate) struct Transfer<'a> {
    pub(crate) source: &'a Inventory,
    pub(crate) target: &'a dyn DistributedAdapter,
    /// The server id under which the copies are written; `None` in a dry run.
    pub(crate) carrier_id: Option<&'a str>,
    /// The target's snapshot size limit, in bytes.
    pub(crate) bytes_max: usize,
}

type Report<'a> = &'a mut (dyn FnMut(RoomId, Fate) + Send);

impl Transfer<'_> {
    /// Copies everything. What concerns only one room is its [`Fate`]; an error ends the run.
    pub(crate) async fn run(&self, saved: SavedRooms<'_>, report: Report<'_>) -> AdapterResult<()> {
        for room in self.source.rooms.iter().filter(|room| room.snapshot_version.is_none()) {
            report(room.room_id.clone(), Fate::Unsaved);
        }
        let Some(carrier_id) = self.carrier_id else { return self.copy_rooms(None, saved, report).await };
        let carrier = Carrier::register(self.target, carrier_id, self.source.servers.clone()).await?;
        let copying = async {
            for room_type in &self.source.sleeping_types {
                carrier.declare_sleeping(room_type).await?;
            }
            // Before the rooms, which may run as soon as they are there.
            carrier.carry_keys(&self.source.keys).await?;
            carrier.carry_calls(&self.source.calls).await?;
            self.copy_rooms(Some(&carrier), saved, report).await
        };
        tokio::select! {
            copied = copying => copied,
            Err(error) = carrier.stay_alive() => Err(error),
        }?;
        carrier.unregister().await
    }

    async fn copy_rooms(
        &self,
        carrier: Option<&Carrier<'_>>,
        saved: SavedRooms<'_>,
        report: Report<'_>,
    ) -> AdapterResult<()> {
        let records: BTreeMap<_, _> = self.source.rooms.iter().map(|room| (&room.room_id, room)).gather();
        let records = &records;
        let copies = saved.map(|(room_id, read)| async move {
            let copying = async {
                let room = records.get(&room_id).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
                self.copy_room(carrier, room, read?).await
            };
            (copying.await, room_id)
        });
        let mut fates = copies.buffer_unordered(ROOMS_IN_FLIGHT).boxed();
        while let Some((fate, room_id)) = fates.next().await {
            match fate {
                Err(
                    error @ (AdapterError::Damaged(_)
                    | AdapterError::TooLarge { .. }
                    | AdapterError::Rejected(Rejection::Invalid(_) | Rejection::RoomExists(_))),
                ) => report(room_id, Fate::Failed(error.to_string())),
                fate => report(room_id, fate?),
            }
        }
        Ok(())
    }

    async fn copy_room(
        &self,
        carrier: Option<&Carrier<'_>>,
        room: &RoomRegistration,
        (snapshot, details): SavedRoom,
    ) -> AdapterResult<Fate> {
        // Check the snapshot's size without the players' logins, which are not copied: sessions do not survive the
        // move.
        let bytes = snapshot.encoded_bytes();
        if bytes > self.bytes_max {
            return Ok(Fate::Failed(format!("its snapshot has {bytes} bytes: raise --room-snapshot-bytes-max")));
        }
        let parsed = snapshot.parse()?;
        let room_id = &room.room_id;
        let [begun, done] = ["begun", "done"]
            .map(|step| format!("move-to-redis:{step}:{}:{}:{room_id}", room.created_at, snapshot.version));
        let present = self.target.room(room_id, Consistency::Linearizable).await?;
        if self.has(&done).await? {
            return Ok(if present.is_some() { Fate::Present } else { Fate::Ended });
        }
        if present.is_some() && !self.has(&begun).await? && self.target.load_snapshot(room_id).await? != Some(parsed) {
            let problem = "the new backend has another room, or another version, with this id: `roomraft dispose` it \
                           there to replace it";
            return Ok(Fate::Failed(problem.to_owned()));
        }
        let is_saved = present.is_some_and(|present| present.snapshot_version.is_some());
        if let Some(carrier) = carrier {
            if !is_saved {
                self.target.acquire_lock(&begun, RECEIPT_TTL).await?;
                carrier.carry(room, details.as_ref(), &snapshot).await?;
            }
            self.target.acquire_lock(&done, RECEIPT_TTL).await?;
        }
        Ok(if is_saved { Fate::Present } else { Fate::Copied })
    }

    async fn has(&self, receipt: &str) -> AdapterResult<bool> {
        Ok(self.target.lock_holder(receipt, Consistency::Linearizable).await?.is_some())
    }
}
