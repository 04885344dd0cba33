//! Tracks the size of the fleet and derives the intervals of periodic work from it.
//!
//! Intervals grow with the number of servers, so that an idle fleet costs Redis little more than its heartbeats.

use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of servers in a small fleet. A small fleet divides orphaned rooms exactly among its servers, and
/// broadcasts each migration. Both operations involve every server, so they cost too much in larger fleets.
pub(in crate::redis) const SMALL_FLEET_MAX: u32 = 16;
/// Average number of servers that check for expired deadlines in each tick interval.
const TICKING_SERVERS: f64 = 3.0;
/// Maximum interval between reconciliations of a server's rooms with the registry.
const COMPARISON_MAX: Duration = Duration::from_secs(30);
/// Maximum age of a cached server list for local reads.
pub(super) const LOCAL_AGE: Duration = Duration::from_millis(250);

/// An adapter's cached view of the fleet (all servers of the registry), updated from the replies of scripts.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::redis) struct Census {
    /// How many servers have a lease.
    pub(in crate::redis) servers: u32,
    /// Time of this adapter's last heartbeat.
    pub(super) heartbeat_at: Option<Instant>,
    /// Number of this adapter's script calls that failed without a result.
    pub(in crate::redis) failures: u64,
}

fn is_within(time: Option<Instant>, age: Duration) -> bool {
    time.is_some_and(|time| time.elapsed() < age)
}

impl Census {
    pub(in crate::redis) fn is_large(&self) -> bool {
        self.servers > SMALL_FLEET_MAX
    }

    /// Returns the probability that this adapter runs a given maintenance tick. The probability falls as the number of
    /// servers grows. If the adapter's last heartbeat is older than `patience`, that number may be stale, and all other
    /// servers may be gone. The probability is then 1.
    pub(super) fn tick_probability(&self, patience: Duration) -> f64 {
        if is_within(self.heartbeat_at, patience) { (TICKING_SERVERS / f64::from(self.servers)).min(1.0) } else { 1.0 }
    }

    /// Returns the interval at which a server reconciles its rooms with the registry. A fleet of up to 90 servers runs
    /// three reconciliations per second in total.
    pub(in crate::redis) fn comparison_interval(&self) -> Duration {
        (Duration::from_secs(1) * self.servers / 3).min(COMPARISON_MAX)
    }

    /// Returns the idle time after which a subscription is pinged. Short enough to detect a lost subscription before a
    /// room offer expires (10 s by default).
    pub(in crate::redis) fn ping_interval(&self) -> Duration {
        (Duration::from_millis(100) * self.servers).clamp(Duration::from_secs(2), Duration::from_secs(6))
    }

    /// Maximum jitter before reloading the server list, for about ten reloads per second across the fleet.
    pub(super) fn reload_delay_max(&self) -> Duration {
        if self.is_large() { Duration::from_millis(100) * self.servers } else { Duration::ZERO }
    }

    /// Returns how long routing may use cached server loads. Grows with the number of servers, so that an adapter reads
    /// the loads of at most 100 servers per second from each shard.
    pub(super) fn routing_age(&self) -> Duration {
        (Duration::from_millis(10) * self.servers).max(LOCAL_AGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(2);

    #[tokio::test(start_paused = true)]
    async fn adapter_without_a_recent_heartbeat_never_skips_maintenance() {
        let census = Census { servers: 300, heartbeat_at: Some(Instant::now()), ..Census::default() };
        assert!(census.tick_probability(LEASE) < 0.02);
        assert!(Census { servers: 0, ..census }.tick_probability(LEASE) >= 1.0);
        tokio::time::advance(LEASE).await;
        assert!(census.tick_probability(LEASE) >= 1.0);
    }
}
