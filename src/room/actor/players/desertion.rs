//! Decides when a room whose players are all away is no longer offered to strangers. Pure: time is passed in.

use std::time::Duration;

use tokio::time::Instant;

/// Longer than a reload, so that a lone player still meets the next one.
const WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Default, Clone, Copy)]
pub(super) enum Desertion {
    #[default]
    None,
    Since(Instant),
    Marked,
}

impl Desertion {
    /// Returns when to mark the room.
    pub(super) fn plan(&mut self, is_deserted: bool, now: impl FnOnce() -> Instant) -> Option<Instant> {
        *self = match *self {
            _ if !is_deserted => Self::None,
            Self::None => Self::Since(now()),
            same => same,
        };
        if let Self::Since(time) = *self { Some(time + WAIT) } else { None }
    }
}
