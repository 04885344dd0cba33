//! Samples the latency of relayed messages.

use std::time::Instant;

use parking_lot::Mutex;

use crate::room::Sampling;

static SAMPLING: Sampling = Sampling::new();

/// The number and send time of a player's currently sampled message, if any.
#[derive(Debug, Default)]
pub(super) struct Timing(Mutex<Option<(u64, Instant)>>);

impl Timing {
    /// Starts timing a sent message if the message is selected as a latency sample.
    pub(super) fn said(&self, number: u64) {
        if let Some(now) = SAMPLING.begin() {
            self.0.lock().get_or_insert((number, now));
        }
    }

    /// Records the latency if the acknowledgement up to `number` covers the sampled message.
    pub(super) fn handled(&self, number: u64) {
        let measured = self.0.lock().take_if(|(measured, _)| *measured <= number);
        if let Some((_, said)) = measured {
            metrics::histogram!("roomraft_relay_seconds").record(said.elapsed());
        }
    }
}
