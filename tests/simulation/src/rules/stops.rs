//! Checks that graceful stops lose no change that was made while a majority ran. If nodes have crashed as well, a node
//! whose stop has lost such a change must report that.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Stops {
    /// Whether changes must be kept. Only the scenario `stops` sets it, and only while a majority runs.
    pub(crate) are_changes_kept: bool,
    pub(crate) crashed: BTreeSet<usize>,
    /// The nodes that would exit with 1.
    pub(crate) reported_loss: BTreeSet<usize>,
    /// Each room's last change that must be kept, until a restore has shown it.
    changes: BTreeMap<String, Change>,
}

#[derive(Debug)]
struct Change {
    node: usize,
    count: u64,
}

impl Stops {
    pub(crate) fn changed(&mut self, room: &str, node: usize, count: u64) {
        if self.are_changes_kept {
            self.changes.insert(room.to_owned(), Change { node, count });
        }
    }

    /// Forgets a room that the game itself has ended or rolled back.
    pub(crate) fn undone(&mut self, room: &str) {
        self.changes.remove(room);
    }

    pub(crate) fn stopped(&mut self, node: usize, unsaved_rooms: usize) {
        if unsaved_rooms > 0 {
            self.reported_loss.insert(node);
        }
    }

    pub(crate) fn restored(&mut self, room: &str, restored: u64) -> Result<(), String> {
        match self.changes.remove(room) {
            Some(Change { node, count }) if restored < count && !self.may_lose(node) => {
                Err(format!("room {room} was restored with state {restored}, but had reached {count} on s{node}"))
            }
            _ => Ok(()),
        }
    }

    /// Whether each room that must be kept has been restored.
    pub(crate) fn are_all_restored(&self) -> bool {
        self.changes.values().all(|change| self.may_lose(change.node))
    }

    fn may_lose(&self, node: usize) -> bool {
        self.crashed.contains(&node) || (!self.crashed.is_empty() && self.reported_loss.contains(&node))
    }
}
