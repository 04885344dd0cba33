//! A room's timers: ticks, snapshots, grace periods, and the check whether it is empty.

use std::time::Duration;

use rand::Rng;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::ticks::Ticks;
use crate::util::task::until;

/// How soon a new room saves for the first time, and any room after a player has joined: until then the room, or what the
/// player came with, is lost with the server.
const SOON: Duration = Duration::from_secs(1);

/// Ticks and snapshots that come later than this are counted: the processor has too much to do.
const LATE: Duration = Duration::from_millis(10);

/// The timer that has fired.
pub(super) enum Timer {
    /// A tick is due.
    Tick,
    /// A snapshot may be due.
    Snapshot,
    /// A copy for the standby is due.
    Copy,
    /// A player's grace period is over.
    Grace,
    /// The room may be empty.
    Vacancy,
    /// Players may be shown what has changed.
    Patch,
    /// Messages have waited for others long enough.
    Flush,
}

/// A room's timers. Those that are off are `None`.
pub(super) struct Timers {
    tick: Option<Interval>,
    pub(super) ticks: Ticks,
    snapshot: Option<Interval>,
    /// Whether the next snapshot comes earlier than usual.
    saves_soon: bool,
    /// When the next copy is due.
    pub(super) copy: Option<Instant>,
    /// When the next grace period ends.
    pub(super) grace: Option<Instant>,
    /// When to ask whether every seat is free.
    pub(super) vacancy: Option<Instant>,
    /// When to show players what has changed.
    pub(super) patch: Option<Instant>,
    /// When to send the messages that wait for others.
    pub(super) flush: Option<Instant>,
    tick_period: Option<Duration>,
    snapshot_period: Option<Duration>,
}

impl Timers {
    pub(super) fn new(tick_rate: u32, snapshot_interval: Duration) -> Self {
        let tick_period = Duration::from_secs(1).checked_div(tick_rate);
        Self {
            tick: None,
            ticks: Ticks::new(tick_period.unwrap_or_default(), Instant::now()),
            snapshot: None,
            saves_soon: false,
            copy: None,
            grace: None,
            vacancy: None,
            patch: None,
            flush: None,
            tick_period,
            snapshot_period: (!snapshot_interval.is_zero()).then_some(snapshot_interval),
        }
    }

    /// Starts ticks and snapshots, once the room is live. `is_new`: it was not restored from a snapshot.
    pub(super) fn start(&mut self, is_new: bool) {
        self.tick = self.tick_period.map(interval);
        self.ticks = Ticks::new(self.tick_period.unwrap_or_default(), Instant::now());
        if is_new {
            self.save_soon();
        } else {
            self.snapshot = self.snapshots(Duration::MAX);
        }
    }

    pub(super) fn has_snapshots(&self) -> bool {
        self.snapshot_period.is_some()
    }

    /// Brings the next snapshot forward.
    pub(super) fn save_soon(&mut self) {
        if !self.saves_soon {
            (self.saves_soon, self.snapshot) = (true, self.snapshots(SOON));
        }
    }

    /// Regular snapshots, from a random moment on, so that rooms that started together do not save together.
    fn snapshots(&self, first_within: Duration) -> Option<Interval> {
        let period = self.snapshot_period?;
        let first = period.min(first_within).mul_f64(rand::rng().random_range(0.0..=1.0));
        Some(interval_from(Instant::now() + first, period))
    }

    /// The room goes on after it has stood still.
    pub(super) fn go_on(&mut self) {
        self.ticks.go_on(Instant::now());
    }

    /// Waits for the next timer. Cancel-safe.
    pub(super) async fn next(&mut self) -> Timer {
        tokio::select! {
            () = due(self.tick.as_mut()) => Timer::Tick,
            () = due(self.snapshot.as_mut()) => {
                if std::mem::take(&mut self.saves_soon) {
                    self.snapshot = self.snapshots(Duration::MAX);
                }
                Timer::Snapshot
            }
            () = until(self.copy) => Timer::Copy,
            () = until(self.grace) => Timer::Grace,
            () = until(self.vacancy) => Timer::Vacancy,
            () = until(self.patch) => Timer::Patch,
            () = until(self.flush) => Timer::Flush,
        }
    }
}

fn interval(period: Duration) -> Interval {
    interval_from(Instant::now() + period, period)
}

fn interval_from(first: Instant, period: Duration) -> Interval {
    let mut interval = tokio::time::interval_at(first, period);
    // Missed ticks are skipped: to repeat them would delay a slow room even more.
    interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
    interval
}

async fn due(interval: Option<&mut Interval>) {
    match interval {
        Some(interval) => {
            let planned = interval.tick().await;
            let late = planned.elapsed();
            if late >= LATE {
                metrics::histogram!("roomraft_late_timer_seconds").record(late);
            }
        }
        None => std::future::pending().await,
    }
}
