//! The reasons with which a backend disposes of a room at a deadline.

use super::{DistributedEvent, EventKind, EventPayload};

/// The room slept for its type's `expire_after`.
pub(crate) const SLEEP_OVER: &str = "it has slept for the time of expire_after";
/// The room was parked for the snapshot TTL.
pub(crate) const SNAPSHOT_OVER: &str = "the time of its snapshot is over";
/// The room was unchanged for the room TTL of Redis.
pub(crate) const ROOM_OVER: &str = "its time to live is over";
/// The room lost its server before it had a snapshot.
pub(crate) const UNCLAIMED: &str = "no server took it over in time";

impl DistributedEvent {
    /// Returns the reason if this event reports that a room has expired.
    pub(crate) fn expiry_reason(&self) -> Option<&str> {
        let EventKind::RoomDisposed = &self.kind else { return None };
        let EventPayload::Reason(reason) = &self.payload else { return None };
        [SLEEP_OVER, SNAPSHOT_OVER, ROOM_OVER, UNCLAIMED].into_iter().find(|known| known == reason)
    }
}
