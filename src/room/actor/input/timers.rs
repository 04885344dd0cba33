//! A room's timers: ticks, snapshots, grace periods, and the check whether it is empty.

use std::{pin::Pin, sync::Arc, time::Duration};

use tokio::time::{Instant, Sleep, sleep_until};

use super::ticks::Ticks;
use crate::{
    bounds::SNAPSHOT_INTERVAL,
    host::{SnapshotGroups, TickSlots, snapshot_groups::SnapshotGroup, tick_slots::TickSlot},
    room::{
        RoomContext,
        actor::{Hook, RoomActor, end::empty_room::EmptyRoom},
        saved_timers::Now,
    },
    util::test_mode,
};

/// Maximum interval between reads of the wall clock, which may be adjusted.
const CLOCK_CHECK_MAX: Duration = Duration::from_mins(1);
/// A timer that is later than this shows that the process has stood still.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// After a room is created or a player joins, a snapshot is taken within this time. A crash before the snapshot loses
/// the new room or the new player's data.
const SOON: Duration = Duration::from_secs(1);

/// Ticks and snapshots delayed by this much are recorded as a sign of CPU overload.
const LATE: Duration = Duration::from_millis(10);

/// Tolerated delay of a periodic timer. Within this delay no firing is skipped, even if the period is shorter.
const JITTER: Duration = Duration::from_millis(5);

/// The timer that has fired.
#[derive(Clone, Copy)]
pub(crate) enum Timer {
    Tick,
    /// A snapshot may be due.
    Snapshot,
    /// A snapshot is due in place of a copy.
    EarlySnapshot,
    /// A copy for the standby is due.
    Copy,
    /// A player's grace period is over.
    Grace,
    /// All players have been away for a while.
    Deserted,
    /// The room may be empty.
    Vacancy,
    /// A state patch may be due.
    Patch,
    /// The flush interval has ended.
    Flush,
    /// Sends have waited long enough for a copy.
    Acknowledge,
    /// A timer of the game may be due.
    Game,
    /// The room may fall asleep.
    Sleep,
    /// The room may have waited long enough for its first use.
    Unused,
}

/// A room's timer deadlines. `None` means that the timer is off.
pub(crate) struct Timers {
    /// Sleeps until the earliest deadline. Stays registered while the room handles other items.
    sleep: Option<Pin<Box<Sleep>>>,
    tick: Option<Instant>,
    slot: Option<Box<TickSlot>>,
    /// How much earlier the second tick is due, to reach the slot.
    tick_advance: Duration,
    pub(crate) ticks: Ticks,
    snapshot: Option<Instant>,
    pub(crate) early_snapshot: Option<Instant>,
    /// No early snapshot comes before this.
    snapshot_kept_until: Option<Instant>,
    snapshot_group: Option<SnapshotGroup>,
    /// Whether the next snapshot comes earlier than usual.
    saves_soon: bool,
    pub(crate) copy: Option<Instant>,
    pub(crate) grace: Option<Instant>,
    pub(crate) deserted: Option<Instant>,
    pub(crate) unused: Option<Instant>,
    /// When to send the next state patch.
    pub(crate) patch: Option<Instant>,
    /// When to flush buffered messages.
    pub(crate) flush: Option<Instant>,
    pub(crate) acknowledge: Option<Instant>,
    /// When to check the game's timers.
    pub(crate) game: Option<Instant>,
    /// The server's time without a lease, as far as the game's timers include it.
    pub(crate) paused_ms: u64,
    /// How long the room has just waited for a save, or its process has stood still.
    pub(crate) pause: Duration,
    /// Number of game timers that were overdue at the room's start and have not fired yet.
    pub(crate) overdue: usize,
    tick_period: Option<Duration>,
    snapshot_period: Option<Duration>,
}

impl Timers {
    pub(crate) fn new(tick_rate: u32, snapshot_interval: Duration) -> Self {
        let tick_period = Duration::from_secs(1).checked_div(tick_rate);
        Self {
            sleep: None,
            tick: None,
            slot: None,
            tick_advance: Duration::ZERO,
            ticks: Ticks::new(tick_period.unwrap_or_default(), Instant::now()),
            snapshot: None,
            early_snapshot: None,
            snapshot_kept_until: None,
            snapshot_group: None,
            saves_soon: false,
            copy: None,
            grace: None,
            deserted: None,
            unused: None,
            patch: None,
            flush: None,
            acknowledge: None,
            game: None,
            paused_ms: 0,
            pause: Duration::ZERO,
            overdue: 0,
            tick_period,
            snapshot_period: (!snapshot_interval.is_zero()).then_some(SNAPSHOT_INTERVAL.cap(snapshot_interval)),
        }
    }

    /// Starts ticks and snapshots, once the room is live. `is_new` is `false` for a restored room.
    pub(crate) fn start(&mut self, is_new: bool, slots: &Arc<TickSlots>) {
        if let Some(period) = self.tick_period {
            let (slot, first, advance) = slots.join(period, Instant::now());
            self.tick = Some(first);
            self.ticks = Ticks::new(period, first - period);
            self.slot = Some(Box::new(slot));
            self.tick_advance = advance;
        }
        if is_new {
            self.save_soon();
        } else {
            self.snapshot = self.snapshots(Duration::MAX);
        }
    }

    pub(crate) fn ticks_in_quick_group(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| slot.is_in_quick_group())
    }

    pub(crate) fn has_slow_ticks(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| slot.is_slow())
    }

    /// Call once a tick's output is sent. Its hooks include the views.
    pub(crate) fn record_tick_cost(&mut self, hooks_ended: Instant) {
        let [hooks, whole] = [hooks_ended, Instant::now()].map(|time| self.ticks.since_last_start(time));
        if let Some(shift) = self.slot.as_mut().and_then(|slot| slot.record(hooks, whole)) {
            self.tick = self.tick.map(|next| next + shift);
            self.ticks.postponed = shift;
        }
    }

    pub(crate) fn has_snapshots(&self) -> bool {
        self.snapshot_period.is_some()
    }

    /// Reschedules the next snapshot to an earlier time.
    pub(crate) fn save_soon(&mut self) {
        if !self.saves_soon {
            self.saves_soon = true;
            self.snapshot = self.snapshots(SOON);
        }
    }

    /// Postpones the next periodic snapshot by up to one period, so that it comes no sooner than after `time`.
    pub(crate) fn keep_snapshot_for(&mut self, time: Duration) {
        self.snapshot = self.snapshot.max(self.snapshot_period.map(|period| Instant::now() + period.min(time)));
        self.snapshot_kept_until = Some(Instant::now() + time);
    }

    /// Plans an early snapshot, unless there is one. `plan` gets the time until the next periodic one.
    pub(crate) fn save_early(&mut self, plan: impl FnOnce(Duration, Instant) -> Option<Instant>) {
        if let Some(periodic) = self.snapshot.filter(|_| self.early_snapshot.is_none()) {
            let now = Instant::now();
            let planned = plan(periodic.saturating_duration_since(now), now).unwrap_or(periodic);
            self.early_snapshot = Some(planned).max(self.snapshot_kept_until);
        }
    }

    /// Moves the next snapshot to the time of a group, or away from it if the room has grown. Call after each snapshot.
    pub(crate) fn group_snapshots(&mut self, groups: &SnapshotGroups, bytes: usize) {
        let Some(period) = self.snapshot_period.filter(|_| !self.saves_soon) else { return };
        let former = self.snapshot_group;
        self.snapshot_group = groups.assign(former, bytes);
        if let Some(group) = self.snapshot_group {
            self.snapshot = Some(groups.next(group, period, Instant::now()));
        } else if former.is_some() {
            self.snapshot = self.snapshots(Duration::MAX);
        }
    }

    /// Picks a random time for the first periodic snapshot, so that rooms that started together do not save together.
    fn snapshots(&self, first_within: Duration) -> Option<Instant> {
        let period = self.snapshot_period?;
        let first = period.min(first_within).mul_f64(test_mode::share_of_wait());
        Some(Instant::now() + first)
    }

    /// Resumes the ticks after a pause.
    pub(crate) fn resume_after_pause(&mut self) {
        self.ticks.resume_after_pause(Instant::now());
    }

    /// Waits for the next timer. Cancel-safe.
    pub(crate) async fn next(&mut self, empty: &EmptyRoom) -> Timer {
        let Some((time, timer)) = self.earliest(empty) else { return std::future::pending().await };
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(time)));
        if sleep.deadline() != time {
            sleep.as_mut().reset(time);
        }
        sleep.await;
        match timer {
            Timer::Tick => {
                let advance = std::mem::take(&mut self.tick_advance);
                self.tick = self.tick_period.map(|period| repeat(time, period) - advance);
            }
            Timer::EarlySnapshot => self.early_snapshot = None,
            Timer::Snapshot => {
                self.early_snapshot = None;
                let next = self.snapshot_period.map(|period| repeat(time, period));
                self.snapshot = if std::mem::take(&mut self.saves_soon) { self.snapshots(Duration::MAX) } else { next };
            }
            _ => {}
        }
        timer
    }

    fn earliest(&self, empty: &EmptyRoom) -> Option<(Instant, Timer)> {
        let timers = [
            (self.tick, Timer::Tick),
            (self.snapshot, Timer::Snapshot),
            (self.early_snapshot, Timer::EarlySnapshot),
            (self.copy, Timer::Copy),
            (self.grace, Timer::Grace),
            (self.deserted, Timer::Deserted),
            (empty.vacancy_check(), Timer::Vacancy),
            (self.patch, Timer::Patch),
            (self.flush, Timer::Flush),
            (self.acknowledge, Timer::Acknowledge),
            (self.game, Timer::Game),
            (empty.sleep_check(), Timer::Sleep),
            (self.unused, Timer::Unused),
        ];
        timers.into_iter().filter_map(|(time, timer)| Some((time?, timer))).min_by_key(|(time, _)| *time)
    }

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

/// Returns the next deadline of a periodic timer that has just fired. Missed periods are skipped, because catching up
/// would delay a slow room even more.
fn repeat(planned: Instant, period: Duration) -> Instant {
    let late = planned.elapsed();
    if late >= LATE {
        metrics::histogram!("roomraft_late_timer_seconds").record(late);
    }
    let missed = if late > JITTER { late.as_nanos() / period.as_nanos().max(1) } else { 0 };
    planned + period.saturating_mul(u32::try_from(missed + 1).unwrap_or(u32::MAX))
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use tokio::time::advance;

    use super::*;

    const PERIOD: Duration = Duration::from_secs(10);

    /// Returns at how many different times the rooms take their next snapshots.
    fn times(rooms: &mut [Timers], groups: &SnapshotGroups, bytes: usize) -> usize {
        let next = |room: &mut Timers| {
            room.group_snapshots(groups, bytes);
            room.snapshot.unwrap() - Instant::now()
        };
        let times: BTreeSet<_> = rooms.iter_mut().map(next).collect();
        assert!(times.iter().all(|time| *time <= PERIOD));
        times.len()
    }

    #[tokio::test(start_paused = true)]
    async fn rooms_share_the_time_of_their_snapshots_only_while_they_are_small() {
        let groups = SnapshotGroups::new(Instant::now());
        let mut rooms: Vec<_> = (0..48).map(|_| Timers::new(0, PERIOD)).collect();
        advance(PERIOD * 7 / 3).await;
        assert_eq!(times(&mut rooms, &groups, 500), 3);
        assert_eq!(times(&mut rooms[8..24], &groups, 500), 2);
        assert_eq!(times(&mut rooms, &groups, 50_000), 48);
    }

    #[tokio::test(start_paused = true)]
    async fn group_does_not_postpone_an_early_snapshot() {
        let mut room = Timers::new(0, PERIOD);
        room.save_soon();
        room.group_snapshots(&SnapshotGroups::new(Instant::now()), 500);
        assert!(room.snapshot.unwrap() <= Instant::now() + SOON);
    }
}
