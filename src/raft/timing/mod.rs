//! Adapts a node's timeouts to the latency of its network.
//!
//! The member monitor measures round trips ([`latencies`]), and [`timeouts`] derives the values in effect from them. Safety
//! does not depend on a measurement: a wrong one costs an election or a slower failover.

mod latencies;
mod timeouts;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::time::{Instant, Sleep, sleep_until};
use tracing::{info, warn};

use self::{
    latencies::Latencies,
    timeouts::{Distance, Settings},
};
use super::{config::RaftConfig, types::NodeNumber};
use crate::util::phase::next_in_phase;

pub(crate) use self::timeouts::FixedTimeouts;
pub(in crate::raft) use self::timeouts::{LOCAL_MAX, Timeouts};

/// A node's measured latencies and the timeouts that follow from them. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Timing {
    state: Arc<Mutex<State>>,
    began: Instant,
}

#[derive(Debug)]
struct State {
    settings: Settings,
    latencies: Latencies,
    distance: Distance,
}

impl Timing {
    pub(in crate::raft) fn new(config: &RaftConfig, fixed: FixedTimeouts) -> Self {
        let settings = Settings::new(config.timing, config.lease, fixed);
        let state = State { settings, latencies: Latencies::default(), distance: Distance::default() };
        Self { state: Arc::new(Mutex::new(state)), began: Instant::now() }
    }

    /// Waits for the next periodic check, for at most `period`. Checks whose periods are multiples of each other share
    /// their wake-ups, which are most of what a node costs at rest.
    pub(in crate::raft) fn next_check(&self, period: Duration) -> Sleep {
        sleep_until(next_in_phase(self.began, period, Duration::ZERO, Instant::now()))
    }

    /// Returns the timeouts in effect.
    pub(in crate::raft) fn current(&self) -> Timeouts {
        let state = self.state.lock();
        state.settings.timeouts(state.distance)
    }

    /// Returns a warning if any configured timeout is too short for the measured latency.
    pub(in crate::raft) fn warning(&self) -> Option<String> {
        let state = self.state.lock();
        state.settings.warning(state.distance)
    }

    pub(in crate::raft) fn latencies(&self) -> MappedMutexGuard<'_, Latencies> {
        MutexGuard::map(self.state.lock(), |state| &mut state.latencies)
    }

    /// Whether a node is known to be outside the local network.
    pub(in crate::raft) fn is_remote(&self, node: NodeNumber) -> bool {
        self.latencies().round_trip(node).is_some_and(|round_trip| round_trip > LOCAL_MAX)
    }

    /// Derives the timeouts from the latest measurements, and logs a change.
    pub(in crate::raft) fn adapt(&self, voters: &BTreeSet<NodeNumber>) {
        let mut state = self.state.lock();
        let measured = Distance {
            voters: state.latencies.longest(|node| voters.contains(&node)),
            members: state.latencies.longest(|_| true),
        };
        let distance = state.distance.follow(measured);
        if std::mem::replace(&mut state.distance, distance) == distance {
            return;
        }
        drop(state);
        let Timeouts { raft, lease, .. } = self.current();
        let [round_trip_ms, election_min_ms, election_max_ms, lease_ms] =
            [measured.members, raft.election_min, raft.election_max, lease].each_ref().map(Duration::as_millis);
        info!(round_trip_ms, election_min_ms, election_max_ms, lease_ms, "adapted the timeouts to the network latency");
        if let Some(warning) = self.warning() {
            warn!("{warning}");
        }
    }
}
