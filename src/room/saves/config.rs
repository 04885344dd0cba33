//! How often the rooms of one type are copied and saved, and when they sleep.

use std::time::Duration;

use crate::{clock::millis, model::RoomKind, registry::SleepRule};

/// Maximum number of copies per second.
const COPY_RATE_MAX: u32 = 100;

const NAMED_SLEEP_AFTER: Duration = Duration::from_mins(1);

/// Settings for how often a room is copied to its standby, how often it is saved, and when it sleeps. Set them per room
/// type with [`Room::SAVING`] or [`RoomHooks::saving`](crate::room::RoomHooks::saving).
///
/// ```
/// # use roomraft::prelude::*;
/// # use std::time::Duration;
/// #[derive(Default, Serialize, Deserialize)]
/// struct World;
///
/// impl Room for World {
///     type Input = ();
///     const SAVING: SaveConfig = SaveConfig::new().copy_rate(2).snapshot_interval(Duration::from_secs(120));
/// }
/// ```
///
/// [`Room::SAVING`]: crate::game::Room::SAVING
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SaveConfig {
    copy_rate: u32,
    pub(crate) snapshot_interval: Option<Duration>,
    pub(in crate::room) sleep_after: Option<Duration>,
    pub(in crate::room) expire_after: Option<Duration>,
}

impl Default for SaveConfig {
    fn default() -> Self {
        Self::new()
    }
}

impl SaveConfig {
    /// Returns the defaults: ten copies a second, the server's snapshot interval, and no sleep, except that a named room
    /// sleeps after a minute.
    pub const fn new() -> Self {
        Self { copy_rate: 10, snapshot_interval: None, sleep_after: None, expire_after: None }
    }

    /// Sets how many times a second a changing room is copied, for its standby and for a
    /// [panic](crate::guide::rooms#errors-and-panics); 0 disables copies. The rate is capped at 100. A large state is copied less often, so
    /// that copying takes at most 1 % of a CPU core. Without a standby, a room with copies is saved about every second.
    #[must_use]
    pub const fn copy_rate(mut self, per_second: u32) -> Self {
        self.copy_rate = per_second;
        self
    }

    /// Time between snapshots of a room whose state has changed; zero = none. It replaces
    /// [`ManagerOptions::snapshot_interval`](crate::room::ManagerOptions::snapshot_interval).
    #[must_use]
    pub const fn snapshot_interval(mut self, interval: Duration) -> Self {
        self.snapshot_interval = Some(interval);
        self
    }

    /// Lets a room [sleep](crate::guide::lasting_rooms#sleep) once it has been empty for this time. It is then not disposed of
    /// for being empty, whatever [`RoomConfig::auto_dispose`](crate::room::RoomConfig::auto_dispose) says. With
    /// `Duration::MAX` it never sleeps.
    #[must_use]
    pub const fn sleep_after(mut self, empty_for: Duration) -> Self {
        self.sleep_after = Some(empty_for);
        self
    }

    /// Deletes a room that has slept for this time without a break. No hook runs. By default, a sleeping room is kept
    /// forever. A new value also applies to the rooms that [already sleep](crate::guide::lasting_rooms#expiry).
    #[must_use]
    pub const fn expire_after(mut self, asleep_for: Duration) -> Self {
        self.expire_after = Some(asleep_for);
        self
    }

    /// Adds the default of a named room. Otherwise each key that was ever used would keep a place on a server.
    pub(crate) fn of_kind(self, kind: RoomKind) -> Self {
        Self { sleep_after: self.sleep_after.or((kind == RoomKind::Named).then_some(NAMED_SLEEP_AFTER)), ..self }
    }

    pub(crate) fn check(self) -> Result<(), &'static str> {
        let is_idle = self.expire_after.is_some() && self.sleep_after.is_none();
        if is_idle { Err("only rooms that sleep expire: set `sleep_after` too") } else { Ok(()) }
    }

    pub(crate) fn sleep_rule(self) -> SleepRule {
        match (self.sleep_after, self.expire_after) {
            (None, _) | (Some(Duration::MAX), None) => SleepRule::StayAwake,
            (Some(_), None) => SleepRule::Keep,
            (Some(_), Some(asleep_for)) => SleepRule::ExpireAfter(millis(asleep_for).max(1)),
        }
    }

    /// The interval between copies; `None` if copies are disabled.
    pub(in crate::room) fn copy_period(self) -> Option<Duration> {
        Duration::from_secs(1).checked_div(self.copy_rate.min(COPY_RATE_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_room_sleeps_by_default_and_so_may_expire() {
        let expiring = SaveConfig::new().expire_after(Duration::from_secs(1));
        assert!(expiring.of_kind(RoomKind::Ordinary).check().is_err());
        assert_eq!(expiring.of_kind(RoomKind::Named).sleep_rule(), SleepRule::ExpireAfter(1000));
        assert_eq!(
            SaveConfig::new().sleep_after(Duration::MAX).of_kind(RoomKind::Named).sleep_rule(),
            SleepRule::StayAwake
        );
    }
}
