//! What a client is told of its numbered sends.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{HANDLED, UNCERTAIN_SENDS, player_input::PlayerInput};

/// The numbers of the first and the last of some sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SendRange(pub(crate) u64, pub(crate) u64);

/// The two parts always travel together, so that no client drops a send before it has learned that it is uncertain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Acknowledgement {
    /// The client need not keep its sends up to this one; `None` if the room has lost its count.
    pub(crate) handled: Option<u64>,
    /// Includes every send that may not have taken effect, and will not be handled again.
    pub(crate) uncertain: Option<SendRange>,
}

impl SendRange {
    /// Returns `None` if there is no send after `before` up to `last`.
    pub(crate) fn after(before: u64, last: u64) -> Option<Self> {
        (before < last).then(|| Self(before + 1, last))
    }

    /// The smallest range that includes both.
    pub(crate) fn merged(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        one.into_iter().chain(other).reduce(|one, other| Self(one.0.min(other.0), one.1.max(other.1)))
    }
}

impl Acknowledgement {
    #[cfg(feature = "client")]
    pub(crate) fn read(handled: &Value, uncertain: &Value) -> Self {
        Self { handled: handled.as_u64(), uncertain: SendRange::deserialize(uncertain).ok() }
    }

    /// The data of `$uncertain`. Clients of the last release go by its `messages`.
    pub(crate) fn notice(self, messages: &[PlayerInput]) -> Value {
        json!({ "messages": messages, HANDLED: self.handled, UNCERTAIN_SENDS: self.uncertain })
    }

    pub(crate) fn add(&mut self, later: Self) {
        self.handled = self.handled.max(later.handled);
        self.uncertain = SendRange::merged(self.uncertain, later.uncertain);
    }
}
