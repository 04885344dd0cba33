//! Why the server calls into a script.

use std::fmt;

use super::hook::Hook;

/// Names a call into a script in errors, the log and metrics.
#[derive(Debug, Clone, Copy)]
pub(super) enum Entry<'a> {
    Hook(Hook),
    /// With the type that the player has sent.
    Input(&'a str),
    /// Writing the state, which may run getters.
    Saving,
}

impl Entry<'_> {
    /// Whether the call's error goes to a player, a room or a program.
    pub(super) fn has_sender(self) -> bool {
        use Hook::{CheckCreate, CheckJoin, OnCreate, OnJoin, OnRemoteRequest, OnStep};
        matches!(
            self,
            Self::Input(_) | Self::Hook(CheckCreate | OnCreate | CheckJoin | OnJoin | OnStep | OnRemoteRequest)
        )
    }

    /// Returns the call's name in metrics. It never contains text from a player.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Hook(hook) => hook.name(),
            Self::Input(_) => "inputs",
            Self::Saving => "saving",
        }
    }
}

impl From<Hook> for Entry<'_> {
    fn from(hook: Hook) -> Self {
        Self::Hook(hook)
    }
}

impl fmt::Display for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input(name) => write!(f, "inputs.{name}"),
            _ => f.write_str(self.label()),
        }
    }
}
