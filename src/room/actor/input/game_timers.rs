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

impl RoomActor {
    /// Schedules the game's timers. Overdue timers fire before any input is handled, so that a player cannot make a
    /// move after the turn has timed out.
    pub(in crate::room::actor) fn start_game_timers(&mut self) {
        self.timers.overdue = self.context.timers.count_due(Now::of(&self.shared.clock));
        self.plan_game_timer();
    }

    pub(in crate::room::actor) fn plan_game_timer(&mut self) {
        self.timers.game = self.context.next_timer_in().map(|wait| Instant::now() + wait.min(CLOCK_CHECK_MAX));
    }

    pub(in crate::room::actor) async fn fire_game_timer(&mut self) {
        self.timers.overdue = self.timers.overdue.saturating_sub(1);
        if let Some((name, data)) = self.context.take_due_timer() {
            self.copy_soon();
            self.call_hook(Hook::Timer(&name, data)).await;
        }
        self.plan_game_timer();
    }

    pub(in crate::room::actor) async fn fire_silence_timer(&mut self, name: &str, player_id: PlayerId) {
        if self.core().player(&player_id).is_some() {
            self.call_hook(Hook::Timer(name, player_id.as_str().into())).await;
        }
    }
}
