//! The functions that a script can define.

/// A function of a script's default export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hook {
    State,
    CheckCreate,
    OnCreate,
    CheckJoin,
    OnJoin,
    OnLeave,
    OnDisconnect,
    OnReconnect,
    OnTick,
    OnTimer,
    OnStep,
    OnMissedStep,
    OnRemoteMessage,
    OnRemoteRequest,
    OnAnswer,
    OnRestore,
    OnDispose,
    OnError,
    Upgrade,
    View,
    ViewFor,
}

impl Hook {
    pub(crate) const ALL: [Self; 21] = [
        Self::State,
        Self::CheckCreate,
        Self::OnCreate,
        Self::CheckJoin,
        Self::OnJoin,
        Self::OnLeave,
        Self::OnDisconnect,
        Self::OnReconnect,
        Self::OnTick,
        Self::OnTimer,
        Self::OnStep,
        Self::OnMissedStep,
        Self::OnRemoteMessage,
        Self::OnRemoteRequest,
        Self::OnAnswer,
        Self::OnRestore,
        Self::OnDispose,
        Self::OnError,
        Self::Upgrade,
        Self::View,
        Self::ViewFor,
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|hook| hook.name() == name)
    }

    /// Returns the hook's key in a script.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::State => "state",
            Self::CheckCreate => "checkCreate",
            Self::OnCreate => "onCreate",
            Self::CheckJoin => "checkJoin",
            Self::OnJoin => "onJoin",
            Self::OnLeave => "onLeave",
            Self::OnDisconnect => "onDisconnect",
            Self::OnReconnect => "onReconnect",
            Self::OnTick => "onTick",
            Self::OnTimer => "onTimer",
            Self::OnStep => "onStep",
            Self::OnMissedStep => "onMissedStep",
            Self::OnRemoteMessage => "onRemoteMessage",
            Self::OnRemoteRequest => "onRemoteRequest",
            Self::OnAnswer => "onAnswer",
            Self::OnRestore => "onRestore",
            Self::OnDispose => "onDispose",
            Self::OnError => "onError",
            Self::Upgrade => "upgrade",
            Self::View => "view",
            Self::ViewFor => "viewFor",
        }
    }
}
