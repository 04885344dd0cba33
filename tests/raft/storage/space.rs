//! The store's disk usage depends on the live data, not on the number of past writes.

use std::{fs, ops::Range, path::Path, time::Duration};

use bytes::Bytes;
use futures_util::stream;
use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine};
use roomraft::{
    model::{Epoch, NewRoom, NewServer, RoomEpoch, RoomId, RoomState, RoomType, RoomTypeSpec, ServerEpoch},
    raft::internals::{Batch, Entry, EntryPayload, Proposal, Storage},
    registry::Operation,
};

use super::helpers::{command, files, log_id, open};

const MB: u64 = 1024 * 1024;
/// Disk overhead allowed for the store. The manual budgets 100 MB in addition to the log, and this overhead counts
/// towards that budget.
const SPARE_BYTES: u64 = 34 * MB;

/// A store with equally sized rooms. Entries are applied directly, bypassing the log.
struct Rooms {
    folder: tempfile::TempDir,
    storage: Storage,
    epochs: Vec<RoomEpoch>,
    room_bytes: usize,
}

impl Rooms {
    async fn new(count: usize, room_bytes: usize) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let storage = open(folder.path()).await.expect("opened");
        let mut this = Self { folder, storage, epochs: Vec::new(), room_bytes };
        let Operation::RegisterServer(server) = command(1).operation else { panic!("a server comes first") };
        let owner = ServerEpoch { server_id: server.server_id.clone(), epoch: Epoch(1) };
        this.apply([Operation::RegisterServer(NewServer { capacity: 100_000, ..server })]).await;
        let ids = (0..count).map(|number| RoomId::new(format!("arena-{number}")).expect("an id"));
        this.epochs = ids.zip(2..).map(|(room_id, epoch)| RoomEpoch { room_id, epoch: Epoch(epoch) }).collect();
        let spec = RoomTypeSpec { max_players: 8, ..RoomTypeSpec::default() };
        let new = NewRoom { state: RoomState::Live, ..NewRoom::new(RoomType::new("arena").expect("a type"), spec) };
        this.apply(this.epochs.iter().map(|room| Operation::RegisterRoom {
            server: owner.clone(),
            room: NewRoom { room_id: Some(room.room_id.clone()), ..new.clone() },
        }))
        .await;
        this
    }

    async fn apply(&self, operations: impl IntoIterator<Item = Operation>) {
        let first = self.storage.registry().last_applied().map_or(0, |log_id| log_id.index + 1);
        let entries = operations.into_iter().zip(first..).map(|(operation, index)| {
            let batch = Batch::new(&[Proposal::new(&operation).expect("plain data")]).expect("plain data");
            Ok((Entry { log_id: log_id(index), payload: EntryPayload::Normal(batch.at(1_000)) }, None))
        });
        self.storage.state_machine().apply(stream::iter(entries.collect::<Vec<_>>())).await.expect("applied");
    }

    fn state(&self, version: u8) -> Bytes {
        vec![version; self.room_bytes].into()
    }

    async fn save(&self, version: u8) {
        let bytes = self.state(version);
        let save = |room: &RoomEpoch| Operation::SaveSnapshot {
            room: room.clone(),
            version: version.into(),
            bytes: bytes.clone(),
            ttl_ms: 0,
        };
        self.apply(self.epochs.iter().map(save)).await;
    }

    async fn end(&mut self, which: Range<usize>) {
        let ended: Vec<_> = self.epochs.drain(which).collect();
        self.apply(ended.into_iter().map(|room| Operation::UnregisterRoom { room, reason: String::new() })).await;
    }

    /// Closes the store, which flushes all changes, and reopens it without a rebuild.
    async fn restarted(self) -> Self {
        let applied = self.storage.registry().last_applied();
        self.storage.close().await.expect("closed");
        let storage = open(self.folder.path()).await.expect("opened");
        assert_eq!(storage.registry().last_applied(), applied, "the store was rebuilt");
        Self { storage, ..self }
    }

    async fn assert_saved(&self, version: u8) {
        for room in &self.epochs {
            let (_, bytes) = self.storage.registry().load_snapshot(&room.room_id).await.expect("read").expect("saved");
            assert!(bytes == self.state(version), "{} has another state", room.room_id);
        }
    }

    fn store_bytes(&self) -> u64 {
        size(&self.folder.path().join("sled"))
    }
}

fn size(folder: &Path) -> u64 {
    files(folder).iter().map(|file| fs::metadata(file).map_or(0, |metadata| metadata.len())).sum()
}

#[tokio::test]
async fn disk_usage_stays_bounded_over_repeated_saves() {
    for (count, room_bytes) in [(200, 2_000), (50, 20_000), (5, 200_000), (2, 900_000)] {
        let mut rooms = Rooms::new(count, room_bytes).await;
        let live = (count * room_bytes) as u64;
        for version in 1..=10 {
            rooms.save(version).await;
            rooms = rooms.restarted().await;
            let taken = rooms.store_bytes();
            assert!(taken < 3 * live + 4 * MB, "{taken} bytes for {count} rooms of {room_bytes} after {version} saves");
        }
        rooms.assert_saved(10).await;
    }
}

#[tokio::test]
async fn compaction_frees_the_space_of_ended_rooms() {
    let mut rooms = Rooms::new(6_000, 6_000).await;
    rooms.save(1).await;
    rooms = rooms.restarted().await;
    let first = rooms.folder.path().join("sled/1");
    assert!(first.exists(), "a store without waste was copied");
    assert!(rooms.store_bytes() > SPARE_BYTES);

    // Keep the last rooms, so that sled cannot simply truncate its file.
    rooms.end(0..5_990).await;
    let freed = async {
        while first.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), freed).await.expect("the wasteful store is removed");
    assert!(rooms.store_bytes() < 2 * MB);
    rooms.assert_saved(1).await;

    rooms.save(2).await;
    rooms.storage.state_machine().get_snapshot_builder().await.build_snapshot().await.expect("built");
    rooms.restarted().await.assert_saved(2).await;
}
