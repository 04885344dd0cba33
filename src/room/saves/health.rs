//! Tells operators of a room whose saves fail, or whose snapshots approach the size limit.

use std::time::{Duration, Instant};

use crate::{
    adapter::AdapterError,
    health::{Health, HealthProblem, ProblemGuard, ProblemKind},
    model::RoomId,
    registry::Rejection,
    util::log_limit::LineLimit,
};

/// Minimum time between two warnings about the size of one running room.
const WARNING_PAUSE: Duration = Duration::from_hours(1);

/// Why a save failed. Unlike the error's text, this contains nothing of the room's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SaveFailure {
    #[error("its snapshot has {bytes} bytes, and --room-snapshot-bytes-max allows {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("its state cannot be written as JSON and read again (the log names the field)")]
    State,
    #[error("the store is full")]
    StoreFull,
    #[error("the backend is full, or does not answer")]
    Backend,
}

impl SaveFailure {
    /// Returns `None` if the error means that a newer snapshot or owner exists.
    pub(crate) fn of(error: &AdapterError) -> Option<Self> {
        match *error {
            AdapterError::Rejected(Rejection::SnapshotOutdated { .. }) => None,
            _ if super::is_loss(error) => None,
            AdapterError::TooLarge { bytes, limit, .. } => Some(Self::TooLarge { bytes, limit }),
            AdapterError::Rejected(Rejection::Invalid(_)) => Some(Self::State),
            AdapterError::Rejected(Rejection::StoreFull) => Some(Self::StoreFull),
            _ => Some(Self::Backend),
        }
    }
}

/// The outcome of a room's latest save.
#[derive(Debug, Default)]
pub(crate) struct SaveHealth {
    /// The server's list of problems; `None` unless the room runs on a server.
    server: Option<Health>,
    /// The backend's size limit of a snapshot, if it is known.
    bytes_max: Option<usize>,
    /// The version of the newest snapshot with a known outcome. Writes may finish out of order.
    version: u64,
    failure: Option<SaveFailure>,
    problem: Option<ProblemGuard>,
    size_warnings: Option<Box<LineLimit>>,
}

impl SaveHealth {
    pub(crate) fn new(server: Health, bytes_max: Option<usize>) -> Self {
        Self { server: Some(server), bytes_max, ..Self::default() }
    }

    pub(crate) fn bytes_max(&self) -> Option<usize> {
        self.bytes_max
    }

    /// Why the latest save failed; `None` if it succeeded.
    pub(crate) fn failure(&self) -> Option<SaveFailure> {
        self.failure
    }

    pub(crate) fn failed(&mut self, room_id: &RoomId, version: u64, failure: SaveFailure) {
        if version < self.version {
            return;
        }
        self.version = version;
        if let SaveFailure::TooLarge { limit, .. } = failure {
            // A custom adapter names its limit only in this error.
            self.bytes_max.get_or_insert(limit);
        }
        if self.failure.replace(failure) != Some(failure) {
            let message = format!("room {room_id} cannot be saved, so do not stop its server: {failure}");
            let problem = HealthProblem { kind: ProblemKind::UnsavedRoom, room_id: Some(room_id.clone()), message };
            self.problem = self.server.as_ref().map(|server| server.report(problem));
        }
    }

    pub(crate) fn saved(&mut self, version: u64) {
        if version >= self.version {
            self.version = version;
            self.failure = None;
            self.problem = None;
        }
    }

    /// Warns if a stored snapshot takes more than three quarters of the limit.
    pub(in crate::room) fn check_size(&mut self, room_id: &RoomId, bytes: usize) {
        let Some(limit) = self.bytes_max.filter(|limit| bytes > limit / 4 * 3) else { return };
        metrics::counter!("roomraft_large_snapshots_total").increment(1);
        let warnings = self.size_warnings.get_or_insert_with(|| Box::new(LineLimit::every(WARNING_PAUSE)));
        if warnings.admit(Instant::now()).is_some() {
            tracing::warn!(
                room = %room_id, bytes, limit,
                "a room's snapshot is close to the limit: raise --room-snapshot-bytes-max"
            );
        }
    }

    /// Withdraws the problem of a room that has ended on this server.
    pub(crate) fn end(&mut self) {
        self.server = None;
        self.problem = None;
    }
}
