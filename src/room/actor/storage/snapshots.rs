//! Takes a room's snapshots, and writes them.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{paced_write::write_paced, record::in_own_task};
use crate::{
    adapter::{
        AdapterError, AdapterResult, Consistency, DistributedAdapter, RawSnapshot, SnapshotContent, retry, retry_for,
    },
    calls::services::{PendingCall, Risk},
    host::standby::{SnapshotId, copy_as_json, read_copy},
    model::{PlayerSnapshot, RoomSnapshot, SavedLogins},
    registry::Rejection,
    room::{
        Ended, Environment, Player, RoomContext, RoomCore, RoomError, RoomHooks, SavedPlayer,
        actor::{Done, Game, Purpose, StopRequests, Timers, hooks::hook::report_unsavable, wait_for_abandon},
        error::is_loss,
        saves::{Awaited, Reason, Unsaved, health::SaveFailure},
    },
    util::log_limit::log_limited,
};

type RefusedCalls = Vec<Arc<PendingCall>>;

/// Timeout for the last snapshot writes and the last registry update after a hook has panicked.
pub(crate) const LAST_MAX: Duration = Duration::from_secs(5);
/// Space in a snapshot for the count of its unlisted calls, and for the name of the logins' field.
const SPARE_BYTES: usize = 128;

impl Game {
    pub(crate) fn snapshot_of(&self, state: serde_json::Value) -> RoomSnapshot {
        let core = &self.core;
        RoomSnapshot {
            room_id: core.room_id.clone(),
            room_type: core.saved_type.clone(),
            state,
            players: core.players().iter().map(Player::snapshot).collect(),
            was_joined: core.was_joined(),
            version: 0,
            timestamp: core.clock.wall_ms(),
        }
    }

    /// Takes a snapshot. Refuses or leaves out calls of services, as far as `purpose` allows, if only they make it too
    /// large.
    pub(crate) fn take_snapshot(&mut self, purpose: Purpose, timers: &mut Timers) -> Result<RawSnapshot, RoomError> {
        let risk_max = if purpose == Purpose::Handover { Risk::Nothing } else { Risk::Answer };
        let (snapshot, refused) = match self.last_snapshot(purpose)? {
            Some(last) => (last, Some(Vec::new())),
            None => self.fitting_snapshot(risk_max)?,
        };
        if let Some(refused) = refused {
            self.context.with_calls(|calls| calls.accept_all_but(&refused));
            if !refused.is_empty() {
                // Replace this snapshot soon, so that a restore does not report these calls again.
                timers.save_soon();
            }
        }
        Ok(snapshot)
    }

    /// Returns a snapshot with all kept messages and the seats' counts, if the room leaves and has the space for them.
    fn last_snapshot(&self, purpose: Purpose) -> Result<Option<RawSnapshot>, RoomError> {
        if purpose == Purpose::Plain {
            return Ok(None);
        }
        let last = self.context.as_last_save(|| self.next_snapshot())?;
        let logins = serde_json::to_vec(&Player::logins(&self.core.players()))?;
        let limit = self.core.save_health.lock().bytes_max();
        Ok(limit.is_none_or(|limit| last.encoded_bytes() + logins.len() + SPARE_BYTES <= limit).then_some(last))
    }

    /// Returns the snapshot that `take_snapshot` would take, and the calls that it would refuse: `None` if refusing them
    /// would not be enough. Changes nothing.
    fn fitting_snapshot(&self, risk_max: Risk) -> Result<(RawSnapshot, Option<RefusedCalls>), RoomError> {
        let whole = self.next_snapshot()?;
        let limit = self.core.save_health.lock().bytes_max().filter(|limit| whole.encoded_bytes() > *limit);
        let has_requests = || !self.context.with_calls(|calls| calls.is_empty()) || self.context.refusal_bytes() > 0;
        let Some(limit) = limit.filter(|_| has_requests()) else {
            return Ok((whole, Some(Vec::new())));
        };
        // Logins get only the space that is left, and must not give way to calls.
        let logins = serde_json::to_vec(&Player::logins(&self.core.players()))?;
        let excess = whole.encoded_bytes() + logins.len() + SPARE_BYTES - limit;
        // Refusals give way first, so that they never cause further ones.
        let excess = excess.saturating_sub(self.context.refusal_bytes());
        let fewer = self.context.with_calls(|calls| calls.shortened(excess, risk_max));
        let shorter = self.context.with_fewer_calls(fewer.listed, fewer.unlisted, || self.next_snapshot())?;
        Ok(if shorter.encoded_bytes() > limit { (whole, None) } else { (shorter, Some(fewer.refused)) })
    }

    /// Gives the calls of services their outcome here if the room's next owner could not learn of them all.
    pub(crate) fn end_waits_without_space(&self) {
        let awaits_answers = self.context.with_calls(|calls| calls.0.iter().any(|pending| !pending.wants_no_answer));
        let Some(limit) = self.core.save_health.lock().bytes_max().filter(|_| awaits_answers) else { return };
        let fits =
            |risk_max| self.fitting_snapshot(risk_max).is_ok_and(|(snapshot, _)| snapshot.encoded_bytes() <= limit);
        if !fits(Risk::Write) && fits(Risk::Answer) {
            self.context.with_calls(|calls| calls.stop_waiting());
        }
    }

    /// Calls the room's `save` hook. Returns the snapshot even if no backend would accept it. The version is set
    /// because it counts towards the size.
    pub(crate) fn next_snapshot(&self) -> Result<RawSnapshot, RoomError> {
        let state = self.call_save(|| self.room.save_text(&self.context))?;
        Ok(RawSnapshot { version: self.context.saves.version() + 1, ..snapshot(&self.core, state)? })
    }

    fn call_save<T>(&self, save: impl FnOnce() -> Result<T, RoomError>) -> Result<T, RoomError> {
        let core = &self.core;
        self.guarded("save", save)
            .and_then(|state| state.inspect_err(|error| report_unsavable(core, error)))
            .inspect_err(|_| {
                core.save_health.lock().failed(&core.room_id, self.context.saves.version(), SaveFailure::State);
            })
    }

    pub(crate) fn write(&self, reason: Reason, unsaved: Box<Unsaved>) -> BoxFuture<'static, Done> {
        let env = Arc::clone(&self.env);
        let core = Arc::clone(&self.core);
        let logins = Player::logins(&core.players());
        core.stats.lock().state_bytes = Some(unsaved.snapshot.content.bytes());
        let calls = self.context.with_calls(|calls| calls.unstored());
        let has_kicks = !core.pending_endings.is_empty();
        let task = async move {
            if has_kicks {
                // The seats must be free before the snapshot is stored.
                env.host.seat_releases.flush().await;
            }
            // Players wait for a requested save, so it does not queue behind other rooms' periodic saves.
            let permit = match reason {
                Reason::Periodic => env.host.registry_permits.snapshot(unsaved.snapshot.content.bytes()).await,
                Reason::Requested => None,
            };
            let limit = if reason == Reason::Requested { Duration::MAX } else { Duration::ZERO };
            let written = retry_for(limit, || write_new(&*env.host.adapter, &core, &unsaved, &logins));
            env.host.with_permit(permit, &core.room_id, pin!(written)).await?;
            // After a lasting error, each call is stored once the gate has released it.
            let _ = retry(|| env.calls.caller.store(&calls)).await;
            Ok(unsaved)
        };
        Box::pin(async move { Done::Written(reason, in_own_task(task).await) })
    }

    /// Stores the last snapshot again after a rollback. The new write invalidates all standby copies of the discarded
    /// state. A delete request to the standby would not be enough, because the request may be lost. Returns
    /// the new snapshot's id, if one was stored.
    pub(crate) async fn void_copies(&mut self, stop: &mut StopRequests) -> Result<Option<SnapshotId>, Ended> {
        let Some((version, content)) = self.context.saves.stored_again() else { return Ok(None) };
        let snapshot = snapshot_with(&self.core, content, version);
        let adapter = &*self.env.host.adapter;
        let core = &self.core;
        let logins = Player::logins(&core.players());
        tokio::select! {
            written = retry(|| write(adapter, core, &snapshot, &logins)) => {
                Ok(written.ok().map(|()| SnapshotId::of(&snapshot)))
            }
            stop = wait_for_abandon(stop) => Err(stop.into()),
        }
    }

    /// Makes a copy the room's snapshot after a panic, where no restart could take it from memory. Returns whether it is
    /// stored.
    pub(crate) async fn store_copy(&mut self, copy: Option<&Bytes>) -> bool {
        let Some((content, logins)) = copy.and_then(|copy| self.checked_copy(copy)) else { return false };
        let version = self.context.saves.next_version();
        let snapshot = snapshot_with(&self.core, content, version);
        let (adapter, core) = (&*self.env.host.adapter, &self.core);
        retry_for(LAST_MAX, || write(adapter, core, &snapshot, &logins)).await.is_ok()
    }

    /// Unlike a snapshot, a copy is written without a check that the game can read it again.
    fn checked_copy(&self, copy: &Bytes) -> Option<(SnapshotContent, SavedLogins)> {
        let (content, logins) = read_copy(&copy_as_json(copy)).ok()?;
        let mut state = serde_json::from_str(&content.state).ok()?;
        let check = || self.room.prepare_import(&mut state, false);
        self.guarded("save", check).ok()?.ok()?;
        // A snapshot has the logins beside its players.
        let players: Vec<PlayerSnapshot> = serde_json::from_str(&content.players).ok()?;
        Some((SnapshotContent { players: serde_json::to_string(&players).ok()?.into(), ..content }, logins))
    }

    /// Prepares to leave a room that does not fit into the memory to other servers. Returns `false` if that would lose
    /// its copy, which the standby has deleted.
    pub(crate) async fn prepare_to_leave(&mut self, state: &str, is_copy: bool) -> bool {
        let is_stored = !is_copy || self.context.save_state(Some(state.to_owned())).await.is_ok();
        if is_stored {
            log_limited!(warn, room = %self.core.room_id, "this server's memory is full, so a room waits for another one");
        }
        is_stored
    }

    /// Makes the copy the room's snapshot, for the next owner. The standby has deleted it, and this release can read
    /// neither of the two.
    pub(crate) async fn store_unreadable_copy(&mut self, state: &str) {
        if let Err(error) = self.context.save_state(Some(state.to_owned())).await {
            log_limited!(warn, room = %self.core.room_id, %error, "a copy that this release cannot read was not saved");
        }
    }
}

impl RoomContext {
    /// Saves the room's current state (`ctx.save_now(self).await`). Returns the snapshot's version once
    /// the backend has stored it: on the raft backend, on a majority's disks. An unchanged state is
    /// not written again. Tell a player that its purchase or score counts only after this succeeds:
    /// after an error the state may be saved or not. If another server has taken over the room, the
    /// state is not saved, and the room ends here once the hook has returned.
    ///
    /// # Errors
    /// [`RoomError::NothingToSave`], [`RoomError::Save`].
    pub fn save_now<R: RoomHooks>(&mut self, room: &R) -> impl Future<Output = Result<u64, RoomError>> + Send {
        // The state is taken before the first await, so that a room need not be `Sync`.
        let state = room.save().map(|state| serde_json::to_string(&state)).transpose();
        async move { self.save_state(state?).await }
    }

    /// Saves the JSON text `state` and waits for the result. Defined on the context so that hooks can call it.
    pub(in crate::room) async fn save_state(&mut self, state: Option<String>) -> Result<u64, RoomError> {
        let snapshot = snapshot(&self.core, state);
        self.save_snapshot(snapshot, None).await
    }

    pub(super) async fn save_snapshot(
        &mut self,
        snapshot: Result<RawSnapshot, RoomError>,
        paced_by: Option<&Environment>,
    ) -> Result<u64, RoomError> {
        let Self { core, adapter, saves, .. } = self;
        let save = async {
            let logins = Player::logins(&core.players());
            let mut next = saves.save_now(snapshot?)?;
            loop {
                next = match next {
                    Awaited::Verify(unsaved) => {
                        let recorded = recorded_version(&**adapter, core, saves.stored_version()).await;
                        saves.verified(unsaved, recorded.map_err(RoomError::Save)?)
                    }
                    Awaited::Write(unsaved) => {
                        let write = write_new(&**adapter, core, &unsaved, &logins);
                        let answer = match paced_by {
                            Some(server) => Box::pin(write_paced(server, core, &unsaved.snapshot, write)).await,
                            None => write.await,
                        };
                        saves.written_now(unsaved, answer)?
                    }
                    Awaited::Stored(version) => return Ok(version),
                };
            }
        };
        let outcome = save.await;
        if matches!(outcome, Ok(_) | Err(RoomError::NothingToSave)) {
            core.save_health.lock().saved(saves.version());
        }
        if let Err(RoomError::Save(error)) = &outcome
            && is_loss(error)
        {
            self.loss = Some(error.to_string());
        }
        outcome
    }
}

/// Returns the snapshot version in the room's record. A local read may lag, so it counts only if it shows `expected`.
async fn recorded_version(
    adapter: &dyn DistributedAdapter,
    core: &RoomCore,
    expected: Option<u64>,
) -> AdapterResult<Option<u64>> {
    let local = adapter.room(&core.room_id, Consistency::Local).await?.and_then(|record| record.snapshot_version);
    if local == expected {
        return Ok(local);
    }
    Ok(adapter.room(&core.room_id, Consistency::Linearizable).await?.and_then(|record| record.snapshot_version))
}

/// Builds a snapshot of the room. The version is assigned later.
fn snapshot(core: &RoomCore, state: Option<String>) -> Result<RawSnapshot, RoomError> {
    let state = state.ok_or(RoomError::NothingToSave)?.into();
    let has_counts = core.takes_last_save.load(Ordering::Relaxed);
    let players: Vec<_> = core.players().iter().map(|player| SavedPlayer::of(player, has_counts)).collect();
    let players = serde_json::to_string(&players)?.into();
    Ok(snapshot_with(core, SnapshotContent { state, players, was_joined: core.was_joined() }, 0))
}

fn snapshot_with(core: &RoomCore, content: SnapshotContent, version: u64) -> RawSnapshot {
    let room_id = core.room_id.clone();
    let room_type = core.saved_type.clone();
    RawSnapshot {
        room_id,
        room_type,
        content,
        version,
        timestamp: core.clock.wall_ms(),
        stays: !core.config.auto_dispose,
    }
}

/// Writes a new state, and records the outcome for operators.
async fn write_new(
    adapter: &dyn DistributedAdapter,
    core: &RoomCore,
    unsaved: &Unsaved,
    logins: &SavedLogins,
) -> AdapterResult<()> {
    let written = write(adapter, core, &unsaved.snapshot, logins).await;
    let mut health = core.save_health.lock();
    match written.as_ref().map_err(SaveFailure::of) {
        Ok(()) => {
            health.saved(unsaved.snapshot.version);
            let content = &unsaved.snapshot.content;
            health.check_size(&core.room_id, content.bytes() - content.uncounted_bytes());
        }
        Err(Some(failure)) => health.failed(&core.room_id, unsaved.snapshot.version, failure),
        Err(None) => {}
    }
    written
}

async fn write(
    adapter: &dyn DistributedAdapter,
    core: &RoomCore,
    snapshot: &RawSnapshot,
    logins: &SavedLogins,
) -> AdapterResult<()> {
    let began = Instant::now();
    let saved = adapter.save_raw(core.epoch(), snapshot, logins).await;
    metrics::histogram!("roomraft_room_save_seconds").record(began.elapsed());
    if let Err(error @ (AdapterError::TooLarge { .. } | AdapterError::Rejected(Rejection::Invalid(_)))) = &saved {
        report_unsavable(core, error);
    } else if let Err(error @ AdapterError::Rejected(Rejection::StoreFull)) = &saved {
        log_limited!(error, room = %core.room_id, %error, "a room cannot be saved: a crash may lose its progress");
    }
    saved.inspect(|()| core.set_saved(snapshot.version))
}
