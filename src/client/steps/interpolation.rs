//! A part of the state as it was a moment ago, between the two states around that moment.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    by_name::ByName,
    clock::Clock,
    mixer::{Mixer, Sample},
    smoothing::Smoothing,
    timeline::{Follow, Steps, Target, Tick, milliseconds},
};

const DELAY_MS: f64 = 100.0;
/// A game that draws nothing keeps no more than the delay and this.
const SPARE_MS: f64 = 1000.0;
/// With an adaptive delay, things keep moving for so long after the newest state.
const BRIDGE_MS: f64 = 80.0;
/// When the delay grows, time runs at this speed instead of standing still.
const SPEED_MIN: f64 = 0.75;

/// Moves what the player does not control smoothly, a moment late.
/// [`Seat::interpolate_with`](crate::client::Seat::interpolate_with) makes one, and dropping it stops it.
///
/// A thing appears, vanishes or changes when its tick is shown. Keep things in maps by id.
pub struct Interpolation<T>(Arc<Mutex<Interpolator<T>>>);

/// A tick that an [`Interpolation`] is going to show.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Moment {
    era: u64,
    tick: f64,
}

struct Frame<T> {
    tick: f64,
    sample: Sample<T>,
    /// Whether the frame is a state from the room. If not, it is what was on the screen when an era began.
    is_state: bool,
}

struct Interpolator<T> {
    steps: Arc<Steps>,
    id: u64,
    mixer: Box<dyn Mixer<T>>,
    /// `None` for the adaptive delay.
    delay_ms: Option<f64>,
    is_target: bool,
    /// Oldest first, and never empty.
    frames: VecDeque<Frame<T>>,
    /// The tick to show. Time does not go back within an era.
    tick: f64,
    /// Earlier ticks are no longer kept.
    oldest: f64,
    advanced_at: f64,
    era: u64,
}

impl<T: Clone + Serialize + DeserializeOwned + Send + 'static> Interpolation<T> {
    /// Sets which fields move smoothly. This replaces a blend function.
    #[must_use]
    pub fn smoothing(self, smoothing: Smoothing) -> Self {
        self.with(|interpolator| interpolator.mixer = Box::new(ByName::new(smoothing, &interpolator.steps)))
    }
}

impl<T: Clone + Send + 'static> Interpolation<T> {
    pub(in crate::client) fn new(steps: Arc<Steps>, first: Option<T>, mixer: Box<dyn Mixer<T>>) -> Self {
        let id = steps.timeline.lock().new_id();
        let never = f64::NEG_INFINITY;
        let interpolator = Interpolator {
            steps,
            id,
            mixer,
            delay_ms: Some(DELAY_MS),
            is_target: true,
            frames: [Frame { tick: never, sample: first.into(), is_state: false }].into(),
            tick: never,
            oldest: never,
            advanced_at: 0.0,
            era: 0,
        };
        Self(Arc::new(Mutex::new(interpolator))).with(|_| {})
    }

    pub(in crate::client) fn follower(&self) -> Weak<Mutex<dyn Follow<T>>> {
        Arc::<Mutex<Interpolator<T>>>::downgrade(&self.0)
    }

    /// Sets how late states are shown. Default 100 ms.
    #[must_use]
    pub fn delay(self, delay: Duration) -> Self {
        self.with(|interpolator| interpolator.delay_ms = Some(milliseconds(delay)))
    }

    /// Shows states as late as the network needs, from 100 to 200 ms, and bridges short gaps. The room's
    /// [rewind](crate::guide::action#rewind) must allow for that.
    #[must_use]
    pub fn adaptive_delay(self) -> Self {
        self.with(|interpolator| interpolator.delay_ms = None)
    }

    /// Says that the player does not aim at what this shows, such as a map. It then does not count for `step.seen()`.
    #[must_use]
    pub fn not_a_target(self) -> Self {
        self.with(|interpolator| interpolator.is_target = false)
    }

    /// Returns what to draw. Call it in each frame, after the seat's `update`.
    pub fn value(&mut self) -> Option<T> {
        let mut interpolator = self.0.lock();
        interpolator.advance();
        interpolator.current()
    }

    /// The newest tick that has arrived. Keep it with an effect, such as a shot, that should fit the picture.
    pub fn newest(&self) -> Moment {
        let interpolator = self.0.lock();
        Moment { era: interpolator.era, tick: interpolator.newest_tick() }
    }

    /// Whether that tick has been shown, or never will be.
    pub fn has_shown(&self, moment: Moment) -> bool {
        let interpolator = self.0.lock();
        moment.era != interpolator.era || moment.tick <= interpolator.tick.max(interpolator.oldest)
    }

    fn with(self, change: impl FnOnce(&mut Interpolator<T>)) -> Self {
        let mut interpolator = self.0.lock();
        change(&mut interpolator);
        interpolator.announce(None);
        drop(interpolator);
        self
    }
}

impl<T: Clone> Interpolator<T> {
    fn announce(&self, drawn: Option<(f64, f64)>) {
        let target = Target { id: self.id, is_adaptive: self.delay_ms.is_none(), drawn };
        self.steps.timeline.lock().set_target(self.id, self.is_target.then_some(target));
    }

    fn delay_ms(&self, clock: &Clock) -> f64 {
        self.delay_ms.unwrap_or(clock.adaptive_delay_ms())
    }

    fn newest_tick(&self) -> f64 {
        self.frames.back().map_or(f64::NEG_INFINITY, |frame| frame.tick)
    }

    fn advance(&mut self) {
        let now = self.steps.now_ms();
        let mut timeline = self.steps.timeline.lock();
        timeline.clock.on_frame(now, None);
        let clock = &timeline.clock;
        if let Some(due) = clock.arriving(now - self.delay_ms(clock)) {
            let least = self.tick + SPEED_MIN * (now - self.advanced_at) / clock.tick_ms();
            let bridge = if self.delay_ms.is_none() { BRIDGE_MS / clock.tick_ms() } else { 0.0 };
            self.tick = due.max(least).min(self.newest_tick() + bridge);
        }
        drop(timeline);
        self.advanced_at = now;
        self.announce(self.tick.is_finite().then_some((self.tick, now)));
    }

    fn current(&mut self) -> Option<T> {
        while self.frames.len() > 2 && self.frames[1].tick <= self.tick {
            self.frames.pop_front();
        }
        let before = self.frames.front()?;
        let Some(after) = self.frames.get(1).filter(|_| self.tick > before.tick) else {
            return before.sample.value.clone();
        };
        match (self.tick - before.tick) / (after.tick - before.tick) {
            part if part < 1.0 => self.mixer.blend(&before.sample, &after.sample, part),
            part if part > 1.0 && before.is_state => self.mixer.blend(&after.sample, &before.sample, 1.0 - part),
            _ => after.sample.value.clone(),
        }
    }
}

impl<T: Clone + Send> Follow<T> for Interpolator<T> {
    fn needs_state(&self, later: &[Tick]) -> bool {
        let now = self.steps.now_ms();
        let timeline = self.steps.timeline.lock();
        let due = timeline.clock.arriving(now - self.delay_ms(&timeline.clock));
        let may_bridge = self.delay_ms.is_none() && later.len() == 1;
        may_bridge || later.first().zip(due).is_none_or(|(next, due)| next.number > due)
    }

    fn on_state(&mut self, read: &dyn Fn() -> Option<T>, tick: Option<&Tick>) {
        let timeline = self.steps.timeline.lock();
        let era = timeline.clock.era;
        let tick_ms = timeline.clock.tick_ms();
        let delay_ms = self.delay_ms(&timeline.clock);
        drop(timeline);
        let Some(&Tick { number, at_ms, .. }) = tick else {
            // Without ticks, it follows the state.
            return self.frames.iter_mut().filter(|_| era == 0).for_each(|frame| frame.sample = read().into());
        };
        let sample = Sample::from(read());
        self.mixer.on_state(&sample);
        if era != self.era {
            // What is on the screen glides to the first state of the new era.
            let shown = self.current().map_or_else(|| sample.clone(), |shown| Some(shown).into());
            self.tick = number - delay_ms / tick_ms;
            self.advanced_at = at_ms;
            self.era = era;
            self.frames = [Frame { tick: self.tick, sample: shown, is_state: false }].into();
        }
        self.oldest = number - (delay_ms + SPARE_MS) / tick_ms;
        self.frames.retain(|frame| (self.oldest..number).contains(&frame.tick));
        self.frames.push_back(Frame { tick: number, sample, is_state: true });
    }
}

impl<T> Drop for Interpolator<T> {
    fn drop(&mut self) {
        self.steps.timeline.lock().set_target(self.id, None);
    }
}

impl<T> fmt::Debug for Interpolation<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Interpolation").finish_non_exhaustive()
    }
}
