//! Starts a room: creates it, or restores it from its snapshot.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::OptionFuture;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{
    lease::{wait_for, wait_for_stop},
    start::{Cause, Restore, Start},
};
use crate::{
    adapter::{RawSnapshot, retry_for},
    health::{HealthProblem, ProblemKind},
    host::{
        memory::Stage,
        migration::{Fallback, OtherReleases},
        restore_queue::{RestorePermit, bytes_for},
        standby::copy_as_json,
    },
    model::{RoomFailure, RoomId, RoomState, RoomUpdate, SavedLogins},
    room::{
        Ended, Environment, RoomError,
        actor::{Hook, Purpose, RoomActor, Stop, hooks::hook::BEGIN_LIMIT, is_loss},
    },
    util::{crash_point::crash_point, key_order::KeyOrder, task::spawn},
};

/// A start that takes longer is a health problem.
const SLOW_START: Duration = Duration::from_secs(10);

impl RoomActor {
    /// Starts the room. A slow start is a health problem, because players wait for it.
    pub(crate) async fn begin(&mut self, start: Start) -> Result<(), Ended> {
        let health = self.env.host.health.clone();
        let core = self.handle.core_arc().clone();
        let problem = || {
            let (kind, message) = if core.awaits_release.load(Ordering::Relaxed) {
                (ProblemKind::WaitingRoom, "a room waits for a server of the newer release that saved it: start one")
            } else {
                (
                    ProblemKind::SlowStart,
                    "a room has not started after 10 s: check what its on_create or on_restore waits for",
                )
            };
            HealthProblem { kind, room_id: Some(core.room_id.clone()), message: message.to_owned() }
        };
        health.report_if_slow(SLOW_START, problem, pin!(self.become_live(start))).await
    }

    /// Creates or restores the room, then marks it as live in the registry.
    async fn become_live(&mut self, start: Start) -> Result<(), Ended> {
        self.wait_for_lease().await?;
        self.gate.close();
        let (cause, has_failed) = match &start {
            Start::Create { .. } => (None, false),
            Start::Restore(start) => (Some(start.cause), start.failure.as_ref().is_some_and(RoomFailure::has_reason)),
        };
        let mut stop = self.receivers.stop.clone();
        // A disposal waits for the restore, because the last hooks need the saved state.
        let is_new = cause.is_none();
        // So does a stop after a panic, which would otherwise park the room without its copy.
        let has_copy = self.env.restarts.is_admitted(&self.core().room_epoch());
        let interrupts = move |stop: &Stop| match stop {
            Stop::Dispose(_) => is_new,
            Stop::Park => !has_copy,
            Stop::Abandon(_) => true,
        };
        let made = tokio::select! {
            made = self.create_or_restore(start) => made,
            // A room that has not started yet has nothing to save.
            stop = wait_for(&mut stop, interrupts) => Err(stop.into()),
        };
        made.map_err(|ended| self.end_without_state(ended))?;
        self.game.has_state = true;
        self.in_memory = Some(self.env.host.memory.count(Stage::Running));
        let applied = self.apply_effects().await;
        if is_new && let Err(Ended::Disposed(reason)) = &applied {
            self.core().ended_in_create.get_or_init(|| reason.clone());
        }
        applied?;
        // Take only the pending record update from the gate. Other output is held until the room is live.
        let mut update = self.gate.take_update();
        self.record.is_locked = update.is_locked.unwrap_or(self.record.is_locked);
        update.state = Some(RoomState::Live);
        if self.transfer.former_owner.is_some() {
            crash_point("migration::restored").await;
        }
        if cause == Some(Cause::Woken) {
            self.game.context.expire_requests_after_sleep();
            // Update the record in the background: a player may be waiting, and no former owner needs the confirmation.
            self.record.change(update);
        } else {
            if self.transfer.is_restoring {
                self.env.host.restore_queue.wait_for_batch(self.handle.core().until_awaited()).await;
            }
            tokio::try_join!(self.mark_live(update), self.save_first())?;
            self.first_use.expect(&self.seats.empty, self.gate.starts_work());
        }
        if self.transfer.is_restoring {
            self.seats.start_grace(has_failed);
            if let Some(pace) = self.copies.pace() {
                pace.restored(self.game.context.hooks_begun);
            }
            self.seats.empty.linger(Instant::now());
        }
        if self.transfer.former_owner.take().is_some() {
            *self.core().usage.moved_at.lock() = Some(Instant::now());
        }
        self.transfer.is_restoring = false;
        self.core().begun.cancel();
        self.copies.begin_trial(&self.game.context, &mut self.timers);
        if self.game.context.is_after_panic {
            let undone = self.env.restarts.restarted(&self.core().room_id);
            for (player_id, message) in undone.messages {
                let Some(player) = self.core().player(&player_id) else { continue };
                if undone.after_version == self.game.context.saves.stored_version() {
                    self.gate.inputs.add_undone(player, message);
                } else {
                    message.give_up(&player);
                }
            }
        }
        self.env.tally.started();
        if self.core().player_count() == 0 {
            self.seats.empty.schedule_vacancy_check(Instant::now(), &self.env.host.lease);
        }
        Ok(())
    }

    /// Carries out a disposal that has waited for the restore in vain, unless an older state or the former owner may
    /// still run the last hooks.
    fn end_without_state(&self, ended: Ended) -> Ended {
        let is_last_try =
            self.transfer.is_restoring && self.transfer.former_owner.is_none() && !self.copies.is_on_trial();
        match (ended, self.receivers.stop.borrow().clone()) {
            (Ended::Failed(cause), Some(Stop::Dispose(reason))) if is_last_try => {
                tracing::warn!(room = %self.core().room_id, cause, "a room ends without its last hooks: its restore failed");
                Ended::Disposed(reason)
            }
            (ended, _) => ended,
        }
    }

    async fn create_or_restore(&mut self, start: Start) -> Result<(), Ended> {
        match start {
            Start::Create { options, order, keeps_empty } => {
                self.seats.keep_while_empty(keeps_empty);
                self.game.context.key_order = order;
                let created = self.run_first_hook(Hook::Create(options)).await;
                self.game.context.key_order = KeyOrder::Unknown;
                created
            }
            Start::Restore(start) => self.restore_from_snapshot(*start).await,
        }
    }

    async fn restore_from_snapshot(&mut self, start: Restore) -> Result<(), Ended> {
        let Restore { cause, snapshot, former_owner, failure, keeps_empty } = start;
        let offered = former_owner.as_ref().map_or(0, |owner| owner.version);
        self.transfer.former_owner = former_owner;
        self.transfer.is_restoring = true;
        let (snapshot, logins) = match snapshot {
            Some(snapshot) => snapshot,
            None => load(&self.env, self.handle.id()).await?,
        };
        let found = snapshot.version;
        if found < offered {
            return Err(Ended::Failed(format!("its snapshot has version {found}, but {offered} was offered")));
        }
        self.game.context.saves.restored(&snapshot);
        self.recovery.note_origin(&snapshot);
        if self.env.host.standby.get().is_some() && cause != Cause::Woken {
            // Assume that a copy exists: a standby that was not queried, or did not respond, may still hold one.
            self.game.context.saves.copied();
        }
        let copy = self.find_copy(&snapshot, cause.may_use_copy()).await;
        let _permit = self.wait_for_turn(copy.as_ref().map_or(snapshot.content.bytes(), Bytes::len)).await?;
        let admission =
            OptionFuture::from(cause.must_check_memory().then(|| self.env.host.memory.admit_restore())).await;
        let copy = copy.and_then(|copy| self.copies.accept(&copy, &mut self.game.context));
        self.game.context.release.behind_copy = copy.is_some().then(|| Arc::clone(&snapshot.content.state));
        let (content, logins) = copy.unwrap_or((snapshot.content, logins));
        self.seats.expect_players(&content, &logins)?;
        if matches!(admission, Some(None))
            && Box::pin(self.game.prepare_to_leave(&content.state, self.copies.is_on_trial())).await
        {
            self.transfer.is_untried = cause == Cause::TakenOver;
            return Err(Ended::Parked);
        }
        self.view.restored(self.handle.core());
        // A locked room does not wait for a first player, since nobody could join it.
        self.seats.keep_while_empty(keeps_empty && !self.core().was_joined() && !self.core().is_locked());
        if cause.may_have_lost_changes() {
            self.rollback.begin(&mut self.game.context);
        }
        self.game.context.blame.history = self.env.restarts.history(&self.core().room_id);
        let restored = self.restore(&content.state, cause, failure.map(Box::new)).await;
        self.game.context.release.behind_copy = None;
        if self.game.context.release.must_store_copy && matches!(restored, Err(Ended::Failed(_) | Ended::Parked)) {
            Box::pin(self.game.store_unreadable_copy(&content.state)).await;
        }
        restored
    }

    /// Returns the JSON of a state that is newer than the snapshot: the room's own after a panic, or else its standby's.
    async fn find_copy(&mut self, snapshot: &RawSnapshot, may_fetch: bool) -> Option<Bytes> {
        let room = self.core().room_epoch();
        self.game.context.is_after_panic = self.env.restarts.is_admitted(&room);
        if self.game.context.is_after_panic {
            let copy = self.env.restarts.copy(&room.room_id, snapshot.version)?;
            self.transfer.retry = Some((snapshot.version, Instant::now()));
            return Some(copy_as_json(&copy));
        }
        if may_fetch { self.copies.fetch(snapshot).await } else { None }
    }

    async fn wait_for_turn(&mut self, bytes: usize) -> Result<RestorePermit, Ended> {
        self.wait_for_lease().await?;
        let core = self.handle.core();
        if self.transfer.former_owner.is_some() {
            core.awaited.notify_one();
        }
        let load_time = self.script.as_ref().map_or_default(|script| script.of_type.load_time);
        Ok(self.env.host.restore_queue.turn(bytes + bytes_for(load_time), core.until_awaited()).await)
    }

    async fn restore(&mut self, state: &str, cause: Cause, failure: Option<Box<RoomFailure>>) -> Result<(), Ended> {
        let is_moved = cause == Cause::Moved;
        let began = Instant::now().into_std();
        let fallback = Fallback::new(is_moved.then(|| began + self.env.host.give_back_within));
        let is_attempt = failure.is_some();
        // A copy would not follow the room: the standby has deleted it.
        let may_leave = self.script.is_some()
            && !is_moved
            && !self.copies.is_on_trial()
            && !self.env.host.left_to_others.contains(&self.core().room_id, began);
        let _watcher = may_leave.then(|| {
            let room_type = self.core().saved_type.clone();
            let others = OtherReleases { own: self.env.host.game_release, room_type, failure };
            AbortOnDropHandle::new(spawn(Arc::clone(&fallback).watch(Arc::clone(&self.env.host.adapter), others)))
        });
        let restored = Arc::clone(&fallback).scope(self.restore_or_pass_on(state)).await;
        // After a failure that the registry does not count, this server may claim the room again at once.
        if restored.is_err() && is_attempt && fallback.has_other_release() {
            self.env.host.left_to_others.insert(self.core().room_id.clone(), Instant::now().into_std());
        }
        restored
    }

    /// Restores the room here, unless a server of a newer release takes it.
    async fn restore_or_pass_on(&mut self, state: &str) -> Result<(), Ended> {
        self.game.context.release.may_defer = true;
        self.run_first_hook(Hook::Restore(state)).await?;
        let Some(newer) = self.game.context.release.deferred.take() else { return Ok(()) };
        Box::pin(self.pass_on(&newer)).await?;
        self.game.context.release.may_defer = false;
        self.run_first_hook(Hook::Restore(&newer.saved)).await
    }

    async fn run_first_hook(&mut self, hook: Hook<'_>) -> Result<(), Ended> {
        match self.run_hook(hook).await {
            Some(outcome) => self.check_started(outcome).await,
            None => self.ending.take(),
        }
    }

    async fn check_started(&mut self, outcome: Result<(), RoomError>) -> Result<(), Ended> {
        let Err(error) = outcome else { return Ok(()) };
        let reason = error.to_string();
        self.check(Err(error)).await;
        Err(Ended::Failed(reason))
    }

    /// Saves a new room's first snapshot immediately. Without a snapshot, the registry would dispose of the room after
    /// a crash, even if the standby has a copy.
    async fn save_first(&mut self) -> Result<(), Ended> {
        if self.transfer.is_restoring || !self.copies.has_standby() || !self.timers.has_snapshots() {
            return Ok(());
        }
        match self.save_now(Purpose::Plain).await {
            Err(error) if error.is_fatal() => self.check_started(Err(error)).await,
            // After a failure, the periodic save retries within a second and reports the error.
            _ => Ok(()),
        }
    }

    fn mark_live(&self, update: RoomUpdate) -> impl Future<Output = Result<(), Ended>> + use<> {
        let adapter = Arc::clone(&self.env.host.adapter);
        let room = self.core().room_epoch();
        let mut stop = self.receivers.stop.clone();
        async move {
            let declared = tokio::select! {
                declared = retry_for(BEGIN_LIMIT, || adapter.update_room(&room, update.clone())) => declared,
                stop = wait_for_stop(&mut stop) => return Err(stop.into()),
            };
            match declared {
                Ok(()) => Ok(()),
                // An unreachable cluster does not count as a failure of the room.
                Err(error) if is_loss(&error) || error.is_temporary() => Err(Ended::Lost(error.to_string())),
                Err(error) => Err(Ended::Failed(error.to_string())),
            }
        }
    }
}

async fn load(env: &Environment, room_id: &RoomId) -> Result<(RawSnapshot, SavedLogins), Ended> {
    match retry_for(BEGIN_LIMIT, || env.host.adapter.load_raw(room_id)).await {
        Ok(Some(snapshot)) => Ok(snapshot),
        Ok(None) => Err(Ended::Failed("it has no snapshot to restore it from".to_owned())),
        Err(error) if error.is_temporary() => Err(Ended::Lost(error.to_string())),
        Err(error) => Err(Ended::Failed(error.to_string())),
    }
}
