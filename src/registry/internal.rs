//! The content of [`Operation::Internal`](super::Operation::Internal).

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    CallPlaces, CallUpdate, CarriedDetails, Evidence, Format, KeyEntry, NewEndings, Registry, Rejection, Reply,
    RoomImport, SleepRule, StoredCall,
    effects::{Effects, Outcome},
};
use crate::model::{NewRoom, RoomEpoch, RoomId, RoomType, SeatConfirmation, ServerEpoch};

/// A change to the registry that only this crate proposes. Needs [`Format::Eighth`]. Variants are stored by position.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum InternalOperation {
    /// Parks a new or an existing room with an operator's snapshot.
    ImportRoom {
        /// The room's record.
        import: RoomImport,
        /// The snapshot's version.
        version: u64,
        /// The encoded snapshot.
        bytes: Bytes,
    },
    /// Declares a server's rule for the sleeping rooms of one type, until its registration ends.
    DeclareSleep(ServerEpoch, RoomType, SleepRule),
    /// Records how a run of a room on probation has ended.
    ReportRun(RoomEpoch, Evidence),
    /// Ends the probation of a room, for its owner.
    EndProbation(RoomEpoch),
    /// Parks a room that crashes servers, for its owner.
    ParkCrashingRoom {
        /// The room.
        room: RoomEpoch,
        /// The reason, for operators.
        reason: String,
        /// The minimum pause before the next try, in milliseconds.
        pause_ms: u64,
    },
    /// Completes the record of a room that was copied from another backend, for its owner.
    CarryDetails(RoomEpoch, CarriedDetails),
    /// Disposes of a room that has no owner, with a reason.
    DisposeOwnerless(RoomEpoch, String),
    /// Registers a room that only a join needs so far. See `Operation::RegisterRoom`.
    RegisterUnusedRoom(ServerEpoch, Box<NewRoom>),
    /// Records the first use of a room that a join has created.
    SetRoomUsed(RoomEpoch),
    /// Sets or removes the store's quota. Deletes nothing.
    SetQuota(Option<StoreQuota>),
    /// Adds calls to the backlogs of their services.
    AddCalls(Vec<StoredCall>),
    /// Removes a room like `Operation::UnregisterRoom`, and adds the room's last calls.
    EndRoom(RoomEpoch, String, Vec<StoredCall>),
    /// Claims up to this many due calls of a service. Only in logs of data format 8.
    ClaimCalls(RoomId, u32),
    /// Changes calls of a service.
    UpdateCalls(RoomId, Vec<CallUpdate>),
    /// Sets or removes the service that is told of each room's end.
    ReportRoomEnds(Option<RoomId>),
    /// Stores a plan or a response under the hash of an idempotency key.
    StoreKey(Arc<str>, KeyEntry),
    /// Claims calls of a service, and prefers first attempts.
    ClaimCallsFor(RoomId, CallPlaces),
    /// Stores the last packets of players who have missed the end of their seat. Needs data format 10.
    StoreEndings(NewEndings),
    /// Gives a player's seat another session token, for the room's owner. Needs data format 11.
    ReplaceToken(SeatConfirmation),
}

impl Registry {
    pub(super) fn operate_internal(&mut self, effects: &mut Effects, operation: &InternalOperation) -> Outcome {
        if self.format < Format::Eighth {
            return Err(Rejection::Invalid("this needs data format 8".to_owned()).into());
        }
        match operation {
            InternalOperation::ImportRoom { import, version, bytes } => {
                self.import_room(effects, import, *version, bytes)
            }
            InternalOperation::DeclareSleep(server, room_type, rule) => {
                self.declare_sleep(effects, server, room_type, *rule)
            }
            InternalOperation::ReportRun(run, evidence) => self.report_run(effects, run, *evidence),
            InternalOperation::EndProbation(room) => self.end_probation(effects, room),
            InternalOperation::ParkCrashingRoom { room, reason, pause_ms } => {
                self.park_crashing_room(effects, room, reason, *pause_ms)
            }
            InternalOperation::CarryDetails(room, carried) => self.carry_details(effects, room, *carried),
            InternalOperation::DisposeOwnerless(room, reason) => self.dispose_ownerless(effects, room, reason),
            InternalOperation::RegisterUnusedRoom(server, room) => self.register_unused_room(effects, server, room),
            InternalOperation::SetRoomUsed(room) => self.set_room_used(effects, room),
            InternalOperation::AddCalls(calls) => {
                self.backlog.add(calls, effects.now_ms);
                Ok(Reply::Done)
            }
            InternalOperation::EndRoom(room, reason, calls) => self.end_room(effects, room, reason, calls),
            InternalOperation::ClaimCalls(service, limit) => {
                Ok(self.backlog.claim(effects, service, CallPlaces::in_order(*limit)))
            }
            InternalOperation::ClaimCallsFor(service, places) => Ok(self.backlog.claim(effects, service, *places)),
            InternalOperation::UpdateCalls(service, updates) => {
                self.backlog.update(service, updates, effects.now_ms);
                Ok(Reply::Done)
            }
            InternalOperation::ReportRoomEnds(service) => {
                self.backlog.end_service.clone_from(service);
                Ok(Reply::Done)
            }
            InternalOperation::StoreKey(key, entry) => self.store_key(effects, key, entry),
            InternalOperation::StoreEndings(new) => self.store_endings(effects, new),
            InternalOperation::ReplaceToken(new) => self.replace_token(effects, new),
            InternalOperation::SetQuota(quota) => {
                self.quota = *quota;
                Ok(Reply::Done)
            }
        }
    }
}

/// The limit on the bytes that a registry stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreQuota {
    /// The limit.
    pub bytes: u64,
    /// Whether an operator has chosen the limit. Otherwise it is derived from the disks.
    pub is_stated: bool,
}
