//! Decides when a room's snapshots are written, and which output is held meanwhile.
//!
//! Pure: `actor::storage::saving` passes in states, answers and the time, and performs the steps that it gets back.
//!
//! | save | who waits | begins |
//! |---|---|---|
//! | periodic | nobody | only while nothing is in flight |
//! | requested, by `ctx.save()` | the room's output | at once, or after the requested save that is in flight |
//! | awaited, by `save_now`, a move or a stop | the room | at once |
//!
//! At most two batches of output are held: one for the requested save in flight, and one for the next requested save.

pub(crate) mod config;
pub(crate) mod health;

#[cfg(test)]
mod tests;

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use tokio::time::Instant;

use super::{RoomError, error::is_loss};
use crate::{
    adapter::{AdapterError, AdapterResult, RawSnapshot, SnapshotContent},
    host::standby::SnapshotId,
    registry::Rejection,
};

/// Only rooms with snapshots up to this size are saved early, such as after a join.
const SMALL_BYTES: usize = 64 * 1024;
/// The room pauses when its held output exceeds this size or age.
const HELD_BYTES_MAX: usize = 4 * 1024 * 1024;
const HELD_MAX: Duration = Duration::from_secs(2);
/// Maximum number of snapshot ids sent with a standby copy. The ids identify the snapshots that the copy may be applied
/// to.
const POSSIBLY_STORED_MAX: usize = 4;

/// The state machine that decides when one room is saved.
#[derive(Debug, Default)]
pub(super) struct Saves {
    /// The newest snapshot version that was submitted to the backend.
    version: u64,
    /// The newest snapshot that the backend has stored: its version and its content.
    stored: Option<(u64, SnapshotContent)>,
    /// The stored snapshot and all snapshots submitted after it.
    possibly_stored: Vec<SnapshotId>,
    /// The newest snapshot version that a standby's copy may be based on. A failover prefers the copy to that snapshot.
    copied_after: Option<u64>,
    /// The room's latest copy, unless the stored snapshot is newer.
    copy: Option<KeptCopy>,
    /// A later copy, which counts only once the requested save in flight is stored.
    held_copy: Option<KeptCopy>,
    /// The background snapshot writes in flight, at most one per [`Reason`]. Awaited saves, such as `save_now`, are not
    /// tracked, because they can be cancelled without reporting a result.
    in_flight: Vec<Reason>,
    /// How many players' messages the room has handled in this run.
    inputs: u64,
    /// How many of those the stored snapshot includes.
    stored_inputs: u64,
    /// The start time of each held batch of output.
    held: VecDeque<Instant>,
    /// Whether the last hook has asked for a save.
    is_requested: bool,
    /// Whether the state was captured for `ctx.save()` and no hook has run since.
    is_fresh: bool,
    /// Whether a hook has panicked: the state may be half changed, and is not saved any more.
    is_over: bool,
}

#[derive(Debug)]
struct KeptCopy {
    /// The newest snapshot version that was submitted before the copy was taken.
    after: u64,
    inputs: u64,
    content: Bytes,
}

/// Why a snapshot is written in the background.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Periodic,
    Requested,
}

/// A snapshot that the backend has not stored yet.
#[derive(Debug)]
pub(crate) struct Unsaved {
    pub(crate) snapshot: RawSnapshot,
    inputs: u64,
    is_retry: bool,
}

/// The next action for the room's task.
#[derive(Debug)]
pub(crate) enum Step {
    /// Capture the room's state and pass it to [`Saves::taken`].
    Take(Reason),
    /// Write the snapshot in the background and call [`Saves::written`].
    Write(Reason, Box<Unsaved>),
    /// Hold the last hook's output in a new batch.
    Hold,
    /// Send the oldest batch of held output.
    Release,
    /// Drop all held output and report the error. The output describes state that a restore would lose.
    Discard { error: RoomError, with_last_hook: bool },
    /// Do not save now, but schedule the next periodic save early.
    Postpone,
    /// Report the result of a periodic save to the game.
    Report(Result<(), RoomError>),
    /// Log the failure; the next periodic save tries again.
    Warn(AdapterError),
    /// This server no longer owns the room.
    Lost(AdapterError),
}

/// The next step of a save that the room waits for, such as `save_now`.
#[derive(Debug)]
pub(super) enum Awaited {
    /// The state is unchanged, but Redis may have lost the snapshot in a failover. Read the room's record and call
    /// [`Saves::verified`].
    Verify(Box<Unsaved>),
    /// Write the snapshot and call [`Saves::written_now`].
    Write(Box<Unsaved>),
    Stored(u64),
}

impl Saves {
    /// Creates a room's save state. `version` is the snapshot version in the room's record, or 0 if there is none.
    pub(crate) fn new(version: u64) -> Self {
        Self { version, ..Self::default() }
    }

    /// Records the snapshot that the room was restored from as the stored snapshot.
    pub(crate) fn restored(&mut self, snapshot: &RawSnapshot) {
        self.version = self.version.max(snapshot.version);
        self.stored = Some((snapshot.version, snapshot.content.clone()));
        self.possibly_stored = vec![SnapshotId::of(snapshot)];
    }

    /// Returns the ids of the snapshots that may be the backend's current one.
    pub(super) fn possibly_stored(&self) -> &[SnapshotId] {
        &self.possibly_stored
    }

    /// Records that a standby may have a copy. The next non-periodic save is written even if the state is unchanged,
    /// because only a write invalidates the copy.
    pub(crate) fn copied(&mut self) {
        self.copied_after = Some(self.version);
    }

    /// Whether a copy of the current state can be kept. A hook that waits for a save must be undone unless that save
    /// succeeds, and a panic lets only the one in flight finish.
    pub(super) fn may_keep_copy(&self) -> bool {
        self.held.len() <= 1 && !self.is_requested && !self.is_over
    }

    /// Keeps a copy of the current state, until a later snapshot is stored.
    pub(super) fn keep_copy(&mut self, content: Bytes) {
        let place = if self.is_holding() { &mut self.held_copy } else { &mut self.copy };
        *place = Some(KeptCopy { after: self.version, inputs: self.inputs, content });
    }

    /// Counts a player's message, once its hook has run. Returns its position.
    pub(super) fn add_input(&mut self) -> u64 {
        self.inputs += 1;
        self.inputs
    }

    pub(super) fn inputs(&self) -> u64 {
        self.inputs
    }

    /// How many players' messages the stored snapshot includes.
    pub(super) fn stored_inputs(&self) -> u64 {
        self.stored_inputs
    }

    /// How many of them a panic would leave in the state.
    pub(super) fn safe_inputs(&self) -> u64 {
        self.copy.as_ref().map_or(0, |copy| copy.inputs).max(self.stored_inputs)
    }

    /// Returns the kept copy, which is at least as new as the stored snapshot.
    pub(super) fn take_copy(&mut self) -> Option<Bytes> {
        self.copy.take().map(|copy| copy.content)
    }

    /// Returns a version number for a snapshot that is written after the room's end.
    pub(super) fn next_version(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    /// Returns a new version number and the last stored content. After a rollback, the caller writes them to invalidate
    /// the standby's copies. Returns `None` if the room has no stored snapshot or was never copied.
    pub(super) fn stored_again(&mut self) -> Option<(u64, SnapshotContent)> {
        let (_, content) = self.stored.clone().filter(|_| self.copied_after.is_some())?;
        Some((self.next_version(), content))
    }

    /// The newest snapshot version that was submitted to the backend.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// The newest snapshot version that the backend has stored.
    pub(super) fn stored_version(&self) -> Option<u64> {
        self.stored.as_ref().map(|(version, _)| *version)
    }

    /// The newest snapshot that the backend has stored.
    pub(super) fn last_stored(&self) -> Option<(SnapshotId, SnapshotContent)> {
        let (version, content) = self.stored.clone()?;
        let id = self.possibly_stored.iter().find(|id| id.version == version);
        Some((id.copied().unwrap_or(SnapshotId { version, timestamp: 0 }), content))
    }

    /// Whether the room's last stored snapshot is small enough for early saves. `true` if none is stored.
    pub(super) fn is_small(&self) -> bool {
        self.stored.as_ref().is_none_or(|(_, content)| content.bytes() <= SMALL_BYTES)
    }

    pub(super) fn is_writing(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether output waits for a requested save.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Whether the room's state is still exactly the state that was captured for `ctx.save()`.
    pub(super) fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Whether the room must wait until a save is done. The arguments are evaluated only while output is held.
    pub(super) fn must_pause(&self, now: impl FnOnce() -> Instant, held_bytes: impl FnOnce() -> usize) -> bool {
        self.held.front().is_some_and(|since| now() > *since + HELD_MAX || held_bytes() > HELD_BYTES_MAX)
    }

    /// Records a call of `ctx.save()`.
    pub(crate) fn request(&mut self) {
        self.is_requested = true;
    }

    /// Returns and clears the flag that `ctx.save()` sets. Used during disposal, when no further [`Step`] runs.
    pub(super) fn take_request(&mut self) -> bool {
        std::mem::take(&mut self.is_requested)
    }

    /// Disables saving after a hook has panicked.
    pub(crate) fn end(&mut self) {
        self.is_over = true;
    }

    /// Returns the steps for any save that the last hook requested. Call before any of the hook's output is sent.
    pub(super) fn hook_returned(&mut self, now: impl FnOnce() -> Instant) -> Vec<Step> {
        match (std::mem::take(&mut self.is_requested), self.held.len()) {
            (true, 0) => vec![Step::Take(Reason::Requested)],
            (true, 1) => {
                self.held.push_back(now());
                vec![Step::Hold]
            }
            _ => Vec::new(),
        }
    }

    /// Records that the last hook's output was sent or held, so the state may change again.
    pub(super) fn output_queued(&mut self) {
        self.is_fresh = false;
    }

    /// Returns the steps to perform when a periodic save is due.
    pub(super) fn interval_passed(&self) -> Vec<Step> {
        // Postpone instead of skipping: the snapshot in flight may be older than the state.
        vec![if self.is_writing() { Step::Postpone } else { Step::Take(Reason::Periodic) }]
    }

    /// Handles a snapshot that the backend has lost: the state is written again even if it has not changed.
    pub(super) fn snapshot_lost(&mut self) -> Vec<Step> {
        self.version += 1;
        self.interval_passed()
    }

    /// Handles the result of [`Step::Take`]. The snapshot gets its version here.
    pub(crate) fn taken(
        &mut self,
        reason: Reason,
        snapshot: Result<RawSnapshot, RoomError>,
        now: Instant,
    ) -> Vec<Step> {
        let unsaved = snapshot.and_then(|snapshot| self.unsaved(snapshot));
        let must_write = reason == Reason::Requested && self.is_copied();
        let changed = unsaved.map(|unsaved| (must_write || self.stored_as(&unsaved).is_none()).then_some(unsaved));
        if matches!(changed, Ok(None)) {
            self.drop_copies();
        }
        let begins_batch = reason == Reason::Requested && !self.is_holding() && !matches!(changed, Ok(None));
        if begins_batch {
            self.held.push_back(now);
        }
        self.is_fresh |= reason == Reason::Requested && changed.is_ok();
        let step = match (reason, changed) {
            (_, Ok(Some(unsaved))) => {
                self.in_flight.push(reason);
                Step::Write(reason, self.numbered(unsaved))
            }
            (Reason::Periodic, Err(RoomError::NothingToSave)) => return Vec::new(),
            (Reason::Periodic, outcome) => Step::Report(outcome.map(drop)),
            (Reason::Requested, Ok(None)) => return self.release_all(),
            (Reason::Requested, Err(error)) => self.discard(error, begins_batch),
        };
        begins_batch.then_some(Step::Hold).into_iter().chain([step]).collect()
    }

    /// Handles the result of [`Step::Write`].
    pub(crate) fn written(&mut self, reason: Reason, answer: AdapterResult<Box<Unsaved>>) -> Vec<Step> {
        self.in_flight.retain(|other| *other != reason);
        let step = match (reason, answer.map(|unsaved| self.store(*unsaved))) {
            (_, Err(error)) if is_loss(&error) => return vec![Step::Lost(error)],
            (Reason::Requested, Ok(_)) => self.held.pop_front().map(|_| Step::Release),
            (Reason::Requested, Err(error)) if self.skip_outdated(&error) => None,
            (Reason::Requested, Err(error)) => Some(self.discard(RoomError::Save(error), false)),
            (Reason::Periodic, Ok(_)) => Some(Step::Report(Ok(()))),
            // A newer snapshot is already stored.
            (Reason::Periodic, Err(AdapterError::Rejected(Rejection::SnapshotOutdated { .. }))) => None,
            // The game must not undo a change whose requested save may still succeed.
            (Reason::Periodic, Err(error)) if self.is_holding() => Some(Step::Warn(error)),
            (Reason::Periodic, Err(error)) => Some(match error {
                AdapterError::TooLarge { .. }
                | AdapterError::Rejected(Rejection::Invalid(_) | Rejection::StoreFull) => {
                    Step::Report(Err(RoomError::Save(error)))
                }
                _ => Step::Warn(error),
            }),
        };
        let next = (reason == Reason::Requested && self.is_holding()).then_some(Step::Take(reason));
        step.into_iter().chain(next).collect()
    }

    /// Releases all held output. Call once the current state is stored.
    pub(super) fn release_all(&mut self) -> Vec<Step> {
        self.held.drain(..).map(|_| Step::Release).collect()
    }

    /// Begins a save that the room waits for.
    pub(super) fn save_now(&mut self, snapshot: RawSnapshot) -> Result<Awaited, RoomError> {
        let unsaved = self.unsaved(snapshot)?;
        let is_changed = self.is_copied() || self.stored_as(&unsaved).is_none();
        Ok(if is_changed { Awaited::Write(self.numbered(unsaved)) } else { Awaited::Verify(unsaved) })
    }

    /// Handles the result of [`Awaited::Verify`]. `recorded` is the snapshot version in the room's record.
    pub(super) fn verified(&mut self, unsaved: Box<Unsaved>, recorded: Option<u64>) -> Awaited {
        match self.stored_as(&unsaved) {
            Some(version) if recorded == Some(version) => {
                self.drop_copies();
                Awaited::Stored(version)
            }
            _ => Awaited::Write(self.numbered(unsaved)),
        }
    }

    /// Handles the result of [`Awaited::Write`].
    pub(super) fn written_now(
        &mut self,
        mut unsaved: Box<Unsaved>,
        answer: AdapterResult<()>,
    ) -> Result<Awaited, RoomError> {
        match answer {
            Ok(()) => Ok(Awaited::Stored(self.store(*unsaved))),
            Err(error) if !unsaved.is_retry && self.skip_outdated(&error) => {
                unsaved.is_retry = true;
                Ok(Awaited::Write(self.numbered(unsaved)))
            }
            Err(error) => Err(RoomError::Save(error)),
        }
    }

    fn unsaved(&self, snapshot: RawSnapshot) -> Result<Box<Unsaved>, RoomError> {
        if self.is_over {
            return Err(RoomError::Ended);
        }
        Ok(Box::new(Unsaved { snapshot, inputs: self.inputs, is_retry: false }))
    }

    /// Returns the stored snapshot's version if its content equals `unsaved`, or `None` if a write is needed.
    fn stored_as(&self, unsaved: &Unsaved) -> Option<u64> {
        // Also compare versions: a snapshot submitted later may have replaced the stored one.
        let (version, stored) = self.stored.as_ref()?;
        (*version == self.version && *stored == unsaved.snapshot.content).then_some(*version)
    }

    fn is_copied(&self) -> bool {
        self.copied_after == Some(self.version)
    }

    #[expect(clippy::unnecessary_box_returns, reason = "it returns the box that it was given")]
    fn numbered(&mut self, mut unsaved: Box<Unsaved>) -> Box<Unsaved> {
        self.version += 1;
        unsaved.snapshot.version = self.version;
        if self.possibly_stored.len() == POSSIBLY_STORED_MAX {
            // The list is full, so drop its second entry. The first entry must stay because that snapshot is known to
            // be stored. The newest entries must stay because their writes may be in flight.
            self.possibly_stored.remove(1);
        }
        self.possibly_stored.push(SnapshotId::of(&unsaved.snapshot));
        unsaved
    }

    fn store(&mut self, unsaved: Unsaved) -> u64 {
        let version = unsaved.snapshot.version;
        if self.stored_version() < Some(version) {
            self.stored = Some((version, unsaved.snapshot.content));
            self.stored_inputs = unsaved.inputs;
            self.possibly_stored.retain(|snapshot| snapshot.version >= version);
        }
        if let Some(copy) = self.held_copy.take_if(|copy| copy.after <= version) {
            self.copy = Some(copy);
        }
        let stored = self.stored_version();
        self.copy.take_if(|copy| Some(copy.after) < stored);
        version
    }

    /// Call when the stored snapshot has the current state. A copy may have another, which the room has had in between.
    fn drop_copies(&mut self) {
        self.stored_inputs = self.inputs;
        self.copy = None;
        self.held_copy = None;
    }

    /// Returns whether `error` reports a newer stored snapshot, perhaps from an earlier owner. If so, advances the
    /// version counter so that the next snapshot is newer still.
    fn skip_outdated(&mut self, error: &AdapterError) -> bool {
        let AdapterError::Rejected(Rejection::SnapshotOutdated { kept, .. }) = error else { return false };
        self.version = self.version.max(*kept);
        true
    }

    fn discard(&mut self, error: RoomError, with_last_hook: bool) -> Step {
        self.held.clear();
        self.held_copy = None;
        Step::Discard { error, with_last_hook }
    }
}
