//! What fast failover needs of the manager: it sends nobody to a server whose process seems to have ended, and pauses the
//! rooms of this server when it may have been reported dead itself.

use std::time::Duration;

use tokio::time::timeout;

use super::Inner;
use crate::{
    adapter::{Consistency, witnessed_end},
    model::{DistributedEvent, EventKind, RoomId, RoomRegistration, RoomState, ServerId},
};

/// How long a player waits for a room of a suspected server: longer than a suspicion lasts.
const VERDICT_MAX: Duration = Duration::from_secs(3);

impl Inner {
    /// From now on the registry says what has become of that server.
    pub(super) fn on_server_event(&self, event: &DistributedEvent) {
        let (EventKind::ServerOffline | EventKind::ServerOnline, Some(server_id)) = (&event.kind, &event.server_id)
        else {
            return;
        };
        self.end_suspicion(server_id);
        if witnessed_end(event) == Some(&self.options.server_id) {
            // The event may be about an earlier registration: the heartbeat tells.
            self.pause_until_confirmed();
        }
    }

    pub(super) fn is_suspect(&self, server_id: &ServerId) -> bool {
        self.suspects.lock().contains(server_id)
    }

    /// Waits until a room's server is no longer suspected, or another one has taken the room over.
    pub(super) async fn wait_for_verdict(&self, room_id: &RoomId) {
        let is_pending = |room: RoomRegistration| {
            room.state == RoomState::Orphaned || room.server_id.is_some_and(|owner| self.is_suspect(&owner))
        };
        let mut handovers = self.handovers.subscribe();
        let settled = async {
            while self.adapter.room(room_id, Consistency::Local).await.ok().flatten().is_some_and(is_pending) {
                // The sender is a field of `self`.
                let _ = handovers.changed().await;
            }
        };
        // After a timeout the next attempt finds out what holds.
        let _ = timeout(VERDICT_MAX, settled).await;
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

#[cfg(feature = "gateway")]
#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::Arc};

    use serde_json::Value;

    use super::*;
    use crate::{
        adapter::MemoryAdapter,
        model::{PlayerId, RoomType, RoutingRequest},
        room::{Connection, DistributedRoomManager, JoinOutcome, ManagerOptions, RelayRoom, RoomConfig},
        routing::Plan,
    };

    async fn two_servers() -> [DistributedRoomManager; 2] {
        let adapter = Arc::new(MemoryAdapter::default());
        let managers =
            [(); 2].map(|()| DistributedRoomManager::new(Arc::clone(&adapter) as _, ManagerOptions::default()));
        for manager in &managers {
            manager.define("arena", RoomConfig::default(), RelayRoom::default).unwrap();
            manager.start().await.unwrap();
        }
        managers
    }

    #[tokio::test(start_paused = true)]
    async fn a_player_is_not_redirected_to_a_server_while_it_is_suspected() {
        let [witness, owner] = two_servers().await;
        let room = owner.create(&RoomType::new("arena").unwrap(), Value::Null).await.unwrap();
        let suspicion = witness.suspect(&owner.options().server_id);
        let (connection, _queue) = Connection::new(8);
        let mut join = pin!(witness.join_by_id(room.id(), PlayerId::new("ann").unwrap(), connection));
        assert!(timeout(Duration::from_secs(1), &mut join).await.is_err());
        drop(suspicion);
        let outcome = timeout(Duration::from_millis(1), join).await.unwrap().unwrap();
        assert!(matches!(outcome, JoinOutcome::Redirect(redirect) if redirect.reservation.is_some()));
        let record = witness.adapter().room(room.id(), Consistency::Local).await.unwrap().unwrap();
        assert_eq!(record.seat_count, 1, "it keeps the seat of its first attempt");
    }

    #[tokio::test]
    async fn no_room_is_placed_on_a_suspected_server() {
        let [witness, other] = two_servers().await;
        let servers = witness.servers().await.unwrap();
        let _suspicion = witness.suspect(&other.options().server_id);
        let plan = witness.inner.plan(RoutingRequest::new(PlayerId::new("ann").unwrap()), &servers);
        assert_eq!(plan, Plan::Anywhere(vec![witness.options().server_id.clone()]));
    }
}
