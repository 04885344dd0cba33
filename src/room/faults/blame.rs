//! Tracks whose input a running room handles, and refuses inputs that have made it panic.

use std::{hash::Hash, time::Duration};

use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::panic_history::{Input, Panic, PanicHistory, Refusal, Sender};
use crate::room::{HookInput, PanickedCall, Player, RoomError};

/// A client chooses the type of its message, so only this many bytes are recorded.
const KIND_BYTES_MAX: usize = 128;
/// A tick or timer that a spoiled state makes panic does so again within this time of the restart.
const RELAPSE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Blame {
    /// `None` unless the room has panicked recently. Only then are inputs hashed.
    pub(in crate::room) history: Option<Box<PanicHistory>>,
    /// The cause of the last hook. It is also charged for a panic in the `view` or `save` that follows.
    cause: Option<Cause>,
    /// The argument of the running hook, for the report of a panic.
    hook_input: Option<HookInput>,
    panicked_hook: Option<&'static str>,
    /// What a script has thrown in the running hook, if that is to be reported.
    exception: Option<String>,
    has_panicked: bool,
    /// Unlike `panicked_hook`, this outlasts the report. A view or a save is no hook.
    has_hook_panicked: bool,
    /// Whether this run of the room has admitted a message, request, step or join.
    has_had_input: bool,
}

/// The input for which a hook runs. The work and the requests of that hook carry a copy.
#[derive(Debug, Clone)]
pub(crate) struct Cause {
    origin: Origin,
    input: Option<Input>,
    /// The message's type; empty for other inputs.
    kind: String,
    /// Delays the response to the player's leave.
    leave_work: Option<TaskTrackerToken>,
}

#[derive(Debug, Clone)]
pub(in crate::room) enum Origin {
    Player(Player),
    Remote(Sender),
}

impl Blame {
    /// Makes a player's input the cause of the next hook, or refuses it.
    pub(crate) fn admit(&mut self, player: &Player, kind: &str, data: impl Hash) -> Result<(), RoomError> {
        self.screen(Origin::Player(player.clone()), kind, Refusal::Everything, &|| Input::new(kind, &data))
    }

    /// Like [`admit`](Self::admit), for the input of a room or program.
    pub(in crate::room) fn admit_remote(
        &mut self,
        sender: Sender,
        kind: &str,
        data: impl Hash,
    ) -> Result<(), RoomError> {
        self.screen(Origin::Remote(sender), kind, Refusal::Everything, &|| Input::new(kind, &data))
    }

    pub(in crate::room) fn screen(
        &mut self,
        origin: Origin,
        message_type: &str,
        widest: Refusal,
        input: &dyn Fn() -> Input,
    ) -> Result<(), RoomError> {
        let input = self.has_recent_panic().then(input);
        if let Some((history, input)) = self.history.as_ref().zip(input) {
            let sender = origin.sender(history);
            if history.refuses(&sender, input, widest) {
                metrics::counter!("roomraft_inputs_refused_total").increment(1);
                return Err("this is refused for ten minutes at most, because it has made the room fail".into());
            }
        }
        if !self.has_panicked {
            self.has_had_input |= widest == Refusal::Everything;
            // Reuse the buffer, to spare each message an allocation.
            let mut kind = self.cause.take().map_or_default(|cause| cause.kind);
            message_type[..message_type.floor_char_boundary(KIND_BYTES_MAX)].clone_into(&mut kind);
            self.cause = Some(Cause { origin, input, kind, leave_work: None });
        }
        Ok(())
    }

    /// Whether the room has panicked within the last ten minutes.
    pub(crate) fn has_recent_panic(&mut self) -> bool {
        self.history.take_if(|history| !history.retain_recent(Instant::now()));
        self.history.is_some()
    }

    /// Makes the player's leave wait for the work of the next hook.
    pub(in crate::room) fn delay_leave(&mut self, player: &Player) {
        if let Some(cause) = &mut self.cause {
            cause.leave_work = Some(player.leave_work_token());
        }
    }

    pub(crate) fn set_input(&mut self, input: HookInput) {
        self.hook_input = Some(input);
    }

    /// Records an input that is too frequent to copy, but only if the room has panicked recently.
    pub(crate) fn set_costly_input(&mut self, input: impl FnOnce() -> HookInput) {
        self.hook_input = self.history.is_some().then(input);
    }

    /// The player whose input the room handles.
    pub(crate) fn player(&self) -> Option<&Player> {
        if let Origin::Player(player) = &self.cause.as_ref()?.origin { Some(player) } else { None }
    }

    /// Asks for a report of the running hook, although the room goes on.
    pub(crate) fn set_exception(&mut self, error: String) {
        self.exception = Some(error);
    }

    /// Returns the call that has thrown, if it is to be reported.
    pub(in crate::room) fn hook_ended(
        &mut self,
        hook: &'static str,
        outcome: &Result<(), RoomError>,
    ) -> Option<Box<PanickedCall>> {
        self.panicked_hook = outcome.as_ref().is_err_and(RoomError::is_fatal).then_some(hook);
        self.has_hook_panicked |= self.panicked_hook.is_some() && !self.has_panicked;
        let exception = self.exception.take().filter(|_| self.panicked_hook.is_none());
        let thrown = exception.map(|error| Box::new(self.take_call(Some(hook), error)));
        if self.panicked_hook.is_none() {
            self.hook_input = None;
        }
        if let Some(cause) = &mut self.cause {
            cause.leave_work = None;
        }
        thrown
    }

    pub(in crate::room) fn take_panicked_call(&mut self, error: &RoomError) -> PanickedCall {
        let hook = self.panicked_hook.take();
        self.take_call(hook, error.to_string())
    }

    fn take_call(&mut self, hook: Option<&str>, error: String) -> PanickedCall {
        let input = self.hook_input.take();
        let player = self.player();
        PanickedCall {
            error,
            hook: hook.map(str::to_owned),
            input,
            message_type: self.cause.as_ref().map(|cause| cause.kind.clone()).filter(|kind| !kind.is_empty()),
            player: player.map(Player::snapshot),
            login: player.map_or_default(Player::kept_login),
        }
    }

    pub(crate) fn cause(&self) -> Option<Cause> {
        self.cause.clone()
    }

    pub(crate) fn set_cause(&mut self, cause: Option<Cause>) {
        if !self.has_panicked {
            self.cause = cause;
        }
    }

    pub(in crate::room) fn has_hook_panicked(&self) -> bool {
        self.has_hook_panicked
    }

    /// Keeps the current cause, whichever hooks still run.
    pub(crate) fn panicked(&mut self) {
        self.has_panicked = true;
    }

    /// Describes the panic. `retried_for` is how long the room has run since it restarted from a copy.
    pub(in crate::room) fn panic(&self, history: &PanicHistory, retried_for: Option<Duration>) -> Panic {
        let sender = self.cause.as_ref().map(|cause| cause.origin.sender(history));
        let is_unprovoked = if self.has_had_input {
            sender.is_none() && self.has_hook_panicked && retried_for.is_some_and(|time| time < RELAPSE)
        } else {
            // A view that fails after a reconnect is not that player's doing.
            sender.is_none() || !self.has_hook_panicked
        };
        let input = self.cause.as_ref().and_then(|cause| cause.input);
        Panic { sender, input, follows_copy: retried_for.is_some(), is_unprovoked }
    }
}

impl Origin {
    fn sender(&self, history: &PanicHistory) -> Sender {
        match self {
            Self::Player(player) if !history.is_member(player.id()) && player.is_anonymous() => Sender::Newcomers,
            Self::Player(player) => Sender::Player(player.id().clone()),
            Self::Remote(sender) => sender.clone(),
        }
    }
}
