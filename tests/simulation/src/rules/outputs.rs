//! Checks that the output of a hook that requests a save is held back until the snapshot is stored. Also checks that
//! stored changes are never lost.

use std::collections::{BTreeMap, BTreeSet};

use super::moments::{Moment, Moments};

#[derive(Debug, Default)]
pub(crate) struct Outputs {
    /// The state versions that are covered by a stored snapshot.
    stored: BTreeSet<Moment>,
    /// The state version in each room's latest snapshot.
    newest: BTreeMap<String, Moment>,
    /// Outputs received since the registry was last read.
    unchecked: Vec<Output>,
}

/// A message received by a player or another room.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) what: String,
    pub(crate) room: String,
    pub(crate) moment: Moment,
}

impl Outputs {
    /// Records a new snapshot, and checks that its state descends from the previous snapshot's state.
    pub(crate) fn stored(&mut self, room: &str, moment: Moment, moments: &Moments) -> Result<(), String> {
        let before = self.newest.insert(room.to_owned(), moment).unwrap_or_default();
        moments.check(room, "its snapshot before", before, moment)?;
        self.stored.extend(moments.back_from(moment).take_while(|moment| *moment > before));
        Ok(())
    }

    /// Lets a new room with this id begin a history of its own.
    pub(crate) fn deleted(&mut self, room: &str) {
        self.newest.remove(room);
    }

    pub(crate) fn is_stored(&self, moment: Moment) -> bool {
        moment == 0 || self.stored.contains(&moment)
    }

    pub(crate) fn arrived(&mut self, output: Output) {
        self.unchecked.push(output);
    }

    /// Checks that each newly received output came from a saved state. Call after reading the registry. Deleted rooms
    /// are exempt, because they cannot roll back.
    pub(crate) fn check(&mut self, exists: impl Fn(&str) -> bool) -> Result<(), String> {
        let arrived = std::mem::take(&mut self.unchecked);
        match arrived.iter().find(|output| !self.is_stored(output.moment) && exists(&output.room)) {
            Some(Output { what, room, moment }) => {
                Err(format!("{what} has left room {room} before its moment {moment} was saved"))
            }
            None => Ok(()),
        }
    }
}
