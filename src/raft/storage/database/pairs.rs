//! Converts a state to sled's keys and values, and back.
//!
//! A value is a list of items: one record, or some locations in one pack. Keys only give them a lasting order. sled
//! moves large pages to files of their own, and never deletes some of those. So a long value is cut into pieces, which
//! the last bytes of their keys count. A piece that is not full is the last.

use std::{collections::BTreeMap, io, ops::Range};

use crate::{
    codec,
    raft::storage::{
        error::damaged,
        snapshots::format::{Location, SnapshotItem},
    },
    registry::{RecordKind, Registry},
};

const PIECE_BYTES: usize = 4096;
const BATCH_BYTES: usize = 256 * 1024;
const LOCATIONS_PER_VALUE: usize = 128;
/// The first byte of their keys, above those of all records.
const LOCATIONS: u8 = u8::MAX;

pub(in crate::raft::storage) type Pair = (Vec<u8>, Vec<u8>);
/// For each pack, the index and the offset of its room snapshots.
pub(in crate::raft::storage) type Locations = BTreeMap<u64, Vec<(u64, u64)>>;

/// Yields the pairs in the order of their keys.
pub(in crate::raft::storage) fn of(registry: &Registry, locations: &Locations) -> impl Iterator<Item = Pair> {
    let records = registry.ranked_records().map(|((section, room), record)| {
        let id = if record.kind == RecordKind::Room { &[][..] } else { &record.key };
        ([&[section][..], &room.to_be_bytes(), id].concat(), vec![SnapshotItem::Record(record)])
    });
    let locations = locations.iter().flat_map(|(&pack, rooms)| {
        rooms.chunks(LOCATIONS_PER_VALUE).zip(0_u32..).map(move |(rooms, count)| {
            let key = [&[LOCATIONS][..], &pack.to_be_bytes(), &count.to_be_bytes()].concat();
            (key, location_items(pack, rooms).collect())
        })
    });
    records.chain(locations).flat_map(|(key, items)| pieces(key, &items))
}

pub(in crate::raft::storage) fn location_items(pack: u64, rooms: &[(u64, u64)]) -> impl Iterator<Item = SnapshotItem> {
    rooms.iter().map(move |&(index, offset)| SnapshotItem::RoomLocation { index, location: Location { pack, offset } })
}

#[expect(clippy::expect_used, reason = "bytes and numbers always encode")]
fn pieces(key: Vec<u8>, items: &[SnapshotItem]) -> impl Iterator<Item = Pair> + use<> {
    let value = codec::encode(&items).expect("items are plain data");
    (0..=value.len()).step_by(PIECE_BYTES).zip(0_u16..).map(move |(start, count)| {
        ([&key[..], &count.to_be_bytes()].concat(), value[start..value.len().min(start + PIECE_BYTES)].to_vec())
    })
}

/// Whole values in one allocation. Small ones that another thread frees would make both wait for the allocator.
#[derive(Default)]
pub(super) struct Values {
    bytes: Vec<u8>,
    places: Vec<Range<usize>>,
}

impl Values {
    pub(super) fn into_items(self) -> impl Iterator<Item = io::Result<SnapshotItem>> {
        self.places.into_iter().flat_map(move |place| {
            let (items, error) = match codec::decode::<Vec<SnapshotItem>>(&self.bytes[place]) {
                Ok(items) => (items, None),
                Err(error) => (Vec::new(), Some(Err(damaged(error)))),
            };
            items.into_iter().map(Ok).chain(error)
        })
    }
}

#[derive(Default)]
pub(super) struct Reader {
    /// By key, since a longer key can lie between two pieces.
    unfinished: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Those that no batch has had yet.
    pub(super) values: Values,
}

impl Reader {
    /// Call in the order of the keys. Returns a batch when it is full.
    pub(super) fn read(&mut self, key: &[u8], piece: &[u8]) -> Option<Values> {
        let key = &key[..key.len().saturating_sub(size_of::<u16>())];
        if piece.len() == PIECE_BYTES {
            self.unfinished.entry(key.to_vec()).or_default().extend(piece);
            return None;
        }
        let Values { bytes, places } = &mut self.values;
        let start = bytes.len();
        bytes.extend(self.unfinished.remove(key).unwrap_or_default());
        bytes.extend(piece);
        places.push(start..bytes.len());
        (bytes.len() >= BATCH_BYTES).then(|| std::mem::take(&mut self.values))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::Record;

    #[test]
    fn records_of_any_length_come_back_although_their_pieces_mix() {
        let record = |zeros| Record { kind: RecordKind::Lock, key: vec![0; zeros], value: vec![7; 8100 + zeros] };
        let records: Vec<_> = (0..100).map(record).collect();
        let pieces = |record: &Record| pieces(record.key.clone(), &[SnapshotItem::Record(record.clone())]);
        let (mut reader, pairs) = (Reader::default(), records.iter().flat_map(pieces).collect::<BTreeMap<_, _>>());
        let batches: Vec<_> = pairs.iter().filter_map(|(key, piece)| reader.read(key, piece)).collect();
        let record = |item| match item {
            Ok(SnapshotItem::Record(record)) => record,
            other => panic!("{other:?}"),
        };
        let mut found: Vec<_> =
            batches.into_iter().chain([reader.values]).flat_map(Values::into_items).map(record).collect();
        found.sort();
        assert_eq!(found, records);
    }
}
