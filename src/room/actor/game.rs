//! A room's value with its context: all that the game's code can touch.
//!
//! `hooks` adds the methods that run hooks, and `storage::snapshots` those that take snapshots.

use std::sync::Arc;

use serde_json::json;
use tracing::field::display;

use crate::{
    model::PlayerId,
    room::{
        AdmissionCheck, AdmissionError, Environment, HostedRoom, JoinedRoom, LastView, PanickedCall, Player,
        RoomContext, RoomCore, RoomError, StateCheck, Way,
        actor::{HookOf, PlayerJoin, guard_call},
        faults::panic_reports::Failure,
    },
    util::log_limit::log_limited,
};

/// Calls the game's code, and turns its panics into errors. It knows nothing of the lease, the gate or the timers.
pub(crate) struct Game {
    pub(crate) room: Box<dyn HostedRoom>,
    /// What hooks may use, including the state of saves, requests and the game's timers.
    pub(crate) context: RoomContext,
    /// Whether `on_create` or `restore` has succeeded. Until then, `room` is only what its factory has returned.
    pub(crate) has_state: bool,
    pub(crate) core: Arc<RoomCore>,
    pub(crate) env: Arc<Environment>,
}

impl Game {
    pub(crate) fn new(room: Box<dyn HostedRoom>, context: RoomContext, env: Arc<Environment>) -> Self {
        Self { core: Arc::clone(&context.core), room, context, has_state: false, env }
    }

    /// Calls synchronous code of the game, under the name of this hook.
    pub(crate) fn guarded<T>(&self, hook: &'static str, call: impl FnOnce() -> T) -> Result<T, RoomError> {
        guard_call(HookOf(&self.core.room_type, hook), call)
    }

    pub(crate) fn show_state(&mut self, anew: bool) -> Result<Result<(), RoomError>, RoomError> {
        guard_call(HookOf(&self.core.room_type, "view"), || self.room.show_state(&mut self.context, anew))
    }

    pub(crate) fn check_state(&mut self) -> Result<StateCheck, RoomError> {
        guard_call(HookOf(&self.core.room_type, "view"), || self.room.check_state(&self.context))
    }

    /// The response to a join.
    pub(crate) fn joined(&self, player_id: PlayerId, session_token: String, is_script: bool) -> JoinedRoom {
        let room_id = self.core.room_id.clone();
        JoinedRoom { room_id, player_id, session_token, shows_state: self.room.is_game(), is_script }
    }

    /// A view that fails is left out.
    pub(crate) fn last_view(&self, player: Option<&Player>) -> LastView {
        let view = || self.room.last_view(&self.context, player);
        let view = self.has_state.then(|| self.guarded("view", view));
        view.and_then(Result::ok).unwrap_or_default()
    }

    pub(crate) fn create_check(&self, join: &PlayerJoin, way: Way) -> Result<Option<AdmissionCheck>, AdmissionError> {
        if way == Way::Watch && self.core.config.spectators == 0 {
            // `add_spectator` refuses everybody.
            return Ok(None);
        }
        let PlayerJoin { player_id, data, entry } = join;
        let applicant =
            self.context.applicant(player_id.clone(), entry.seat_id, data.clone(), entry.connection.login(), way);
        Ok(self.guarded("admit", || self.room.hooks().check_admission(applicant))?)
    }

    /// Logs a panic, and keeps what a test needs to repeat it. Call before another hook changes the state or the cause.
    pub(crate) fn report_panic(&mut self, error: &RoomError) {
        let call = self.context.blame.take_panicked_call(error);
        let room = &self.core.room_id;
        let room_type = &self.core.room_type;
        let hook = call.hook.as_deref();
        let message_type = call.message_type.as_deref();
        let player = call.player.as_ref().map(|player| display(&player.id));
        log_limited!(error, %room, %room_type, hook, player, message_type, %error, "a hook has panicked");
        metrics::counter!("roomraft_room_panics_total").increment(1);
        self.keep_report(&call, Failure::Panic);
    }

    pub(crate) fn keep_report(&self, call: &PanickedCall, failure: Failure) {
        // A room that has not started has no state of its own yet.
        if self.core.has_started() {
            let state = self.guarded("save", || self.room.save_text(&self.context));
            let state = state.flatten().ok().flatten().and_then(|text| serde_json::from_str(&text).ok());
            let mut report = json!(self.snapshot_of(state.unwrap_or_default()));
            report["panic"] = json!(call);
            self.env.panic_reports.insert(&self.core.room_id, report.to_string(), failure);
        }
    }
}
