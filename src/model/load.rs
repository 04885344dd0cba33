//! What a server tells the others about its CPU and memory.

use serde::{Deserialize, Serialize};

use super::{ServerRegistration, encoding::server_keys::LOAD};

/// From this share of the rooms that fit on it, a server counts as busy.
const BUSY_PERCENT: u32 = 80;

/// The attribute [`LOAD`]. A server that has no measure lacks it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServerLoad {
    /// The share of its CPU that the server has used in the last seconds, from 0 to 1.
    pub(crate) utilisation: f64,
    pub(crate) is_overloaded: bool,
    /// How many rooms like its present ones fill its CPU; `None` while it is far from full. Unlike the utilisation, this
    /// lets a new room count at once, so a burst does not rush to the server that was the idlest.
    pub(crate) fits: Option<f64>,
    /// The cores that its rooms can use; `None` unless it moves rooms, and takes those of others.
    pub(crate) cores: Option<f64>,
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) memory_limit_bytes: Option<u64>,
    /// Set while its memory holds fewer rooms than its capacity would allow.
    pub(crate) lowered_capacity: Option<LoweredCapacity>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoweredCapacity {
    pub(crate) from: u32,
    pub(crate) to: u32,
}

impl ServerRegistration {
    pub(crate) fn load(&self) -> Option<ServerLoad> {
        ServerLoad::deserialize(self.metadata.value(LOAD)?).ok()
    }

    pub(crate) fn is_overloaded(&self) -> bool {
        self.metadata.value(LOAD).is_some_and(|load| load["isOverloaded"] == true)
    }

    /// So many rooms, as a share of those that fill this server's CPU; 0 while it is far from full.
    pub(crate) fn cpu_share(&self, rooms: u32) -> f64 {
        // Each placement asks this of every server, so it reads only the one field.
        let fits = self.metadata.value(LOAD).and_then(|load| load["fits"].as_f64());
        fits.filter(|fits| *fits > 0.0).map_or(0.0, |fits| f64::from(rooms) / fits)
    }

    /// A sort key: 0 if the server has CPU time to spare with so many rooms, or else their share in percent.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
    pub(crate) fn busy_rank(&self, rooms: u32) -> u32 {
        let percent = (self.cpu_share(rooms) * 100.0) as u32;
        if percent < BUSY_PERCENT { 0 } else { percent }
    }

    /// A sort key: servers with CPU time to spare come first, and among them the one with the fewest rooms.
    pub(crate) fn load_rank(&self) -> (u32, u32) {
        (self.busy_rank(self.room_count), self.room_count)
    }

    /// Whether it is full only because of its memory.
    pub(crate) fn lacks_memory(&self) -> bool {
        (self.capacity..self.chosen_capacity()).contains(&self.room_count)
    }

    /// The capacity that its user has chosen, at the start or since.
    pub(crate) fn chosen_capacity(&self) -> u32 {
        let lowered = self.load().and_then(|load| load.lowered_capacity);
        lowered.filter(|lowered| lowered.to == self.capacity).map_or(self.capacity, |lowered| lowered.from)
    }
}
