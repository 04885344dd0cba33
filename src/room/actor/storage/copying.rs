//! Copies the room's state, and restores a room from a copy.
//!
//! The room keeps its latest copy, to restart from after a panic. Its standby gets those that the copy timer takes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

use super::{
    copy_pace::{CopyPace, PAUSE_FACTOR},
    copy_writer::CopyWriter,
};
use crate::{
    adapter::{RawSnapshot, SnapshotContent},
    host::{
        Standby,
        standby::{CopiedPlayer, NewCopy, SnapshotId, copy_as_json, read_copy},
    },
    model::SavedLogins,
    platform::process::thread_cpu_time,
    registry::limits::SNAPSHOT_BYTES_MAX,
    room::{
        Ended, Environment, HostedRoom, RoomContext, RoomCore, SaveConfig,
        actor::{HookOf, RoomActor, Timers, guard_call},
    },
    util::{backoff::Backoff, log_limit::log_limited, words},
};

/// The time between the snapshots that failed copies cause, since copies may fail and succeed by turns.
const PAUSES: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_mins(1) };

/// How long a room that was restored from a standby's copy must run before it sends a copy or is saved. If the copied
/// state crashes the server within this time, the next owner falls back to the older snapshot.
const COPY_TRIAL: Duration = Duration::from_secs(1);

/// Decides when a room is copied, and hands its copies to the standby.
pub(crate) struct Copies {
    env: Arc<Environment>,
    core: Arc<RoomCore>,
    /// `None` if this type makes no copies.
    copying: Option<Box<Copying>>,
}

struct Copying {
    /// `None` if this server can have no standby.
    standby: Option<Arc<dyn Standby>>,
    core: Arc<RoomCore>,
    period: Duration,
    /// Time of the first hook call after the standby's last copy.
    changed_at: Option<Instant>,
    not_before: Instant,
    pace: CopyPace,
    writer: CopyWriter,
    /// The CPU time of the last snapshot; `None` if a snapshot would end with this process, and so is no use for a crash.
    snapshot_cost: Option<Duration>,
    is_on_trial: bool,
    failures: CopyFailures,
}

impl Copying {
    fn has_standby(&self) -> bool {
        self.standby.as_ref().is_some_and(|standby| standby.exists())
    }

    fn next_moment(&self) -> Option<Instant> {
        Some(self.standby.as_ref()?.next_moment(&self.core.room_id, self.period, self.not_before.max(Instant::now())))
    }

    /// Writes a copy. Returns `None` if the state cannot be copied.
    fn write(&mut self, room: &dyn HostedRoom, context: &RoomContext, may_use_words: bool) -> Option<Bytes> {
        let (began, listing_since) = (thread_cpu_time(), Instant::now());
        let players = CopiedPlayer::all(&self.core.players());
        let listing = listing_since.elapsed();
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
            room.write_words(context, list)?;
            list.add(&players)?;
            list.add(&was_joined)
        };
        let written = if may_use_words { self.writer.cheaper_form(json, words) } else { self.writer.json(json) };
        // On a busy machine, the elapsed time alone would make a small state look costly.
        let cost = (listing + self.writer.cost()).min(thread_cpu_time().saturating_sub(began));
        self.pace.copied(Instant::now(), context.hooks_begun, cost, self.writer.json_bytes());
        let copy = written.ok()?;
        self.core.stats.lock().state_bytes = Some(self.writer.json_bytes());
        (copy.len() <= SNAPSHOT_BYTES_MAX).then(|| copy.into())
    }
}

/// Releases the standby's copy even if the room's task is aborted.
impl Drop for Copying {
    fn drop(&mut self) {
        if let Some(standby) = &self.standby {
            standby.release(&self.core.room_epoch());
        }
    }
}

impl Copies {
    pub(crate) fn new(env: &Arc<Environment>, core: &Arc<RoomCore>, config: SaveConfig) -> Self {
        let copying = config.copy_period().map(|period| {
            Box::new(Copying {
                standby: env.host.standby.get().cloned(),
                core: Arc::clone(core),
                period,
                changed_at: None,
                not_before: Instant::now(),
                pace: CopyPace::default(),
                writer: CopyWriter::default(),
                snapshot_cost: env.host.adapter.outlives_process().then_some(Duration::ZERO),
                is_on_trial: false,
                failures: CopyFailures::default(),
            })
        });
        Self { env: Arc::clone(env), core: Arc::clone(core), copying }
    }

    /// Whether another server keeps copies of this room.
    pub(crate) fn has_standby(&self) -> bool {
        self.copying.as_ref().is_some_and(|copying| copying.has_standby())
    }

    /// Whether the room is being restored from a copy, or is still within `COPY_TRIAL`.
    pub(crate) fn is_on_trial(&self) -> bool {
        self.copying.as_ref().is_some_and(|copying| copying.is_on_trial)
    }

    /// Schedules a copy for the standby, now or once the server has a standby, and until then a snapshot. Call whenever
    /// a hook may change the state.
    pub(crate) fn plan(&mut self, timers: &mut Timers) {
        let Some(copying) = self.copying.as_mut().filter(|copying| copying.changed_at.is_none()) else { return };
        // Set the flag first, so that a standby which arrives right after the check finds it.
        copying.core.awaits_standby.store(true, Ordering::Relaxed);
        if copying.is_on_trial || copying.has_standby() {
            copying.core.awaits_standby.store(false, Ordering::Relaxed);
            copying.changed_at = Some(Instant::now());
            timers.copy = copying.next_moment();
        } else {
            self.save_in_place_of_copy(timers);
        }
    }

    fn save_in_place_of_copy(&self, timers: &mut Timers) {
        let Some(cost) = self.copying.as_ref().and_then(|copying| copying.snapshot_cost) else { return };
        timers.save_early(|within, now| {
            let bytes = self.core.stats.lock().state_bytes.unwrap_or(0);
            self.env.host.early_saves.plan(bytes, cost, within, now)
        });
    }

    /// Whether the room should call `copy_before_hook`. Ask once for each item with hooks.
    pub(crate) fn is_due_before_hook(&mut self, context: &RoomContext, timers: &Timers) -> bool {
        let Some(copying) = &mut self.copying else { return false };
        let has_timer = timers.copy.is_some() && !copying.is_on_trial;
        copying.pace.is_due(Instant::now(), context.hooks_begun, copying.period, has_timer)
            && context.saves.may_keep_copy()
    }

    /// Gives the standby the copy that the room will restart from, for a crash during the pause before that.
    pub(crate) fn send_kept(&self, content: Bytes, follows: SnapshotId) {
        if let Some(standby) = self.standby().filter(|standby| standby.exists()) {
            let copy = NewCopy { follows: vec![follows], content, changed_at: Instant::now() };
            standby.put(&self.core.room_epoch(), copy);
        }
    }

    fn standby(&self) -> Option<&Arc<dyn Standby>> {
        self.copying.as_ref()?.standby.as_ref()
    }

    /// Deletes the standby's copy.
    pub(crate) fn withdraw(&self) {
        if let Some(standby) = self.standby() {
            self.core.awaits_standby.store(false, Ordering::Relaxed);
            standby.withdraw(&self.core.room_epoch());
        }
    }

    /// Deletes the standby's copy unless the next owner needs it: ownership was lost, or the last save failed.
    pub(crate) fn end(&mut self, ended: &Ended) {
        let is_unsaved = *ended == Ended::Parked && self.core.save_failure().is_some();
        if !is_unsaved && !matches!(ended, Ended::Lost(_)) {
            self.withdraw();
        }
        self.copying = None;
    }

    /// Fetches the JSON of a copy that is newer than the snapshot, if a standby has one.
    pub(crate) async fn fetch(&mut self, snapshot: &RawSnapshot) -> Option<Bytes> {
        let copy = self.standby()?.fetch(&snapshot.room_id, SnapshotId::of(snapshot)).await?;
        Some(copy_as_json(&copy))
    }

    /// Reads a copy's JSON, and puts it on trial.
    pub(crate) fn accept(&mut self, copy: &Bytes, context: &mut RoomContext) -> Option<(SnapshotContent, SavedLogins)> {
        let copying = self.copying.as_mut()?;
        let read = read_copy(copy).inspect_err(|error| {
            log_limited!(warn, room = %copying.core.room_id, %error, "a room's copy cannot be read: it goes on from its snapshot");
        });
        read.ok().inspect(|_| {
            if !context.is_after_panic {
                metrics::counter!("roomraft_rooms_restored_from_copy_total").increment(1);
            }
            context.saves.keep_copy(copy.clone());
            copying.is_on_trial = true;
        })
    }

    /// Starts the `COPY_TRIAL` period. Call once the room is live.
    pub(crate) fn begin_trial(&mut self, context: &RoomContext, timers: &mut Timers) {
        if let Some(copying) = self.copying.as_mut().filter(|copying| copying.is_on_trial) {
            if context.is_after_panic {
                // This state has run here before, without a crash.
                copying.is_on_trial = false;
            } else {
                copying.not_before = Instant::now() + COPY_TRIAL;
            }
            self.plan(timers);
        }
    }

    pub(super) fn snapshot_taken(&mut self, cost: Duration) {
        if let Some(copying) = &mut self.copying {
            copying.snapshot_cost = copying.snapshot_cost.and(Some(cost));
        }
    }

    /// `None` if this type makes no copies.
    pub(crate) fn pace(&mut self) -> Option<&mut CopyPace> {
        Some(&mut self.copying.as_mut()?.pace)
    }
}

impl RoomActor {
    /// Sends a copy to the standby when the copy timer fires.
    pub(crate) async fn copy(&mut self) {
        let Some(_permit) = self.wait_for_permit_and_lease("save").await else { return };
        let Some(copying) = &mut self.copies.copying else { return };
        // Postpone the copy: no state may leave the room while a requested save is pending.
        if self.game.context.saves.is_holding() {
            self.timers.copy = copying.next_moment();
            return;
        }
        self.timers.copy = None;
        if std::mem::take(&mut copying.is_on_trial) {
            self.timers.save_soon();
        }
        let follows = self.game.context.saves.possibly_stored().to_vec();
        let Some(changed_at) = copying.changed_at.take().filter(|_| !follows.is_empty()) else { return };
        let Some(standby) = copying.standby.clone() else { return };
        let room = copying.core.room_epoch();
        if !standby.keeps_copies() {
            self.copies.save_in_place_of_copy(&mut self.timers);
        }
        let began = Instant::now();
        let content = self.take_copy(standby.takes_words(&room)).await;
        let Some(copying) = &mut self.copies.copying else { return };
        copying.not_before = began + copying.writer.cost() * PAUSE_FACTOR;
        if let Some(content) = content {
            copying.failures.succeeded();
            if standby.put(&room, NewCopy { follows, content, changed_at }) {
                self.game.context.saves.copied();
            }
        } else if copying.failures.failed(Instant::now()) {
            // The next snapshot fails too, and reports the error. A requested save would also discard held output.
            self.timers.save_soon();
        }
    }

    /// Takes a copy for the room itself. That can end the room's task: an earlier hook may have left a state whose
    /// serialization panics.
    pub(crate) async fn copy_before_hook(&mut self) {
        if let Some(_permit) = self.wait_for_permit_and_lease("save").await {
            self.take_copy(true).await;
        }
    }

    /// Writes a copy, and keeps it.
    async fn take_copy(&mut self, may_use_words: bool) -> Option<Bytes> {
        let copying = self.copies.copying.as_mut()?;
        // Measure inside the guard, whose handover between threads is no cost of the copy.
        let write = || copying.write(&*self.game.room, &self.game.context, may_use_words);
        match guard_call(HookOf(self.handle.room_type(), "save"), write) {
            Ok(content) => content.inspect(|content| self.game.context.saves.keep_copy(content.clone())),
            Err(panic) => {
                self.check(Err(panic)).await;
                None
            }
        }
    }
}

/// Decides when a failed copy causes a snapshot, whose failure then reports the error.
#[derive(Debug, Default)]
struct CopyFailures {
    /// Whether a failure has caused a snapshot since the last good copy.
    is_reported: bool,
    reports: u32,
    not_before: Option<Instant>,
}

impl CopyFailures {
    fn succeeded(&mut self) {
        self.is_reported = false;
    }

    /// Returns whether the room should take a snapshot soon.
    fn failed(&mut self, now: Instant) -> bool {
        if self.is_reported || Some(now) < self.not_before {
            return false;
        }
        self.is_reported = true;
        self.not_before = Some(now + PAUSES.pause(self.reports));
        self.reports = self.reports.saturating_add(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_that_fail_by_turns_cause_ever_fewer_snapshots() {
        let began = Instant::now();
        let mut failures = CopyFailures::default();
        let causes_snapshot = |second: &u64| {
            failures.succeeded();
            failures.failed(began + Duration::from_secs(*second))
        };
        assert_eq!((0..200).filter(causes_snapshot).collect::<Vec<_>>(), [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    }
}
