//! Checks that all members of a party join the same match and team, and that no player is seated in two matches.

use std::collections::BTreeMap;

/// How long after a fault a player may have two seats. Allows time for the servers to recover and report both matches.
pub(crate) const TWO_SEATS_MS: u64 = 8_000;

/// Maps each party code to the party's room and team.
#[derive(Debug, Default)]
pub(crate) struct Matches(BTreeMap<String, (String, usize)>);

impl Matches {
    /// Checks that a party member joined the same room and team as the rest of the party.
    pub(crate) fn joined(&mut self, party: &str, room: &str, team: usize) -> Result<(), String> {
        let (first_room, first_team) = self.0.entry(party.to_owned()).or_insert_with(|| (room.to_owned(), team));
        if first_room == room && *first_team == team {
            return Ok(());
        }
        Err(format!("{party} is split: team {first_team} of room {first_room}, and team {team} of room {room}"))
    }
}

/// Checks that no player appears twice among the (player, room) pairs. Call only when no fault is recent.
pub(crate) fn one_seat_each(seats: impl IntoIterator<Item = (String, String)>) -> Result<(), String> {
    let mut rooms = BTreeMap::new();
    for (player, room) in seats {
        if let Some(other) = rooms.insert(player.clone(), room.clone()) {
            return Err(format!("{player} has two seats: in rooms {other} and {room}"));
        }
    }
    Ok(())
}
