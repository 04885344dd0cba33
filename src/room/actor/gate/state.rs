//! Sends state patches to players. A patch is sent before the messages of the hook that caused it.

use tokio::time::Instant;

use super::{Activity, Gate, event_order::Step, patch_schedule::PatchSchedule};
use crate::room::{Problem, actor::RoomActor};

impl Gate {
    /// Even an empty patch starts the pause between patches, for which the next input would have to wait.
    pub(crate) fn may_need_patch(&self, activity: Activity, hooks_begun: u64) -> bool {
        activity != (Activity::Housekeeping { hooks_before: hooks_begun })
            || self.needs_full_state
            || self.outbox.is_awaiting_state()
            || self.outbox.has_events()
    }

    pub(crate) fn release_events(&mut self) {
        self.event_order.released();
        self.outbox.set_awaiting_state(false);
    }
}

impl RoomActor {
    /// Sends a patch if one is due. The gate holds patches like any other message. Returns whether the patch was due by
    /// the schedule, so that a pause follows it.
    pub(super) async fn show_state(&mut self) -> bool {
        if matches!(self.gate.schedule, PatchSchedule::Never) {
            return false;
        }
        self.timers.patch = None;
        if self.game.context.has_answered_player() {
            self.gate.event_order.answered();
        }
        if self.game.context.saves.is_holding() && !self.game.context.saves.is_fresh() {
            // Send no patch while a save is pending. This function runs again when the save completes.
            self.gate.outbox.set_awaiting_state(true);
            return false;
        }
        let Some(_permit) = self.wait_for_permit_and_lease("view").await else { return false };
        let now = Instant::now();
        if !self.gate.has_had_player && self.core().player_count() > 0 {
            // A room shows its state when it starts, just before the player who has created or woken it enters.
            self.gate.has_had_player = true;
            self.gate.schedule.end_pause(now);
        }
        if let Some(until) = self.gate.schedule.inputs_until(now)
            && self.has_waiting_inputs()
            && !self.is_urgent()
        {
            self.timers.patch = Some(until);
            self.gate.outbox.set_awaiting_state(true);
            return false;
        }
        let is_due = self.gate.schedule.is_due(now, &mut self.timers.patch);
        if is_due {
            self.show_now().await;
        } else if !self.gate.outbox.has_events() {
            self.gate.release_events();
        } else if self.is_urgent() {
            self.show_now().await;
        } else {
            self.order_events(now).await;
        }
        is_due
    }

    /// Joins and reconnects count until they are complete: their second half does not come through the mailbox. Nor do
    /// the game's timers.
    fn has_waiting_inputs(&self) -> bool {
        !self.receivers.mailbox.is_empty()
            || self.seats.has_visitors()
            || self.timers.game.is_some_and(|due| due <= Instant::now())
    }

    /// Whether the queued messages cannot wait for the next patch: they belong to a save, the room is leaving this
    /// server, or too many are queued.
    fn is_urgent(&self) -> bool {
        self.game.context.saves.is_fresh()
            || self.gate.needs_full_state
            || self.core().is_moving()
            || self.receivers.mailbox.is_closed()
            || self.gate.outbox.is_full()
    }

    /// Releases the hooks' messages if the players have the current state, and otherwise holds the messages for a
    /// patch.
    async fn order_events(&mut self, now: Instant) {
        loop {
            match self.gate.event_order.next_step(now) {
                Step::Show => return self.show_now().await,
                Step::ShowEarly => {
                    self.show_now().await;
                    let receivers = self.core().player_count() + self.core().spectators().len();
                    return self.gate.event_order.shown_early(now, receivers, now.elapsed());
                }
                Step::WaitUntil(time) => {
                    self.timers.patch = Some(self.timers.patch.map_or(time, |patch| patch.min(time)));
                    return self.gate.outbox.set_awaiting_state(true);
                }
                Step::Compare => {}
            }
            let check = match self.game.check_state() {
                Ok(check) => check,
                Err(panic) => return self.check(Err(panic)).await,
            };
            self.gate.event_order.compared(now, &check, now.elapsed());
            if !check.has_changed {
                return if check.has_new_viewers { self.show_now().await } else { self.gate.release_events() };
            }
        }
    }

    /// Sends a patch now, followed by the messages that were held for it.
    pub(crate) async fn flush_events(&mut self) {
        if self.game.room.is_game() && self.gate.outbox.has_events() {
            self.show_now().await;
            if !self.ending.is_set() && self.env.host.lease.may_act() {
                self.gate.open();
                self.gate.close();
            }
        }
    }

    async fn show_now(&mut self) {
        let Some(_permit) = self.wait_for_permit_and_lease("view").await else { return };
        let anew = std::mem::take(&mut self.gate.needs_full_state);
        let began = Instant::now();
        let shown = self.game.show_state(anew);
        self.gate.schedule.shown(began, Instant::now());
        if let Ok(shown) = &shown {
            self.view.note(&self.game, shown);
        }
        self.gate.release_events();
        self.check_once(Problem::View, shown.and_then(|shown| shown)).await;
    }

    /// Sends the final state, such as the result of the match, when the room ends.
    pub(crate) async fn show_last_state(&mut self) {
        if self.game.has_state && self.game.room.is_game() {
            // Send the full state, because the last patch may have been dropped after a failed save.
            self.gate.needs_full_state = true;
            self.show_now().await;
        }
    }
}
