//! Each change of a room leads to a new *moment*, which its state names. The moments form a tree: after a takeover,
//! the former owner's last moments are on a branch of their own, however many they are.

use std::collections::BTreeMap;

/// The number of a moment. It is greater than that of the moment before; every room begins at 0.
pub(crate) type Moment = u64;

/// The moment before each one.
#[derive(Debug, Default)]
pub(crate) struct Moments(BTreeMap<Moment, Moment>);

impl Moments {
    /// A new moment that follows this one.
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

    /// Checks that a room goes on from a moment that includes an `earlier` one, which is that of `what`.
    pub(crate) fn check(&self, room: &str, what: &str, earlier: Moment, restored: Moment) -> Result<(), String> {
        if self.leads_to(earlier, restored) {
            return Ok(());
        }
        Err(format!("room {room} goes on from moment {restored}, which lacks moment {earlier} of {what}"))
    }
}
