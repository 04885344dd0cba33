//! Sizes the player's input buffer at the room. Late inputs fill it, and slower steps empty it.

use super::{clock::Clock, smoothing::round};

/// A room always lets so many inputs wait.
const BUFFER_MIN: u32 = 2;
const BUFFER_MS_MAX: f64 = 200.0;
/// A buffer that was not needed for this long shrinks, and is gone after as long again.
const HOLD_MS: f64 = 8000.0;
/// How much longer a step takes for each input too many that waits at the room.
const SLOWDOWN: f64 = 0.05;

#[derive(Debug)]
pub(super) struct Pace {
    /// How many inputs the room may keep waiting.
    buffer_max: u32,
    /// The limit while the game is slow: its late inputs must not fill more than the network has needed.
    needed_count: u32,
    /// How many wait within that limit, if it is above the minimum.
    pub(super) buffered_count: u32,
    /// The length of a step, in ticks.
    pub(super) step_ticks: f64,
    has_run_low: bool,
    /// When late inputs last refilled a buffer that had run low.
    needed_at: f64,
}

impl Pace {
    pub(super) const fn new() -> Self {
        Self {
            buffer_max: BUFFER_MIN,
            needed_count: BUFFER_MIN,
            buffered_count: 0,
            step_ticks: 1.0,
            has_run_low: false,
            needed_at: f64::NEG_INFINITY,
        }
    }

    /// How many inputs the room is told to let wait.
    pub(super) fn buffer(&self, clock: &Clock, now: f64) -> u32 {
        if clock.is_game_slow(now) { self.needed_count } else { self.buffer_max }
    }

    /// `spare_ms` is how much longer the game allows the round trip to be. Its rewind covers no more.
    pub(super) fn on_report(&mut self, waiting: u32, clock: &Clock, now: f64, spare_ms: f64) {
        let tick_ms = clock.tick_ms();
        self.buffer_max = buffer_of(round((f64::from(BUFFER_MIN) + spare_ms / tick_ms).min(BUFFER_MS_MAX / tick_ms)));
        let may_grow = self.buffer_max > BUFFER_MIN;
        self.buffered_count = if may_grow { waiting.min(self.buffer_max) } else { 0 };
        self.has_run_low = !clock.is_game_slow(now) && (self.has_run_low || waiting < BUFFER_MIN);
        // Jitter fills only the minimum.
        if waiting > BUFFER_MIN && self.has_run_low {
            self.needed_at = now;
            self.has_run_low = false;
        }
        let held = f64::from(self.buffer_max) * (2.0 - (now - self.needed_at) / HOLD_MS).min(1.0);
        let wanted = if may_grow { held.max(1.0) } else { 1.0 };
        self.needed_count = buffer_of(wanted.ceil());
        self.step_ticks = 1.0 + SLOWDOWN * (f64::from(waiting) - wanted).max(0.0);
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is whole, and the cast saturates")]
fn buffer_of(count: f64) -> u32 {
    (count as u32).max(BUFFER_MIN)
}
