//! Finds the server that a room's messages go to: in the registry, or by asking the servers of this process.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::{
    model::{RoomId, ServerId, ServerRegistration},
    registry::{Registry, Rejection},
};

/// A server that runs rooms.
pub(crate) trait Recipient: Send + Sync {
    /// Whether this is the server `owner`, and knows without the registry that it still owns the room. False is always
    /// safe. Runs on the thread of consensus, so it must not block.
    fn accepts(&self, owner: &ServerId, room_id: &RoomId) -> bool;
}

/// The servers that share an adapter. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Recipients(Arc<Mutex<Vec<Weak<dyn Recipient>>>>);

impl Recipients {
    pub(crate) fn add(&self, recipient: &Arc<dyn Recipient>) {
        let mut recipients = self.0.lock();
        recipients.retain(|other| other.strong_count() > 0);
        recipients.push(Arc::downgrade(recipient));
    }

    /// Whether the server `owner` is among them, and accepts a message to this room.
    pub fn accept(&self, owner: &ServerId, room_id: &RoomId) -> bool {
        self.0.lock().iter().filter_map(Weak::upgrade).any(|recipient| recipient.accepts(owner, room_id))
    }
}

pub(crate) fn owner_of<'r>(registry: &'r Registry, room_id: &RoomId) -> Result<&'r ServerRegistration, Rejection> {
    let room = registry.room(room_id).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
    let owner = room.server_id.as_ref().and_then(|server_id| registry.server(server_id));
    owner.ok_or_else(|| Rejection::RoomOrphaned(room_id.clone()))
}
