//! Executes the steps from [`Saves`](crate::room::saves::Saves): when snapshots are taken, and what waits for them.

use std::collections::VecDeque;

use tokio::{sync::oneshot, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    adapter::{Pauses, Retryable, retry},
    platform::process::thread_cpu_time,
    room::{
        Effect, Ended, Problem, RoomError,
        actor::{Purpose, RoomActor, players::seats::confirm_restored_seats, wait_for_stop},
        saves::Step,
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    pub(crate) async fn perform(&mut self, steps: Vec<Step>) {
        // Kept for the later steps, since the report of a panic in `save` needs it too.
        let mut permit;
        let mut steps = VecDeque::from(steps);
        while let Some(step) = steps.pop_front() {
            match step {
                Step::Take(reason) => {
                    permit = self.wait_for_permit_and_lease("save").await;
                    if permit.is_none() {
                        return;
                    }
                    let began = (Instant::now(), thread_cpu_time());
                    let snapshot = self.game.take_snapshot(Purpose::Plain, &mut self.timers);
                    self.copies.snapshot_taken(began.0.elapsed().min(thread_cpu_time().saturating_sub(began.1)));
                    let next = self.game.context.saves.taken(reason, snapshot, Instant::now());
                    if next.iter().all(|step| matches!(step, Step::Release | Step::Report(Ok(())))) {
                        // The state needs no write.
                        self.core().save_health.lock().saved(self.game.context.saves.version());
                    }
                    if matches!(next[..], [Step::Report(Ok(()))]) {
                        // The registry already has this state. Drop the standby's copy, so that an idle room uses no
                        // memory there.
                        self.copies.withdraw();
                    }
                    steps.extend(next);
                }
                Step::Write(reason, unsaved) => {
                    self.seats.free_kicked(self.gate.all_kicks());
                    self.work.push(self.game.write(reason, unsaved));
                }
                Step::Hold => self.gate.hold(),
                Step::Release => self.release_batch(),
                Step::Discard { error, with_last_hook } => {
                    if error.is_fatal() {
                        self.gate.drop_kicks();
                    }
                    self.discard_batches(with_last_hook);
                    if error.is_fatal() {
                        self.check(Err(error)).await;
                    } else {
                        // Report after these steps, since `on_error` may request a save too.
                        self.core().ask(Effect::Report(Problem::Snapshot, error));
                    }
                }
                Step::Postpone => self.timers.save_soon(),
                Step::Report(outcome) => self.check_once(Problem::Snapshot, outcome).await,
                Step::Warn(error) => {
                    log_limited!(warn, room = %self.core().room_id, %error, "a snapshot was not saved");
                }
                Step::Lost(error) => self.ending.set(Ended::Lost(error.to_string())),
            }
        }
    }

    /// Writes a snapshot and waits until the backend has stored it.
    pub(crate) async fn save_now(&mut self, purpose: Purpose) -> Result<u64, RoomError> {
        let permit = self.wait_for_permit("save").await.ok_or(RoomError::Ended)?;
        let snapshot = self.game.take_snapshot(purpose, &mut self.timers);
        drop(permit);
        if snapshot.is_ok() {
            self.seats.free_kicked(self.gate.all_kicks());
        }
        if let (Purpose::Stop, Ok(snapshot)) = (purpose, &snapshot) {
            self.recovery.note_last_state(snapshot, self.record.is_locked);
        }
        let paced_by = (purpose == Purpose::Stop).then_some(&*self.env);
        let version = self.game.context.save_snapshot(snapshot, paced_by).await?;
        if purpose == Purpose::Stop {
            self.env.host.lost_rooms.forget_last_state(&self.core().room_id);
        }
        // A room that is not live yet would be created again after a crash.
        if self.core().has_started() {
            let calls = self.game.context.with_calls(|calls| calls.unstored());
            self.env.calls.caller.store(&calls).await.map_err(RoomError::Save)?;
        }
        Ok(version)
    }

    /// Replaces a snapshot that the backend has lost. After a failure, the next reconciliation triggers a retry.
    pub(crate) async fn save_again(&mut self) {
        if !self.game.context.saves.is_writing() && self.core().has_started() {
            log_limited!(warn, room = %self.core().room_id, "the backend has lost a room's snapshot: saving it again");
            let steps = self.game.context.saves.snapshot_lost();
            self.perform(steps).await;
        }
    }

    /// Saves the room, and retries temporary errors without a time limit.
    pub(crate) async fn save_for_stop(&mut self) -> Result<u64, RoomError> {
        let mut pauses = Pauses::default();
        loop {
            match self.save_now(Purpose::Stop).await {
                Err(error) if error.is_retryable() => pauses.wait().await,
                outcome => return outcome,
            }
        }
    }

    pub(crate) async fn save_and_pause(&mut self, saved: oneshot::Sender<()>, over: CancellationToken) {
        match over.run_until_cancelled(self.save_for_stop()).await {
            Some(Ok(_) | Err(RoomError::NothingToSave)) => self.core().saved_for_stop.set(),
            Some(Err(error)) => log_limited!(error, room = %self.core().room_id, %error, "a room pauses unsaved"),
            None => {}
        }
        // The room may have arrived from the stopping node a moment ago.
        let env = &*self.env;
        let core = self.handle.core();
        over.run_until_cancelled(retry(|| confirm_restored_seats(env, core))).await;
        drop(saved);
        if let Some(stop) = over.run_until_cancelled(wait_for_stop(&mut self.receivers.stop)).await {
            // Leave the mailbox unhandled, since no further change could be saved.
            self.ending.set(stop.into());
        } else {
            self.env.host.lost_rooms.forget_last_state(&self.core().room_id);
            self.timers.resume_after_pause();
        }
    }
}
