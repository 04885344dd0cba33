//! Checks the state from which a room is restored. The state must include the stored snapshot and all confirmed saves.
//! On the first takeover, it must also include a live standby's copy. A state undone by a panic must never be restored.

use std::collections::{BTreeMap, BTreeSet};

use super::moments::{Moment, Moments};

#[derive(Debug, Default)]
pub(crate) struct Timelines {
    tree: Moments,
    rooms: BTreeMap<String, Timeline>,
    rolled_back: BTreeSet<Moment>,
    /// For each room, the state version of the standby copy that the next takeover must restore.
    copies: BTreeMap<String, Moment>,
    /// The nodes that have no partners or standby copies.
    pub(crate) loners: BTreeSet<usize>,
}

#[derive(Debug, Default)]
struct Timeline {
    /// The room's newest epoch, and the latest state version in that epoch.
    head: (u64, Moment),
    /// For each epoch, the state version at its start (`begun`) and at its last confirmed save (`saved`).
    begun: BTreeMap<u64, Moment>,
    saved: BTreeMap<u64, Moment>,
}

/// An observed restore of a room.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Restore {
    pub(crate) node: usize,
    pub(crate) epoch: u64,
    pub(crate) moment: Moment,
    /// The state version of the snapshot in the registry, or `None` if no snapshot could be read.
    pub(crate) stored: Option<Moment>,
}

impl Timelines {
    /// Records a state change and returns the new state version.
    pub(crate) fn step(&mut self, room: &str, epoch: u64, before: Moment) -> Moment {
        let moment = self.tree.after(before);
        let timeline = self.rooms.entry(room.to_owned()).or_default();
        timeline.head = timeline.head.max((epoch, moment));
        moment
    }

    /// Records a save that was confirmed to the room or a player.
    pub(crate) fn saved(&mut self, room: &str, epoch: u64, moment: Moment) -> Result<(), String> {
        let timeline = self.rooms.entry(room.to_owned()).or_default();
        let saved = timeline.saved.entry(epoch).or_default();
        *saved = moment.max(*saved);
        let mut later = timeline.begun.range(epoch + 1..);
        later.try_for_each(|(_, begun)| self.tree.check(room, "a confirmed save", moment, *begun))
    }

    pub(crate) fn restored(&mut self, room: &str, restore: Restore) -> Result<(), String> {
        let Restore { node, epoch, moment, stored } = restore;
        let timeline = self.rooms.entry(room.to_owned()).or_default();
        if epoch < timeline.head.0 {
            return Ok(());
        }
        let (last_epoch, last_moment) = std::mem::replace(&mut timeline.head, (epoch, moment));
        timeline.begun.insert(epoch, moment);
        let (is_restart, has_copies) = (epoch == last_epoch, !self.loners.contains(&node));
        if self.rolled_back.contains(&moment) {
            return Err(format!("room {room} goes on from moment {moment}, which a panic had rolled back"));
        }
        if is_restart && has_copies {
            self.rolled_back.extend(self.tree.back_from(last_moment).take_while(|undone| *undone > moment));
        }
        if let Some(copy) = self.copies.remove(room).filter(|_| has_copies) {
            self.tree.check(room, "its standby's copy", copy, moment)?;
        }
        // Skip this check if the room restarted in the same epoch: an earlier save may still complete after the
        // restart.
        if let Some(stored) = stored.filter(|_| !is_restart) {
            self.tree.check(room, "the stored snapshot", stored, moment)?;
        }
        timeline.saved.values().try_for_each(|saved| self.tree.check(room, "a confirmed save", *saved, moment))
    }

    /// Requires the room's next takeover to restore at least the state version `copy`. Called when the owner is killed
    /// while no other fault is active.
    pub(crate) fn expect_copy(&mut self, room: &str, copy: Moment) {
        if self.rooms.get(room).is_some_and(|timeline| self.tree.leads_to(copy, timeline.head.1)) {
            let expected = self.copies.entry(room.to_owned()).or_default();
            *expected = copy.max(*expected);
        }
    }

    /// Clears the expected copies, because another fault may make a standby unreachable.
    pub(crate) fn expect_no_copies(&mut self) {
        self.copies.clear();
    }
}
