//! The result of a command: its reply, changes and events.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Rejection;
use crate::model::{DistributedEvent, Epoch, LockToken, RoomId, RoomRegistration, SeatGrant, SeatId, ServerId};

/// The outcome of one command, as its caller gets it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The operation succeeded and has no result.
    Done,
    /// A server was registered with this epoch.
    Epoch(Epoch),
    /// A room was registered or claimed.
    Room(Box<RoomRegistration>),
    /// Rooms were claimed; the list may be empty.
    Rooms(Vec<RoomRegistration>),
    /// A seat was granted or confirmed.
    Seat(Box<SeatGrant>),
    /// A lock was granted.
    Lock(LockToken),
    /// The command's epoch is stale, so its sender is no longer the owner. Nothing was changed.
    Fenced {
        /// The current epoch; 0 if the server or the ownership no longer exists.
        present: Epoch,
    },
    /// The command violates a rule of the registry. Nothing was changed.
    Rejected(Rejection),
}

/// The key of a record that a command changed; its new content is read from the registry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Change {
    /// A server was added, changed or removed.
    Server(ServerId),
    /// A room's record, with the metadata of its snapshot, was added, changed or removed.
    Room(RoomId),
    /// A seat was added, changed or removed.
    Seat(RoomId, SeatId),
    /// A lock was added, changed or removed.
    Lock(Arc<str>),
    /// A proposer's cached replies changed.
    Proposer(ProposerId),
    /// New snapshot bytes of a room, to be stored under the index of the command that wrote them.
    SnapshotSaved {
        /// The room.
        room_id: RoomId,
        /// The command's index.
        index: u64,
        /// The encoded snapshot.
        bytes: Bytes,
    },
    /// The snapshot bytes stored under this room and index can be deleted.
    SnapshotDropped {
        /// The room.
        room_id: RoomId,
        /// The command's index.
        index: u64,
    },
}

/// The full result of applying one command.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Applied {
    /// The reply to send to the caller.
    pub reply: Reply,
    /// The records to persist. Excludes the registry's time and index, which change with every command.
    pub changes: Vec<Change>,
    /// The events to publish, in order, with their revisions.
    pub events: Vec<DistributedEvent>,
}

/// Identifies the process that proposed a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProposerId {
    /// The node id.
    pub node: u64,
    /// Increases with each start of the node. A newer incarnation discards the cached replies of the older one.
    pub incarnation: u64,
}
