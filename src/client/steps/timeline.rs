//! What the prediction and the interpolations of one seat share.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::Value;

use super::{
    clock::Clock,
    inputs::{Inputs, StepData},
};
use crate::{client::net::Network, model::safe_integer};

/// An interpolation that was last drawn so long before another one is no longer on the screen.
const UNDRAWN_MS: f64 = 250.0;

/// A prediction or an interpolation, as the seat sees it.
///
/// An `update` reports all its ticks first. Then it reads the states that are needed, of the newest era only.
pub(in crate::client) trait Follow<T>: Send {
    fn is_stopped(&self) -> bool {
        false
    }

    fn on_tick(&mut self, _tick: &Tick) {}

    /// Whether it needs the state of the tick that comes before these.
    fn needs_state(&self, later: &[Tick]) -> bool;

    /// Takes the state of a tick, or a state outside of a tick.
    fn on_state(&mut self, read: &dyn Fn() -> Option<T>, tick: Option<&Tick>);
}

/// Counts the times at which steps may have been lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::client) struct Breaks {
    pub(in crate::client) interruptions: u64,
    pub(in crate::client) rollbacks: u64,
}

/// A `$tick`.
#[derive(Debug)]
pub(in crate::client) struct Tick {
    pub(super) number: f64,
    rate: u32,
    pub(super) applied: u64,
    pub(super) waiting: u32,
    pub(super) held_ms: Option<f64>,
    /// When it arrived, which is before the frame that takes it in.
    pub(super) at_ms: f64,
    breaks: Breaks,
}

impl Tick {
    pub(in crate::client) fn read(data: &Value, now: Duration, breaks: Breaks) -> Option<Self> {
        let count = |place: usize| safe_integer(&data[place]).and_then(|count| u64::try_from(count).ok());
        Some(Self {
            number: data[0].as_f64()?,
            rate: u32::try_from(count(1)?).ok().filter(|rate| *rate > 0)?,
            applied: count(2).unwrap_or(0),
            waiting: count(3).unwrap_or(0).try_into().ok()?,
            held_ms: data[4].as_f64(),
            at_ms: milliseconds(now),
            breaks,
        })
    }
}

pub(in crate::client) struct Steps {
    pub(in crate::client) timeline: Mutex<Timeline>,
    /// What the next `update` reports.
    pub(in crate::client) problems: Mutex<Vec<String>>,
    network: Arc<dyn Network>,
    pub(super) send: Box<dyn Fn(StepData) + Send + Sync>,
}

impl Steps {
    pub(in crate::client) fn new(network: Arc<dyn Network>, send: Box<dyn Fn(StepData) + Send + Sync>) -> Self {
        Self { timeline: Mutex::default(), problems: Mutex::default(), network, send }
    }

    pub(in crate::client) fn now_ms(&self) -> f64 {
        milliseconds(self.network.now())
    }
}

/// An interpolation that the player may aim at.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target {
    pub(super) id: u64,
    pub(super) is_adaptive: bool,
    /// The tick that it has shown last, and when.
    pub(super) drawn: Option<(f64, f64)>,
}

#[derive(Debug, Default)]
pub(in crate::client) struct Timeline {
    pub(in crate::client) clock: Clock,
    /// The round trip of the last heartbeat that had a deadline, and met it.
    pub(in crate::client) ping: Option<Duration>,
    /// They outlast a prediction: those of one that has stopped may still be on their way.
    pub(super) inputs: Inputs,
    /// In the order in which they were drawn.
    pub(super) targets: Vec<Target>,
    /// The id of the prediction that makes steps.
    pub(super) prediction: u64,
    last_id: u64,
    breaks: Breaks,
}

impl Timeline {
    /// Returns whether the tick begins an era.
    pub(in crate::client) fn on_tick(&mut self, tick: &Tick) -> bool {
        let era = self.clock.era;
        self.on_breaks(tick.breaks);
        self.clock.on_tick(tick.number, tick.rate, tick.at_ms);
        self.clock.era != era
    }

    pub(in crate::client) fn on_breaks(&mut self, breaks: Breaks) {
        let before = std::mem::replace(&mut self.breaks, breaks);
        if before != breaks {
            self.clock.restart();
            self.inputs.interrupt(before.rollbacks != breaks.rollbacks);
        }
    }

    pub(in crate::client) fn round_trip_ms(&self) -> f64 {
        self.clock.round_trip_ms.or(self.ping.map(milliseconds)).unwrap_or(0.0)
    }

    pub(super) fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Whether the game has chosen the adaptive delay. Only then is its rewind sized for a longer input buffer.
    pub(super) fn is_adaptive(&self) -> bool {
        self.targets.iter().any(|target| target.is_adaptive)
    }

    /// The tick that the player aims at: that of an adaptive target on the screen, or else of the one drawn last.
    pub(super) fn seen(&self) -> Option<f64> {
        let mut drawn = self.targets.iter().rev().filter_map(|target| Some((target.is_adaptive, target.drawn?)));
        let (_, (last_tick, last_at)) = drawn.clone().next()?;
        let adaptive = drawn.find(|(is_adaptive, (_, at))| *is_adaptive && last_at - at <= UNDRAWN_MS);
        Some(adaptive.map_or(last_tick, |(_, (tick, _))| tick))
    }

    /// Moves the target with this id to the end, or removes it.
    pub(super) fn set_target(&mut self, id: u64, target: Option<Target>) {
        self.targets.retain(|known| known.id != id);
        self.targets.extend(target);
    }
}

pub(super) fn milliseconds(time: Duration) -> f64 {
    time.div_duration_f64(Duration::from_millis(1))
}
