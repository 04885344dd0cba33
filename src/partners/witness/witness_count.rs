//! Counts a server's active and recently lost witnesses.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    adapter::{REPORT_LIFETIME, WITNESSES},
    model::ServerId,
};

/// Window in which two lost witnesses' reports may combine. Allows for the second it takes to detect a partition.
const TOGETHER: Duration = REPORT_LIFETIME.saturating_mul(2);

/// Witness counts. The caller passes in the time.
#[derive(Debug, Default)]
pub(super) struct WitnessCount {
    pub(super) watching: usize,
    /// The witnesses whose watch recently ended without a close notice: each may have reported this server.
    lost: Vec<(ServerId, Instant)>,
}

impl WitnessCount {
    /// Records a lost witness. Returns whether enough are lost to end this server's registration.
    pub(super) fn lose(&mut self, witness: &ServerId, now: Instant) -> bool {
        self.lost.retain(|(other, at)| other != witness && now - *at <= TOGETHER);
        self.lost.push((witness.clone(), now));
        self.lost.len() >= WITNESSES
    }

    /// Forgets lost witnesses that are no longer partners: those watches ended because the witness itself went offline.
    pub(super) fn keep_only(&mut self, is_partner: impl Fn(&ServerId) -> bool) {
        self.lost.retain(|(witness, _)| is_partner(witness));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_requires_two_recently_lost_witnesses() {
        let [one, two] = ["one", "two"].map(|name| ServerId::new(name).unwrap());
        let (mut count, now) = (WitnessCount::default(), Instant::now());
        assert!(!count.lose(&one, now));
        assert!(!count.lose(&one, now));
        assert!(!count.lose(&two, now + TOGETHER * 2));
        assert!(count.lose(&one, now + TOGETHER * 3));
        count.keep_only(|witness| *witness == two);
        assert!(!count.lose(&two, now + TOGETHER * 3), "the other one has died");
    }
}
