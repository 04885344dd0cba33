//! Lets joins wait for a room's change of owner, and routes them away from servers suspected to be dead.

use std::{collections::BTreeSet, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    model::{RoomId, RoomRegistration, RoomState, ServerId},
};

/// Maximum wait for a room whose owner is suspected to be dead. Fast failover normally finds out sooner whether the
/// owner is alive.
const VERDICT_MAX: Duration = Duration::from_secs(3);
/// Poll interval for a room's registry record. A registry event triggers an immediate read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(crate) struct Handovers {
    changes: watch::Sender<()>,
    /// Servers that are suspected to be dead but are still listed in the registry.
    suspects: Mutex<BTreeSet<ServerId>>,
}

impl Handovers {
    /// Wakes the waiters after a room has moved or ended, or a server has gone offline.
    pub(super) fn notify(&self) {
        self.changes.send_replace(());
    }

    /// Calls `look` now and after each change, until its result is final or the deadline has passed.
    pub(super) async fn wait<T, F: Future<Output = T>>(
        &self,
        deadline: Option<Instant>,
        look: impl Fn() -> F,
        is_final: impl Fn(&T) -> bool,
    ) -> T {
        let mut changes = self.changes.subscribe();
        loop {
            changes.mark_unchanged();
            let found = look().await;
            let now = Instant::now();
            if is_final(&found) || deadline.is_some_and(|deadline| deadline <= now) {
                return found;
            }
            let poll = now + POLL_INTERVAL;
            let _ = timeout_at(deadline.map_or(poll, |deadline| deadline.min(poll)), changes.changed()).await;
        }
    }

    /// Waits until the room's local record satisfies `is_wanted`.
    pub(super) async fn wait_for_record(
        &self,
        adapter: &dyn DistributedAdapter,
        room_id: &RoomId,
        is_wanted: &(dyn Fn(&AdapterResult<Option<RoomRegistration>>) -> bool + Sync),
    ) {
        let _ = self.wait(None, || adapter.room(room_id, Consistency::Local), is_wanted).await;
    }

    /// Waits until a room's owner is no longer suspected to be dead, or another server has taken the room over.
    pub(super) async fn wait_for_verdict(&self, adapter: &dyn DistributedAdapter, room_id: &RoomId) {
        let is_settled = |record: &AdapterResult<Option<RoomRegistration>>| {
            let Ok(Some(room)) = record else { return true };
            room.state != RoomState::Orphaned && !room.server_id.as_ref().is_some_and(|owner| self.is_suspect(owner))
        };
        // Ignore a timeout: the next join attempt reads the record again.
        let _ = timeout(VERDICT_MAX, self.wait_for_record(adapter, room_id, &is_settled)).await;
    }

    pub(super) fn is_suspect(&self, server_id: &ServerId) -> bool {
        self.suspects.lock().contains(server_id)
    }

    pub(super) fn has_suspects(&self) -> bool {
        !self.suspects.lock().is_empty()
    }

    pub(super) fn end_suspicion(&self, server_id: &ServerId) {
        if self.suspects.lock().remove(server_id) {
            self.notify();
        }
    }
}

impl super::DistributedRoomManager {
    /// Routes players and new rooms away from a server until the guard is dropped or the server goes offline.
    pub(crate) fn suspect(&self, server_id: &ServerId) -> impl Drop + use<'_> {
        struct Suspicion<'a>(&'a Handovers, ServerId);
        impl Drop for Suspicion<'_> {
            fn drop(&mut self) {
                self.0.end_suspicion(&self.1);
            }
        }
        self.parts.handovers.suspects.lock().insert(server_id.clone());
        Suspicion(&self.parts.handovers, server_id.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::Arc};

    use serde_json::Value;

    use super::*;
    use crate::{
        adapter::MemoryAdapter,
        manager::{DistributedRoomManager, ManagerOptions},
        model::{PlayerId, RoomType, RoutingRequest},
        room::{Connection, JoinOutcome, RelayRoom, RoomConfig},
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
    async fn redirect_is_delayed_while_the_owner_is_suspected_to_be_dead() {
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
    async fn no_room_is_placed_on_a_server_suspected_to_be_dead() {
        let [witness, other] = two_servers().await;
        let servers = witness.servers().await.unwrap();
        let _suspicion = witness.suspect(&other.options().server_id);
        let plan = witness.parts.placement.plan(RoutingRequest::new(PlayerId::new("ann").unwrap()), &servers);
        assert_eq!(plan, Plan::Anywhere(vec![witness.options().server_id.clone()]));
    }
}
