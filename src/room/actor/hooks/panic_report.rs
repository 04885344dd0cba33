//! Logs a panic, and keeps what a test needs to repeat it or a script's exception.

use serde_json::json;
use tracing::field::display;

use super::guard::{HookOf, guard_call};
use crate::{
    room::{PanickedCall, RoomError, actor::RoomActor, faults::panic_reports::Failure},
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Call before another hook changes the state or the recorded cause.
    pub(in crate::room::actor) fn report_panic(&mut self, error: &RoomError) {
        let call = self.context.blame.take_panicked_call(error);
        let room = self.handle.id();
        let room_type = self.handle.room_type();
        let hook = call.hook.as_deref();
        let message_type = call.message_type.as_deref();
        let player = call.player.as_ref().map(|player| display(&player.id));
        log_limited!(error, %room, %room_type, hook, player, message_type, %error, "a hook has panicked");
        metrics::counter!("roomraft_room_panics_total").increment(1);
        self.keep_report(&call, Failure::Panic);
    }

    pub(super) fn keep_report(&self, call: &PanickedCall, failure: Failure) {
        // A room that has not started has no state of its own yet.
        if self.core().has_started() {
            let state = guard_call(HookOf(self.handle.room_type(), "save"), || self.room.save_text(&self.context));
            let state = state.flatten().ok().flatten().and_then(|text| serde_json::from_str(&text).ok());
            let mut report = json!(self.snapshot_of(state.unwrap_or_default()));
            report["panic"] = json!(call);
            self.env.panic_reports.insert(self.handle.id(), report.to_string(), failure);
        }
    }
}
