//! Generates a large backup from one that has a single room. Players would take far longer to create the rooms.

use std::{
    fs::{self, File},
    io::{BufWriter, Write},
    path::Path,
};

use bincode::{
    config::standard,
    serde::{decode_from_slice, encode_to_vec},
};
use bytes::{Buf, Bytes};
use roomraft::{
    codec,
    model::{RoomId, RoomRegistration, ServerId},
    registry::{RecordKind, SnapshotMeta},
};
use serde::{Deserialize, Serialize};

use crate::Stored;

const MAGIC: &[u8] = b"RRSNAP01";

/// An item of a backup, as in `src/raft/storage/snapshots`.
#[derive(Serialize, Deserialize)]
enum Item {
    /// Copied without decoding.
    Meta,
    Record {
        kind: RecordKind,
        key: Bytes,
        value: Bytes,
    },
    RoomBytes {
        room_id: RoomId,
        index: u64,
        bytes: Bytes,
    },
    End {
        items: u64,
    },
}

/// The start of a room's record in every format, as in `src/registry/image.rs`.
#[derive(Serialize, Deserialize)]
struct RoomHead {
    version: u8,
    number: u64,
    registration: RoomRegistration,
    grace_ms: u64,
    ownerless_since: u64,
    last_server: Option<ServerId>,
    lived: bool,
    snapshot: Option<SnapshotMeta>,
}

/// Replaces the only room of the backup at `path`, which has the first key of `stored`, with a copy for each key.
pub fn multiply(path: &Path, stored: Stored) {
    let mut source = Bytes::from(fs::read(path).expect("a backup")).split_off(MAGIC.len());
    let mut frame = || {
        let length = source.get_u32();
        source.split_to(length as usize)
    };
    let mut writer = Writer::create(path);
    writer.frame(&frame());
    let (mut record, mut state) = (Bytes::new(), Bytes::new());
    loop {
        match codec::decode(&frame()).expect("an item") {
            Item::Record { kind: RecordKind::Room, value, .. } => record = value,
            Item::RoomBytes { bytes, .. } => state = bytes,
            Item::End { .. } => break,
            other => writer.push(&other),
        }
    }
    write_copies(&mut writer, &record, &state, stored);
    writer.end();
}

fn write_copies(writer: &mut Writer, record: &[u8], state: &[u8], stored: Stored) {
    let first = stored.key(0);
    let windows = state.windows(first.len()).enumerate();
    let places: Vec<_> = windows.filter(|(_, found)| *found == first.as_bytes()).map(|(place, _)| place).collect();
    let copies = (0..stored.rooms).map(|number| {
        let (key, mut bytes) = (stored.key(number), state.to_vec());
        for place in &places {
            bytes[*place..][..key.len()].copy_from_slice(key.as_bytes());
        }
        (number as u64 + 1, RoomId::new(format!("guild:{key}")).expect("an id"), bytes)
    });
    let (mut head, head_bytes): (RoomHead, _) = decode_from_slice(record, standard()).expect("a room's record");
    for (index, room_id, bytes) in copies.clone() {
        let key = Bytes::copy_from_slice(room_id.as_str().as_bytes());
        (head.number, head.registration.room_id) = (index, room_id);
        head.snapshot = head.snapshot.map(|saved| SnapshotMeta { index, crc32: crc32fast::hash(&bytes), ..saved });
        let mut value = encode_to_vec(&head, standard()).expect("a record");
        value.extend_from_slice(&record[head_bytes..]);
        writer.push(&Item::Record { kind: RecordKind::Room, key, value: value.into() });
    }
    for (index, room_id, bytes) in copies {
        writer.push(&Item::RoomBytes { room_id, index, bytes: bytes.into() });
    }
}

struct Writer {
    file: BufWriter<File>,
    checksum: crc32fast::Hasher,
    items: u64,
}

impl Writer {
    fn create(path: &Path) -> Self {
        let file = BufWriter::with_capacity(1 << 20, File::create(path).expect("a file"));
        let mut writer = Self { file, checksum: crc32fast::Hasher::new(), items: 0 };
        writer.write(MAGIC);
        writer
    }

    fn push(&mut self, item: &Item) {
        self.frame(&codec::encode(item).expect("an item"));
    }

    fn frame(&mut self, bytes: &[u8]) {
        self.write(&u32::try_from(bytes.len()).expect("a small item").to_be_bytes());
        self.write(bytes);
        self.items += 1;
    }

    fn write(&mut self, bytes: &[u8]) {
        self.checksum.update(bytes);
        self.file.write_all(bytes).expect("disk space");
    }

    fn end(mut self) {
        self.push(&Item::End { items: self.items });
        self.write(&self.checksum.clone().finalize().to_be_bytes());
        self.file.flush().expect("disk space");
    }
}
