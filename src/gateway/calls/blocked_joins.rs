//! Decides when a join by type gives up an open room behind a cut link. Pure.
//!
//! Another gateway may reach that room, in which an opponent may wait. But a player who knows only this gateway would
//! be sent to the same room for as long as the cut lasts.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::model::ServerId;

/// How long joins must have kept coming. A client with another way has found it by then.
const SEARCH_TIME: Duration = Duration::from_secs(2);
/// Longer than the time between two attempts of a client.
const GAP_MAX: Duration = Duration::from_secs(10);

/// The times of the first and the last of the recent joins that each server's cut link has blocked.
#[derive(Debug, Default)]
pub(in crate::gateway) struct BlockedJoins(BTreeMap<ServerId, (Instant, Instant)>);

impl BlockedJoins {
    /// Adds a join, and returns whether it should take another room.
    pub(super) fn add(&mut self, server_id: &ServerId, now: Instant) -> bool {
        self.0.retain(|_, (_, last)| now < *last + GAP_MAX);
        let (first, last) = self.0.entry(server_id.clone()).or_insert((now, now));
        *last = now;
        now >= *first + SEARCH_TIME
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_joins_that_keep_coming_take_another_room() {
        let mut joins = BlockedJoins::default();
        let start = Instant::now();
        let mut add = |server, second| joins.add(&ServerId::new(server).unwrap(), start + Duration::from_secs(second));
        assert_eq!([0, 1, 2, 11].map(|second| add("s2", second)), [false, false, true, true]);
        assert!(!add("s3", 11));
        assert!(!add("s2", 21));
    }
}
