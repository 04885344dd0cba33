//! Where a room may go on: never behind a stored snapshot, a confirmed save, or a live standby's copy at its first
//! takeover, and never in a state that a panic has rolled back.

use std::collections::{BTreeMap, BTreeSet};

use super::moments::{Moment, Moments};

#[derive(Debug, Default)]
pub(crate) struct Timelines {
    tree: Moments,
    rooms: BTreeMap<String, Timeline>,
    rolled_back: BTreeSet<Moment>,
    /// The copies that the next takeovers must find.
    copies: BTreeMap<String, Moment>,
    /// The nodes that act like the last release: they have no partners and no copies.
    pub(crate) older: BTreeSet<usize>,
}

#[derive(Debug, Default)]
struct Timeline {
    /// The newest ownership, and its last moment.
    head: (u64, Moment),
    /// By epoch: where each ownership began, and the last save that was confirmed to it.
    begun: BTreeMap<u64, Moment>,
    saved: BTreeMap<u64, Moment>,
}

/// A room goes on from a saved state.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Restore {
    pub(crate) node: usize,
    pub(crate) epoch: u64,
    pub(crate) moment: Moment,
    /// The registry's snapshot, if it could be read.
    pub(crate) stored: Option<Moment>,
}

impl Timelines {
    /// A room changes. Returns its new moment.
    pub(crate) fn step(&mut self, room: &str, epoch: u64, before: Moment) -> Moment {
        let moment = self.tree.after(before);
        let timeline = self.rooms.entry(room.to_owned()).or_default();
        timeline.head = timeline.head.max((epoch, moment));
        moment
    }

    /// A room, or one of its players, was told that a moment is saved.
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
        let (is_restart, has_copies) = (epoch == last_epoch, !self.older.contains(&node));
        if self.rolled_back.contains(&moment) {
            return Err(format!("room {room} goes on from moment {moment}, which a panic had rolled back"));
        }
        if is_restart && has_copies {
            self.rolled_back.extend(self.tree.back_from(last_moment).take_while(|undone| *undone > moment));
        }
        if let Some(copy) = self.copies.remove(room).filter(|_| has_copies) {
            self.tree.check(room, "its standby's copy", copy, moment)?;
        }
        // Before a restart, the same ownership may have begun a write that arrives only now.
        if let Some(stored) = stored.filter(|_| !is_restart) {
            self.tree.check(room, "the stored snapshot", stored, moment)?;
        }
        timeline.saved.values().try_for_each(|saved| self.tree.check(room, "a confirmed save", *saved, moment))
    }

    /// A room's owner is killed while nothing else fails, and another server has this copy.
    pub(crate) fn expect_copy(&mut self, room: &str, copy: Moment) {
        if self.rooms.get(room).is_some_and(|timeline| self.tree.leads_to(copy, timeline.head.1)) {
            let expected = self.copies.entry(room.to_owned()).or_default();
            *expected = copy.max(*expected);
        }
    }

    /// Something else fails, so a standby may not be reached.
    pub(crate) fn expect_no_copies(&mut self) {
        self.copies.clear();
    }
}
