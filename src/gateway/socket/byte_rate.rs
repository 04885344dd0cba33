//! Limits a player's incoming bytes per second. With only a packet limit, a few large messages could overflow the send
//! queues of the other players in the room and disconnect them.

use std::time::Duration;

use tokio::time::Instant;

use crate::{gateway::config::GatewayConfig, util::rate::Budget};

/// Average packet size allowed at the full packet rate, in bytes.
const PACKET_BYTES: u32 = 1024;

/// Counts a player's incoming bytes and computes how long to pause reading.
#[derive(Debug)]
pub(in crate::gateway) struct ByteRate {
    bytes_per_second: f64,
    burst: Duration,
    budget: Budget,
}

impl ByteRate {
    /// Derives the byte rate from the packet rate. A burst may be half of `send_queue_bytes` or one message of maximum
    /// size, whichever is larger.
    pub(in crate::gateway) fn new(config: &GatewayConfig) -> Self {
        let bytes_per_second = f64::from(config.packets_per_second.max(1)) * f64::from(PACKET_BYTES);
        let burst = config.message_bytes_max.max(config.send_queue_bytes / 2);
        Self { bytes_per_second, burst: time_of(burst, bytes_per_second), budget: Budget::default() }
    }

    /// Counts a message. If it exceeds the limit, returns the time at which reading may resume.
    pub(in crate::gateway) fn take(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        self.budget.spend(now, time_of(bytes, self.bytes_per_second));
        Some(now + self.budget.debt(now, self.burst)).filter(|until| *until > now)
    }
}

#[allow(clippy::cast_precision_loss, reason = "rounding is harmless here")]
fn time_of(bytes: usize, bytes_per_second: f64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / bytes_per_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    #[test]
    fn only_traffic_above_the_limit_is_throttled() {
        let config = GatewayConfig::default();
        let start = Instant::now();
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
