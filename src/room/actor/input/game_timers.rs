//! Fires the timers that the game has set.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    model::PlayerId,
    room::{
        actor::{Hook, RoomActor},
        saved_timers::Now,
    },
};

/// Maximum interval between reads of the wall clock, which may be adjusted.
const CLOCK_CHECK_MAX: Duration = Duration::from_mins(1);
/// A timer that is later than this shows that the process has stood still.
const PAUSE_MIN: Duration = Duration::from_secs(1);

impl RoomActor {
    /// Schedules the game's timers. Overdue timers fire before any input is handled, so that a player cannot make a
    /// move after the turn has timed out.
    pub(in crate::room::actor) fn start_game_timers(&mut self) {
        self.timers.overdue = self.context.timers.count_due(Now::of(&self.env.host.clock));
        self.plan_game_timer();
    }

    pub(in crate::room::actor) fn plan_game_timer(&mut self) {
        let wait_max = self.context.timer_renewal_period().unwrap_or(CLOCK_CHECK_MAX);
        self.timers.game = self.context.next_timer_in().map(|wait| Instant::now() + wait.min(wait_max));
    }

    pub(in crate::room::actor) fn note_late_game_timer(&mut self) {
        self.timers.pause =
            self.timers.game.map(|due| due.elapsed()).filter(|late| *late > PAUSE_MIN).unwrap_or_default();
    }

    /// Extends the game's timers by the time in which the room has paused.
    pub(in crate::room::actor) fn extend_game_timers(&mut self) {
        let total_ms = self.env.host.lease.paused_ms();
        let for_lease_ms = total_ms - std::mem::replace(&mut self.timers.paused_ms, total_ms);
        // One outage may have caused both.
        let pause_ms = for_lease_ms.max(crate::clock::millis(std::mem::take(&mut self.timers.pause)));
        if pause_ms > 0 && self.context.timer_renewal_period().is_some() {
            self.context.timers.paused(pause_ms, Now::of(&self.env.host.clock));
            self.copy_soon();
        }
    }

    pub(in crate::room::actor) async fn fire_game_timer(&mut self) {
        self.timers.overdue = self.timers.overdue.saturating_sub(1);
        if let Some((name, data)) = self.context.take_due_timer() {
            self.copy_soon();
            self.call_hook(Hook::Timer(&name, data)).await;
        } else if self.context.timer_renewal_period().is_some() {
            self.copy_soon();
        }
        self.plan_game_timer();
    }

    pub(in crate::room::actor) async fn fire_silence_timer(&mut self, name: &str, player_id: PlayerId) {
        if self.core().player(&player_id).is_some() {
            self.call_hook(Hook::Timer(name, player_id.as_str().into())).await;
        }
    }
}
