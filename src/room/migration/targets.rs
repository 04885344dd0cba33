//! Finds the targets of a drain that do not answer, such as a dead server whose lease has not ended yet. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use tokio::time::Instant;

use crate::model::ServerId;

#[derive(Debug, Default)]
pub(crate) struct Targets {
    last_taken: BTreeMap<ServerId, Instant>,
    silent: BTreeSet<ServerId>,
}

impl Targets {
    /// The servers that get no further offer.
    pub(crate) fn silent(&self) -> &BTreeSet<ServerId> {
        &self.silent
    }

    pub(crate) fn room_taken(&mut self, target: &ServerId, now: Instant) {
        self.last_taken.insert(target.clone(), now);
        self.silent.remove(target);
    }

    /// Records a failed offer that the registry has shown during `unclaimed`. A brief one proves nothing: the room or the
    /// backend has used up the `timeout` of the move.
    pub(crate) fn offer_failed(&mut self, target: &ServerId, unclaimed: Range<Instant>, timeout: Duration) {
        let has_taken_another = self.last_taken.get(target).is_some_and(|taken| *taken > unclaimed.start);
        if unclaimed.end - unclaimed.start >= timeout / 4 && !has_taken_another {
            self.silent.insert(target.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_silent_only_after_a_long_offer_during_which_it_took_no_room() {
        let target = ServerId::new("s1").unwrap();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (taken, unclaimed_until, is_silent) in [(0, 11, true), (2, 11, false), (0, 2, false)] {
            let mut targets = Targets::default();
            targets.room_taken(&target, at(taken));
            targets.offer_failed(&target, at(1)..at(unclaimed_until), Duration::from_secs(10));
            assert_eq!(targets.silent().contains(&target), is_silent, "{taken}, {unclaimed_until}");
        }
    }
}
