//! Counts a server's active and recently lost witnesses.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    adapter::{REPORT_LIFETIME, WITNESSES},
    model::ServerId,
};

/// A witness that loses its connection may report this server as dead. If two witnesses disconnect within this time,
/// the backend may accept their reports. The time includes the 1 s needed to detect a partition.
const TOGETHER: Duration = REPORT_LIFETIME.saturating_mul(2);

/// Tracks this server's connected and recently lost witnesses. The caller passes in the time.
#[derive(Debug, Default)]
pub(super) struct WitnessCount {
    pub(super) watching: usize,
    /// Witnesses that recently disconnected without a close notice. Each may have reported this server dead.
    lost: Vec<(ServerId, Instant)>,
}

impl WitnessCount {
    /// Records a lost witness. Returns whether the lost witnesses could together have reported this server dead.
    pub(super) fn lose(&mut self, witness: &ServerId, now: Instant) -> bool {
        self.lost.retain(|(other, at)| other != witness && now - *at <= TOGETHER);
        self.lost.push((witness.clone(), now));
        self.lost.len() >= WITNESSES
    }

    /// Forgets lost witnesses that are no longer partners. Such a witness has usually gone offline itself.
    pub(super) fn keep_only(&mut self, is_partner: impl Fn(&ServerId) -> bool) {
        self.lost.retain(|(witness, _)| is_partner(witness));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rooms_pause_only_if_two_witnesses_were_lost_recently() {
        let [one, two] = ["one", "two"].map(|name| ServerId::new(name).unwrap());
        let mut count = WitnessCount::default();
        let now = Instant::now();
        assert!(!count.lose(&one, now));
        assert!(!count.lose(&one, now));
        assert!(!count.lose(&two, now + TOGETHER * 2));
        assert!(count.lose(&one, now + TOGETHER * 3));
        count.keep_only(|witness| *witness == two);
        assert!(!count.lose(&two, now + TOGETHER * 3), "the other one has died");
    }
}
