//! Tells the backend which rooms take a message whose sender has not looked up their owner.

use std::{sync::Arc, time::Duration};

use super::table::RoomTable;
use crate::{
    adapter::Recipient,
    host::LeaseDeadline,
    model::{RoomId, ServerId},
    room::actor::MAILBOX_CAPACITY,
};

/// A room with more waiting commands refuses. Its senders then slow down, and do not overflow its mailbox any sooner
/// than those that read first.
const BACKLOG_MAX: usize = MAILBOX_CAPACITY / 16;
/// How long the thread of consensus waits for the table, which a thread of lower priority may hold.
const TABLE_PATIENCE: Duration = Duration::from_millis(1);

pub(super) struct Acceptance {
    pub(super) server_id: ServerId,
    pub(super) lease: Arc<LeaseDeadline>,
    pub(super) table: Arc<RoomTable>,
}

impl Recipient for Acceptance {
    /// A server loses a room by giving it up, or with its lease. It knows of both before the registry does. Only an
    /// import takes a room without notice.
    fn accepts(&self, owner: &ServerId, room_id: &RoomId) -> bool {
        *owner == self.server_id
            && self.lease.may_act()
            && self.table.has_room(room_id, TABLE_PATIENCE, |room| room.is_staying() && room.backlog() <= BACKLOG_MAX)
    }
}
