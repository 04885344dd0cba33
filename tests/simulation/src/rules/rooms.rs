//! Checks that a room runs on one server at a time, that saved state is never lost, and that no seat is taken twice.

use std::collections::BTreeMap;

/// The observed history of all rooms.
#[derive(Debug, Default)]
pub(crate) struct Rooms {
    rooms: BTreeMap<String, RoomHistory>,
    /// The player in each seat.
    seats: BTreeMap<u128, String>,
}

#[derive(Debug, Default)]
struct RoomHistory {
    /// The newest epoch in which the room ran a hook, and the node that ran the hook.
    acting: (u64, usize),
    /// The state from which the room was restored in each epoch.
    begun: BTreeMap<u64, u64>,
    /// The last state confirmed as saved, by epoch.
    saved: BTreeMap<u64, u64>,
    /// Whether the room was disposed of.
    over: bool,
}

impl RoomHistory {
    fn check_saved(&self, room: &str) -> Result<(), String> {
        for (epoch, state) in &self.begun {
            let saved = self.saved.range(..epoch).map(|(_, saved)| *saved).max().unwrap_or_default();
            if *state < saved {
                return Err(format!("room {room} was restored with state {state}, although {saved} was saved"));
            }
        }
        Ok(())
    }
}

impl Rooms {
    /// Checks that `node` may run a hook of `room` in `epoch`.
    pub(crate) fn acts(&mut self, room: &str, epoch: u64, node: usize) -> Result<(), String> {
        let history = self.rooms.entry(room.to_owned()).or_default();
        let (newest, elsewhere) = history.acting;
        if epoch < newest {
            return Err(format!(
                "room {room} acts on s{node} (epoch {epoch}), although it has already acted on s{elsewhere} (epoch {newest})"
            ));
        }
        if epoch == newest && elsewhere != node {
            return Err(format!("room {room} has two owners in epoch {epoch}: s{elsewhere} and s{node}"));
        }
        history.acting = (epoch, node);
        Ok(())
    }

    /// Checks that a restored state includes all confirmed saves.
    pub(crate) fn restored(&mut self, room: &str, epoch: u64, state: u64) -> Result<(), String> {
        let history = self.rooms.entry(room.to_owned()).or_default();
        // After a panic, the room restarts in the same epoch.
        let saved = history.saved.get(&epoch).copied().unwrap_or_default();
        if state < saved {
            return Err(format!("room {room} starts again with state {state}, although {saved} was saved"));
        }
        history.begun.insert(epoch, state);
        history.check_saved(room)
    }

    /// Records a confirmed save.
    pub(crate) fn saved(&mut self, room: &str, epoch: u64, state: u64) -> Result<(), String> {
        let history = self.rooms.entry(room.to_owned()).or_default();
        let saved = history.saved.entry(epoch).or_default();
        *saved = state.max(*saved);
        history.check_saved(room)
    }

    pub(crate) fn disposed(&mut self, room: &str) {
        self.rooms.entry(room.to_owned()).or_default().over = true;
    }

    /// Returns the rooms that must still exist, because they have been saved and not disposed of.
    pub(crate) fn kept(&self) -> Vec<String> {
        let kept = self.rooms.iter().filter(|(_, history)| !history.saved.is_empty() && !history.over);
        kept.map(|(room, _)| room.clone()).collect()
    }

    /// Checks that no other player has used this seat.
    pub(crate) fn seated(&mut self, seat: u128, player: &str) -> Result<(), String> {
        let has_it = self.seats.entry(seat).or_insert_with(|| player.to_owned());
        if has_it == player { Ok(()) } else { Err(format!("{has_it} and {player} have the same seat")) }
    }
}
