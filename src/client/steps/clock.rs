//! Follows the room's ticks by the times at which they arrive.

/// A state that is early shows the true delay of the network, and one that is late may be an exception.
const WEIGHT_EARLY: f64 = 0.2;
const WEIGHT_LATE: f64 = 0.05;
const WEIGHT_ROUND_TRIP: f64 = 0.1;
/// Beyond this, the room has stood still.
const STANDSTILL_MS: f64 = 1000.0;
/// A state that is later than this was held up, or follows a pause of the room.
const JITTER_MS: f64 = 25.0;
/// States that were held up arrive together. After a pause, at least so many are equally late, for so long.
const SHIFT_COUNT: u32 = 3;
const SHIFT_MS: f64 = 60.0;
/// The adaptive delay covers the longest wait for a state with a margin, and then falls by 5 ms a second.
const DELAY_MS_MIN: f64 = 100.0;
const DELAY_MS_MAX: f64 = 200.0;
const DELAY_MARGIN_MS: f64 = 10.0;
const DELAY_FALL: f64 = 0.005;
/// A longer frame makes inputs late on any network, until the reports of those inputs are back.
const SLOW_FRAME_MS: f64 = 75.0;
const AFTER_SLOW_FRAME_MS: f64 = 500.0;

/// The latest states, if they are equally late.
#[derive(Debug)]
struct Shift {
    sample: f64,
    since: f64,
    count: u32,
}

#[derive(Debug, Default)]
pub(in crate::client) struct Clock {
    /// Ticks a second; 0 before the first tick.
    pub(super) rate: u32,
    pub(in crate::client) round_trip_ms: Option<f64>,
    /// Counts the times at which the room's ticks did not go on from the earlier ones.
    pub(super) era: u64,
    delay_ms: f64,
    tick: f64,
    /// When tick 0 would have arrived.
    origin_ms: Option<f64>,
    shift: Option<Shift>,
    /// When the last frame was drawn, or else when the first tick came.
    frame_at: Option<f64>,
    slow_frame_at: Option<f64>,
}

impl Clock {
    pub(in crate::client) fn has_ticks(&self) -> bool {
        self.rate > 0
    }

    /// The tick, with a fraction, whose state arrives at this time; `None` before the first of an era.
    pub(in crate::client) fn arriving(&self, time: f64) -> Option<f64> {
        self.origin_ms.map(|origin| (time - origin) / self.tick_ms())
    }

    pub(super) fn tick_ms(&self) -> f64 {
        1000.0 / f64::from(self.rate)
    }

    pub(super) fn adaptive_delay_ms(&self) -> f64 {
        self.delay_ms.max(DELAY_MS_MIN)
    }

    /// The next tick starts a new era.
    pub(super) fn restart(&mut self) {
        self.origin_ms = None;
    }

    pub(super) fn on_tick(&mut self, tick: f64, rate: u32, now: f64) {
        self.frame_at.get_or_insert(now);
        let sample = now - tick * 1000.0 / f64::from(rate);
        let error = sample - self.origin_ms.unwrap_or(f64::INFINITY);
        if error.abs() > STANDSTILL_MS || tick < self.tick || rate != self.rate {
            self.origin_ms = Some(sample);
            self.shift = None;
            self.era += 1;
        } else if tick > self.tick {
            self.adapt_delay((tick - self.tick) * self.tick_ms(), if self.is_game_slow(now) { 0.0 } else { error });
            let correction = if error < 0.0 { error * WEIGHT_EARLY } else { error.min(JITTER_MS) * WEIGHT_LATE };
            self.origin_ms =
                Some(if self.has_shifted(sample, error, now) { sample } else { sample - error + correction });
        }
        self.tick = tick;
        self.rate = rate;
    }

    /// `previous_at` is the time of the frame before it, if that is not the last one of any kind.
    pub(super) fn on_frame(&mut self, now: f64, previous_at: Option<f64>) {
        if previous_at.or(self.frame_at).is_some_and(|previous_at| now - previous_at > SLOW_FRAME_MS) {
            self.slow_frame_at = Some(now);
        }
        self.frame_at = Some(now);
    }

    /// Whether what is late now says nothing about the network.
    pub(super) fn is_game_slow(&self, now: f64) -> bool {
        self.frame_at.is_some_and(|at| now - at > SLOW_FRAME_MS)
            || self.slow_frame_at.is_some_and(|at| now - at < AFTER_SLOW_FRAME_MS)
    }

    pub(super) fn on_round_trip(&mut self, ms: f64) {
        let before = self.round_trip_ms.unwrap_or(ms);
        self.round_trip_ms = Some(before + (ms - before) * WEIGHT_ROUND_TRIP);
    }

    fn adapt_delay(&mut self, interval_ms: f64, late_ms: f64) {
        let needed_ms = (interval_ms + late_ms + DELAY_MARGIN_MS).min(DELAY_MS_MAX);
        self.delay_ms = (self.adaptive_delay_ms() - interval_ms * DELAY_FALL).max(needed_ms);
    }

    fn has_shifted(&mut self, sample: f64, late_ms: f64, now: f64) -> bool {
        let is_late = late_ms > JITTER_MS;
        if let Some(shift) =
            self.shift.as_mut().filter(|shift| is_late && (sample - shift.sample).abs() < late_ms / 3.0)
        {
            shift.count += 1;
            return shift.count >= SHIFT_COUNT && now - shift.since >= SHIFT_MS;
        }
        self.shift = is_late.then_some(Shift { sample, since: now, count: 1 });
        false
    }
}
