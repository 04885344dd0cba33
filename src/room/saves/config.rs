//! How often the rooms of one type are copied and saved.

use std::time::Duration;

/// The most copies per second.
const COPY_RATE_MAX: u32 = 100;

/// How often the rooms of one type are copied to their standby, and saved in the registry: [`Room::SAVING`] or
/// [`RoomHooks::saving`](crate::room::RoomHooks::saving).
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
    pub(in crate::room) snapshot_interval: Option<Duration>,
}

impl Default for SaveConfig {
    fn default() -> Self {
        Self::new()
    }
}

impl SaveConfig {
    /// Ten copies a second, and the server's snapshot interval.
    pub const fn new() -> Self {
        Self { copy_rate: 10, snapshot_interval: None }
    }

    /// How many times a second a room that changes is copied to its standby; 0 = never. More than 100 counts as 100. A
    /// large state is copied less often, so that it takes at most 1 % of a CPU core.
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

    /// `None` without copies.
    pub(in crate::room) fn copy_period(self) -> Option<Duration> {
        Duration::from_secs(1).checked_div(self.copy_rate.min(COPY_RATE_MAX))
    }
}
