//! Reports room errors through `on_error` or the log.

use std::fmt::Display;

use super::hook::Hook;
use crate::{
    room::{Problem, RoomError, actor::RoomActor, core::RoomCore},
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Passes a hook's error to `on_error`. A panic or timeout ends the room's task.
    pub(crate) async fn check(&mut self, outcome: Result<(), RoomError>) {
        if let Err(error) = outcome {
            Box::pin(self.handle_error(error)).await;
        }
    }

    async fn handle_error(&mut self, error: RoomError) {
        if error.is_fatal() {
            self.game.context.saves.end();
            // The report has the room's state.
            if let Some(_permit) = self.wait_for_permit("save").await {
                self.game.report_panic(&error);
            }
        }
        let handled = self.run_hook(Hook::Error(&error)).await.unwrap_or(Ok(()));
        let fatal = [Some(&error), handled.as_ref().err()].into_iter().flatten().find(|error| error.is_fatal());
        if let Some(fatal) = fatal {
            if !error.is_fatal() {
                self.game.report_panic(fatal);
            }
            self.game.context.saves.end();
            self.game.context.blame.panicked();
            self.ending.set_panicked(fatal.to_string());
        }
    }

    /// Like [`check`](Self::check), but for a recurring operation: reports only the first error in a series of
    /// failures.
    pub(crate) async fn check_once(&mut self, problem: Problem, outcome: Result<(), RoomError>) {
        match outcome {
            Ok(()) => self.core().effects.resolve(&problem),
            Err(error) if error.is_fatal() => self.check(Err(error)).await,
            Err(error) => self.core().effects.report(problem, || error),
        }
    }
}

/// Logs and counts a failure to save the room's state. Use when the state itself is the cause, so retries cannot help.
pub(crate) fn report_unsavable(core: &RoomCore, error: &impl Display) {
    let room = &core.room_id;
    let room_type = &core.saved_type;
    log_limited!(error, %room, %room_type, %error, "a room's state cannot be saved: a crash or a move loses its progress");
    metrics::counter!("roomraft_unsavable_states_total").increment(1);
}
