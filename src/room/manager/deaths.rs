//! What fast failover needs of the manager: it sends nobody to a server whose process seems to have ended, and pauses the
//! rooms of this server when it may have been reported dead itself.

use super::Inner;
use crate::{
    adapter::WITNESSED,
    model::{DistributedEvent, EventKind, EventPayload, ServerId},
};

impl Inner {
    /// From now on the registry says what has become of that server.
    pub(super) fn on_server_event(&self, event: &DistributedEvent) {
        let (EventKind::ServerOffline | EventKind::ServerOnline, Some(server_id)) = (&event.kind, &event.server_id)
        else {
            return;
        };
        self.end_suspicion(server_id);
        let is_witnessed = matches!(&event.payload, EventPayload::Reason(reason) if reason == WITNESSED);
        if is_witnessed && *server_id == self.options.server_id {
            // The event may be about an earlier registration: the heartbeat tells.
            self.pause_until_confirmed();
        }
    }

    pub(super) fn is_suspect(&self, server_id: &ServerId) -> bool {
        self.suspects.lock().contains(server_id)
    }

    fn end_suspicion(&self, server_id: &ServerId) {
        if self.suspects.lock().remove(server_id) {
            self.handovers.send_replace(());
        }
    }

    fn pause_until_confirmed(&self) {
        self.services.lease.revoke();
        self.heartbeat_now.notify_one();
    }
}

#[cfg(any(feature = "gateway", all(feature = "quic", feature = "internals")))]
mod for_witnesses {
    use tokio::sync::watch;

    use crate::{
        model::{ServerEpoch, ServerId},
        room::DistributedRoomManager,
    };

    /// Ends the suspicion when it is dropped.
    struct Suspicion<'a>(&'a DistributedRoomManager, ServerId);

    impl DistributedRoomManager {
        /// This server's registration and its changes; `None` while it has none.
        pub(crate) fn registrations(&self) -> watch::Receiver<Option<ServerEpoch>> {
            self.inner.server.subscribe()
        }

        /// Pauses the rooms until a heartbeat that is sent from now on is acknowledged.
        pub(crate) fn pause_until_confirmed(&self) {
            self.inner.pause_until_confirmed();
        }

        /// Keeps players and new rooms from a server until the result is dropped, or the server is offline.
        pub(crate) fn suspect(&self, server_id: &ServerId) -> impl Drop + use<'_> {
            self.inner.suspects.lock().insert(server_id.clone());
            Suspicion(self, server_id.clone())
        }
    }

    impl Drop for Suspicion<'_> {
        fn drop(&mut self) {
            self.0.inner.end_suspicion(&self.1);
        }
    }
}
