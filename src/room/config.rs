//! The options of a room type.

use std::time::Duration;

use crate::{
    model::{Metadata, RoomTypeSpec},
    protocol::check_readable,
    registry::limits,
};

/// Maximum number of seats in a room.
pub(crate) const MAX_PLAYERS_LIMIT: u32 = 100_000;
/// Maximum tick rate and patch rate, per second.
pub(crate) const TICK_RATE_LIMIT: u32 = 1_000;
/// Maximum time for which messages to players are buffered.
pub(crate) const FLUSH_INTERVAL_LIMIT: Duration = Duration::from_secs(1);
/// The longest time that a seat is kept for a player whose connection ended.
pub(crate) const RECONNECT_GRACE_LIMIT: Duration = Duration::from_hours(24);

/// The options of one type of room.
#[derive(Debug, Clone, PartialEq)]
pub struct RoomConfig {
    /// Number of seats, 1 to 100,000. Default 16. A change also applies to
    /// [existing rooms](crate::guide::live_game#change-the-state).
    pub max_players: u32,
    /// Whether the join that creates a room may choose fewer seats, with the option `maxPlayers`. Default false.
    pub creators_choose_seats: bool,
    /// Calls of `on_tick` per second, 0 (none) to 1,000. Default 0.
    pub tick_rate: u32,
    /// Whether the room is disposed of once it has no players and no reserved seats. A disconnected player counts until
    /// its grace period ends; spectators do not count. A restored or private room first waits a minute for a player.
    /// A public room that was created without a player waits for its first one indefinitely. Default true.
    pub auto_dispose: bool,
    /// How long a disconnected player's seat is kept, from zero to a day. After a failover or
    /// migration, a seat is kept for at least 15 s. [`new`](Self::new) sets 60 s, as long as clients try; `default()` sets
    /// zero, as `@esengine/server` does.
    pub reconnect_grace: Duration,
    /// Attributes of each new room. Default none.
    pub metadata: Metadata,
    /// Maximum number of spectators, up to 100,000. Spectators take no seats. They receive the public
    /// state and broadcasts, and cannot send messages. Default 0.
    pub spectators: u32,
    /// Maximum number of state patches that a [`game::Room`](crate::game::Room) sends per second, 1 to
    /// 1,000. If the tick rate is at least as high, patches are sent right after a tick. Default 20.
    pub patch_rate: u32,
    /// How long messages to players are buffered, up to 1 s. A player's buffered messages are sent
    /// in one write. Reduces CPU use at high message rates, at the price of this delay. Default zero, which uses
    /// [`ManagerOptions::flush_interval`](super::ManagerOptions::flush_interval).
    pub flush_interval: Duration,
    /// The version of the state that a [`game::Room`](crate::game::Room) saves. Default 1.
    pub state_version: u32,
    /// The oldest `state_version` whose code can read the state that this version saves. Defaults to the current
    /// `state_version`.
    pub readable_by: Option<u32>,
}

impl Default for RoomConfig {
    fn default() -> Self {
        Self { reconnect_grace: Duration::ZERO, ..Self::new() }
    }
}

/// Why a room type cannot be defined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("room type {room_type:?}: {problem}")]
#[non_exhaustive]
pub struct InvalidRoomType {
    /// The type's name, as it was given.
    pub room_type: String,
    /// Describes the invalid value and the allowed values.
    pub problem: String,
}

impl RoomConfig {
    /// Returns the default options, but with a `reconnect_grace` of 60 s.
    pub const fn new() -> Self {
        Self {
            max_players: 16,
            creators_choose_seats: false,
            tick_rate: 0,
            auto_dispose: true,
            reconnect_grace: Duration::from_mins(1),
            metadata: Metadata::EMPTY,
            spectators: 0,
            patch_rate: 20,
            flush_interval: Duration::ZERO,
            state_version: 1,
            readable_by: None,
        }
    }

    /// Sets [`max_players`](Self::max_players).
    #[must_use]
    pub const fn max_players(mut self, seats: u32) -> Self {
        self.max_players = seats;
        self
    }

    /// Sets [`creators_choose_seats`](Self::creators_choose_seats).
    #[must_use]
    pub const fn creators_choose_seats(mut self, may_choose: bool) -> Self {
        self.creators_choose_seats = may_choose;
        self
    }

    /// Sets [`tick_rate`](Self::tick_rate).
    #[must_use]
    pub const fn tick_rate(mut self, per_second: u32) -> Self {
        self.tick_rate = per_second;
        self
    }

    /// Sets [`spectators`](Self::spectators).
    #[must_use]
    pub const fn spectators(mut self, most: u32) -> Self {
        self.spectators = most;
        self
    }

    /// Sets [`patch_rate`](Self::patch_rate).
    #[must_use]
    pub const fn patch_rate(mut self, per_second: u32) -> Self {
        self.patch_rate = per_second;
        self
    }

    /// Sets [`flush_interval`](Self::flush_interval).
    #[must_use]
    pub const fn flush_interval(mut self, longest: Duration) -> Self {
        self.flush_interval = longest;
        self
    }

    /// Sets [`auto_dispose`](Self::auto_dispose).
    #[must_use]
    pub const fn auto_dispose(mut self, when_empty: bool) -> Self {
        self.auto_dispose = when_empty;
        self
    }

    /// Sets [`reconnect_grace`](Self::reconnect_grace).
    #[must_use]
    pub const fn reconnect_grace(mut self, time: Duration) -> Self {
        self.reconnect_grace = time;
        self
    }

    /// Sets [`state_version`](Self::state_version).
    #[must_use]
    pub const fn state_version(mut self, version: u32) -> Self {
        self.state_version = version;
        self
    }

    /// Sets [`readable_by`](Self::readable_by).
    #[must_use]
    pub const fn readable_by(mut self, version: u32) -> Self {
        self.readable_by = Some(version);
        self
    }

    /// Validates the options. Returns a description of the first invalid one, if any.
    pub fn problem(&self) -> Option<String> {
        if !(1..=MAX_PLAYERS_LIMIT).contains(&self.max_players) {
            return Some(format!("max_players is {}, it must be 1 to {MAX_PLAYERS_LIMIT}", self.max_players));
        }
        if self.spectators > MAX_PLAYERS_LIMIT {
            return Some(format!("spectators is {}, at most {MAX_PLAYERS_LIMIT} are allowed", self.spectators));
        }
        if self.tick_rate > TICK_RATE_LIMIT {
            return Some(format!("tick_rate is {}, it must be 0 to {TICK_RATE_LIMIT} per second", self.tick_rate));
        }
        if !(1..=TICK_RATE_LIMIT).contains(&self.patch_rate) {
            return Some(format!("patch_rate is {}, it must be 1 to {TICK_RATE_LIMIT} per second", self.patch_rate));
        }
        if self.flush_interval > FLUSH_INTERVAL_LIMIT {
            return Some(format!("flush_interval is {:?}, at most 1 s is allowed", self.flush_interval));
        }
        if self.readable_by.is_some_and(|version| version > self.state_version) {
            return Some("readable_by is above state_version: it names an older version".to_owned());
        }
        if self.reconnect_grace > RECONNECT_GRACE_LIMIT {
            let hours = RECONNECT_GRACE_LIMIT.as_secs() / 3600;
            return Some(format!("reconnect_grace is above {hours} hours: choose a shorter one"));
        }
        check_metadata(&self.metadata).err()
    }

    /// Returns the options that the registry stores for this room type.
    pub(crate) fn spec(&self) -> RoomTypeSpec {
        RoomTypeSpec {
            max_players: self.max_players,
            reconnect_grace_ms: crate::clock::millis(self.reconnect_grace),
            metadata: self.metadata.clone(),
        }
    }
}

/// Checks that a room's metadata is within the registry's limits and can be parsed by every recipient.
pub(crate) fn check_metadata(metadata: &Metadata) -> Result<(), String> {
    limits::metadata("the metadata", metadata).map_err(|rejection| rejection.to_string())?;
    // Wrap the metadata in four arrays, to match its nesting depth in the response to `ListRooms`.
    let listed = serde_json::to_vec(&[[[[metadata]]]]).map_err(|error| error.to_string())?;
    check_readable(&listed).map_err(|problem| format!("the metadata cannot be listed: {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_errors_name_the_option() {
        assert_eq!(RoomConfig::default().problem(), None);
        let none = RoomConfig { max_players: 0, ..RoomConfig::default() };
        assert!(none.problem().is_some_and(|problem| problem.contains("max_players")));
        let fast = RoomConfig { tick_rate: 5_000, ..RoomConfig::default() };
        assert!(fast.problem().is_some_and(|problem| problem.contains("tick_rate")));
    }
}
