//! Decides when a node logs the voters that it lacks for a majority.

use std::time::Duration;

use tokio::time::Instant;

use crate::raft::types::Member;

/// How long the same voters must be silent. A node that has just started or joined has not reached them all yet.
const LOG_AFTER: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct AwaitedVoters {
    names: Vec<String>,
    log_at: Option<Instant>,
}

impl AwaitedVoters {
    /// Returns the names of the `silent` voters once, if the rest of all `voters` have been no majority for a while.
    pub(super) fn news(&mut self, silent: &[&Member], voters: usize, now: Instant) -> Option<String> {
        let awaited = if 2 * silent.len() >= voters { silent } else { &[] };
        let names: Vec<_> = awaited.iter().map(ToString::to_string).collect();
        if names != self.names {
            *self = Self { log_at: (!names.is_empty()).then(|| now + LOG_AFTER), names };
        }
        self.log_at.take_if(|at| *at <= now).map(|_| self.names.join(" or "))
    }
}
