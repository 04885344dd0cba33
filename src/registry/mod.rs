//! The registry: servers, rooms, seats, locks, calls of services, idempotency keys, endings and the metadata of
//! snapshots.
//!
//! The registry is a deterministic state machine: applying a [`Command`] is the only way to change it, and returns an
//! [`Applied`]. The same commands produce the same state and bytes on every node. It uses no clock (commands carry the
//! time), randomness, I/O or hash order, and holds no snapshot bytes. The backend sends the reply to the caller, writes
//! the changes to disk, and publishes the events.
//!
//! ```text
//! Command ─ expire what is due ─ once per serial ─ operation ─┬─ Reply    to the caller
//!              (expiry)           (proposers)   (servers, rooms, ├─ Change   to the disk   (image)
//!                                                seats, …)    └─ Event    to subscribers
//!                                                    │
//!                            index, seat_records: records and all their indexes
//! ```
#![deny(clippy::disallowed_types, clippy::disallowed_methods)]

mod attributes;
mod backlog;
mod command;
pub(crate) mod details;
mod effects;
pub(crate) mod endings;
mod expiry;
mod failures;
mod format;
mod handover;
pub(crate) mod idempotency;
mod image;
pub(crate) mod import;
mod index;
pub(crate) mod internal;
pub(crate) mod limits;
mod locks;
mod migration;
mod offers;
mod ownership;
mod placement;
pub(crate) mod probation;
mod proposers;
mod query;
mod quota;
mod records;
mod rejection;
mod reply;
mod resume;
mod retries;
mod rooms;
mod seat_records;
mod seats;
mod servers;
pub(crate) mod service_call;
pub(crate) mod settings;
mod sleep;
pub(crate) mod sleep_rules;
mod snapshots;
mod stored;
mod survey;
mod unused;

use std::sync::Arc;

pub(crate) use backlog::{CALL_CLAIM_MS, CALL_PAGE};
pub use command::{Command, CommandId, Operation};
#[cfg(feature = "redis")]
pub(crate) use endings::{ENDING_RECORD_BYTES, ENDINGS_BYTES_MAX, ENDINGS_DISPLACED_MAX, ROOM_ENDINGS_BYTES_MAX};
pub(crate) use failures::{ATTEMPTS_MAX, REPAIRED_GRACE_MS, may_restore, may_try};
pub use format::Format;
pub use image::ImageError;
use imbl::{OrdMap, OrdSet};
pub(crate) use limits::{METADATA_BYTES_MAX, OPTIONS_BYTES_MAX, SNAPSHOT_BYTES_MAX};
pub(crate) use offers::MOVE_GRACE_MS;
pub(crate) use quota::StoreLevel;
pub use records::{LockRecord, SnapshotMeta};
pub use rejection::Rejection;
pub use reply::{Applied, Change, ProposerId, Reply};
pub(crate) use retries::RESTORE_PAUSES_MS;
pub use stored::{Record, RecordKind};
pub(crate) use survey::{ROOMS_NAMED_MAX, RoomGroup, RoomSurvey};

use self::{
    attributes::AttributeIndex,
    backlog::Backlog,
    effects::{Effects, Outcome, Refusal},
    endings::Endings,
    idempotency::Keys,
    proposers::Proposer,
    records::{Due, Room, RoomNumber, RoomSizes, RoomsOfType, Server},
    sleep_rules::SleepingType,
};
pub(crate) use self::{
    attributes::{COMBINED_MAX, INDEXED_MAX},
    backlog::{BACKLOG_BYTES_MAX, EARLY_SCAN_MAX, FAILED_CALL_KEPT_MS},
    failures::SEATS_KEPT_MS,
    idempotency::KEY_KEPT_MS,
    index::OFFLINE_MS,
    index::ORPHAN_MS,
    ownership::{OWNERLESS_SEATS_MS, PASSED_OVER_MAX, SHARE_MS},
    probation::{PROBATION_MAX_MS, RUNS_KEPT},
    retries::{GIVEN_UP_PAUSES_MS, PAUSE_GROWTH, PAUSE_RESET_MS},
    seats::HELD_BY_ADDRESS_MAX,
    sleep_rules::EXPIRY_BATCH,
    survey::SURVEYED_MAX,
};
use crate::model::{PlayerId, RoomId, RoomType, SeatId, ServerId, Sleep};

pub(crate) use self::{
    details::{CarriedDetails, Evidence, Probation, RetryBackoff, RoomDetails},
    endings::{ENDING_MARK, ENDING_MARK_MS, EndingRank, NewEndings},
    expiry::UNCHOSEN_TTL_MS,
    idempotency::KeyEntry,
    import::RoomImport,
    internal::{InternalOperation, StoreQuota},
    probation::Verdict,
    service_call::{BacklogSummary, CallChange, CallContent, CallPlaces, CallUpdate, ServiceCall, StoredCall},
    sleep_rules::SleepRule,
};

/// The state that all servers share. Cheap to clone: a clone keeps its state while the original changes.
#[derive(Debug, Clone, Default)]
pub struct Registry {
    now_ms: u64,
    last_index: u64,
    format: Format,
    /// Upper bound on the leases that leaders have granted; 0 until a leader sets it.
    lease_max_ms: u64,
    servers: OrdMap<ServerId, Arc<Server>>,
    rooms: OrdMap<RoomNumber, Arc<Room>>,
    locks: OrdMap<Arc<str>, LockRecord>,
    proposers: OrdMap<u64, Arc<Proposer>>,
    /// Stored in the header.
    sleeping_types: OrdMap<RoomType, SleepingType>,
    /// Stored in the header. Only a Raft leader sets it.
    quota: Option<StoreQuota>,
    /// How far cluster time was behind the wall clock when a room last fell asleep. Stored in the header.
    wall_lead_ms: i64,
    backlog: Backlog,
    keys: Keys,
    endings: Endings,
    // The fields below are derived from the fields above, and are not written to disk.
    players: u64,
    sizes: RoomSizes,
    /// Index of rooms whose id does not end in their room number.
    named: OrdMap<RoomId, RoomNumber>,
    types: OrdMap<RoomType, RoomsOfType>,
    attributes: AttributeIndex,
    seat_rooms: OrdMap<SeatId, RoomNumber>,
    held_by_address: OrdSet<(u64, RoomNumber, SeatId)>,
    /// The seats that are not merely held.
    seats_by_player: OrdSet<(PlayerId, RoomNumber, SeatId)>,
    deadlines: OrdSet<(u64, Due)>,
    /// Offline servers that still own rooms.
    leaving: OrdSet<ServerId>,
}

impl Registry {
    /// Returns an empty registry that uses the newest format, for a backend whose nodes are all of one version.
    pub fn newest() -> Self {
        Self { format: Format::NEWEST, ..Self::default() }
    }

    /// Applies one command. Commands are counted from 1; a command's index is also the epoch or lock token that it
    /// grants.
    pub fn apply(&mut self, command: &Command) -> Applied {
        self.last_index += 1;
        self.now_ms = self.now_ms.max(command.time_ms);
        let mut effects = Effects::new(self.last_index, self.now_ms, self.format.steps_max());
        self.expire_due(&mut effects);
        self.continue_handovers(&mut effects);
        self.expire_sleeping_rooms(&mut effects);
        self.expire_ending_marks(&mut effects);
        let reply = match command.id {
            Some(id) => self.run_once(&mut effects, id, &command.operation),
            None => self.run(&mut effects, &command.operation),
        };
        effects.finish(reply)
    }

    fn run(&mut self, effects: &mut Effects, operation: &Operation) -> Reply {
        self.operate(effects, operation).unwrap_or_else(Refusal::into_reply)
    }

    fn operate(&mut self, effects: &mut Effects, operation: &Operation) -> Outcome {
        match operation {
            Operation::Tick => Ok(Reply::Done),
            Operation::RegisterServer(server) => self.register_server(effects, server),
            Operation::UnregisterServer(server) => self.unregister_server(effects, server),
            Operation::UpdateServer { server, update } => self.update_server(effects, server, update),
            Operation::ExpireServer { server, reason } => {
                self.expire_server(effects, server, reason);
                Ok(Reply::Done)
            }
            Operation::RegisterRoom { server, room } => self.register_room(effects, server, room),
            Operation::UnregisterRoom { room, reason } => self.unregister_room(effects, room, reason),
            Operation::UpdateRoom { room, update } => match Sleep::of_update(update) {
                Some((sleep, version, wall_ms)) if self.format >= Format::Seventh => {
                    self.put_to_sleep(effects, room, version, sleep, wall_ms)
                }
                _ => self.update_room(effects, room, update),
            },
            Operation::ReserveSeat(request) => self.reserve_seat(effects, request),
            Operation::ConfirmSeat(confirmation) => self.confirm_seat(effects, confirmation),
            Operation::ReleaseSeats { server, releases } => self.release_seats(effects, server, releases),
            Operation::ClaimRoom(claim) => self.claim_room(effects, claim),
            Operation::OfferRoom(offer) => self.offer_room(effects, offer),
            Operation::ClaimOrphans(claim) => self.claim_orphans(effects, claim),
            Operation::SaveSnapshot { room, version, bytes, ttl_ms } => {
                self.save_snapshot(effects, room, *version, bytes, *ttl_ms)
            }
            Operation::DeleteSnapshot(room) => self.delete_snapshot(effects, room),
            Operation::AcquireLock { key, ttl_ms } => self.acquire_lock(effects, key, *ttl_ms),
            Operation::ReleaseLock { key, token } => self.release_lock(effects, key, *token),
            Operation::ExtendLock { key, token, ttl_ms } => self.extend_lock(effects, key, *token, *ttl_ms),
            Operation::RaiseFormat(format) => {
                self.format = self.format.max(*format);
                Ok(Reply::Done)
            }
            Operation::LimitLeases { lease_ms } => {
                self.lease_max_ms = *lease_ms;
                Ok(Reply::Done)
            }
            Operation::ParkFailedRoom { room, reason } => self.park_failed_room(effects, room, reason),
            Operation::GiveUpRoom { room, reason } => self.give_up_room(effects, room, reason),
            Operation::RetryRoom(room_id) => self.clear_failure(effects, room_id),
            Operation::Internal(operation) => self.operate_internal(effects, operation),
        }
    }
}
