//! The versions of a watched room list, and the update messages between them. No I/O.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use crate::{
    model::{RoomId, RoomQuery, RoomRegistration},
    protocol::{MESSAGE_BYTES_MAX, RoomInfo, json_bytes, message},
    room::Outgoing,
};

/// The maximum number of rooms in a list.
pub(super) const ROOMS_MAX: usize = 1_000;
/// Size limit of a list's rooms, in bytes of JSON. The rest of a message is reserved for the ids of removed rooms.
const BYTES_MAX: usize = MESSAGE_BYTES_MAX * 3 / 4;

/// One version of a list. Its messages are encoded once for all watchers.
#[derive(Debug)]
pub(super) struct Version {
    number: u64,
    rooms: Vec<RoomInfo>,
    whole: Outgoing,
    /// The diff from the previous version.
    changes: Outgoing,
}

impl Version {
    /// Builds the next version from `records`, which are sorted oldest first. Returns `None` if nothing has changed.
    pub(super) fn after(last: Option<&Self>, query: &RoomQuery, records: &[RoomRegistration]) -> Option<Self> {
        let matching = records.iter().filter(|record| query.matches(record)).take(ROOMS_MAX);
        let rooms = without_largest(matching.cloned().map(RoomInfo::from).collect());
        if last.is_some_and(|last| last.rooms == rooms) {
            return None;
        }
        let changes = Outgoing::message(message::ROOMS, changes(last.map_or(&[], |last| &last.rooms), &rooms));
        let whole = Outgoing::message(message::ROOMS, whole(&rooms));
        Some(Self { number: last.map_or(0, |last| last.number + 1), rooms, whole, changes })
    }

    /// Returns the update for a client at version `known`, and advances `known` to this version.
    pub(super) fn message(&self, known: &mut Option<u64>) -> Outgoing {
        let is_next = known.replace(self.number).is_some_and(|known| known + 1 == self.number);
        if is_next { self.changes.clone() } else { self.whole.clone() }
    }
}

/// Builds the message that tells a client that its room list can no longer be updated.
pub(super) fn stale_message() -> Outgoing {
    Outgoing::message(message::ROOMS, json!({ "stale": true }))
}

/// Drops the largest rooms until the list fits, so that rooms with huge metadata cannot crowd out others.
fn without_largest(rooms: Vec<RoomInfo>) -> Vec<RoomInfo> {
    // Add one byte for the comma.
    let size = |room| json_bytes(room).map_or(BYTES_MAX, |bytes| bytes + 1);
    let mut sizes: Vec<(usize, usize)> = rooms.iter().map(size).zip(0..).collect();
    sizes.sort_unstable();
    let mut is_kept = vec![false; rooms.len()];
    let mut total = 0;
    for (bytes, position) in sizes {
        total += bytes;
        is_kept[position] = total <= BYTES_MAX;
    }
    rooms.into_iter().zip(is_kept).filter_map(|(room, is_kept)| is_kept.then_some(room)).collect()
}

fn changes(before: &[RoomInfo], now: &[RoomInfo]) -> Value {
    let known: HashMap<_, _> = before.iter().map(|room| (&room.room_id, room)).collect();
    let present: HashSet<_> = ids(now).collect();
    let (kept, removed): (Vec<_>, Vec<_>) = ids(before).partition(|id| present.contains(id));
    // Send the whole list if known rooms changed order, which happens only if a room id was reused.
    if !ids(now).filter(|id| known.contains_key(id)).eq(kept.iter().copied()) {
        return whole(now);
    }
    let (positions, changed): (Vec<_>, Vec<_>) =
        now.iter().enumerate().filter(|(_, room)| known.get(&room.room_id) != Some(room)).unzip();
    let mut message = json!({ "rooms": changed, "removed": removed });
    // By default, a client appends each added room to its list. If an added room belongs before a room that the client
    // already has, send explicit positions.
    if !ids(now).take(kept.len()).eq(kept) {
        message["positions"] = positions.into();
    }
    message
}

fn whole(rooms: &[RoomInfo]) -> Value {
    json!({ "whole": true, "rooms": rooms })
}

fn ids(rooms: &[RoomInfo]) -> impl Iterator<Item = &RoomId> {
    rooms.iter().map(|room| &room.room_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(name: &str, player_count: u32) -> RoomRegistration {
        RoomRegistration { player_count, ..RoomRegistration::sample(name, 1) }
    }

    fn data(version: &Version, mut known: Option<u64>) -> Value {
        let Outgoing::Text(text) = version.message(&mut known) else { panic!("a binary message") };
        serde_json::from_str::<Value>(&text).unwrap()[2].take()
    }

    #[test]
    fn client_gets_a_diff_unless_it_missed_a_version() {
        let all = RoomQuery::default();
        let first = Version::after(None, &all, &[room("a", 1), room("b", 1), room("c", 1)]).unwrap();
        let records = [room("a", 1), room("c", 2), room("d", 1)];
        let second = Version::after(Some(&first), &all, &records).unwrap();
        assert!(Version::after(Some(&second), &all, &records).is_none());
        let changed = [room("c", 2), room("d", 1)].map(RoomInfo::from);
        assert_eq!(data(&second, Some(0)), json!({ "rooms": changed, "removed": ["b"] }));

        let third = Version::after(Some(&second), &all, &[]).unwrap();
        for known in [None, Some(0)] {
            assert_eq!(data(&third, known), json!({ "whole": true, "rooms": [] }));
        }
    }

    #[test]
    fn oversized_list_drops_largest_rooms_first() {
        let metadata: crate::model::Metadata = [("filler", "x".repeat(16_000))].into_iter().collect();
        let large = |number| RoomRegistration { metadata: metadata.clone(), ..room(&format!("r{number}"), 1) };
        let records: Vec<_> = (10..70).map(large).chain([room("small", 1)]).collect();
        let version = Version::after(None, &RoomQuery::default(), &records).unwrap();
        let names: Vec<_> = version.rooms.iter().map(|room| room.room_id.as_str()).collect();
        assert_eq!((names[0], names[names.len() - 1]), ("r10", "small"));
        assert!((BYTES_MAX - 17_000..=BYTES_MAX).contains(&json_bytes(&version.rooms).unwrap()));
    }

    #[test]
    fn truncated_list_keeps_the_oldest_rooms() {
        let records: Vec<_> = (0..=ROOMS_MAX).map(|number| room(&format!("r{number}"), 1)).collect();
        let version = Version::after(None, &RoomQuery::default(), &records).unwrap();
        assert_eq!(version.rooms.last().unwrap().room_id.as_str(), "r999");
    }

    #[test]
    fn list_updates_preserve_the_order_of_rooms() {
        let list = |names: &str| names.chars().map(|name| room(&name.to_string(), 1).into()).collect::<Vec<RoomInfo>>();
        let inserted = json!({ "rooms": list("ace"), "removed": ["x"], "positions": [0, 2, 4] });
        assert_eq!(changes(&list("bxd"), &list("abcde")), inserted);
        assert_eq!(changes(&list("ab"), &list("ba")), json!({ "whole": true, "rooms": list("ba") }));
    }
}
