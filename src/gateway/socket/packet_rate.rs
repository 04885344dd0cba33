//! A connection's packet rate limit and its error replies.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::packets::error_message;
use crate::{
    gateway::config::GatewayConfig,
    protocol::{ErrorCode, Packet, call_id, is_message, is_step},
    util::rate::Budget,
};

/// Dropped messages less than this far apart form one burst. Only the first drop of a burst is reported to the player.
const BURST_GAP: Duration = Duration::from_secs(1);

pub(in crate::gateway) struct PacketRate {
    budget: Budget,
    per_second: u32,
    burst: u32,
    last_drop: Option<Instant>,
}

impl PacketRate {
    pub(in crate::gateway) fn new(config: &GatewayConfig) -> Self {
        let per_second = config.packets_per_second.max(1);
        let burst = config.packets_burst.max(1);
        Self { budget: Budget::default(), per_second, burst, last_drop: None }
    }

    /// Counts a packet; `false` if it exceeds the limit.
    pub(in crate::gateway) fn admit(&mut self, now: Instant) -> bool {
        let cost = Duration::from_secs(1) / self.per_second;
        let fits = self.budget.debt(now, cost * (self.burst - 1)).is_zero();
        if fits {
            self.budget.spend(now, cost);
        }
        fits
    }

    /// Builds the error reply, if any, to a packet over the rate limit. Only the start of the packet is parsed.
    pub(in crate::gateway) fn refusal(&mut self, text: &[u8], now: Instant) -> Option<Packet> {
        let per_second = self.per_second;
        let burst = self.burst;
        let code = ErrorCode::RateLimited;
        let problem = |rest| format!("too many packets, at most {per_second} a second and {burst} at once: {rest}");
        if let Some(id) = call_id(text) {
            return Some(Packet::Error { id, code, message: problem("slow down, then try again") });
        }
        let is_first = (is_message(text) || is_step(text))
            && self.last_drop.replace(now).is_none_or(|last| now - last >= BURST_GAP);
        is_first.then(|| error_message(&json!({ "message": problem("messages are dropped"), "code": code.name() })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_dropped_step_packet_gets_an_error_reply() {
        let now = Instant::now();
        let mut rate = PacketRate::new(&GatewayConfig::default());
        assert_eq!([b"[8,1]", b"[8,2]"].map(|step| rate.refusal(step, now).is_some()), [true, false]);
    }
}
