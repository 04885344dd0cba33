//! Checks that each room of the chests game awards its prize only once, and is deleted afterwards.

use std::collections::BTreeMap;

/// The winner of each chest.
#[derive(Debug, Default)]
pub(crate) struct Prizes(BTreeMap<String, String>);

impl Prizes {
    /// Records a win, and fails if the chest already has a winner.
    pub(crate) fn won(&mut self, chest: &str, player: &str) -> Result<(), String> {
        match self.0.insert(chest.to_owned(), player.to_owned()) {
            Some(first) => Err(format!("room {chest} has paid its prize twice: to {first} and to {player}")),
            None => Ok(()),
        }
    }

    /// Reports a chest that still exists after paying its prize.
    pub(crate) fn unfinished(&self, exists: impl Fn(&str) -> bool) -> Option<String> {
        let chest = self.0.keys().find(|chest| exists(chest))?;
        Some(format!("room {chest} still exists, although it has ended itself"))
    }
}
