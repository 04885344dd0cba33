//! The way of a snapshot's bytes to the store and back: the size limit, and the application's transform.

use std::{error::Error, fmt};

use bytes::Bytes;

use super::{AdapterError, AdapterResult, RawSnapshot, raw_snapshot::unsavable};
use crate::model::{RoomId, SavedLogins};

/// Changes each snapshot on its way to the store and back, to [encrypt or compress](crate::guide::adapters#encrypting-or-compressing-snapshots) it.
///
/// The plain bytes are the JSON of a [`RoomSnapshot`](crate::model::RoomSnapshot), with the players' logins in a further
/// field. Both methods run on the runtime's threads, so they must not wait for I/O.
pub trait SnapshotTransform: Send + Sync + 'static {
    /// Returns the bytes to store. The size limit applies to them. After an error, nothing is stored.
    fn encode(&self, room_id: &RoomId, plain: &[u8]) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>>;
    /// Reverses [`encode`](Self::encode). It also gets what was stored before this transform was set. After an error,
    /// the room [fails](crate::guide::runbook#a-room-has-failed), and keeps its snapshot.
    fn decode(&self, room_id: &RoomId, stored: &[u8]) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>>;
}

/// Omits the content, which may be a key.
impl fmt::Debug for dyn SnapshotTransform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SnapshotTransform")
    }
}

/// How a backend stores snapshots.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotCodec<'a> {
    pub(crate) bytes_max: usize,
    pub(crate) transform: Option<&'a dyn SnapshotTransform>,
}

impl SnapshotCodec<'_> {
    /// The size limit of a plain snapshot; `None` if only the transform's result tells whether one fits.
    pub(crate) fn plain_bytes_max(self) -> Option<usize> {
        self.transform.is_none().then_some(self.bytes_max)
    }

    /// Returns the bytes to store. Logins that would exceed the size limit are omitted.
    pub(crate) fn encode(self, snapshot: &RawSnapshot, logins: &SavedLogins) -> AdapterResult<Bytes> {
        let Some(transform) = self.transform else { return snapshot.encode(logins, self.bytes_max) };
        let encode = |logins| {
            let stored =
                transform.encode(&snapshot.room_id, &snapshot.encode(logins, usize::MAX)?).map_err(unsavable)?;
            snapshot.check_size(stored.len(), self.bytes_max).map(|_| stored.into())
        };
        match encode(logins) {
            Err(AdapterError::TooLarge { .. }) if !logins.is_empty() => encode(&SavedLogins::default()),
            outcome => outcome,
        }
    }

    /// Returns the plain bytes of a stored snapshot.
    pub(crate) fn decode(self, room_id: &RoomId, stored: Bytes) -> AdapterResult<Bytes> {
        let Some(transform) = self.transform else { return Ok(stored) };
        let damaged = |error| AdapterError::Damaged(format!("the transform cannot decode room {room_id}: {error}"));
        transform.decode(room_id, &stored).map(Bytes::from).map_err(damaged)
    }
}
