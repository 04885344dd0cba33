//! Tells a restore whether its room has another server to go to, so that a script that loops need not keep it long.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::sleep};

use crate::{
    adapter::{DistributedAdapter, Freshness},
    model::{RoomFailure, RoomId, RoomType, ServerRegistration, ServerStatus},
    registry::{RESTORE_PAUSES_MS, may_try},
};

/// Shorter than the second after which a restore asks for more time.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Longer than any pause between two tries of a failed restore.
const REMEMBERED_FOR: Duration = Duration::from_millis(2 * *RESTORE_PAUSES_MS.end());

tokio::task_local! {
    /// A definition's `upgrade` has no context that could carry it.
    static CURRENT: Arc<Fallback>;
}

/// Where a room can go if its restore fails on this server.
#[derive(Debug, Default)]
pub(crate) struct Fallback {
    /// Until when the former owner, which has run the room until now, can take it back.
    pub(crate) give_back_by: Option<Instant>,
    has_other_release: AtomicBool,
    is_needed: Notify,
}

/// Finds the servers that may succeed with a room where this server's release fails.
#[derive(Debug)]
pub(crate) struct OtherReleases {
    pub(crate) own: u64,
    pub(crate) room_type: RoomType,
    /// Includes this server's attempt.
    pub(crate) failure: Option<Box<RoomFailure>>,
}

/// The rooms that have failed here while another release could try them. One that returns has failed there too, and
/// would never run if it were passed on again.
#[derive(Debug, Default)]
pub(crate) struct LeftToOthers(Mutex<BTreeMap<RoomId, Instant>>);

impl Fallback {
    pub(crate) fn new(give_back_by: Option<Instant>) -> Arc<Self> {
        Arc::new(Self { give_back_by, ..Self::default() })
    }

    pub(crate) fn scope<F: Future>(self: Arc<Self>, restore: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, restore)
    }

    pub(crate) fn has_other_release(&self) -> bool {
        self.has_other_release.load(Ordering::Relaxed)
    }

    /// Never returns, because a server may start during the restore. Spawn it: the restore blocks the room's task.
    pub(crate) async fn watch(self: Arc<Self>, adapter: Arc<dyn DistributedAdapter>, others: OtherReleases) {
        self.is_needed.notified().await;
        loop {
            sleep(POLL_INTERVAL).await;
            let servers = adapter.server_list(Freshness::Cached).await.unwrap_or_default();
            self.has_other_release.store(servers.iter().any(|server| others.include(server)), Ordering::Relaxed);
        }
    }
}

#[allow(dead_code, reason = "only for scripts, which some builds lack")]
impl Fallback {
    /// Call it when the restore begins to compute: rooms that only wait for their turn do not poll the servers.
    pub(crate) fn of_this_restore() -> Arc<Self> {
        let fallback = CURRENT.try_get().unwrap_or_default();
        fallback.is_needed.notify_one();
        fallback
    }

    pub(crate) fn exists(&self) -> bool {
        self.give_back_by.is_some() || self.has_other_release()
    }
}

impl OtherReleases {
    fn include(&self, server: &ServerRegistration) -> bool {
        let release = server.metadata.release();
        release != self.own
            && server.status == ServerStatus::Online
            && server.room_count < server.capacity
            && server.room_types.contains_key(&self.room_type)
            && self.failure.as_ref().is_none_or(|failure| may_try(failure, release, server.epoch))
    }
}

impl LeftToOthers {
    pub(crate) fn insert(&self, room_id: RoomId, now: Instant) {
        let mut rooms = self.0.lock();
        rooms.retain(|_, at| now < *at + REMEMBERED_FOR);
        rooms.insert(room_id, now);
    }

    pub(crate) fn contains(&self, room_id: &RoomId, now: Instant) -> bool {
        self.0.lock().get(room_id).is_some_and(|at| now < *at + REMEMBERED_FOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        model::{Epoch, Metadata, NewServer, RoomTypeSpec, ServerId, encoding::server_keys::RELEASE},
        registry::ATTEMPTS_MAX,
    };

    const OWN: u64 = 5;

    fn game() -> RoomType {
        RoomType::new("game").unwrap()
    }

    fn server(release: u64) -> ServerRegistration {
        ServerRegistration {
            capacity: 1,
            room_types: [(game(), RoomTypeSpec::default())].into(),
            metadata: Metadata::default().with(RELEASE, Some(release.into())),
            ..ServerRegistration::new(&NewServer::new(ServerId::new("other").unwrap(), "", 0), Epoch(7), 0)
        }
    }

    fn counts(server: &ServerRegistration, failure: Option<RoomFailure>) -> bool {
        OtherReleases { own: OWN, room_type: game(), failure: failure.map(Box::new) }.include(server)
    }

    #[test]
    fn only_a_server_of_another_release_that_can_take_the_room_is_a_fallback() {
        assert_eq!([4, OWN, 6].map(|release| counts(&server(release), None)), [true, false, true]);
        let full = ServerRegistration { room_count: 1, ..server(4) };
        let draining = ServerRegistration { status: ServerStatus::Draining, ..server(4) };
        let of_other_types = ServerRegistration { room_types: [].into(), ..server(4) };
        assert_eq!([full, draining, of_other_types].map(|server| counts(&server, None)), [false; 3]);
    }

    #[test]
    fn server_that_the_registry_would_not_let_try_is_no_fallback() {
        let failure = |attempts, tried| {
            Some(RoomFailure { attempts, release: OWN, tried: vec![Epoch(tried)], ..RoomFailure::default() })
        };
        assert!(counts(&server(4), failure(1, 3)));
        assert!(!counts(&server(4), failure(1, 7)));
        assert!(!counts(&server(4), failure(ATTEMPTS_MAX, 3)));
        assert!(counts(&server(6), failure(ATTEMPTS_MAX, 3)));
    }

    #[test]
    fn room_that_was_left_to_others_is_remembered_beyond_its_longest_pause_and_then_forgotten() {
        let [first, second] = ["game-1", "game-2"].map(|id| RoomId::new(id).unwrap());
        let rooms = LeftToOthers::default();
        let start = Instant::now();
        rooms.insert(first.clone(), start);
        let after_pause = start + Duration::from_millis(RESTORE_PAUSES_MS.end() * 3 / 2);
        assert!(rooms.contains(&first, after_pause) && !rooms.contains(&second, after_pause));
        assert!(!rooms.contains(&first, start + REMEMBERED_FOR));
        rooms.insert(second, start + REMEMBERED_FOR);
        assert_eq!(rooms.0.lock().len(), 1);
    }
}
