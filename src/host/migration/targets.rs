//! Finds the targets of a drain that do not answer, such as a dead server whose lease has not ended yet, and those that
//! fail to restore a type of room. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use tokio::time::Instant;

use crate::model::{RoomType, ServerId};

#[derive(Debug, Default)]
pub(crate) struct Targets {
    last_taken: BTreeMap<ServerId, Instant>,
    silent: BTreeSet<ServerId>,
    /// Whether any restore has succeeded, for each server that has tried the type.
    has_restored: BTreeMap<RoomType, BTreeMap<ServerId, bool>>,
}

impl Targets {
    /// The servers that get no further offer.
    pub(crate) fn silent(&self) -> &BTreeSet<ServerId> {
        &self.silent
    }

    /// The servers on which all restores of this type have failed so far.
    pub(crate) fn failing(&self, room_type: &RoomType) -> BTreeSet<ServerId> {
        let servers = self.has_restored.get(room_type).into_iter().flatten();
        servers.filter(|(_, has_restored)| !**has_restored).map(|(server, _)| server.clone()).collect()
    }

    pub(crate) fn restore_ended(&mut self, room_type: &RoomType, target: &ServerId, has_succeeded: bool) {
        *self.has_restored.entry(room_type.clone()).or_default().entry(target.clone()).or_default() |= has_succeeded;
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

    #[test]
    fn target_fails_a_type_only_while_none_of_its_restores_has_succeeded() {
        let target = ServerId::new("s1").unwrap();
        let [game, chat] = ["game", "chat"].map(|name| RoomType::new(name).unwrap());
        for (outcomes, is_failing) in [([false, false], true), ([false, true], false), ([true, false], false)] {
            let mut targets = Targets::default();
            for has_succeeded in outcomes {
                targets.restore_ended(&game, &target, has_succeeded);
            }
            assert_eq!(targets.failing(&game).contains(&target), is_failing, "{outcomes:?}");
            assert!(targets.failing(&chat).is_empty());
        }
    }
}
