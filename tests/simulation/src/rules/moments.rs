//! A *moment* is a unique id for one version of a room's state, stored in that state. Moments form a tree: changes lost
//! in a takeover stay on a separate branch.

use std::collections::BTreeMap;

/// Identifies one version of a room's state. Always greater than the id of the parent version. Every room starts at 0.
pub(crate) type Moment = u64;

/// The tree of room state versions. Maps each version to its parent.
#[derive(Debug, Default)]
pub(crate) struct Moments(BTreeMap<Moment, Moment>);

impl Moments {
    /// Creates a new state version whose parent is `before`.
    pub(crate) fn after(&mut self, before: Moment) -> Moment {
        let moment = self.0.len() as u64 + 1;
        self.0.insert(moment, before);
        moment
    }

    pub(crate) fn back_from(&self, moment: Moment) -> impl Iterator<Item = Moment> {
        std::iter::successors(Some(moment), |moment| self.0.get(moment).copied())
    }

    pub(crate) fn leads_to(&self, earlier: Moment, later: Moment) -> bool {
        self.back_from(later).any(|moment| moment == earlier)
    }

    /// Checks that `restored` equals or descends from `earlier`. `what` describes `earlier` in the error.
    pub(crate) fn check(&self, room: &str, what: &str, earlier: Moment, restored: Moment) -> Result<(), String> {
        if self.leads_to(earlier, restored) {
            return Ok(());
        }
        Err(format!("room {room} goes on from moment {restored}, which lacks moment {earlier} of {what}"))
    }
}
