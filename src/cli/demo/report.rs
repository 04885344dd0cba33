//! The demo's summary and its list of violated guarantees. No I/O.

use std::{
    collections::BTreeMap,
    fmt::{self, Display, Formatter},
    time::Duration,
};

use super::bot::WRITE_TIME;

/// A room as listed by a node's `/rooms` endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RoomSeen {
    pub(super) server_id: Option<String>,
    pub(super) players: u64,
    pub(super) seats_taken: u64,
    pub(super) seats: u64,
}

/// Outcomes for the killed server's rooms, according to a surviving node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Fate {
    /// Rooms that the server owned when it was killed.
    pub(super) before: usize,
    /// Rooms that another server owns now.
    pub(super) taken_over: usize,
    /// Rooms that wait for an owner: orphaned or parked.
    pub(super) waiting: usize,
    /// Rooms that were disposed of.
    pub(super) disposed: usize,
    /// Rooms still registered to the dead server.
    pub(super) stuck: usize,
}

impl Fate {
    /// Counts the outcomes for the rooms of `server_id` by comparing the room lists from before and after the kill.
    pub(super) fn new(
        server_id: &str,
        before: &BTreeMap<String, RoomSeen>,
        after: &BTreeMap<String, RoomSeen>,
    ) -> Self {
        let mut fate = Self::default();
        for (room_id, _) in before.iter().filter(|(_, room)| room.server_id.as_deref() == Some(server_id)) {
            fate.before += 1;
            match after.get(room_id).map(|room| room.server_id.as_deref()) {
                None => fate.disposed += 1,
                Some(None) => fate.waiting += 1,
                Some(Some(owner)) if owner == server_id => fate.stuck += 1,
                Some(Some(_)) => fate.taken_over += 1,
            }
        }
        fate
    }
}

/// Returns the rooms whose player or seat count exceeds their capacity.
pub(super) fn overfull(rooms: &BTreeMap<String, RoomSeen>) -> impl Iterator<Item = &String> {
    rooms.iter().filter(|(_, room)| room.players.max(room.seats_taken) > room.seats).map(|(room_id, _)| room_id)
}

/// The results of a demo run, printed as the final summary.
#[derive(Debug, Clone, Default)]
pub(super) struct Report {
    pub(super) nodes: usize,
    pub(super) formed: Duration,
    pub(super) players: usize,
    pub(super) joins: u64,
    pub(super) redirects: u64,
    pub(super) acknowledged: u64,
    pub(super) killed: String,
    /// Time from the kill until joins succeeded through every surviving node.
    pub(super) joins_again: Option<Duration>,
    pub(super) leader_after: Option<String>,
    pub(super) fate: Fate,
    /// Players whose room's server was killed.
    pub(super) displaced: usize,
    /// Number of players from the killed server who have a seat again.
    pub(super) back: usize,
    /// Time from the kill until the last displaced player had a seat again.
    pub(super) back_after: Option<Duration>,
    /// Total acknowledged writes that the failover rolled back. `undone_most` is the maximum per player.
    pub(super) undone: u64,
    pub(super) undone_most: u64,
    /// Number of players whose server survived and who kept their connection.
    pub(super) undisturbed: usize,
    /// One message for each failed check.
    pub(super) broken: Vec<String>,
    /// Rooms that were found overfull at any time.
    pub(super) overfull: Vec<String>,
    /// Acknowledged writes that are missing from rooms on surviving servers.
    pub(super) lost: Vec<String>,
    pub(super) rooms_checked: usize,
}

impl Report {
    /// Returns the violated guarantees; empty after a successful run.
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = self.broken.clone();
        failures.extend(self.overfull.iter().map(|room| format!("the room {room} was overfull")));
        failures.extend(self.lost.iter().cloned());
        if self.joins_again.is_none() {
            failures.push("joins did not work again after the leader's death".to_owned());
        }
        if self.back < self.displaced {
            failures.push(format!("{} displaced players never played again", self.displaced - self.back));
        }
        if self.fate.stuck > 0 {
            failures.push(format!("{} rooms are still registered to the dead server", self.fate.stuck));
        }
        failures
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let after = |time: Option<Duration>| time.map_or("never".to_owned(), seconds);
        let Fate { before, taken_over, waiting, disposed, stuck } = self.fate;
        writeln!(f, "cluster formed      {} nodes in {}", self.nodes, seconds(self.formed))?;
        writeln!(f, "players             {}, {} joins, {} redirects", self.players, self.joins, self.redirects)?;
        writeln!(f, "shared state        {} writes acknowledged", self.acknowledged)?;
        writeln!(f, "leader killed       {} (kill -9; the times below are with --fast-failover)", self.killed)?;
        let leader = self.leader_after.as_deref().unwrap_or("nobody");
        writeln!(f, "election            {leader} leads, joins work again after {}", after(self.joins_again))?;
        write!(f, "rooms of the dead   {before}: {taken_over} taken over, {waiting} waiting, {disposed} disposed")?;
        writeln!(f, ", {stuck} stuck")?;
        let back = if self.displaced == 0 { "none were".to_owned() } else { after(self.back_after) };
        writeln!(f, "players displaced   {}, {} play again, the last after {back}", self.displaced, self.back)?;
        let most = seconds(WRITE_TIME.saturating_mul(u32::try_from(self.undone_most).unwrap_or(u32::MAX)));
        writeln!(f, "play undone         {} of their writes, at most {most} of one player", self.undone)?;
        writeln!(f, "players undisturbed {} in rooms of the other servers", self.undisturbed)?;
        writeln!(f, "overfull rooms      {}", self.overfull.len())?;
        write!(
            f,
            "lost state          {} ({} rooms of the other servers read back)",
            self.lost.len(),
            self.rooms_checked
        )
    }
}

pub(super) fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(server_id: Option<&str>) -> RoomSeen {
        let server_id = server_id.map(str::to_owned);
        RoomSeen { server_id, players: 4, seats_taken: 4, seats: 4 }
    }

    fn rooms(rooms: &[(&str, Option<&str>)]) -> BTreeMap<String, RoomSeen> {
        rooms.iter().map(|(room_id, server_id)| ((*room_id).to_owned(), room(*server_id))).collect()
    }

    #[test]
    fn rooms_of_a_killed_server_are_counted_by_outcome() {
        let before =
            rooms(&[("a", Some("s1")), ("b", Some("s1")), ("c", Some("s1")), ("d", Some("s1")), ("e", Some("s2"))]);
        let after = rooms(&[("a", Some("s2")), ("b", None), ("c", Some("s1")), ("e", Some("s2"))]);
        let expected = Fate { before: 4, taken_over: 1, waiting: 1, disposed: 1, stuck: 1 };
        assert_eq!(Fate::new("s1", &before, &after), expected);
    }

    #[test]
    fn room_over_capacity_is_detected() {
        let mut rooms = rooms(&[("a", Some("s1")), ("b", Some("s1"))]);
        assert_eq!(overfull(&rooms).count(), 0);
        rooms.get_mut("b").unwrap().seats_taken = 5;
        assert_eq!(overfull(&rooms).collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn report_lists_every_violated_guarantee() {
        let good = Report { joins_again: Some(Duration::from_millis(700)), displaced: 8, back: 8, ..Report::default() };
        assert_eq!(good.failures(), Vec::<String>::new());
        let broken = Report {
            joins_again: None,
            displaced: 8,
            back: 6,
            fate: Fate { stuck: 2, ..Fate::default() },
            overfull: vec!["a".to_owned()],
            lost: vec!["a write is gone".to_owned()],
            broken: vec!["a node fell".to_owned()],
            ..good
        };
        assert_eq!(broken.failures().len(), 6);
    }
}
