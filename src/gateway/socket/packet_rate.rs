//! The limit on a connection's packets per second, and what the player is told about it.

use std::{num::NonZeroU32, time::Duration};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use serde_json::json;
use tokio::time::Instant;

use super::packets::error_message;
use crate::{
    gateway::config::GatewayConfig,
    protocol::{ErrorCode, Packet, call_id, is_message},
};

/// Dropped messages that are less than this apart are reported once.
const BURST_GAP: Duration = Duration::from_secs(1);

pub(in crate::gateway) struct PacketRate {
    limiter: DefaultDirectRateLimiter,
    per_second: NonZeroU32,
    burst: NonZeroU32,
    last_drop: Option<Instant>,
}

impl PacketRate {
    pub(in crate::gateway) fn new(config: &GatewayConfig) -> Self {
        let at_least_one = |count: u32| NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN);
        let (per_second, burst) = (at_least_one(config.packets_per_second), at_least_one(config.packets_burst));
        let limiter = RateLimiter::direct(Quota::per_second(per_second).allow_burst(burst));
        Self { limiter, per_second, burst, last_drop: None }
    }

    /// Counts a packet; `false` if it exceeds the limit.
    pub(in crate::gateway) fn admit(&self) -> bool {
        self.limiter.check().is_ok()
    }

    /// The reply to a packet that exceeds the limit. Only its beginning is parsed.
    pub(in crate::gateway) fn refusal(&mut self, text: &[u8], now: Instant) -> Option<Packet> {
        let (per_second, burst, code) = (self.per_second, self.burst, ErrorCode::RateLimited);
        let problem = |rest| format!("too many packets, at most {per_second} a second and {burst} at once: {rest}");
        if let Some(id) = call_id(text) {
            return Some(Packet::Error { id, code, message: problem("slow down, then try again") });
        }
        let is_first = is_message(text) && self.last_drop.replace(now).is_none_or(|last| now - last >= BURST_GAP);
        is_first.then(|| error_message(&json!({ "message": problem("messages are dropped"), "code": code.name() })))
    }
}
