//! Tracks whose input a running room handles, and refuses inputs that have made it panic.

use std::hash::Hash;

use tokio::time::Instant;

use super::{
    Player, RoomError,
    panic_history::{Charge, Input, PanicHistory, Refusal, Sender},
};

#[derive(Debug, Default)]
pub(crate) struct Blame {
    /// `None` unless the room has panicked recently. Only then are inputs hashed.
    pub(super) history: Option<Box<PanicHistory>>,
    /// The cause of the last hook. It is also charged for a panic in the `view` or `save` that follows.
    cause: Option<Cause>,
    has_panicked: bool,
}

/// The input for which a hook runs.
#[derive(Debug, Clone)]
pub(crate) struct Cause {
    origin: Origin,
    input: Option<Input>,
}

#[derive(Debug, Clone)]
pub(super) enum Origin {
    Player(Player),
    Remote(Sender),
}

impl Blame {
    /// Makes a player's input the cause of the next hook, or refuses it.
    pub(crate) fn admit(&mut self, player: &Player, kind: &str, data: impl Hash) -> Result<(), RoomError> {
        self.screen(Origin::Player(player.clone()), Refusal::Everything, &|| Input::new(kind, &data))
    }

    /// Like [`admit`](Self::admit), for the input of a room or program.
    pub(super) fn admit_remote(&mut self, sender: Sender, kind: &str, data: impl Hash) -> Result<(), RoomError> {
        self.screen(Origin::Remote(sender), Refusal::Everything, &|| Input::new(kind, &data))
    }

    pub(super) fn screen(
        &mut self,
        origin: Origin,
        widest: Refusal,
        input: &dyn Fn() -> Input,
    ) -> Result<(), RoomError> {
        self.history.take_if(|history| !history.retain_recent(Instant::now()));
        let input = self.history.as_ref().map(|_| input());
        if let Some((history, input)) = self.history.as_ref().zip(input) {
            let sender = origin.sender(history);
            if history.refuses(&sender, input, widest) {
                metrics::counter!("roomraft_inputs_refused_total").increment(1);
                return Err("this is refused for ten minutes at most, because it has made the room fail".into());
            }
        }
        self.set_cause(Some(Cause { origin, input }));
        Ok(())
    }

    pub(super) fn cause(&self) -> Option<Cause> {
        self.cause.clone()
    }

    pub(crate) fn set_cause(&mut self, cause: Option<Cause>) {
        if !self.has_panicked {
            self.cause = cause;
        }
    }

    /// Keeps the current cause, whichever hooks still run.
    pub(super) fn panicked(&mut self) {
        self.has_panicked = true;
    }

    /// Charges the panic to its cause. Returns `None` if the room must be parked.
    pub(super) fn charge(&self, history: &mut PanicHistory, now: Instant) -> Option<Charge> {
        let sender = self.cause.as_ref().map(|cause| cause.origin.sender(history));
        history.charge(sender, self.cause.as_ref().and_then(|cause| cause.input), now)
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
