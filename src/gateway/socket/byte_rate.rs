//! How many bytes a player may send. The rate of packets alone would let a few large ones fill what waits for the others in
//! its room, who would lose their connections.

use std::time::Duration;

use tokio::time::Instant;

use crate::{gateway::config::GatewayConfig, util::rate::Budget};

/// What each packet within the rate may have on average, in bytes.
const PACKET_BYTES: u32 = 1024;

/// Counts what a player sends, and says how long nothing more is read.
#[derive(Debug)]
pub(in crate::gateway) struct ByteRate {
    bytes_per_second: f64,
    burst: Duration,
    budget: Budget,
}

impl ByteRate {
    /// As many bytes a second as the packets allowed, and at once half of what may wait for another player.
    pub(in crate::gateway) fn new(config: &GatewayConfig) -> Self {
        let bytes_per_second = f64::from(config.packets_per_second.max(1)) * f64::from(PACKET_BYTES);
        let burst = config.message_bytes_max.max(config.send_queue_bytes / 2);
        Self { bytes_per_second, burst: time_of(burst, bytes_per_second), budget: Budget::default() }
    }

    /// Counts a message. If that was too much, nothing more is read until the time that it gives.
    pub(in crate::gateway) fn take(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        self.budget.spend(now, time_of(bytes, self.bytes_per_second));
        Some(now + self.budget.debt(now, self.burst)).filter(|until| *until > now)
    }
}

#[allow(clippy::cast_precision_loss, reason = "the nearest is good enough")]
fn time_of(bytes: usize, bytes_per_second: f64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / bytes_per_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    #[test]
    fn who_sends_much_at_once_waits_and_who_sends_little_never_does() {
        let (config, start) = (GatewayConfig::default(), Instant::now());
        let mut rate = ByteRate::new(&config);
        let seconds = |number| Duration::from_secs(number);
        assert!((0..2).all(|_| rate.take(MIB, start).is_none()), "half of what may wait for a player");
        let until = rate.take(MIB, start).expect("a third is too much");
        assert!(until > start + seconds(5) && until < start + seconds(6), "{:?}", until - start);

        let mut rate = ByteRate::new(&config);
        let each = Duration::from_millis(5);
        assert!((0..100_000).all(|number| rate.take(1000, start + each * number).is_none()));
    }
}
