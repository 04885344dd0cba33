//! What a handle knows about its fleet, and how often it therefore does periodic work.
//!
//! Intervals grow with the number of servers, so that a fleet at rest costs Redis little more than its heartbeats.

use std::time::Duration;

use tokio::time::Instant;

/// Up to this size, work that involves every server is cheap enough: exact shares of orphaned rooms, and telling all
/// servers of each migration.
pub(in crate::redis) const SMALL_FLEET_MAX: u32 = 16;
/// How many servers of a fleet check for deadlines in each turn, on average.
const TICKING_SERVERS: f64 = 3.0;
/// The longest time between two comparisons of a server's rooms with the registry.
const COMPARISON_MAX: Duration = Duration::from_secs(30);
/// How long after the last sign of a handle of format 5 the fleet still counts as mixed. By then each server has compared
/// its rooms, which repairs its entry in the shards' index of loads.
const LEGACY_LINGER: Duration = COMPARISON_MAX.saturating_add(Duration::from_secs(5));
/// How old a list of servers may be that counts as current.
pub(super) const LOCAL_AGE: Duration = Duration::from_millis(250);

/// The state of the fleet, from the replies to heartbeats and ticks.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::redis) struct Census {
    /// How many servers have a lease.
    pub(in crate::redis) servers: u32,
    /// When a handle of format 5 was last known to use the registry. Its scripts publish only on the channel of all
    /// events, and keep no index of changes.
    pub(in crate::redis) legacy_at: Option<Instant>,
    /// When this handle last sent a heartbeat.
    pub(super) heartbeat_at: Option<Instant>,
    /// How many scripts of this handle have got no reply.
    pub(in crate::redis) failures: u64,
}

fn is_within(time: Option<Instant>, age: Duration) -> bool {
    time.is_some_and(|time| time.elapsed() < age)
}

impl Census {
    pub(in crate::redis) fn is_large(&self) -> bool {
        self.servers > SMALL_FLEET_MAX
    }

    pub(in crate::redis) fn has_legacy(&self) -> bool {
        is_within(self.legacy_at, LEGACY_LINGER)
    }

    /// The probability that this handle ticks in a turn. Without a heartbeat within `patience` it always does: it would
    /// not learn that the other servers are gone.
    pub(super) fn tick_probability(&self, patience: Duration) -> f64 {
        if is_within(self.heartbeat_at, patience) { (TICKING_SERVERS / f64::from(self.servers)).min(1.0) } else { 1.0 }
    }

    /// Three comparisons a second in the whole fleet, up to 90 servers.
    pub(in crate::redis) fn comparison_interval(&self) -> Duration {
        (Duration::from_secs(1) * self.servers / 3).min(COMPARISON_MAX)
    }

    /// How long a subscription may be silent before it is tested. An offer of a room lasts 10 s by default.
    pub(in crate::redis) fn ping_interval(&self) -> Duration {
        (Duration::from_millis(100) * self.servers).clamp(Duration::from_secs(2), Duration::from_secs(6))
    }

    /// Over how much time servers spread their reads of all servers: ten a second.
    pub(super) fn reload_delay_max(&self) -> Duration {
        if self.is_large() { Duration::from_millis(100) * self.servers } else { Duration::ZERO }
    }

    /// How old the loads of other servers may be for routing: a handle reads at most a hundred a second from a shard.
    pub(super) fn routing_age(&self) -> Duration {
        (Duration::from_millis(10) * self.servers).max(LOCAL_AGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(2);

    #[tokio::test(start_paused = true)]
    async fn a_handle_whose_heartbeats_have_stopped_does_not_rely_on_others_to_tick() {
        let census = Census { servers: 300, heartbeat_at: Some(Instant::now()), ..Census::default() };
        assert!(census.tick_probability(LEASE) < 0.02);
        assert!(Census { servers: 0, ..census }.tick_probability(LEASE) >= 1.0);
        tokio::time::advance(LEASE).await;
        assert!(census.tick_probability(LEASE) >= 1.0);
    }
}
