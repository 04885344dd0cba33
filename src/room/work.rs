//! The background work that hooks start with `wait_for`.

use std::{any::Any, fmt, panic::Location, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::timeout;
use tokio_util::{
    sync::CancellationToken,
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};

use super::faults::blame::Cause;
use crate::{model::RoomId, util::log_limit::log_limited};

/// How long work goes on after its room has ended on this server, including further work that its closures start.
pub(crate) const WORK_AFTER_END: Duration = Duration::from_secs(30);
/// How long a stopping server waits until cancelled work is logged. Work that blocks its thread never is.
const CANCEL_MAX: Duration = Duration::from_millis(200);

/// Background work started by a hook. The output is passed to `on_work_done`.
pub(crate) struct HookWork {
    pub(crate) future: BoxFuture<'static, Box<dyn Any + Send>>,
    pub(crate) progress: Box<Progress>,
    /// Whether it is dropped if the save of its hook fails.
    pub(crate) needs_save: bool,
}

/// Logs and counts a piece of work if it is dropped before it is [finished](Self::finish).
#[derive(Debug)]
pub(crate) struct Progress {
    room_id: RoomId,
    /// The game's call of `wait_for`.
    pub(crate) origin: &'static Location<'static>,
    /// The input whose hook has started the work.
    pub(crate) cause: Option<Cause>,
    /// How far the work has come, for the log; `None` once it is finished.
    stage: Option<&'static str>,
    tracked: Option<TaskTrackerToken>,
}

/// The started work of all rooms of a server, including rooms that have ended.
#[derive(Debug, Default)]
pub(crate) struct ServerWork {
    tracker: TaskTracker,
    pub(crate) cancel: CancellationToken,
}

impl Progress {
    #[track_caller]
    pub(crate) fn new(room_id: RoomId, cause: Option<Cause>) -> Self {
        Self { room_id, origin: Location::caller(), cause, stage: Some("not started"), tracked: None }
    }

    pub(crate) fn start(&mut self, server: &ServerWork) {
        self.stage = Some("running");
        self.tracked = Some(server.tracker.token());
    }

    pub(super) fn await_closure(&mut self) {
        self.stage = Some("closure not called");
    }

    pub(crate) fn finish(&mut self) {
        self.stage = None;
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(stage) = self.stage {
            metrics::counter!("roomraft_work_abandoned_total").increment(1);
            log_limited!(warn, room = %self.room_id, origin = %self.origin, stage, "work of `wait_for` is given up");
        }
    }
}

impl ServerWork {
    /// Makes a stop wait for work of the server itself, like for that of a hook.
    pub(super) fn track(&self, work: BoxFuture<'static, ()>) -> impl Future<Output = Option<()>> + use<> {
        self.tracker.track_future(self.cancel.clone().run_until_cancelled_owned(work))
    }

    /// Waits for all work, and cancels what is left after `patience`.
    pub(crate) async fn finish(&self, patience: Duration) {
        self.tracker.close();
        let _ = timeout(patience, self.tracker.wait()).await;
        self.cancel.cancel();
        let _ = timeout(CANCEL_MAX, self.tracker.wait()).await;
    }
}

impl fmt::Debug for HookWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HookWork").field("progress", &self.progress).finish_non_exhaustive()
    }
}
