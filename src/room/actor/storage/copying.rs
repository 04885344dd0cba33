//! Copies the room's state to its standby, and restores a room from a copy.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

use super::{copy_failures::CopyFailures, copy_writer::CopyWriter};
use crate::{
    adapter::{RawSnapshot, Sealed, SnapshotContent},
    model::SavedLogins,
    registry::limits::SNAPSHOT_BYTES_MAX,
    room::{
        NewCopy, RoomContext, RoomError, RoomHooks, SaveConfig, SnapshotId, Standby,
        actor::{
            RoomActor,
            hooks::guard::{HookOf, guard_call},
        },
        core::{Ended, RoomCore},
        shared::{
            Shared,
            standby::{CopiedPlayer, copy_as_json, read_copy},
        },
    },
    util::{log_limit::log_limited, words},
};

/// The interval between copies is at least this many times the duration of one copy. Limits copying to 1 % of a core.
const PAUSE_FACTOR: u32 = 100;
/// How long a room that was restored from a copy must run before it is copied or saved again. If the copied state
/// crashes the server within this time, the next owner falls back to the older snapshot.
const COPY_TRIAL: Duration = Duration::from_secs(1);

/// Scheduling state for copying a room to its standby.
pub(in crate::room::actor) struct Copying {
    standby: Arc<dyn Standby>,
    core: Arc<RoomCore>,
    period: Duration,
    /// Time of the first hook call after the last copy.
    changed_at: Option<Instant>,
    not_before: Instant,
    writer: CopyWriter,
    is_on_trial: bool,
    failures: CopyFailures,
}

impl Copying {
    pub(in crate::room::actor) fn new(shared: &Shared, core: &Arc<RoomCore>, config: SaveConfig) -> Option<Box<Self>> {
        Some(Box::new(Self {
            standby: Arc::clone(shared.standby.get()?),
            core: Arc::clone(core),
            period: config.copy_period()?,
            changed_at: None,
            not_before: Instant::now(),
            writer: CopyWriter::default(),
            is_on_trial: false,
            failures: CopyFailures::default(),
        }))
    }

    fn next_moment(&self) -> Instant {
        self.standby.next_moment(&self.core.room_id, self.period, self.not_before.max(Instant::now()))
    }

    /// Writes a copy, and sets the earliest time of the next one.
    fn write(&mut self, room: &dyn RoomHooks, context: &RoomContext) -> Result<Vec<u8>, RoomError> {
        let began = Instant::now();
        let players = CopiedPlayer::all(&self.core.players());
        let was_joined = self.core.was_joined();
        let json = |bytes: &mut Vec<u8>| {
            bytes.push(b'[');
            room.write_copy(context, bytes)?;
            bytes.push(b',');
            serde_json::to_writer(&mut *bytes, &players)?;
            bytes.extend_from_slice(if was_joined { b",true]" } else { b",false]" });
            Ok(())
        };
        let words = |list: &mut words::Writer| {
            room.roomraft_write_words(Sealed, context, list)?;
            list.add(&players)?;
            list.add(&was_joined)
        };
        let written = if self.standby.format_for(&self.core.room_epoch()) >= self.writer.words_format() {
            self.writer.cheaper_form(json, words)
        } else {
            self.writer.json(json)
        };
        self.not_before = began + self.writer.cost() * PAUSE_FACTOR;
        self.core.stats.lock().state_bytes = Some(self.writer.json_bytes());
        written
    }
}

/// Releases the standby's copy even if the room's task is aborted.
impl Drop for Copying {
    fn drop(&mut self) {
        self.standby.release(&self.core.room_epoch());
    }
}

impl RoomActor {
    /// Whether another server keeps copies of this room.
    pub(in crate::room::actor) fn has_standby(&self) -> bool {
        self.copying.as_ref().is_some_and(|copying| copying.standby.exists())
    }

    /// Whether the room was restored from a copy and is still within `COPY_TRIAL`.
    pub(in crate::room::actor) fn is_from_copy(&self) -> bool {
        self.copying.as_ref().is_some_and(|copying| copying.is_on_trial)
    }

    /// Schedules a copy, now or once the server has a standby. Call whenever a hook may change the state.
    pub(in crate::room::actor) fn copy_soon(&mut self) {
        let Some(copying) = self.copying.as_mut().filter(|copying| copying.changed_at.is_none()) else { return };
        // Set the flag first, so that a standby which arrives right after the check finds it.
        copying.core.awaits_standby.store(true, Ordering::Relaxed);
        if copying.is_on_trial || copying.standby.exists() {
            copying.core.awaits_standby.store(false, Ordering::Relaxed);
            copying.changed_at = Some(Instant::now());
            self.timers.copy = Some(copying.next_moment());
        }
    }

    /// Sends a copy to the standby when the copy timer fires.
    pub(in crate::room::actor) async fn copy(&mut self) {
        let Some(_permit) = self.wait_for_permit_and_lease("save").await else { return };
        let Some(copying) = &mut self.copying else { return };
        // Postpone the copy: no state may leave the room while a requested save is pending.
        if self.context.saves.is_holding() {
            self.timers.copy = Some(copying.next_moment());
            return;
        }
        self.timers.copy = None;
        if std::mem::take(&mut copying.is_on_trial) {
            self.timers.save_soon();
        }
        let follows = self.context.saves.possibly_stored().to_vec();
        let Some(changed_at) = copying.changed_at.take().filter(|_| !follows.is_empty()) else { return };
        // Measure inside the guard, whose handover between threads is no cost of the copy.
        match guard_call(HookOf(self.handle.room_type(), "save"), || copying.write(&*self.room, &self.context)) {
            Ok(Ok(content)) if content.len() <= SNAPSHOT_BYTES_MAX => {
                copying.failures.succeeded();
                let copy = NewCopy { follows, content: content.into(), changed_at };
                if copying.standby.put(&copying.core.room_epoch(), copy) {
                    self.context.saves.copied();
                }
            }
            // The next snapshot fails too, and reports the error. A requested save would also discard held output.
            Ok(_) => {
                if copying.failures.failed(Instant::now()) {
                    self.timers.save_soon();
                }
            }
            Err(panic) => self.check(Err(panic)).await,
        }
    }

    /// Deletes the standby's copy.
    pub(in crate::room::actor) fn withdraw_copy(&self) {
        if let Some(copying) = &self.copying {
            copying.core.awaits_standby.store(false, Ordering::Relaxed);
            copying.standby.withdraw(&copying.core.room_epoch());
        }
    }

    /// Deletes the standby's copy unless the next owner needs it: ownership was lost, or the last save failed.
    pub(in crate::room::actor) fn end_copying(&mut self, ended: &Ended) {
        let is_unsaved = *ended == Ended::Parked && self.core().save_failure().is_some();
        if !is_unsaved && !matches!(ended, Ended::Lost(_)) {
            self.withdraw_copy();
        }
        self.copying = None;
    }

    /// Fetches the JSON of a copy that is newer than the snapshot, if a standby has one.
    pub(in crate::room::actor) async fn fetch_copy(&mut self, snapshot: &RawSnapshot) -> Option<Bytes> {
        let copy = self.copying.as_ref()?.standby.fetch(&snapshot.room_id, SnapshotId::of(snapshot)).await?;
        Some(copy_as_json(&copy))
    }

    /// Reads a fetched copy, and puts it on trial.
    pub(in crate::room::actor) fn accept_copy(&mut self, copy: &[u8]) -> Option<(SnapshotContent, SavedLogins)> {
        let copying = self.copying.as_mut()?;
        let read = read_copy(copy).inspect_err(|error| {
            log_limited!(warn, room = %copying.core.room_id, %error, "a room's copy cannot be read: it goes on from its snapshot");
        });
        read.ok().inspect(|_| {
            metrics::counter!("roomraft_rooms_restored_from_copy_total").increment(1);
            copying.is_on_trial = true;
        })
    }

    /// Starts the `COPY_TRIAL` period. Call once the room is live.
    pub(in crate::room::actor) fn begin_copy_trial(&mut self) {
        if let Some(copying) = self.copying.as_mut().filter(|copying| copying.is_on_trial) {
            copying.not_before = Instant::now() + COPY_TRIAL;
            self.copy_soon();
        }
    }
}
