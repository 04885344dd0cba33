//! What fast failover needs of the manager: it pauses the rooms of a server that may have been reported dead.

use super::Inner;
use crate::{
    adapter::WITNESSED,
    model::{DistributedEvent, EventPayload},
};

impl Inner {
    pub(super) fn on_server_offline(&self, event: &DistributedEvent) {
        let is_witnessed = matches!(&event.payload, EventPayload::Reason(reason) if reason == WITNESSED);
        if is_witnessed && event.server_id.as_ref() == Some(&self.options.server_id) {
            // The event may be about an earlier registration: the heartbeat tells.
            self.pause_until_confirmed();
        }
    }

    /// Stops counting on the lease until a heartbeat that is sent from now on is acknowledged.
    fn pause_until_confirmed(&self) {
        self.services.lease.revoke();
        self.heartbeat_now.notify_one();
    }
}
