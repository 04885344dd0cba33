//! Streams a view of the state as a full snapshot, to a peer or a backup.

use std::{collections::VecDeque, io, pin::pin, sync::Arc, time::Duration};

use tokio::time::timeout;

use super::format::{SnapshotItem, SnapshotWriter};
use crate::{
    raft::storage::{
        data_dir::RESERVE_BYTES,
        packs::SavedRoom,
        state::{shared_registry::SharedRegistry, view::StateView},
    },
    util::threads,
};

/// A chunk ends with the item that brings it to this size.
const CHUNK_BYTES: usize = 256 * 1024;
const SPACE_CHECK_EVERY: Duration = Duration::from_millis(250);

/// A full snapshot that is being read. It keeps its room snapshots on disk until it has yielded them.
#[derive(Debug)]
pub struct OutgoingSnapshot {
    shared: SharedRegistry,
    length: u64,
    /// Chunks of records. They are encoded in advance, since peers are told the length first.
    records: VecDeque<Vec<u8>>,
    rooms: VecDeque<Arc<SavedRoom>>,
    skips_damaged: bool,
    /// `None` after the last chunk.
    writer: Option<SnapshotWriter<Vec<u8>>>,
}

impl OutgoingSnapshot {
    /// Prepares the snapshot of `view`, which was taken from `shared`.
    ///
    /// # Errors
    /// If a room is known to be damaged beyond repair.
    pub async fn new(shared: &SharedRegistry, view: StateView) -> io::Result<Self> {
        shared.require_intact().await?;
        Self::prepare(shared, view, false).await
    }

    /// With `skips_damaged`, rooms that are damaged beyond repair are only named, so [`length`](Self::length) is too high.
    pub(in crate::raft) async fn prepare(
        shared: &SharedRegistry,
        view: StateView,
        skips_damaged: bool,
    ) -> io::Result<Self> {
        let shared = shared.clone();
        threads::blocking(move || {
            let mut writer = SnapshotWriter::new(Vec::new(), &view.meta())?;
            let mut records = VecDeque::new();
            for record in view.registry.records() {
                writer.push(&SnapshotItem::Record(record))?;
                if writer.output.len() >= CHUNK_BYTES {
                    records.push_back(writer.output.clone());
                    writer.output.clear();
                }
            }
            let rooms: VecDeque<_> = view.rooms.iter().cloned().collect();
            let encoded = records.iter().map(Vec::len).sum::<usize>() + writer.output.len();
            let length = (encoded + writer.end_bytes(rooms.len())?) as u64 + view.rooms.bytes();
            Ok(Self { shared, length, records, rooms, skips_damaged, writer: Some(writer) })
        })
        .await?
    }

    /// Returns the total size of all chunks in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns the next chunk; `None` at the end.
    ///
    /// # Errors
    /// If a room is damaged beyond repair, or the disk cannot keep replaced rooms any longer. Do not call it again.
    pub async fn next_chunk(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.check_space()?;
        if let Some(chunk) = self.records.pop_front() {
            return Ok(Some(chunk));
        }
        let Some(mut writer) = self.writer.take() else { return Ok(None) };
        if self.rooms.is_empty() {
            return writer.end().map(Some);
        }
        let rooms = SavedRoom::batch(&mut std::iter::from_fn(|| self.rooms.pop_front()), CHUNK_BYTES as u64);
        for (room, bytes) in rooms.iter().zip(self.shared.read_rooms(&rooms).await?) {
            writer.push(&match bytes {
                Err(error) if self.skips_damaged && error.kind() == io::ErrorKind::InvalidData => {
                    SnapshotItem::MissingRoom(room.room_id.clone())
                }
                bytes => room.item(bytes?),
            })?;
        }
        Ok(Some(std::mem::take(&mut self.writer.insert(writer).output)))
    }

    /// Waits until the reader has taken a chunk, unless the disk runs out of space meanwhile.
    pub(in crate::raft) async fn await_reader<T>(&self, taken: impl Future<Output = T>) -> io::Result<T> {
        let mut taken = pin!(taken);
        loop {
            match timeout(SPACE_CHECK_EVERY, &mut taken).await {
                Ok(outcome) => return Ok(outcome),
                Err(_) => self.check_space()?,
            }
        }
    }

    /// Fails if the disk is nearly full, and readers keep more replaced room snapshots than there is free space.
    fn check_space(&self) -> io::Result<()> {
        let free = self.shared.dir.free_bytes();
        if free < 4 * RESERVE_BYTES && self.shared.pack_usage().used() > self.shared.room_bytes() + free {
            let problem = "the disk is too full to keep the rooms that were replaced meanwhile: read faster";
            return Err(io::Error::new(io::ErrorKind::StorageFull, problem));
        }
        Ok(())
    }
}
