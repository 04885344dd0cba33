//! When players are shown what has changed in their room's state.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    RoomActor,
    event_order::{EventOrder, Step},
    guard::{HookOf, guard_call},
};
use crate::room::{Problem, RoomConfig};

/// What decides when the next patch is sent.
#[derive(Debug)]
pub(super) struct Patches {
    pub(super) schedule: PatchSchedule,
    event_order: EventOrder,
    /// Whether players may have missed changes of the state that they were to be shown.
    pub(super) needs_full_state: bool,
}

impl Patches {
    pub(super) fn new(shows_state: bool, config: &RoomConfig) -> Self {
        let schedule = PatchSchedule::new(shows_state, config);
        Self { schedule, event_order: EventOrder::default(), needs_full_state: false }
    }
}

/// When the state is shown next.
#[derive(Debug)]
pub(super) enum PatchSchedule {
    /// The room shows none.
    Never,
    /// After every so many ticks, since that is when things move.
    AfterTicks { every: u32, passed: u32 },
    /// After a change, but not before this time.
    From { every: Duration, next: Instant },
}

impl PatchSchedule {
    pub(super) fn new(shows_state: bool, config: &RoomConfig) -> Self {
        let rate = config.patch_rate.max(1);
        if !shows_state {
            Self::Never
        } else if config.tick_rate >= rate {
            Self::AfterTicks { every: config.tick_rate.div_ceil(rate), passed: 0 }
        } else {
            Self::From { every: Duration::from_secs(1) / rate, next: Instant::now() }
        }
    }

    pub(super) fn ticked(&mut self) {
        if let Self::AfterTicks { passed, .. } = self {
            *passed += 1;
        }
    }

    /// Whether it is time; if it will be at a certain time, that is put into `timer`.
    fn is_due(&mut self, now: Instant, timer: &mut Option<Instant>) -> bool {
        match self {
            Self::Never => false,
            Self::AfterTicks { every, passed } => {
                let is_due = passed >= every;
                if is_due {
                    *passed = 0;
                }
                is_due
            }
            Self::From { every, next } => {
                let is_due = *next <= now;
                *timer = (!is_due).then_some(*next);
                if is_due {
                    *next = now + *every;
                }
                is_due
            }
        }
    }
}

impl RoomActor {
    /// Shows players what the last hooks have changed, if it is time. The messages are held back like those of a hook.
    pub(super) async fn show_state(&mut self) {
        if matches!(self.patches.schedule, PatchSchedule::Never) {
            return;
        }
        self.timers.patch = None;
        if self.context.saves.is_holding() && !self.context.saves.is_fresh() {
            // The answer of the save leads here again.
            return self.core().outbox.set_awaiting_state(true);
        }
        let now = Instant::now();
        if self.patches.schedule.is_due(now, &mut self.timers.patch) {
            self.show_now().await;
        } else if !self.core().outbox.has_events() {
            self.release_events();
        } else if self.is_urgent() {
            self.show_now().await;
        } else {
            self.order_events(now).await;
        }
    }

    /// Whether the events cannot wait for the next patch: they belong to a save, the room is leaving, or there are too many.
    fn is_urgent(&self) -> bool {
        self.context.saves.is_fresh()
            || self.patches.needs_full_state
            || self.core().is_moving()
            || self.receivers.mailbox.is_closed()
            || self.core().outbox.is_full()
    }

    /// Releases the events if the players have the current state, and otherwise has them wait.
    async fn order_events(&mut self, now: Instant) {
        loop {
            match self.patches.event_order.next_step(now) {
                Step::Show => return self.show_now().await,
                Step::WaitUntil(time) => {
                    self.timers.patch = Some(self.timers.patch.map_or(time, |patch| patch.min(time)));
                    return self.core().outbox.set_awaiting_state(true);
                }
                Step::Compare => {}
            }
            let check =
                match guard_call(HookOf(self.handle.room_type(), "view"), || self.room.check_state(&self.context)) {
                    Ok(check) => check,
                    Err(panic) => return self.check(Err(panic)).await,
                };
            self.patches.event_order.compared(now, &check, now.elapsed());
            if !check.has_changed {
                return if check.has_new_viewers { self.show_now().await } else { self.release_events() };
            }
        }
    }

    /// Sends the events that wait for a patch now, behind that patch.
    pub(super) async fn flush_events(&mut self) {
        if self.room.shows_state() && self.core().outbox.has_events() {
            self.show_now().await;
            if self.ending.is_none() && self.services.lease.may_act() {
                self.core().outbox.uncork();
                self.core().outbox.cork();
            }
        }
    }

    pub(super) fn release_events(&mut self) {
        self.patches.event_order.released();
        self.core().outbox.set_awaiting_state(false);
    }

    async fn show_now(&mut self) {
        let anew = std::mem::take(&mut self.patches.needs_full_state);
        let shown =
            guard_call(HookOf(self.handle.room_type(), "view"), || self.room.show_state(&mut self.context, anew));
        self.release_events();
        self.check_once(Problem::View, shown.and_then(|shown| shown)).await;
    }

    /// Shows players how it has ended, such as who has won, when the room is over.
    pub(super) async fn show_last_state(&mut self) {
        if self.room.shows_state() {
            // What was shown last may have been dropped with what could not be saved.
            self.patches.needs_full_state = true;
            self.show_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_room_with_ticks_shows_its_state_after_them_and_any_other_at_its_rate() {
        let now = Instant::now();
        let mut timer = None;
        let mut ticking = PatchSchedule::new(true, &RoomConfig::new().tick_rate(50));
        let shown = (0..9).filter(|_| {
            ticking.ticked();
            ticking.is_due(now, &mut timer)
        });
        assert_eq!((shown.count(), timer), (3, None), "each third tick: 17 times a second, not more than 20");

        let mut calm = PatchSchedule::new(true, &RoomConfig::new());
        let later = Instant::now();
        assert!(calm.is_due(later, &mut timer), "at once after a quiet time");
        assert!(!calm.is_due(later, &mut timer));
        let next = timer.expect("it will be shown");
        assert_eq!(next - later, Duration::from_millis(50));
        assert!(calm.is_due(next, &mut timer) && timer.is_none());
        assert!(!PatchSchedule::new(false, &RoomConfig::new()).is_due(later, &mut timer));
    }
}
