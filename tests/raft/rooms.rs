//! Builds operations on numbered rooms, and remembers what each room must hold after them.

use std::{io, path::Path};

use bytes::Bytes;
use roomraft::{
    internals::{Batch, Proposal},
    model::{
        Epoch, Metadata, NewRoom, NewServer, RoomEpoch, RoomId, RoomState, RoomType, RoomTypeSpec, ServerEpoch,
        ServerId,
    },
    registry::{Format, Operation, SnapshotMeta},
};

use crate::files::{find, flip_bit};

/// The expected snapshot of each room.
#[derive(Clone)]
pub(crate) struct Rooms {
    saved: Vec<Option<Bytes>>,
    version: u64,
}

impl Rooms {
    /// Also returns the operations that register the rooms. They must be the first that a registry applies.
    pub(crate) fn new(format: Format, count: usize, metadata: Metadata) -> (Self, Vec<Operation>) {
        let server_id = ServerId::new("alpha").expect("an id");
        let server = NewServer { capacity: 100_000, ..NewServer::new(server_id.clone(), "127.0.0.1".to_owned(), 4000) };
        let spec = RoomTypeSpec { max_players: 8, metadata, ..RoomTypeSpec::default() };
        let new = NewRoom::new(RoomType::new("arena").expect("a type"), spec);
        let new = NewRoom { state: RoomState::Live, ..new };
        let mut operations = vec![Operation::RegisterServer(server), Operation::RaiseFormat(format)];
        operations.extend((0..count).map(|room| Operation::RegisterRoom {
            server: ServerEpoch { server_id: server_id.clone(), epoch: Epoch(1) },
            room: NewRoom { room_id: Some(room_id(room)), ..new.clone() },
        }));
        (Self { saved: vec![None; count], version: 0 }, operations)
    }

    /// Saves `size` bytes that differ from those of any other save.
    pub(crate) fn save(&mut self, room: usize, size: usize) -> Operation {
        self.version += 1;
        let text = format!("{}{};", mark(room), self.version);
        let bytes = Bytes::from(text.repeat(size.div_ceil(text.len()))).slice(..size);
        self.saved[room] = Some(bytes.clone());
        Operation::SaveSnapshot { room: epoch(room), version: self.version, bytes, ttl_ms: 0 }
    }

    pub(crate) fn save_all(&mut self, size: usize) -> Vec<Operation> {
        (0..self.saved.len()).map(|room| self.save(room, size)).collect()
    }

    /// Deletes a room's snapshot. The room can be saved again.
    pub(crate) fn delete(&mut self, room: usize) -> Operation {
        self.saved[room] = None;
        Operation::DeleteSnapshot(epoch(room))
    }

    pub(crate) fn end(&mut self, room: usize) -> Operation {
        self.saved[room] = None;
        Operation::UnregisterRoom { room: epoch(room), reason: String::new() }
    }

    /// Returns the total size of the snapshots.
    pub(crate) fn bytes(&self) -> u64 {
        self.saved.iter().flatten().map(|bytes| bytes.len() as u64).sum()
    }

    /// Asserts that `load` returns every room as it was last saved.
    pub(crate) async fn assert_loaded(&self, load: impl AsyncFn(&RoomId) -> io::Result<Option<(SnapshotMeta, Bytes)>>) {
        for (room, saved) in self.saved.iter().enumerate() {
            let loaded = load(&room_id(room)).await.expect("readable").map(|(_, bytes)| bytes);
            assert!(loaded == *saved, "room {room} is not as it was last saved");
        }
    }
}

pub(crate) fn room_id(room: usize) -> RoomId {
    RoomId::new(format!("arena-{room}")).expect("an id")
}

pub(crate) fn batch(operations: &[Operation]) -> Batch {
    let proposals: Vec<_> = operations.iter().map(|operation| Proposal::new(operation).expect("plain data")).collect();
    Batch::new(&proposals).expect("plain data").at(1_000)
}

/// Whether any version of a room is in the packs.
pub(crate) fn is_in_packs(data_dir: &Path, room: usize) -> bool {
    !find(&data_dir.join("packs"), &mark(room)).is_empty()
}

/// Flips a bit of a room that was saved once.
pub(crate) fn damage_room(data_dir: &Path, room: usize) {
    let (pack, offset) = find(&data_dir.join("packs"), &mark(room)).pop().expect("the room is in a pack");
    flip_bit(&pack, offset);
}

/// Returns a text that occurs only in the snapshots of this room.
fn mark(room: usize) -> String {
    format!("room {room}, version ")
}

pub(crate) fn epoch(room: usize) -> RoomEpoch {
    RoomEpoch { room_id: room_id(room), epoch: Epoch(room as u64 + 3) }
}
