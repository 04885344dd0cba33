//! Tells the game and the operator of lost writes, which have no closure to get the error.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    health::{HealthProblem, ProblemKind},
    model::RoomId,
};

/// Longer than the alert for services waits.
const SHOWN: Duration = Duration::from_mins(10);

/// A server's latest loss. Rooms find it among their shared values.
#[derive(Debug, Default)]
pub(crate) struct LastLoss(Mutex<Option<(HealthProblem, Instant)>>);

impl LastLoss {
    pub(crate) fn set(&self, room_id: &RoomId, message: String) {
        let problem = HealthProblem { kind: ProblemKind::FailingService, room_id: Some(room_id.clone()), message };
        *self.0.lock() = Some((problem, Instant::now()));
    }

    pub(crate) fn problem(&self) -> Option<HealthProblem> {
        self.0.lock().as_ref().filter(|(_, time)| time.elapsed() < SHOWN).map(|(problem, _)| problem.clone())
    }
}

/// The one call of `on_error` that all writes of a hook share.
#[derive(Debug, Clone)]
pub(crate) struct LossReport(Arc<AtomicBool>);

impl LossReport {
    /// Returns `true` at most once.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// The writes of the running hook. Allocates nothing for a hook without writes.
#[derive(Debug, Default)]
pub(crate) struct HookWrites {
    is_on_error: bool,
    report: OnceLock<LossReport>,
}

impl HookWrites {
    /// The writes of `on_error` are not reported to it, because that might never end.
    pub(crate) fn begin_hook(&mut self, is_on_error: bool) {
        *self = Self { is_on_error, report: OnceLock::new() };
    }

    pub(crate) fn report(&self) -> LossReport {
        self.report.get_or_init(|| LossReport(Arc::new(AtomicBool::new(!self.is_on_error)))).clone()
    }
}
