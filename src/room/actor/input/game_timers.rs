//! Fires the timers that the game has set.

use std::time::Duration;

use tokio::time::Instant;

use super::timers::Timers;
use crate::room::{
    RoomContext,
    actor::{Hook, RoomActor},
    saved_timers::Now,
};

/// Maximum interval between reads of the wall clock, which may be adjusted.
const CLOCK_CHECK_MAX: Duration = Duration::from_mins(1);
/// A timer that is later than this shows that the process has stood still.
const PAUSE_MIN: Duration = Duration::from_secs(1);

impl Timers {
    /// Schedules the game's timers. Overdue timers fire before any input is handled, so that a player cannot make a
    /// move after the turn has timed out.
    pub(crate) fn start_game_timers(&mut self, context: &mut RoomContext) {
        self.overdue = context.timers.count_due(Now::of(context.clock()));
        self.plan_game_timer(context);
    }

    pub(crate) fn plan_game_timer(&mut self, context: &mut RoomContext) {
        let wait_max = context.timer_renewal_period().unwrap_or(CLOCK_CHECK_MAX);
        self.game = context.next_timer_in().map(|wait| Instant::now() + wait.min(wait_max));
    }

    pub(crate) fn note_late_game_timer(&mut self) {
        self.pause = self.game.map(|due| due.elapsed()).filter(|late| *late > PAUSE_MIN).unwrap_or_default();
    }

    /// Extends the game's timers by the time in which the room has paused, and returns whether that has changed them.
    /// `total_ms` is all the time that this server has had no lease.
    pub(crate) fn extend_game_timers(&mut self, context: &mut RoomContext, total_ms: u64) -> bool {
        let for_lease_ms = total_ms - std::mem::replace(&mut self.paused_ms, total_ms);
        // One outage may have caused both.
        let pause_ms = for_lease_ms.max(crate::clock::millis(std::mem::take(&mut self.pause)));
        let is_extended = pause_ms > 0 && context.timer_renewal_period().is_some();
        if is_extended {
            context.timers.paused(pause_ms, Now::of(context.clock()));
        }
        is_extended
    }
}

impl RoomActor {
    pub(crate) async fn fire_game_timer(&mut self) {
        self.timers.overdue = self.timers.overdue.saturating_sub(1);
        if let Some((name, data)) = self.game.context.take_due_timer() {
            self.copies.plan(&mut self.timers);
            self.call_hook(Hook::Timer(&name, data)).await;
        } else if self.game.context.timer_renewal_period().is_some() {
            self.copies.plan(&mut self.timers);
        }
        self.timers.plan_game_timer(&mut self.game.context);
    }
}
