//! The player's own part of the state, with the inputs that the room has not answered yet.

use std::{
    fmt, mem,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    by_name::ByName,
    mixer::{Mixer, Sample},
    pace::Pace,
    smoothing::Smoothing,
    timeline::{Follow, Steps, Tick, milliseconds},
};

const AHEAD_MS: f64 = 400.0;
/// Well within what is kept, and what the room lets wait.
const AHEAD_MS_MAX: f64 = 1000.0;
/// The time ahead exceeds the longest round trip that a game allows by this.
const AHEAD_MARGIN_MS: f64 = 100.0;
/// After a longer pause of the game, the steps before it are left out.
const CATCH_UP_MS: f64 = 250.0;
/// The time in which a correction fades to a third.
const FADE_MS: f64 = 80.0;

type Step<T, I> = Box<dyn Fn(&mut T, &I) + Send>;

/// Moves the player at once, before the room has answered.
/// [`Seat::predict_with`](crate::client::Seat::predict_with) makes one, and dropping it stops it.
///
/// With each tick it starts from the room's state again, and applies the inputs that the state does not include. A
/// difference fades within about 0.2 s.
pub struct Prediction<T, I>(Arc<Mutex<Predictor<T, I>>>);

struct Predictor<T, I> {
    steps: Arc<Steps>,
    id: u64,
    step: Step<T, I>,
    mixer: Box<dyn Mixer<T>>,
    ahead_ms: f64,
    corrected_by: f64,
    predicted: Sample<T>,
    /// What is drawn at the end of this step: it follows the prediction smoothly.
    shown: Sample<T>,
    /// The same at its start.
    shown_before: Sample<T>,
    /// Whether the inputs were dropped, so that the next state is shown without a fade.
    must_jump: bool,
    /// How much of this step has passed. The first one is due at once.
    phase: f64,
    /// `None` before the first tick.
    advanced_at: Option<f64>,
    pace: Pace,
}

impl<T: Clone + Serialize + DeserializeOwned + Send + 'static, I: Serialize + DeserializeOwned + 'static>
    Prediction<T, I>
{
    /// Sets which fields move smoothly between two steps, and after a correction. This replaces a blend function.
    #[must_use]
    pub fn smoothing(self, smoothing: Smoothing) -> Self {
        let mut predictor = self.0.lock();
        predictor.mixer = Box::new(ByName::new(smoothing, &predictor.steps));
        drop(predictor);
        self
    }
}

impl<T: Clone + Send + 'static, I: Serialize + DeserializeOwned + 'static> Prediction<T, I> {
    pub(in crate::client) fn new(
        steps: Arc<Steps>,
        first: Option<T>,
        step: Step<T, I>,
        mixer: Box<dyn Mixer<T>>,
    ) -> Self {
        let id = steps.timeline.lock().new_id();
        let first = Sample::from(first);
        steps.timeline.lock().prediction = id;
        Self(Arc::new(Mutex::new(Predictor {
            steps,
            id,
            step,
            mixer,
            ahead_ms: AHEAD_MS,
            corrected_by: 0.0,
            predicted: first.clone(),
            shown: first.clone(),
            shown_before: first,
            must_jump: false,
            phase: 1.0,
            advanced_at: None,
            pace: Pace::new(),
        })))
    }

    pub(in crate::client) fn follower(&self) -> Weak<Mutex<dyn Follow<T>>> {
        Arc::<Mutex<Predictor<T, I>>>::downgrade(&self.0)
    }

    /// Sets how much input may be unanswered before the player stands still. Default 400 ms, at most 1 s.
    #[must_use]
    pub fn ahead(self, time: Duration) -> Self {
        self.0.lock().ahead_ms = milliseconds(time).min(AHEAD_MS_MAX);
        self
    }

    /// Makes the steps that are due, and returns what to draw. Call it in each frame, after the seat's `update`.
    ///
    /// `input` is called once for each step, with the value before it. An input that is `null` in JSON, such as
    /// `None`, counts but is not applied.
    pub fn value(&mut self, mut input: impl FnMut(Option<&T>) -> I) -> Option<T> {
        let mut predictor = self.0.lock();
        predictor.advance(&mut input);
        predictor.mixer.blend(&predictor.shown, &predictor.shown_before, 1.0 - predictor.phase)
    }

    /// Whether the player stands still, because too much input is unanswered.
    pub fn is_stalled(&self) -> bool {
        self.0.lock().is_stalled()
    }

    /// The sum of the distances by which the room has corrected the prediction. It stays 0 while both agree.
    pub fn corrected_by(&self) -> f64 {
        self.0.lock().corrected_by
    }
}

impl<T: Clone + Send, I: Serialize + DeserializeOwned> Predictor<T, I> {
    fn is_stalled(&self) -> bool {
        let timeline = self.steps.timeline.lock();
        let ahead = timeline.inputs.unanswered_count().saturating_sub(self.pace.buffered_count);
        f64::from(ahead) >= (self.ahead_ms * f64::from(timeline.clock.rate) / 1000.0).max(1.0)
    }

    fn advance(&mut self, input: &mut dyn FnMut(Option<&T>) -> I) {
        let Some(advanced_at) = self.advanced_at.filter(|_| !self.is_stopped()) else { return };
        let now = self.steps.now_ms();
        let mut timeline = self.steps.timeline.lock();
        timeline.clock.on_frame(now, Some(advanced_at));
        let tick_ms = timeline.clock.tick_ms();
        let buffer_max = self.pace.buffer(&timeline.clock, now);
        drop(timeline);
        let passed_ms = now - advanced_at;
        let step_ms = tick_ms * self.pace.step_ticks;
        self.phase += passed_ms.min(CATCH_UP_MS.max(step_ms)) / step_ms;
        self.advanced_at = Some(now);
        while self.phase >= 1.0 {
            self.phase -= 1.0;
            self.shown_before = self.shown.clone();
            if !self.is_stalled() {
                self.make_step(&input(self.predicted.value.as_ref()), now, buffer_max);
            }
            self.shown = self.mixer.fade(&self.shown, &self.predicted, (-tick_ms / FADE_MS).exp());
        }
    }

    fn make_step(&mut self, input: &I, now: f64, buffer_max: u32) {
        // Through its text, so that `step` gets exactly what the room reads.
        let input = serde_json::to_string(input).and_then(|text| serde_json::from_str(&text)).unwrap_or_default();
        let data = {
            let mut timeline = self.steps.timeline.lock();
            let seen = timeline.seen();
            let rate = timeline.clock.rate;
            timeline.inputs.add(&input, seen, rate, now, buffer_max)
        };
        (self.steps.send)(data);
        self.predicted = self.apply(self.predicted.value.clone(), &input).into();
        self.shown = self.apply(self.shown.value.clone(), &input).into();
    }

    fn apply(&self, mut value: Option<T>, input: &Value) -> Option<T> {
        if let Some(value) = &mut value
            && !input.is_null()
            && let Ok(input) = I::deserialize(input)
        {
            (self.step)(value, &input);
        }
        value
    }
}

impl<T: Clone + Send, I: Serialize + DeserializeOwned> Follow<T> for Predictor<T, I> {
    fn is_stopped(&self) -> bool {
        self.steps.timeline.lock().prediction != self.id
    }

    fn on_tick(&mut self, tick: &Tick) {
        let mut timeline = self.steps.timeline.lock();
        if let Some((sent_at, held_ms)) = timeline.inputs.sent_at(tick.applied).zip(tick.held_ms) {
            timeline.clock.on_round_trip((tick.at_ms - sent_at - held_ms).max(0.0));
        }
        let repeats = timeline.inputs.on_report(tick.applied, tick.waiting, tick.at_ms);
        let spare_ms =
            if timeline.is_adaptive() { self.ahead_ms - AHEAD_MARGIN_MS - timeline.round_trip_ms() } else { 0.0 };
        self.pace.on_report(tick.waiting, &timeline.clock, tick.at_ms, spare_ms);
        drop(timeline);
        self.must_jump |= repeats.is_none();
        repeats.into_iter().flatten().for_each(&self.steps.send);
    }

    fn needs_state(&self, later: &[Tick]) -> bool {
        later.is_empty()
    }

    fn on_state(&mut self, read: &dyn Fn() -> Option<T>, tick: Option<&Tick>) {
        if tick.is_none() {
            return;
        }
        let state = read().into();
        self.mixer.on_state(&state);
        let unanswered = self.steps.timeline.lock().inputs.unanswered();
        let predicted = unanswered.iter().fold(state.value, |value, input| self.apply(value, input)).into();
        self.corrected_by += self.mixer.distance(&predicted, &self.predicted);
        if mem::take(&mut self.must_jump) || self.advanced_at.is_none() {
            self.shown = predicted.clone();
            self.shown_before = predicted.clone();
        }
        self.predicted = predicted;
        self.advanced_at.get_or_insert_with(|| self.steps.now_ms());
    }
}

impl<T, I> fmt::Debug for Prediction<T, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prediction").finish_non_exhaustive()
    }
}
