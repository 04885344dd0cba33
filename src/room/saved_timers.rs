//! The timers that a game sets. They are a part of the room's saved state. Time is passed in.
//!
//! Deadlines use the wall clock, the only clock shared with the room's next owner. A running room detects clock
//! adjustments and shifts its relative timers to compensate.
//!
//! While a room has players, its relative timers count only the time in which it runs. So its saved state says when it
//! last ran, and is renewed now and then even if nothing else changes.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::clock::{Clock, millis};

/// Per-room limits on the number of timers and on the total size of their names and data.
const TIMERS_MAX: usize = 1_000;
const BYTES_MAX: usize = 128 * 1024;
/// Threshold above which a jump of the wall clock counts as a clock adjustment.
const JUMP_MS: u64 = 1_000;

/// After an outage, clients wait up to this long before their next attempt.
const RETURN_MS: u64 = 2_000;
/// The bounds of [`SavedTimers::renewal_period`].
const RENEWAL_MS: std::ops::RangeInclusive<u64> = 1_000..=30_000;

/// The timers of one room.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct SavedTimers {
    /// The pending timers, sorted by deadline.
    timers: Vec<Timer>,
    /// The wall-clock time at which the machine booted. If this value changes, the wall clock was adjusted.
    #[serde(skip)]
    booted_ms: Option<u64>,
    #[serde(skip)]
    has_changed: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Timer {
    name: String,
    due_ms: u64,
    kind: Kind,
    /// The timer's data. Stored as JSON text, so that it adds no nesting depth to the snapshot.
    data: String,
}

/// A timer's schedule: a delay, a period or a wall-clock time, each in milliseconds.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    After(u64),
    Every(u64),
    At(u64),
}

/// The current wall-clock time and time since boot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    wall_ms: u64,
    boot_ms: u64,
}

impl Now {
    pub(crate) fn of(clock: &Clock) -> Self {
        Self { wall_ms: clock.wall_ms(), boot_ms: millis(clock.boot()) }
    }
}

impl SavedTimers {
    pub(crate) fn is_empty(&self) -> bool {
        self.timers.is_empty()
    }

    /// Checks timers that an operator may have edited, and sorts them.
    pub(crate) fn prepare_import(&mut self) -> Result<(), String> {
        if self.timers.len() > TIMERS_MAX {
            return Err(format!("a room may have {TIMERS_MAX} timers"));
        }
        for (place, Timer { name, data, .. }) in self.timers.iter().enumerate() {
            serde_json::from_str::<Value>(data)
                .map_err(|error| format!("the data of {name:?} is not JSON: {error}"))?;
            if self.timers[..place].iter().any(|earlier| earlier.name == *name) {
                return Err(format!("two timers have the name {name:?}"));
            }
        }
        self.timers.sort_by_key(|timer| timer.due_ms);
        Ok(())
    }

    /// Returns a timer's deadline, which changes whenever the timer is set, repeats or ends.
    pub(crate) fn deadline_ms(&self, name: &str) -> Option<u64> {
        self.find(name).map(|timer| timer.due_ms)
    }

    /// Sets a timer, replacing any timer of the same name. Changes nothing on error.
    pub(super) fn set(&mut self, name: &str, kind: Kind, data: String, now: Now) -> Result<(), String> {
        let others = || self.timers.iter().filter(|timer| timer.name != name);
        let bytes: usize = others().map(|timer| timer.name.len() + timer.data.len()).sum();
        if others().count() >= TIMERS_MAX || bytes + name.len() + data.len() > BYTES_MAX {
            return Err(format!("a room may have {TIMERS_MAX} timers, with {BYTES_MAX} bytes in all"));
        }
        self.follow_clock(now);
        self.cancel(name);
        let due_ms = match kind {
            Kind::After(ms) | Kind::Every(ms) => now.wall_ms.saturating_add(ms),
            Kind::At(wall_ms) => wall_ms,
        };
        // Wait at least 1 ms, or a timer that sets itself again would starve the room.
        self.insert(Timer { name: name.to_owned(), due_ms: due_ms.max(now.wall_ms + 1), kind, data });
        Ok(())
    }

    pub(crate) fn cancel(&mut self, name: &str) -> bool {
        let place = self.timers.iter().position(|timer| timer.name == name);
        self.has_changed |= place.is_some();
        place.map(|place| self.timers.remove(place)).is_some()
    }

    pub(super) fn left(&self, name: &str, now: Now) -> Option<Duration> {
        let due_ms = self.find(name)?.due_after_jump(self.jump_ms(now));
        Some(Duration::from_millis(due_ms.saturating_sub(now.wall_ms)))
    }

    /// The time until the next timer fires.
    pub(super) fn next_in(&mut self, now: Now) -> Option<Duration> {
        self.follow_clock(now);
        self.timers.first().map(|timer| Duration::from_millis(timer.due_ms.saturating_sub(now.wall_ms)))
    }

    pub(super) fn count_due(&mut self, now: Now) -> usize {
        self.follow_clock(now);
        self.timers.partition_point(|timer| timer.due_ms <= now.wall_ms)
    }

    /// Takes the first due timer and returns its name and data. A repeating timer is rescheduled, skipping missed
    /// periods.
    pub(super) fn take_due(&mut self, now: Now) -> Option<(String, Value)> {
        let mut timer = (self.count_due(now) > 0).then(|| self.timers.remove(0))?;
        self.has_changed = true;
        let fired = (timer.name.clone(), serde_json::from_str(&timer.data).unwrap_or_default());
        if let Kind::Every(period_ms) = timer.kind {
            let period_ms = period_ms.max(1);
            timer.due_ms = (now.wall_ms - (now.wall_ms - timer.due_ms) % period_ms).saturating_add(period_ms);
            self.insert(timer);
        }
        Some(fired)
    }

    /// How often to save that the room still runs; `None` without a relative timer. A crash adds at most this to a timer.
    pub(crate) fn renewal_period(&self) -> Option<Duration> {
        let shortest_ms = self.timers.iter().filter_map(Timer::length_ms).min()?;
        Some(Duration::from_millis((shortest_ms / 10).clamp(*RENEWAL_MS.start(), *RENEWAL_MS.end())))
    }

    /// Extends the relative timers by an outage, and leaves the players the time to return from it.
    pub(crate) fn extend(&mut self, outage_ms: u64, now_ms: u64) {
        for timer in &mut self.timers {
            if let Some(length_ms) = timer.length_ms() {
                let left_ms = timer.due_ms.saturating_add(outage_ms).saturating_sub(now_ms);
                timer.due_ms = now_ms.saturating_add(left_ms.max(outage_ms.min(RETURN_MS)).min(length_ms));
                self.has_changed = true;
            }
        }
        self.timers.sort_by_key(|timer| timer.due_ms);
    }

    /// Like [`extend`](Self::extend), for a pause of the running room.
    pub(super) fn paused(&mut self, pause_ms: u64, now: Now) {
        self.follow_clock(now);
        self.extend(pause_ms, now.wall_ms);
    }

    /// Whether any timer was set, has fired or was cancelled since the last call.
    pub(super) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    fn find(&self, name: &str) -> Option<&Timer> {
        self.timers.iter().find(|timer| timer.name == name)
    }

    fn insert(&mut self, timer: Timer) {
        let place = self.timers.partition_point(|other| other.due_ms <= timer.due_ms);
        self.timers.insert(place, timer);
        self.has_changed = true;
    }

    /// By how much the wall clock was adjusted since the deadlines were computed.
    fn jump_ms(&self, now: Now) -> i64 {
        let booted_ms = now.wall_ms.wrapping_sub(now.boot_ms);
        let jump_ms = booted_ms.wrapping_sub(self.booted_ms.unwrap_or(booted_ms)).cast_signed();
        if jump_ms.unsigned_abs() > JUMP_MS { jump_ms } else { 0 }
    }

    fn follow_clock(&mut self, now: Now) {
        let jump_ms = self.jump_ms(now);
        self.booted_ms = Some(now.wall_ms.wrapping_sub(now.boot_ms));
        if jump_ms != 0 {
            self.timers.iter_mut().for_each(|timer| timer.due_ms = timer.due_after_jump(jump_ms));
            self.timers.sort_by_key(|timer| timer.due_ms);
        }
    }
}

impl Timer {
    /// `None` for a wall-clock time.
    fn length_ms(&self) -> Option<u64> {
        match self.kind {
            Kind::After(ms) | Kind::Every(ms) => Some(ms),
            Kind::At(_) => None,
        }
    }

    fn due_after_jump(&self, jump_ms: i64) -> u64 {
        if matches!(self.kind, Kind::At(_)) { self.due_ms } else { self.due_ms.saturating_add_signed(jump_ms) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fired(timers: &mut SavedTimers, wall_ms: u64, boot_ms: u64) -> Vec<String> {
        std::iter::from_fn(|| timers.take_due(Now { wall_ms, boot_ms })).map(|(name, _)| name).collect()
    }

    #[test]
    fn clock_jump_affects_only_absolute_timers() {
        let mut timers = SavedTimers::default();
        let start = Now { wall_ms: 100_000, boot_ms: 0 };
        for (name, kind) in [("after", Kind::After(5_000)), ("every", Kind::Every(6_000)), ("at", Kind::At(150_000))] {
            timers.set(name, kind, "null".to_owned(), start).unwrap();
        }
        assert_eq!(timers.left("after", Now { wall_ms: 900_000, boot_ms: 1_000 }), Some(Duration::from_secs(4)));
        assert_eq!(fired(&mut timers, 900_000, 1_000), ["at"]);
        assert_eq!(fired(&mut timers, 50_000, 4_999), [""; 0]);
        assert_eq!(fired(&mut timers, 51_001, 6_000), ["after", "every"]);
    }
}
