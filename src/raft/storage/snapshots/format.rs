//! The byte format of Raft snapshots and backups.
//!
//! ```text
//! RRSNAP01 · frame · frame · … · crc32 of everything before it
//! frame = length in 4 bytes, then one encoded item: meta first, records, room snapshots, end last
//! ```
//! A *full* snapshot contains the room snapshots. A *checkpoint* only names a sled database. Up to data format 10,
//! it contains the records and the locations of the room snapshots itself.

use std::{
    io::{self, Read, Write},
    sync::Arc,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    model::RoomId,
    raft::{storage::closed_database::Database, types::SnapshotMeta},
    registry::Record,
};

const MAGIC: &[u8; 8] = b"RRSNAP01";
const FRAME_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// The size of a frame's length, and of the checksum.
const WORD: usize = 4;

/// One part of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::raft) enum SnapshotItem {
    /// The snapshot's metadata; always the first item.
    Meta(SnapshotMeta),
    /// A record of the registry.
    Record(Record),
    /// The snapshot of a room.
    RoomBytes {
        room_id: RoomId,
        /// The index of the command that saved the room's snapshot.
        index: u64,
        bytes: Bytes,
    },
    /// Marks the end of the snapshot. `items` is the number of preceding items.
    End { items: u64 },
    /// Where the room snapshot with this index is stored. Only in checkpoints.
    RoomLocation { index: u64, location: Location },
    /// Stands for a damaged room snapshot. Only in partial backups, which earlier releases therefore refuse.
    MissingRoom(RoomId),
    /// The database with all records and locations, and the packs that those refer to. Only in checkpoints.
    Database { database: Arc<Database>, packs: Vec<u64> },
}

/// The position of a room snapshot in the packs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Location {
    pub(in crate::raft) pack: u64,
    pub(in crate::raft) offset: u64,
}

/// Encodes an item with its length.
pub(in crate::raft) fn frame(item: &SnapshotItem) -> io::Result<Vec<u8>> {
    let mut frame = Vec::with_capacity(512);
    frame.extend([0; WORD]);
    codec::encode_into(item, &mut frame)?;
    let length = u32::try_from(frame.len() - WORD).ok().filter(|length| *length <= FRAME_BYTES_MAX);
    frame[..WORD].copy_from_slice(&length.ok_or_else(|| invalid("an item is too large"))?.to_be_bytes());
    Ok(frame)
}

/// Returns the length of the frame of a room snapshot of `size` bytes.
pub(in crate::raft) fn room_frame_bytes(room_id: &RoomId, index: u64, size: u64) -> u64 {
    // The tuple is encoded like the variant's tag, its first two fields and the length of its third. That cannot fail.
    let head = codec::encoded_size(&(0_u8, room_id, index, size)).unwrap_or_default();
    (WORD + head) as u64 + size
}

/// Writes the items of one snapshot.
#[derive(Debug)]
pub(in crate::raft) struct SnapshotWriter<W> {
    pub(super) output: W,
    checksum: crc32fast::Hasher,
    items: u64,
}

impl<W: Write> SnapshotWriter<W> {
    pub(in crate::raft) fn new(output: W, meta: &SnapshotMeta) -> io::Result<Self> {
        let mut writer = Self { output, checksum: crc32fast::Hasher::new(), items: 0 };
        writer.write(MAGIC)?;
        writer.push(&SnapshotItem::Meta(meta.clone()))?;
        Ok(writer)
    }

    pub(in crate::raft) fn push(&mut self, item: &SnapshotItem) -> io::Result<()> {
        self.items += 1;
        self.write(&frame(item)?)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.output.write_all(bytes)
    }

    /// Returns how many bytes [`end`](Self::end) will write if `more` items are pushed before it.
    pub(super) fn end_bytes(&self, more: usize) -> io::Result<usize> {
        Ok(frame(&SnapshotItem::End { items: self.items + more as u64 })?.len() + WORD)
    }

    /// Writes the `End` item and the checksum.
    pub(in crate::raft) fn end(mut self) -> io::Result<W> {
        self.push(&SnapshotItem::End { items: self.items })?;
        self.output.write_all(&self.checksum.finalize().to_be_bytes())?;
        Ok(self.output)
    }
}

/// A callback for each item read. Not generic, so that the parser is compiled only once.
pub(in crate::raft) type TakeItem<'a> = &'a mut dyn FnMut(SnapshotItem) -> io::Result<()>;

/// Reads a snapshot from start to end, passes all items but `Meta` and `End` to `take`, and returns its metadata. Use
/// the items only if this succeeds: the checksum is checked last. Blocks on I/O.
pub(in crate::raft) fn read_items(source: &mut dyn Read, take: TakeItem<'_>) -> io::Result<SnapshotMeta> {
    let mut parser = Parser::default();
    let mut chunk = Vec::new();
    while Read::take(&mut *source, 256 * 1024).read_to_end(&mut chunk)? > 0 {
        parser.feed(&chunk, take)?;
        chunk.clear();
    }
    parser.finish()
}

/// Reads no further than the metadata needs. `None` if the source does not begin like a snapshot. Blocks on I/O.
pub(in crate::raft) fn read_meta(source: &mut dyn Read) -> io::Result<Option<SnapshotMeta>> {
    let mut parser = Parser::default();
    let mut chunk = Vec::new();
    while parser.meta.is_none()
        && Read::take(&mut *source, 4096).read_to_end(&mut chunk)? > 0
        && parser.feed(&chunk, &mut |_| Ok(())).is_ok()
    {
        chunk.clear();
    }
    Ok(parser.meta)
}

/// Parses a snapshot that arrives in chunks of any size.
#[derive(Debug, Default)]
pub(super) struct Parser {
    unparsed: Vec<u8>,
    expected: Part,
    checksum: crc32fast::Hasher,
    meta: Option<SnapshotMeta>,
    items: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Part {
    #[default]
    Magic,
    Length,
    Item(u32),
    Checksum,
    Nothing,
}

impl Part {
    fn bytes(self) -> usize {
        match self {
            Self::Magic => MAGIC.len(),
            Self::Length | Self::Checksum => WORD,
            Self::Item(length) => length as usize,
            Self::Nothing => 1,
        }
    }
}

impl Parser {
    pub(super) fn feed(&mut self, chunk: &[u8], take: TakeItem<'_>) -> io::Result<()> {
        let mut unparsed = std::mem::take(&mut self.unparsed);
        let mut parsed = 0;
        unparsed.extend_from_slice(chunk);
        while let Some(part) = unparsed.get(parsed..parsed + self.expected.bytes()) {
            self.expected = self.parse(part, take)?;
            self.checksum.update(part);
            parsed += part.len();
        }
        unparsed.drain(..parsed);
        self.unparsed = unparsed;
        Ok(())
    }

    /// Parses the expected part, and returns the part that must follow.
    fn parse(&mut self, bytes: &[u8], take: TakeItem<'_>) -> io::Result<Part> {
        match (self.expected, bytes.try_into().map(u32::from_be_bytes)) {
            (Part::Magic, _) if bytes == MAGIC => Ok(Part::Length),
            (Part::Magic, _) => Err(invalid("it is not a snapshot of roomraft")),
            (Part::Length, Ok(length)) if length <= FRAME_BYTES_MAX => Ok(Part::Item(length)),
            (Part::Length, _) => Err(invalid("an item has an impossible length")),
            (Part::Item(_), _) => self.item(codec::decode(bytes).map_err(|error| invalid(&error.to_string()))?, take),
            (Part::Checksum, Ok(found)) if found == self.checksum.clone().finalize() => Ok(Part::Nothing),
            (Part::Checksum, _) => Err(invalid("its checksum does not match")),
            (Part::Nothing, _) => Err(invalid("bytes follow its end")),
        }
    }

    fn item(&mut self, item: SnapshotItem, take: TakeItem<'_>) -> io::Result<Part> {
        match item {
            SnapshotItem::Meta(meta) if self.items == 0 => self.meta = Some(meta),
            _ if self.items == 0 => return Err(invalid("it does not begin with its meta")),
            SnapshotItem::Meta(_) => return Err(invalid("it has two metas")),
            SnapshotItem::End { items } if items == self.items => return Ok(Part::Checksum),
            SnapshotItem::End { .. } => return Err(invalid("items are missing")),
            item => take(item)?,
        }
        self.items += 1;
        Ok(Part::Length)
    }

    /// Returns the metadata, if the snapshot was complete.
    pub(super) fn finish(self) -> io::Result<SnapshotMeta> {
        self.meta.filter(|_| self.expected == Part::Nothing).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}

pub(in crate::raft) fn invalid(problem: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot cannot be used: {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room_id() -> RoomId {
        RoomId::new("arena-1").expect("an id")
    }

    fn room(index: u64, size: usize) -> SnapshotItem {
        SnapshotItem::RoomBytes { room_id: room_id(), index, bytes: vec![7; size].into() }
    }

    fn snapshot() -> Vec<u8> {
        let mut writer = SnapshotWriter::new(Vec::new(), &SnapshotMeta::default()).expect("begun");
        writer.push(&room(3, 5)).expect("written");
        writer.end().expect("ended")
    }

    #[test]
    fn computed_frame_length_equals_the_encoded_one() {
        for (index, size) in [(1, 0), (250, 250), (251, 251), (1 << 16, 65_535), (1 << 50, 65_536)] {
            let encoded = frame(&room(index, size)).expect("encoded").len();
            assert_eq!(room_frame_bytes(&room_id(), index, size as u64), encoded as u64);
        }
    }

    #[test]
    fn chunks_of_any_size_give_the_same_items() {
        let whole = snapshot();
        for size in 1..=whole.len() {
            let mut parser = Parser::default();
            let mut frames = Vec::new();
            for chunk in whole.chunks(size) {
                parser.feed(chunk, &mut |item| frame(&item).map(|frame| frames.push(frame))).expect("parsed");
            }
            assert_eq!(parser.finish().expect("complete"), SnapshotMeta::default());
            assert_eq!(frames, [frame(&room(3, 5)).expect("encoded")]);
        }
    }

    #[test]
    fn every_garbled_missing_or_extra_byte_is_noticed() {
        let is_refused = |mut bytes: &[u8]| read_items(&mut bytes, &mut |_| Ok(())).is_err();
        let whole = snapshot();
        for position in 0..whole.len() {
            let mut garbled = whole.clone();
            garbled[position] ^= 0x10;
            assert!(is_refused(&garbled), "byte {position} garbled");
            assert!(is_refused(&whole[..position]), "cut to {position} bytes");
        }
        assert!(!is_refused(&whole) && is_refused(&[&whole[..], &[0]].concat()));
    }
}
