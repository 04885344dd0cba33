//! A reference to the manager for its own services and room types, which would otherwise keep it alive for ever.

use std::sync::{Arc, Weak};

use super::{DistributedRoomManager, Parts};

#[derive(Debug, Clone)]
pub(crate) struct WeakManager(Weak<Parts>);

impl DistributedRoomManager {
    pub(crate) fn downgrade(&self) -> WeakManager {
        WeakManager(Arc::downgrade(&self.parts))
    }
}

impl WeakManager {
    pub(crate) fn upgrade(&self) -> Result<DistributedRoomManager, &'static str> {
        self.0.upgrade().map(|parts| DistributedRoomManager { parts }).ok_or("this server has stopped")
    }
}
