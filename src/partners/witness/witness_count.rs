//! A watched server's count of its witnesses, and of those that it has lost.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    adapter::{REPORT_LIFETIME, WITNESSES},
    model::ServerId,
};

/// How far apart two losses may be whose witnesses' reports count together. A server notices a cut a second late.
const TOGETHER: Duration = REPORT_LIFETIME.saturating_mul(2);

/// Pure: the caller passes in the time.
#[derive(Debug, Default)]
pub(super) struct WitnessCount {
    pub(super) watching: usize,
    /// The witnesses whose watch has lately ended without a close notice: each may have reported this server.
    lost: Vec<(ServerId, Instant)>,
}

impl WitnessCount {
    /// Notes a lost witness. Returns whether enough are lost to end this server's registration.
    pub(super) fn lose(&mut self, witness: &ServerId, now: Instant) -> bool {
        self.lost.retain(|(other, at)| other != witness && now - *at <= TOGETHER);
        self.lost.push((witness.clone(), now));
        self.lost.len() >= WITNESSES
    }

    /// Forgets the loss of servers that the registry no longer offers as partners: it was their own end.
    pub(super) fn keep_only(&mut self, is_partner: impl Fn(&ServerId) -> bool) {
        self.lost.retain(|(witness, _)| is_partner(witness));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_witnesses_that_are_lost_together_put_the_registration_in_doubt() {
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
