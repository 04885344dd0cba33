//! How the registry represents a sleeping room.
//!
//! A sleeping room is parked and has no seats. The public records and commands cannot gain fields, so the room's wake
//! time and TTL are encoded in the record's `options`, which is unused after creation. This text, the *sleep note*,
//! stays until the room is live again.

use serde_json::json;

use crate::model::{Metadata, RoomRegistration, RoomState, RoomUpdate};

/// Prefix of a [`Sleep`] encoded in a room's `options`. The prefix is not valid JSON, so a player's options cannot
/// imitate it. Also used as the metadata key that carries a `Sleep` in a room update.
pub(crate) const ASLEEP: &str = "$asleep";
/// Upper limit of `wakes_at` and `ttl_ms`, so that adding two times is exact in Lua.
const TIME_MAX: u64 = 1 << 51;

/// When a sleeping room wakes or expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sleep {
    /// When the room's first timer is due, in milliseconds since 1970.
    pub(crate) wakes_at: Option<u64>,
    /// How long the room sleeps before it is deleted, in milliseconds.
    pub(crate) ttl_ms: Option<u64>,
}

impl Sleep {
    /// Creates a sleep schedule. `wakes_at` is `None` if the room has no timer. `ttl_ms` is `None` if the room never
    /// expires.
    pub fn new(wakes_at: Option<u64>, ttl_ms: Option<u64>) -> Self {
        let limited = |ms: u64| ms.clamp(1, TIME_MAX);
        Self { wakes_at: wakes_at.map(limited), ttl_ms: ttl_ms.map(limited) }
    }

    /// Encodes `self` as `$asleep WAKES_AT TTL`, with 0 for never. `rooms.lua` parses this format too.
    pub(crate) fn note(self) -> String {
        format!("{ASLEEP} {} {}", self.wakes_at.unwrap_or(0), self.ttl_ms.unwrap_or(0))
    }

    fn of_note(note: &str) -> Option<Self> {
        let (wakes_at, ttl_ms) = note.strip_prefix(ASLEEP)?.trim_start().split_once(' ')?;
        let time = |text: &str| text.parse().ok().filter(|ms| *ms > 0);
        Some(Self { wakes_at: time(wakes_at), ttl_ms: time(ttl_ms) })
    }

    /// Builds the update that puts a room to sleep. `version` is the version of the room's snapshot, and `wall_ms`
    /// the present time on the clock of `wakes_at`.
    pub(crate) fn to_update(self, version: u64, wall_ms: u64) -> RoomUpdate {
        let metadata = Metadata::default().with(ASLEEP, Some(json!([self.note(), version, wall_ms])));
        RoomUpdate { state: Some(RoomState::Parked), metadata: Some(metadata), ..RoomUpdate::default() }
    }

    /// Reverses [`to_update`](Self::to_update). Old logs have no `wall_ms`.
    pub(crate) fn of_update(update: &RoomUpdate) -> Option<(Self, u64, Option<u64>)> {
        let order = update.metadata.as_ref().filter(|_| update.state == Some(RoomState::Parked))?.value(ASLEEP)?;
        Some((Self::of_note(order[0].as_str()?)?, order[1].as_u64()?, order[2].as_u64()))
    }
}

/// A room's [`RoomState`], extended by the states of sleep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RoomPhase {
    Creating,
    Live,
    Orphaned,
    /// Without an owner, and waiting for one.
    Parked,
    /// Without an owner until a join, a message or a timer needs the room.
    Asleep(Sleep),
    /// A server has claimed the sleeping room, and is still restoring it.
    Waking,
}

impl RoomRegistration {
    /// Whether the room is [asleep](crate::guide::lasting_rooms#sleep). A sleeping room's state is [`RoomState::Parked`].
    pub fn is_asleep(&self) -> bool {
        matches!(self.phase(), RoomPhase::Asleep(_))
    }

    pub(crate) fn phase(&self) -> RoomPhase {
        // `failure` is set from the time a server claims the room until the room is live. So a parked room with
        // `failure` set is not asleep: it failed to wake, and still needs a server.
        match (self.state, &self.failure) {
            (RoomState::Creating, _) => RoomPhase::Creating,
            (RoomState::Orphaned, _) => RoomPhase::Orphaned,
            (RoomState::Parked, None) => Sleep::of_note(&self.options).map_or(RoomPhase::Parked, RoomPhase::Asleep),
            (RoomState::Parked, Some(_)) => RoomPhase::Parked,
            (RoomState::Live, Some(claim)) if claim.attempts == 1 && !claim.has_reason() && self.has_sleep_note() => {
                RoomPhase::Waking
            }
            (RoomState::Live, _) => RoomPhase::Live,
        }
    }

    /// Whether the room fell asleep and has not run since. Failed attempts to restore the room do not change the
    /// result.
    pub(crate) fn has_sleep_note(&self) -> bool {
        self.state != RoomState::Creating && self.options.starts_with(ASLEEP)
    }
}
