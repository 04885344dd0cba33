//! The health problems that only this server can see.

use std::{collections::BTreeMap, fmt, pin::Pin, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::model::RoomId;

/// Why a server or one of its rooms does not work as it should.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// The registry cannot be read, or refuses writes.
    UnusableRegistry,
    /// No server has a place for a new room.
    NoCapacity,
    /// No server runs the type of a saved room.
    UnservedType,
    /// A room's last restore failed.
    FailedRoom,
    /// A room has waited too long for an owner.
    WaitingRoom,
    /// A sleeping room was not woken for its timer.
    OverdueTimer,
    /// The store has reached 80% of its quota.
    FillingStore,
    /// The store has reached 90% of its quota, and refuses growth.
    FullStore,
    /// A room takes too long to be created or restored.
    SlowStart,
    /// A hook has not returned, and blocks a thread.
    BlockedHook,
    /// After panics, a room refuses inputs of a whole group of senders.
    RefusedSenders,
    /// A room cannot be saved.
    UnsavedRoom,
    /// A game's service keeps failing, has a full backlog, or has requests that failed for good.
    FailingService,
    /// This server's wall clock disagrees with the cluster.
    WrongClock,
    /// This server has no keys to verify logins.
    NoLoginKeys,
    /// This node's disk is too small for the store, or will be soon.
    SmallDisk,
    /// This node's Raft storage has a fault that does not stop the node.
    FaultyStorage,
    /// Redis has recently lost acknowledged writes.
    LostData,
    /// Redis may evict keys, keeps sleeping rooms only in memory, or cannot fail over.
    UnsafeRedis,
    /// A server is not registered, and waits for its cluster, for Redis or for its name.
    WaitingServer,
    /// A configured peer belongs to another cluster, or has another secret.
    RefusedPeer,
    /// Stated timeouts are too short for the network.
    ShortTimeouts,
    /// A server's standby is out of reach, or keeps refusing its copies.
    NoStandby,
    /// Fast failover is enabled, but does not work.
    NoWitnesses,
    /// A certificate for other servers or for Redis expires soon, or is not valid.
    ExpiringCertificate,
    /// The `admit` of a room type keeps failing.
    FailingAdmission,
    /// A problem that a server with a newer version of this crate has reported.
    #[serde(other)]
    Other,
}

impl ProblemKind {
    #[cfg(feature = "gateway")]
    pub(crate) const ALL: &[Self] = &[
        Self::UnusableRegistry,
        Self::NoCapacity,
        Self::UnservedType,
        Self::FailedRoom,
        Self::WaitingRoom,
        Self::OverdueTimer,
        Self::FillingStore,
        Self::FullStore,
        Self::SlowStart,
        Self::BlockedHook,
        Self::RefusedSenders,
        Self::UnsavedRoom,
        Self::FailingService,
        Self::WrongClock,
        Self::NoLoginKeys,
        Self::SmallDisk,
        Self::FaultyStorage,
        Self::LostData,
        Self::UnsafeRedis,
        Self::WaitingServer,
        Self::RefusedPeer,
        Self::ShortTimeouts,
        Self::NoStandby,
        Self::NoWitnesses,
        Self::ExpiringCertificate,
        Self::FailingAdmission,
        Self::Other,
    ];
}

impl fmt::Display for ProblemKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(unreachable_pub, reason = "a sealed method of a public trait returns this type")]
pub struct HealthProblem {
    pub(crate) kind: ProblemKind,
    pub(crate) room_id: Option<RoomId>,
    /// The cause and its remedy, for operators. Contains no data of players.
    pub(crate) message: String,
}

impl HealthProblem {
    pub(crate) fn of_server(kind: ProblemKind, message: impl Into<String>) -> Self {
        Self { kind, room_id: None, message: message.into() }
    }
}

/// The current problems of one server. Clones share the same set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health(Arc<Mutex<BTreeMap<u64, HealthProblem>>>);

impl Health {
    /// Lists a problem until the returned guard is dropped.
    pub(crate) fn report(&self, problem: HealthProblem) -> ProblemGuard {
        let mut problems = self.0.lock();
        let key = problems.last_key_value().map_or(0, |(key, _)| key + 1);
        problems.insert(key, problem);
        ProblemGuard { health: self.clone(), key }
    }

    /// Keeps the current message of a problem listed in `guard`, or nothing.
    pub(crate) fn update(&self, guard: &mut Option<ProblemGuard>, kind: ProblemKind, message: Option<String>) {
        *guard = message.map(|message| self.report(HealthProblem::of_server(kind, message)));
    }

    /// Runs `work`, and lists a problem for as long as it takes more than `limit`.
    pub(crate) async fn report_if_slow<T>(
        &self,
        limit: Duration,
        problem: impl FnOnce() -> HealthProblem,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        if let Ok(output) = timeout(limit, &mut work).await {
            return output;
        }
        let _listed = self.report(problem());
        work.await
    }

    /// Returns the current problems, oldest first.
    pub(crate) fn problems(&self) -> Vec<HealthProblem> {
        self.0.lock().values().cloned().collect()
    }
}

/// Removes a reported problem when dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct ProblemGuard {
    health: Health,
    key: u64,
}

impl Drop for ProblemGuard {
    fn drop(&mut self) {
        self.health.0.lock().remove(&self.key);
    }
}
