//! After the faults end, every player must receive an answer, a prize or a match.

use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Service {
    /// The time at which each player last completed an operation.
    served_ms: BTreeMap<String, u64>,
    /// The end of the last fault that the game itself has caused.
    pub(crate) disturbed_ms: u64,
}

impl Service {
    pub(crate) fn expect(&mut self, player: &str) {
        self.served(player, 0);
    }

    /// Exempts a player who triggers a bug.
    pub(crate) fn exempt(&mut self, player: &str) {
        self.served_ms.remove(player);
    }

    pub(crate) fn served(&mut self, player: &str, now_ms: u64) {
        self.served_ms.insert(player.to_owned(), now_ms);
    }

    /// Records a fault that the game has caused. Players must be served again after it.
    pub(crate) fn disturbed(&mut self, until_ms: u64) {
        self.disturbed_ms = self.disturbed_ms.max(until_ms);
    }

    /// Returns a player who has not completed an operation since `since_ms`, if any.
    pub(crate) fn waiting(&self, since_ms: u64) -> Option<String> {
        let since_ms = since_ms.max(self.disturbed_ms);
        self.served_ms.iter().find(|(_, served_ms)| **served_ms <= since_ms).map(|(player, _)| player.clone())
    }
}
