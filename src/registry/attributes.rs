//! An index of the open rooms by their attributes, so that a join with a filter does not read them all.
//!
//! Each room is indexed twice, by type and by owner. Its index *terms* depend on its number of attributes:
//!
//! | attributes | terms | a join reads |
//! |---|---|---|
//! | up to [`COMBINED_MAX`] | each combination | the rooms that match |
//! | up to [`INDEXED_MAX`] | each attribute | those that have the rarest of the wanted attributes |
//! | more | one for all such rooms | all of them |
//!
//! Terms are hashes. The caller checks each room that is found, so neither the hash function nor a collision changes a
//! result. `redis/scripts/attributes.lua` has the same index.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use imbl::{OrdMap, OrdSet};
use serde_json::Value;

use super::records::RoomNumber;
use crate::model::{Metadata, RoomRegistration, RoomType, ServerId, safe_integer};

/// Rooms with at most this many attributes are indexed under every combination of them.
pub(crate) const COMBINED_MAX: usize = 4;
/// Rooms with more attributes than this are not indexed by attribute.
pub(crate) const INDEXED_MAX: usize = 32;

#[derive(Debug, Clone, Copy, Hash)]
enum Term {
    /// A combination of attributes, identified by the sum of their hashes.
    Combination(u64),
    Attribute(u64),
    Unindexed,
}

/// The rooms to search: all open rooms of a type, or only those of one server.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Scope<'a> {
    pub(super) room_type: &'a RoomType,
    pub(super) owner: Option<&'a ServerId>,
}

/// A room's index keys and the values they were computed from.
#[derive(Debug)]
struct Listing {
    owner: Option<ServerId>,
    metadata: Metadata,
    keys: Vec<u64>,
}

/// The open rooms that have attributes.
#[derive(Debug, Clone, Default)]
pub(super) struct AttributeIndex {
    /// Pairs of index key and room number. Rooms with the same key, `hash(scope, term)`, are sorted oldest first.
    entries: OrdSet<(u64, RoomNumber)>,
    listings: OrdMap<RoomNumber, Arc<Listing>>,
}

impl AttributeIndex {
    /// Reindexes a room. Pass `None` to remove a room that is not open or has no attributes.
    pub(super) fn update(&mut self, number: RoomNumber, open: Option<&RoomRegistration>) {
        if let Some(listing) = self.listings.get(&number) {
            if open.is_some_and(|room| room.server_id == listing.owner && room.metadata == listing.metadata) {
                return;
            }
            for key in &listing.keys {
                self.entries.remove(&(*key, number));
            }
            self.listings.remove(&number);
        }
        let Some(room) = open else { return };
        let scopes = [None, room.server_id.as_ref()].map(|owner| Scope { room_type: &room.room_type, owner });
        let keys_of = |term: Term| scopes.map(|scope| hash((scope, term)));
        let keys: Vec<u64> = terms(&room.metadata).into_iter().flat_map(keys_of).collect();
        self.entries.extend(keys.iter().map(|key| (*key, number)));
        let listing = Listing { owner: room.server_id.clone(), metadata: room.metadata.clone(), keys };
        self.listings.insert(number, Arc::new(listing));
    }

    /// Returns the oldest room for which the predicate `fits` is true. `wanted` must not be empty, and `fits` must
    /// reject any room that lacks an attribute in `wanted`.
    pub(super) fn oldest(
        &self,
        scope: Scope<'_>,
        wanted: &Metadata,
        fits: impl Fn(RoomNumber) -> bool,
    ) -> Option<RoomNumber> {
        let hashes = attribute_hashes(wanted).unwrap_or_default();
        let combination = [Term::Combination(sum(hashes.iter().copied()))];
        let attributes: Vec<Term> = hashes.into_iter().map(Term::Attribute).collect();
        let groups: [&[Term]; 3] = [&combination, &attributes, &[Term::Unindexed]];
        groups.into_iter().filter_map(|terms| self.oldest_under(scope, terms, &fits)).min()
    }

    /// Returns the oldest room that satisfies `fits`. Scans the room lists of all `terms` round-robin. A matching room
    /// is in every list, so the search stops at the end of the shortest list.
    fn oldest_under(&self, scope: Scope<'_>, terms: &[Term], fits: impl Fn(RoomNumber) -> bool) -> Option<RoomNumber> {
        let keys = terms.iter().map(|term| hash((scope, term)));
        let mut lists: Vec<_> = keys.map(|key| self.entries.range((key, 0)..=(key, RoomNumber::MAX))).collect();
        let found = (0..lists.len()).cycle().map_while(|turn| lists[turn].next());
        found.map(|(_, number)| *number).find(|number| fits(*number))
    }
}

fn terms(metadata: &Metadata) -> Vec<Term> {
    let Some(hashes) = attribute_hashes(metadata) else { return vec![Term::Unindexed] };
    if hashes.len() > COMBINED_MAX {
        return hashes.into_iter().map(Term::Attribute).collect();
    }
    let chosen = |mask: usize| hashes.iter().enumerate().filter(move |(bit, _)| mask >> bit & 1 == 1);
    (1..1 << hashes.len()).map(|mask| Term::Combination(sum(chosen(mask).map(|(_, hash)| *hash)))).collect()
}

/// Hashes each attribute. Returns `None` if there are more than `INDEXED_MAX` attributes.
fn attribute_hashes(metadata: &Metadata) -> Option<Vec<u64>> {
    let entries = metadata.entries();
    (entries.len() <= INDEXED_MAX).then(|| entries.iter().map(attribute_hash).collect())
}

fn attribute_hash((key, value): (&String, &Value)) -> u64 {
    hash((key, value_hash(value)))
}

/// Hashes a value consistently with filter equality, so `3` and `3.0` have the same hash.
fn value_hash(value: &Value) -> u64 {
    match value {
        Value::Null => 0,
        Value::Bool(value) => hash(value),
        Value::Number(number) => safe_integer(value).map_or_else(|| hash(number), hash),
        Value::String(text) => hash(text),
        Value::Array(items) => items.iter().fold(1, |before, item| hash((before, value_hash(item)))),
        Value::Object(fields) => sum(fields.iter().map(attribute_hash)),
    }
}

fn sum(hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.fold(0, u64::wrapping_add)
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde_json::json;

    use super::*;

    /// Builds a test room. Its `table` attribute is unique, and `mode` and `map` alternate between 0 and 1. `further`
    /// is the number of extra attributes.
    fn room(number: RoomNumber, further: usize) -> RoomRegistration {
        let named = [("table", number), ("mode", number % 2), ("map", number % 2)];
        let further = (0..further).map(|count| (count.to_string(), 0));
        let metadata = named.into_iter().map(|(key, value)| (key.to_owned(), value)).chain(further).collect();
        RoomRegistration { metadata, ..RoomRegistration::sample("room", 1) }
    }

    #[test]
    fn search_cost_is_independent_of_room_count() {
        for (further, wanted) in [
            (0, json!({ "table": 9.0 })),
            (0, json!({ "mode": 0, "map": 1 })),
            (COMBINED_MAX, json!({ "mode": 0, "table": -1 })),
        ] {
            let wanted: Metadata = serde_json::from_value(wanted).unwrap();
            let [few, many] = [10, 1000].map(|count| {
                let mut index = AttributeIndex::default();
                let reads = Cell::new(0);
                let sample = room(0, 0);
                (0..count).for_each(|number| index.update(number, Some(&room(number, further))));
                let found = index.oldest(Scope { room_type: &sample.room_type, owner: None }, &wanted, |number| {
                    reads.set(reads.get() + 1);
                    room(number, further).metadata.contains_all(&wanted)
                });
                (found, reads.get())
            });
            assert!(few == many && many.1 <= 1, "{wanted:?}: {few:?}, {many:?}");
        }
    }

    #[test]
    fn index_entries_are_limited_per_room_and_removed_with_the_room() {
        let mut index = AttributeIndex::default();
        for further in (0..2 * INDEXED_MAX).chain([2000]) {
            index.update(1, Some(&room(1, further)));
            assert!((1..=2 * INDEXED_MAX).contains(&index.entries.len()), "{further}");
        }
        index.update(1, None);
        assert!(index.entries.is_empty() && index.listings.is_empty());
    }
}
