//! One player's input queue. Inputs are applied once, in order, and no faster than real time.

use std::collections::{VecDeque, vec_deque::Drain};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{model::safe_integer, protocol::json_bytes, util::key_order::Ordered};

/// Number of inputs that may stay queued after a tick, as a jitter buffer, unless the client allows more.
pub(super) const SLACK: usize = 2;
/// Limits how much a player can catch up after a gap in their input. At most `1 / CREDIT_DIVISOR` seconds' worth of
/// extra inputs are applied.
pub(super) const CREDIT_DIVISOR: u32 = 4;
/// A player misses steps after `1 / PATIENCE_DIVISOR` seconds without input. Until then, its inputs may only be late.
const PATIENCE_DIVISOR: u32 = 2;
/// How many seconds of input a client keeps, and may resend in one burst after a restore.
pub(super) const BURST_SECONDS: u32 = 2;
/// Size limit of one input. Queued inputs are saved, and must not fill the snapshot.
const INPUT_BYTES_MAX: usize = 256;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Sent {
    pub(super) input: Ordered,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) seen: Option<f64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_repeated: bool,
    /// Arrival time by this server's clock.
    #[serde(skip)]
    arrived_ms: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Queue {
    /// Sequence number of the last applied input. The inputs in `waiting` are numbered consecutively after it.
    applied: u64,
    waiting: VecDeque<Sent>,
    /// The last input received. It is repeated when a `$step` message contains only a sequence number.
    last: Sent,
    /// Number of extra inputs that may be applied, beyond one per tick.
    credit: u32,
    /// How many more inputs may bypass the rate limit after a restore. Each of them adds one to `credit` on arrival.
    #[serde(skip)]
    burst: u32,
    #[serde(skip)]
    applied_arrived_ms: Option<u64>,
    /// How many inputs the client allows to stay queued. Late inputs fill this buffer, which then covers the next gap.
    /// The client empties it by slowing down.
    #[serde(skip)]
    buffer_max: u32,
    #[serde(skip)]
    ticks_without_input: u32,
}

impl Queue {
    pub(super) fn new(rate: u32) -> Self {
        Self { credit: rate / CREDIT_DIVISOR, ..Self::default() }
    }

    pub(super) fn after(applied: u64) -> Self {
        Self { applied, ..Self::default() }
    }

    pub(super) fn received(&self) -> u64 {
        self.applied + self.waiting.len() as u64
    }

    pub(super) fn allow_burst(&mut self, rate: u32) {
        self.burst = rate * BURST_SECONDS;
    }

    pub(super) fn misses_step(&self, rate: u32) -> bool {
        // After a restore, the client needs time to return. It then resends the inputs for that time.
        self.ticks_without_input > rate / PATIENCE_DIVISOR + self.burst
    }

    /// Queues a step, given as `[number]` or `[number, input, seen?, repeated?, buffer?]`. Ignores the step if it is
    /// out of sequence or the queue is full; the client then resends it. The queue holds `rate + credit` inputs.
    pub(super) fn receive(&mut self, step: Ordered, rate: u32, now_ms: u64) -> Result<(), String> {
        let Ordered { value: mut data, order } = step;
        let number = unsigned(&data[0]).ok_or("a step is [number, input, seen, repeated]")?;
        if number != self.received() + 1 || self.waiting.len() >= (rate + self.credit) as usize {
            return Ok(());
        }
        if let Some(buffer_max) = unsigned(&data[4]) {
            self.buffer_max = u32::try_from(buffer_max).unwrap_or(u32::MAX).min(rate / CREDIT_DIVISOR);
        }
        let mut outcome = Ok(());
        if let Some(input) = data.get_mut(1) {
            self.last.input = Ordered { value: input.take(), order: order.into_item(1) };
            self.last.seen = data[2].as_f64();
            if !json_bytes(&self.last.input.value).is_ok_and(|bytes| bytes <= INPUT_BYTES_MAX) {
                // Acknowledge the oversized step anyway, or the client would resend it forever.
                self.last.input = Ordered::default();
                outcome = Err(format!("step {number} is skipped: its input has more than {INPUT_BYTES_MAX} bytes"));
            }
        } else {
            self.last.seen = self.last.seen.map(|seen| seen + 1.0);
        }
        self.waiting.push_back(Sent { is_repeated: data[3] == true, arrived_ms: Some(now_ms), ..self.last.clone() });
        if self.burst > 0 {
            self.burst -= 1;
            self.credit += 1;
        }
        outcome
    }

    /// Takes the inputs for this tick.
    pub(super) fn take_due(&mut self, rate: u32) -> Drain<'_, Sent> {
        let allowed = self.credit.saturating_add(1);
        let wanted =
            self.waiting.len().saturating_sub(SLACK.max(self.buffer_max as usize)).max(1).min(self.waiting.len());
        let count = u32::try_from(wanted).unwrap_or(u32::MAX).min(allowed);
        self.credit = (allowed - count).min(rate / CREDIT_DIVISOR);
        self.applied += u64::from(count);
        if let Some(last) = (count as usize).checked_sub(1) {
            self.applied_arrived_ms = self.waiting[last].arrived_ms;
        }
        let has_input = self.waiting.iter().take(count as usize).any(|sent| !sent.input.value.is_null());
        self.ticks_without_input = if has_input { 0 } else { self.ticks_without_input.saturating_add(1) };
        self.waiting.drain(..count as usize)
    }

    /// Returns the sequence number of the last applied input, then the queue length. If that input's arrival time is
    /// known, a third value gives the milliseconds since its arrival.
    pub(super) fn report(&self, now_ms: u64) -> impl Iterator<Item = u64> {
        let held_ms = self.applied_arrived_ms.map(|arrived_ms| now_ms.saturating_sub(arrived_ms));
        [self.applied, self.waiting.len() as u64].into_iter().chain(held_ms)
    }
}

/// Reads `3` and `3.0` alike, because some game engines have only floats.
fn unsigned(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| safe_integer(value)?.try_into().ok())
}
