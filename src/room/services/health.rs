//! The health problems that only this server can see.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use crate::model::RoomId;

/// Why a server or one of its rooms does not work as it should.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProblemKind {
    /// A hook has not returned, and blocks a thread.
    BlockedHook,
    /// A room cannot be saved.
    UnsavedRoom,
    /// This server's wall clock disagrees with the cluster.
    WrongClock,
    /// This server has no keys to verify logins.
    NoLoginKeys,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HealthProblem {
    pub(crate) kind: ProblemKind,
    pub(crate) room_id: Option<RoomId>,
    /// The cause and its remedy, for operators. Contains no data of players.
    pub(crate) message: String,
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
