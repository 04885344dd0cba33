//! Limits a player's incoming packets and bytes per second, by pausing the reader. Nothing is dropped.
//!
//! With only a packet limit, a few large messages could overflow the send queues of the other players in the room.

use std::time::Duration;

use tokio::time::Instant;

use crate::{gateway::config::GatewayConfig, util::rate::Budget};

/// Average packet size allowed at the full packet rate, in bytes.
const PACKET_BYTES: u32 = 1024;

#[derive(Debug)]
pub(super) struct ReadRate {
    /// Multiplies both rates, but not the bursts.
    pub(super) factor: u32,
    packet_time: Duration,
    packets_burst: Duration,
    packets: Budget,
    bytes_per_second: f64,
    bytes_burst: Duration,
    bytes: Budget,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Pause {
    pub(super) until: Instant,
    /// Otherwise it is only for their size.
    pub(super) is_for_packets: bool,
}

impl ReadRate {
    /// Derives the byte rate from the packet rate. A burst may be half of `send_queue_bytes` or one message of maximum
    /// size, whichever is larger.
    pub(super) fn new(config: &GatewayConfig) -> Self {
        let per_second = config.packets_per_second.max(1);
        let packet_time = Duration::from_secs(1) / per_second;
        let bytes_per_second = f64::from(per_second) * f64::from(PACKET_BYTES);
        Self {
            factor: 1,
            packet_time,
            packets_burst: packet_time * config.packets_burst.saturating_sub(1),
            packets: Budget::default(),
            bytes_per_second,
            bytes_burst: time_of(config.message_bytes_max.max(config.send_queue_bytes / 2), bytes_per_second),
            bytes: Budget::default(),
        }
    }

    /// Counts a packet, and returns the pause before the next one.
    pub(super) fn take(&mut self, bytes: usize, now: Instant) -> Option<Pause> {
        self.packets.spend(now, self.packet_time / self.factor);
        self.bytes.spend(now, time_of(bytes, self.bytes_per_second) / self.factor);
        let for_packets = self.packets.debt(now, self.packets_burst / self.factor);
        let length = for_packets.max(self.bytes.debt(now, self.bytes_burst / self.factor));
        (!length.is_zero()).then(|| Pause { until: now + length, is_for_packets: !for_packets.is_zero() })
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
        let mut rate = ReadRate::new(&config);
        let seconds = |number| Duration::from_secs(number);
        assert!((0..2).all(|_| rate.take(MIB, start).is_none()), "half of what may wait for a player");
        let until = rate.take(MIB, start).expect("a third is too much").until;
        assert!(until > start + seconds(5) && until < start + seconds(6), "{:?}", until - start);

        let mut rate = ReadRate::new(&config);
        let each = Duration::from_millis(5);
        assert!((0..100_000).all(|number| rate.take(1000, start + each * number).is_none()));
    }

    #[test]
    fn packets_beyond_the_burst_are_read_at_the_rate() {
        let config = GatewayConfig { packets_per_second: 100, packets_burst: 10, ..GatewayConfig::default() };
        let start = Instant::now();
        let mut rate = ReadRate::new(&config);
        let mut now = start;
        for _ in 0..109 {
            now = rate.take(3, now).map_or(now, |pause| pause.until);
        }
        assert_eq!(now - start, Duration::from_secs(1));
    }
}
