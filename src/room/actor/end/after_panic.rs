//! Recovers a room after a hook has panicked.
//!
//! The state may be inconsistent, so the room restarts from its latest copy. It returns to its snapshot if
//! `faults::panic_history` finds that state spoiled. The task ends, but this server keeps ownership. The next reconnect
//! or reconciliation restarts the room, and players reconnect as after a server crash. After too many panics, the room
//! is parked for a long pause, or until a newer release of the game runs.

use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    calls::services::PendingCalls,
    clock::millis,
    model::RoomUpdate,
    room::{
        Ended,
        actor::{
            Done, RoomActor, Stop,
            input::command::Vacancy,
            park_failed,
            players::seats::MOVE_GRACE,
            storage::{
                record::{is_vacant, merged},
                snapshots::LAST_MAX,
            },
            wait_for_stop,
        },
        faults::{panic_history::Verdict, restarts::Undone},
        saves::Step,
    },
};

impl RoomActor {
    /// Decides how the room's task ends after a hook has panicked. `reason` is the panic message.
    pub(super) async fn after_panic(&mut self, reason: String) -> Ended {
        if !self.core().has_started() {
            return Ended::Failed(reason);
        }
        self.env.tally.state_dropped(self.core(), &reason);
        // Discard the failed hook's output along with its state.
        while self.receivers.effects.try_recv().is_ok() {}
        self.gate.drop_last_hook();
        self.copies.withdraw();
        self.finish_writing().await;
        // A slow write may still store calls of services, so `void_copies` must not replace its snapshot.
        while self.game.context.saves.is_writing() && !self.game.context.with_calls(|calls| calls.is_empty()) {
            if let Err(ended) = self.wait_for_lease().await {
                return ended;
            }
            self.finish_writing().await;
        }
        self.game.context.with_calls(PendingCalls::roll_back);
        self.gate.drop_held();
        self.core().lock(self.record.is_locked);
        let safe_inputs = self.game.context.saves.safe_inputs();
        let mut copy = self.game.context.saves.take_copy();
        let stored = self.game.context.saves.stored_version();
        if self.is_unused().await || (stored.is_none() && !self.game.store_copy(copy.take().as_ref()).await) {
            return Ended::Disposed(reason);
        }
        let voiding = match self.game.void_copies(&mut self.receivers.stop).await {
            Ok(voiding) => voiding,
            Err(ended) => return ended,
        };
        let Some(Verdict { pause, is_spoiled }) = self.game.charge_panic(self.transfer.retry) else {
            // Without a sender, the state itself is the likely cause.
            self.game.store_copy(copy.as_ref().filter(|_| self.game.context.blame.cause().is_some())).await;
            let reason = format!("it has failed too often: {reason}");
            return match park_failed(&self.env, self.core(), reason.clone(), true).await {
                Ended::Parked => Ended::GivenUp(reason),
                ended => ended,
            };
        };
        copy.take_if(|_| is_spoiled);
        let safe_inputs = if is_spoiled { self.game.context.saves.stored_inputs() } else { safe_inputs };
        // If a view or a save has panicked, any of the hooks before it may be the cause.
        let may_repeat = !is_spoiled && self.game.context.blame.has_hook_panicked();
        let after_version = voiding.map(|id| id.version).or(stored);
        let undone = Undone { messages: self.gate.inputs.undo(safe_inputs, may_repeat), after_version };
        self.env.restarts.keep_inputs(&self.core().room_id, &self.core().players(), undone);
        if let Some((content, snapshot_version)) = copy.clone().zip(after_version) {
            self.env.restarts.keep_copy(self.core().room_epoch(), snapshot_version, content);
        }
        if let Some((content, follows)) = copy.clone().zip(voiding) {
            self.copies.send_kept(content, follows);
        }
        let stop = tokio::select! {
            biased;
            stop = wait_for_stop(&mut self.receivers.stop) => Some(stop),
            () = sleep(pause) => None,
        };
        match stop {
            Some(Stop::Park) => {
                self.game.store_copy(copy.as_ref()).await;
                return self.release_ownership().await;
            }
            Some(stop) => return stop.into(),
            None => {}
        }
        // Update the room's registry record to match the saved state. If the write fails, the changes are lost, as in a
        // crash.
        let is_locked = Some(self.core().is_locked());
        let update = merged(RoomUpdate { is_locked, ..RoomUpdate::default() }, std::mem::take(&mut self.record.update));
        let room = self.core().room_epoch();
        let told = self.env.host.adapter.update_room(&room, update);
        let _ = timeout_at(Instant::now() + LAST_MAX, told).await;
        let away_ms = millis(self.core().config.reconnect_grace.max(MOVE_GRACE));
        for player in self.core().players() {
            // Mark the seat as away, so that the seat can expire. Otherwise the seat would stay taken forever if the
            // player is not in the snapshot and never reconnects.
            self.seats.release(player.seat_id(), away_ms);
        }
        self.seats.release_applicants();
        Ended::Panicked(reason)
    }

    /// Whether the room is empty and would soon have been disposed of anyway.
    async fn is_unused(&mut self) -> bool {
        let is_kept =
            !self.seats.empty.ends_when_vacant() || self.seats.empty.waits_until(&self.env.host.lease).is_some();
        if is_kept || self.game.context.has_open_requests() || self.core().player_count() > 0 {
            return false;
        }
        matches!(is_vacant(&self.env, self.handle.core()).await, Ok(Vacancy::Free))
    }

    /// Waits for in-flight snapshots, so that the room restarts from the newest. Output held for a later save is
    /// dropped.
    async fn finish_writing(&mut self) {
        let deadline = Instant::now() + LAST_MAX;
        while self.game.context.saves.is_writing() {
            let Ok(Some(done)) = timeout_at(deadline, self.work.next_internal()).await else { return };
            let Done::Written(reason, answer) = done else { continue };
            let mut steps = self.game.context.saves.written(reason, answer);
            steps.retain(|step| matches!(step, Step::Release) && self.env.host.lease.may_act());
            self.perform(steps).await;
        }
    }
}
