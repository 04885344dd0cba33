//! Reads room snapshots, and repairs damaged ones with copies from other nodes.

use std::{io, sync::Arc};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::shared_registry::{CopyRequest, SharedRegistry};
use crate::{model::RoomId, raft::storage::packs::SavedRoom, registry::SnapshotMeta, util::threads};

impl SharedRegistry {
    /// Returns the encoded snapshot of a room, with its metadata.
    ///
    /// # Errors
    /// Disk errors; `InvalidData` if the snapshot is damaged and no other node has sent a copy.
    pub async fn load_snapshot(&self, room_id: &RoomId) -> io::Result<Option<(SnapshotMeta, Bytes)>> {
        let found = self.read_state(|state| {
            let meta = state.registry.snapshot_meta(room_id)?;
            Some((meta.clone(), state.rooms.get(meta.index).cloned()))
        });
        let Some((meta, room)) = found else { return Ok(None) };
        let missing =
            || io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot of room {room_id} is missing"));
        let bytes = self.read_rooms(room.as_slice()).await?.pop().ok_or_else(missing)??;
        Ok(Some((meta, bytes)))
    }

    /// Reads and verifies room snapshots, and tries to repair the damaged ones.
    pub(in crate::raft) async fn read_rooms(&self, rooms: &[Arc<SavedRoom>]) -> io::Result<Vec<io::Result<Bytes>>> {
        let mut results = self.read_local(rooms).await?;
        for (room, result) in rooms.iter().zip(&mut results) {
            if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData)
                && let Some(bytes) = self.request_copy(room).await
            {
                self.packs.repair(room, bytes.clone());
                self.snapshots.note_damage();
                self.pack_work.notify_one();
                *result = Ok(bytes);
            }
        }
        Ok(results)
    }

    /// Fails if a room is known to be damaged beyond repair. A full snapshot would fail too, but only after gigabytes.
    pub(in crate::raft) async fn require_intact(&self) -> io::Result<()> {
        for room in self.packs.damage.rooms() {
            if self.read_state(|state| state.rooms.get(room.index).is_some()) {
                self.read_rooms(&[room]).await?.pop().transpose()?;
            }
        }
        Ok(())
    }

    /// Returns the room snapshot with this index for another node's repair, if it is current and intact here.
    pub(in crate::raft) async fn copy_of(&self, index: u64) -> Option<Bytes> {
        let room = self.read_state(|state| state.rooms.get(index).cloned())?;
        self.read_local(&[room]).await.ok()?.pop()?.ok()
    }

    /// Returns the requests for copies. Nothing is repaired before the first call, and later calls receive nothing.
    pub(in crate::raft) fn copy_requests(&self) -> mpsc::UnboundedReceiver<CopyRequest> {
        let (sender, requests) = mpsc::unbounded_channel();
        self.copy_requests.get_or_init(|| sender);
        requests
    }

    async fn read_local(&self, rooms: &[Arc<SavedRoom>]) -> io::Result<Vec<io::Result<Bytes>>> {
        let packs = Arc::clone(&self.packs);
        let rooms = rooms.to_vec();
        Ok(threads::blocking(move || rooms.iter().map(|room| packs.read(room)).collect()).await?)
    }

    async fn request_copy(&self, room: &Arc<SavedRoom>) -> Option<Bytes> {
        let (sender, copy) = oneshot::channel();
        self.copy_requests.get()?.send((Arc::clone(room), sender)).ok()?;
        copy.await.ok()
    }
}
