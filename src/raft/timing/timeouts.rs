//! Derives timeouts from settings and round trips. Does no I/O.

use std::time::Duration;

use crate::raft::config::{DEFAULT_LEASE, RaftTiming};

/// Longest round-trip time that counts as a local network, where the configured timeouts apply unchanged.
pub(in crate::raft) const LOCAL_MAX: Duration = Duration::from_millis(25);
/// Round trips added to the lease so that it outlasts a leader failover. Detection, the election and two renewals take
/// two round trips each.
const LEASE_ROUND_TRIPS: u32 = 8;
/// Minimum usable lease, in round trips. A server relies on 90 % of its lease, which must cover two renewals.
const LEASE_ROUND_TRIPS_MIN: u32 = 5;

/// Records which timeouts the operator has set explicitly. These timeouts do not adapt to the network.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FixedTimeouts {
    pub(crate) election_min: bool,
    pub(crate) election_max: bool,
    pub(crate) lease: bool,
}

/// The timeouts in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::raft) struct Timeouts {
    pub(in crate::raft) raft: RaftTiming,
    /// The lease that this node grants if it leads.
    pub(in crate::raft) lease: Duration,
    /// The round trip to the farthest voter; zero on a local network.
    pub(in crate::raft) round_trip: Duration,
}

/// The round trips to the farthest voter and to the farthest member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Distance {
    pub(super) voters: Duration,
    pub(super) members: Duration,
}

impl Distance {
    /// Returns the round-trip times updated from `measured`. Ignores changes of up to 20 %: the lease length is derived
    /// from these times, and each change of the lease length costs a log entry.
    pub(super) fn follow(self, measured: Self) -> Self {
        let follow = |current: Duration, measured: Duration| match measured {
            _ if current.abs_diff(measured) <= current / 5 => current,
            _ if measured <= LOCAL_MAX => Duration::ZERO,
            // The log stores leases in whole milliseconds.
            _ => Duration::from_millis(crate::clock::millis(measured)),
        };
        Self { voters: follow(self.voters, measured.voters), members: follow(self.members, measured.members) }
    }
}

/// The configured timeouts.
#[derive(Debug)]
pub(super) struct Settings {
    raft: RaftTiming,
    lease: Duration,
    fixed: FixedTimeouts,
}

impl Settings {
    /// Creates the settings. A timeout does not adapt to the network if it is flagged in `fixed` or differs from its
    /// default.
    pub(super) fn new(raft: RaftTiming, lease: Duration, fixed: FixedTimeouts) -> Self {
        let default = RaftTiming::default();
        let fixed = FixedTimeouts {
            election_min: fixed.election_min || raft.election_min != default.election_min,
            election_max: fixed.election_max || raft.election_max != default.election_max,
            lease: fixed.lease || lease != DEFAULT_LEASE,
        };
        Self { raft, lease, fixed }
    }

    pub(super) fn timeouts(&self, distance: Distance) -> Timeouts {
        let extend = |value, is_fixed, by| if is_fixed { value } else { value + by };
        let election_max = extend(self.raft.election_max, self.fixed.election_max, distance.voters);
        let election_min = extend(self.raft.election_min, self.fixed.election_min, distance.voters).min(election_max);
        Timeouts {
            raft: RaftTiming { election_min, election_max, ..self.raft },
            lease: extend(self.lease, self.fixed.lease, distance.members * LEASE_ROUND_TRIPS),
            round_trip: distance.voters,
        }
    }

    pub(super) fn warning(&self, distance: Distance) -> Option<String> {
        let Distance { voters, members } = distance;
        let checks = [
            ("--election-min-ms", self.fixed.election_min, self.raft.election_min, voters, voters * 5 / 4),
            ("--election-max-ms", self.fixed.election_max, self.raft.election_max, voters, voters * 3 / 2),
            ("--lease-ms", self.fixed.lease, self.lease, members, members * LEASE_ROUND_TRIPS_MIN),
            ("--peer-timeout-ms", true, self.raft.request, voters, voters * 3),
        ];
        let too_short = checks.into_iter().filter(|(_, is_fixed, value, _, needed)| *is_fixed && value < needed);
        let lines = too_short.map(|(flag, _, value, round_trip, needed)| {
            let [value, round_trip, needed] = [value, round_trip, needed].map(|time| time.as_millis());
            format!(
                "{flag} {value} is too short for a round trip of {round_trip} ms: unset it, or set at least {needed}"
            )
        });
        lines.reduce(|all, line| format!("{all}; {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn distance(voters: u64, members: u64) -> Distance {
        Distance::default().follow(Distance { voters: MS(voters), members: MS(members) })
    }

    fn settings(lease: u64, fixed: FixedTimeouts) -> Settings {
        Settings::new(RaftTiming::default(), MS(lease), fixed)
    }

    #[test]
    fn default_timeouts_are_unchanged_on_a_local_network() {
        let timeouts = settings(1200, FixedTimeouts::default()).timeouts(distance(20, 25));
        assert_eq!(timeouts, Timeouts { raft: RaftTiming::default(), lease: DEFAULT_LEASE, round_trip: MS(0) });
    }

    #[test]
    fn timeouts_scale_with_voter_and_member_latency() {
        let settings = settings(1200, FixedTimeouts::default());
        let Timeouts { raft, lease, .. } = settings.timeouts(distance(100, 300));
        assert_eq!([raft.election_min, raft.election_max, lease], [300, 350, 3600].map(MS));
        assert_eq!(settings.warning(distance(300, 300)), None);
    }

    #[test]
    fn configured_lease_that_is_too_short_is_used_but_causes_a_warning() {
        let explicit = settings(1200, FixedTimeouts { lease: true, ..FixedTimeouts::default() });
        assert_eq!(explicit.timeouts(distance(300, 300)).lease, MS(1200));
        assert_eq!(explicit.warning(distance(150, 150)), None);
        let changed = settings(600, FixedTimeouts::default());
        assert_eq!(
            changed.warning(distance(150, 150)).as_deref(),
            Some("--lease-ms 600 is too short for a round trip of 150 ms: unset it, or set at least 750")
        );
    }

    #[test]
    fn jitter_does_not_change_the_timeouts() {
        let current = distance(150, 150);
        assert_eq!(current.follow(distance(130, 175)), current);
        assert_eq!(current.follow(distance(1, 200)), distance(0, 200));
    }
}
