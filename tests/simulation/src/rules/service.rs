//! After the faults end, every player must receive an answer, a prize or a match.

use std::collections::BTreeMap;

/// The time at which each player last completed an operation.
#[derive(Debug, Default)]
pub(crate) struct Service(BTreeMap<String, u64>);

impl Service {
    pub(crate) fn expect(&mut self, player: &str) {
        self.served(player, 0);
    }

    pub(crate) fn served(&mut self, player: &str, now_ms: u64) {
        self.0.insert(player.to_owned(), now_ms);
    }

    /// Returns a player who has not completed an operation since `since_ms`, if any.
    pub(crate) fn waiting(&self, since_ms: u64) -> Option<String> {
        self.0.iter().find(|(_, served_ms)| **served_ms <= since_ms).map(|(player, _)| player.clone())
    }
}
