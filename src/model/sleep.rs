//! What the registry knows of a room that sleeps.
//!
//! Such a room is parked, has no seats, and has a note in its record's `options`, which are empty once a room has lived. The
//! note stays until the room is live again. The public records and commands cannot get new fields.

use serde_json::json;

use super::{Metadata, RoomRegistration, RoomState, RoomUpdate};

/// Begins the note, which therefore is no JSON, unlike the options of a player. Also the attribute that carries it in an update.
const ASLEEP: &str = "$asleep";
/// The longest time in a note: the sum of two is still exact in Lua.
const TIME_MAX: u64 = 1 << 51;

/// When the sleep of a room ends by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sleep {
    /// When its first timer is due, in milliseconds since 1970.
    pub(crate) wakes_at: Option<u64>,
    /// After how many milliseconds it is deleted.
    pub(crate) ttl_ms: Option<u64>,
}

impl Sleep {
    /// `None`: it has no timer, or does not expire.
    pub fn new(wakes_at: Option<u64>, ttl_ms: Option<u64>) -> Self {
        let limited = |ms: u64| ms.clamp(1, TIME_MAX);
        Self { wakes_at: wakes_at.map(limited), ttl_ms: ttl_ms.map(limited) }
    }

    /// `$asleep WAKES_AT TTL`, with 0 for never. `rooms.lua` reads it too.
    pub(crate) fn note(self) -> String {
        format!("{ASLEEP} {} {}", self.wakes_at.unwrap_or(0), self.ttl_ms.unwrap_or(0))
    }

    fn of_note(note: &str) -> Option<Self> {
        let (wakes_at, ttl_ms) = note.strip_prefix(ASLEEP)?.trim_start().split_once(' ')?;
        let time = |text: &str| text.parse().ok().filter(|ms| *ms > 0);
        Some(Self { wakes_at: time(wakes_at), ttl_ms: time(ttl_ms) })
    }

    /// The update that puts a room to sleep with this version of its snapshot.
    pub(crate) fn to_update(self, version: u64) -> RoomUpdate {
        let metadata = Metadata::default().with(ASLEEP, Some(json!([self.note(), version])));
        RoomUpdate { state: Some(RoomState::Parked), metadata: Some(metadata), ..RoomUpdate::default() }
    }

    /// Reverses [`to_update`](Self::to_update).
    pub(crate) fn of_update(update: &RoomUpdate) -> Option<(Self, u64)> {
        let order = update.metadata.as_ref().filter(|_| update.state == Some(RoomState::Parked))?.value(ASLEEP)?;
        Self::of_note(order[0].as_str()?).zip(order[1].as_u64())
    }
}

impl RoomRegistration {
    /// Whether it [sleeps](crate::guide::named_rooms#sleep). Its state is [`RoomState::Parked`] then.
    pub fn is_asleep(&self) -> bool {
        self.sleep().is_some()
    }

    pub(crate) fn sleep(&self) -> Option<Sleep> {
        // Each claim counts as a failed attempt until the room is live: a room that is parked before that needs a server.
        let is_untouched = self.state == RoomState::Parked && self.failure.is_none();
        is_untouched.then(|| Sleep::of_note(&self.options))?
    }

    /// Whether its owner has woken it, and has not made it live yet.
    pub(crate) fn is_waking(&self) -> bool {
        let is_first_claim =
            self.failure.as_ref().is_some_and(|failure| failure.attempts == 1 && !failure.has_reason());
        self.state == RoomState::Live && is_first_claim && self.has_sleep_note()
    }

    /// Whether it has not run since it fell asleep. Servers may have tried to restore it.
    pub(crate) fn has_sleep_note(&self) -> bool {
        self.state != RoomState::Creating && self.options.starts_with(ASLEEP)
    }
}
