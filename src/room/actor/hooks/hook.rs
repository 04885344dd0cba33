//! Runs a room's hooks, and hands their errors to `on_error`. The room's task calls hooks only through this module.

use std::{any::Any, fmt::Display, time::Duration};

use futures_util::FutureExt;
use serde_json::Value;

use super::{
    guard::{HookOf, guard},
    permits::RESTORE,
};
use crate::{
    model::PlayerId,
    room::{
        Player, Problem, RoomCore, RoomError,
        actor::{Game, RoomActor},
        faults::panic_reports::Failure,
    },
    util::log_limit::log_limited,
};

/// Hook timeout. A running hook blocks joins, leaves and the room's shutdown.
pub(crate) const HOOK_LIMIT: Duration = Duration::from_mins(1);
/// Timeout for `on_create` and `restore`.
pub(crate) const BEGIN_LIMIT: Duration = Duration::from_secs(30);
/// Timeout for hooks while the room is ending.
const END_LIMIT: Duration = Duration::from_secs(5);

/// A hook with its arguments.
pub(crate) enum Hook<'a> {
    Create(Value),
    Restore(&'a str),
    Join(&'a Player),
    Watch(&'a Player),
    Disconnected(&'a Player),
    Reconnected(&'a Player),
    Leave(&'a Player, &'a str),
    Message(&'a Player, &'a str, Value),
    RemoteMessage(&'a str, Value, Option<&'a PlayerId>),
    Tick(f32),
    Timer(&'a str, Value),
    WorkDone(Box<dyn Any + Send>),
    Error(&'a RoomError),
    Dispose,
}

impl Hook<'_> {
    /// Returns the hook's name in the log, in metrics and for the watchdog.
    fn name(&self) -> &'static str {
        match self {
            Self::Create(_) => "on_create",
            Self::Restore(_) => RESTORE,
            Self::Join(_) => "on_join",
            Self::Watch(_) => "check_spectator",
            Self::Disconnected(_) => "on_player_disconnected",
            Self::Reconnected(_) => "on_player_reconnected",
            Self::Leave(..) => "on_leave",
            Self::Message(..) => "on_message",
            Self::RemoteMessage(..) => "on_remote_message",
            Self::Tick(_) => "on_tick",
            Self::Timer(..) => "on_timer",
            Self::WorkDone(_) => "on_work_done",
            Self::Error(_) => "on_error",
            Self::Dispose => "on_dispose",
        }
    }
}

impl RoomActor {
    /// Waits for a permit and a valid lease, then runs a hook with the gate closed. Returns `None` if this server loses
    /// the room while waiting; the room then ends after the current [`Item`](crate::room::actor::Item). Also returns `None` if the
    /// room has no state for the hook.
    pub(crate) async fn run_hook(&mut self, hook: Hook<'_>) -> Option<Result<(), RoomError>> {
        if !self.game.has_state_for(&hook, self.transfer.is_restoring) {
            return None;
        }
        let _permit = self.wait_for_permit(hook.name()).await?;
        if !self.is_still_owner().await {
            return None;
        }
        self.gate.close();
        Some(self.game.run(hook).await)
    }

    /// Runs a hook, and hands its error to `on_error`.
    pub(crate) async fn call_hook(&mut self, hook: Hook<'_>) {
        if let Some(outcome) = self.run_hook(hook).await {
            self.check(outcome).await;
        }
    }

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

impl Game {
    async fn run(&mut self, hook: Hook<'_>) -> Result<(), RoomError> {
        let name = hook.name();
        self.context.hooks_begun += 1;
        if let Some(refused) = self.screen(&hook) {
            return refused;
        }
        let limit = match hook {
            Hook::Create(_) | Hook::Restore(_) => BEGIN_LIMIT,
            _ if self.core.ended.get().is_some() => END_LIMIT,
            _ => HOOK_LIMIT,
        };
        self.context.acting_player =
            if let Hook::Message(player, ..) = hook { Some(player.id().clone()) } else { None };
        self.context.writes.begin_hook(matches!(hook, Hook::Error(_)));
        let room = &mut self.room;
        let ctx = &mut self.context;
        let running = match hook {
            Hook::Create(options) => room.hooks_mut().on_create(ctx, options),
            Hook::Restore(state) => room.restore_text(ctx, state),
            Hook::Join(player) => room.hooks_mut().on_join(ctx, player),
            Hook::Watch(spectator) => async move { room.hooks_mut().check_spectator(ctx, spectator) }.boxed(),
            Hook::Disconnected(player) => room.hooks_mut().on_player_disconnected(ctx, player),
            Hook::Reconnected(player) => room.hooks_mut().on_player_reconnected(ctx, player),
            Hook::Leave(player, reason) => room.hooks_mut().on_leave(ctx, player, reason),
            Hook::Message(player, kind, data) => room.hooks_mut().on_message(ctx, player, kind, data),
            Hook::RemoteMessage(kind, data, from) => room.hooks_mut().on_remote_message(ctx, kind, data, from),
            Hook::Tick(dt) => room.hooks_mut().on_tick(ctx, dt),
            Hook::Timer(name, data) => async move { room.fire_timer(ctx, name, data) }.boxed(),
            Hook::WorkDone(outcome) => async move { room.on_work_done(ctx, outcome) }.boxed(),
            Hook::Error(error) => async move { room.hooks_mut().on_error(ctx, error).await }.map(Ok).boxed(),
            Hook::Dispose => room.hooks_mut().on_dispose(ctx),
        };
        let outcome = guard(HookOf(&self.core.room_type, name), limit, running).await;
        // What `on_error` throws must not replace the report of that error.
        if let Some(call) = self.context.blame.hook_ended(name, &outcome).filter(|_| name != "on_error") {
            self.keep_report(&call, Failure::Exception);
        }
        outcome
    }

    fn has_state_for(&self, hook: &Hook<'_>, is_restoring: bool) -> bool {
        match hook {
            Hook::Create(_) | Hook::Restore(_) => true,
            // In a new room it gets the error of `on_create`, with the state that this has left.
            Hook::Error(_) => self.has_state || !is_restoring,
            _ => self.has_state,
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
