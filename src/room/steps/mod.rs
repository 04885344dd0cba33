//! Fixed-timestep input handling: a room's tick counter and each player's numbered inputs. Pure: time is passed in.
//!
//! ```text
//! client ─ `$step` 7, 8, 9 ─► queue ─ one for each tick ─► `on_step` ─► state, then `$tick`: "7 is applied, 2 wait"
//! ```
//! Ticks and queues are saved, so a restored state records which inputs it includes. The client resends the others.

mod queue;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::queue::{CREDIT_DIVISOR, Queue};
use crate::{model::PlayerId, util::key_order::Ordered};

/// One input of a player in a room with [steps](crate::guide::action).
#[derive(Debug)]
pub struct Step {
    pub(crate) input: Ordered,
    seen: f64,
    is_repeated: bool,
}

impl Step {
    pub(crate) fn new(input: Value, seen: f64) -> Self {
        Self { input: input.into(), seen, is_repeated: false }
    }

    /// The (fractional) tick that the client was showing for other players when it made this input. Never later than
    /// the current tick, and equal to it if the client does not interpolate. A client can report any earlier tick; a
    /// [`History`](crate::game::History) limits how far back.
    pub fn seen(&self) -> f64 {
        self.seen
    }

    /// Whether the client resent this input after a rollback, or more than 2 s late. The room's state still includes
    /// the input only once. Its targets have moved on, so a game might apply its movement but ignore its shot.
    pub fn is_repeated(&self) -> bool {
        self.is_repeated
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Steps {
    tick: u64,
    queues: BTreeMap<PlayerId, Queue>,
    /// Accumulated lag behind the tick schedule; less than one tick.
    #[serde(skip)]
    behind: f32,
}

impl Steps {
    pub(crate) fn tick(&self) -> u64 {
        self.tick
    }

    /// Queues the input of a `$step` message. `rate` is in ticks per second.
    pub(crate) fn receive(&mut self, player: &PlayerId, data: Ordered, rate: u32, now_ms: u64) -> Result<(), String> {
        match self.queues.get_mut(player) {
            Some(queue) => queue.receive(data, rate, now_ms),
            None => self.queues.entry(player.clone()).or_insert(Queue::new(rate)).receive(data, rate, now_ms),
        }
    }

    /// Returns how many ticks are due, `dt` seconds after the last one. A busy server has skipped all but one of them.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        clippy::cast_sign_loss,
        reason = "rates and ticks are small enough, and the casts saturate"
    )]
    pub(crate) fn due_ticks(&mut self, dt: f32, rate: u32) -> u32 {
        self.behind = (self.behind + dt * rate as f32 - 1.0).max(-1.0);
        let skipped = self.behind as u32;
        self.behind -= skipped as f32;
        1 + skipped.min(rate / CREDIT_DIVISOR)
    }

    /// Begins the next tick. Returns the inputs to apply, in order.
    #[expect(clippy::cast_precision_loss, reason = "ticks stay below 2^53")]
    pub(crate) fn advance(&mut self, rate: u32) -> Vec<(PlayerId, Step)> {
        self.tick += 1;
        let mut due = Vec::new();
        let now = self.tick as f64;
        let mut queues: Vec<_> = self.queues.iter_mut().collect();
        shuffle(&mut queues, self.tick);
        for (player, queue) in queues {
            for sent in queue.take_due(rate).filter(|sent| !sent.input.value.is_null()) {
                let seen = sent.seen.map_or(now, |seen| seen.min(now));
                due.push((player.clone(), Step { input: sent.input, seen, is_repeated: sent.is_repeated }));
            }
        }
        due
    }

    /// Whether this tick has no input of the player, and none is expected for it any more.
    pub(crate) fn misses_step(&self, player: &PlayerId, rate: u32) -> bool {
        self.queues.get(player).is_none_or(|queue| queue.misses_step(rate))
    }

    /// Builds the payload of the `$tick` message for a player or a spectator.
    pub(crate) fn report(&self, player: Option<&PlayerId>, rate: u32, now_ms: u64) -> Vec<u64> {
        let queue = player.and_then(|player| self.queues.get(player));
        [self.tick, rate.into()].into_iter().chain(queue.into_iter().flat_map(|queue| queue.report(now_ms))).collect()
    }

    /// Returns the sequence number expected for a player's next input.
    pub(crate) fn next_number(&self, player: &PlayerId) -> u64 {
        self.queues.get(player).map_or(0, Queue::received) + 1
    }

    pub(crate) fn forget(&mut self, player: &PlayerId) {
        self.queues.remove(player);
    }

    /// Drops a player's inputs with sequence numbers up to `number`, even if the client resends them later. The client
    /// then replaces its prediction with the server's state.
    pub(crate) fn skip_to(&mut self, player: &PlayerId, number: u64) {
        self.queues.insert(player.clone(), Queue::after(number));
    }

    /// Allows a burst of inputs after a restore, when clients resend the inputs that were lost.
    pub(crate) fn allow_catching_up(&mut self, rate: u32) {
        self.queues.values_mut().for_each(|queue| queue.allow_burst(rate));
    }
}

/// Shuffles with `SplitMix64`, so that a tick has the same order in every run. A rotation would favour each player over
/// the next one.
fn shuffle<T>(items: &mut [T], mut seed: u64) {
    for last in 1..items.len() {
        seed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        items.swap(last, (mixed >> 32) as usize % (last + 1));
    }
}
