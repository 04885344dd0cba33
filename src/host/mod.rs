//! What a server gives all of its rooms, without knowing any of them.
//!
//! | subject | files |
//! |---|---|
//! | whether this server may act, and how long it could not | `lease_deadline` |
//! | whose turn it is to tick, restore or write | `tick_slots`, `tick_pacing`, `snapshot_groups`, `early_saves`, `restore_queue`, `registry_permits`, `last_saves`, `script_types`, `priority_semaphore` |
//! | how many rooms fit into the memory | `memory`, `memory_estimate` |
//! | the seats that players have left | `seat_releases` |
//! | copies, and states that could not be stored | `standby`, `json_fallback`, `lost_rooms` |
//! | moves, and which other servers have just left | `migration`, `departures` |
//! | rooms that end the process, or admit nobody | `crash_markers`, `failed_admissions` |
//! | the game's shared values, and `dev` mode | `shared_values`, `dev_mode` |

pub(crate) mod crash_markers;
pub(crate) mod departures;
pub(crate) mod dev_mode;
pub(crate) mod early_saves;
pub(crate) mod failed_admissions;
pub(crate) mod json_fallback;
pub(crate) mod last_saves;
pub(crate) mod lease_deadline;
pub(crate) mod lost_rooms;
pub(crate) mod memory;
mod memory_estimate;
pub(crate) mod migration;
pub(crate) mod priority_semaphore;
pub(crate) mod registry_permits;
pub(crate) mod restore_queue;
pub(crate) mod script_types;
pub(crate) mod seat_releases;
pub(crate) mod shared_values;
pub(crate) mod snapshot_groups;
pub(crate) mod standby;
pub(crate) mod tick_pacing;
pub(crate) mod tick_slots;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::sync::{Semaphore, SemaphorePermit, watch};

pub(crate) use self::{
    crash_markers::CrashMarkers, departures::Departures, dev_mode::DevMode, early_saves::EarlySaves,
    failed_admissions::FailedAdmissions, last_saves::LastSaves, lease_deadline::LeaseDeadline, lost_rooms::LostRooms,
    memory::Memory, migration::LeftToOthers, registry_permits::RegistryPermits, restore_queue::RestoreQueue,
    script_types::ScriptTypes, seat_releases::SeatReleases, shared_values::SharedValues,
    snapshot_groups::SnapshotGroups, standby::Standby, tick_pacing::TickPacing, tick_slots::TickSlots,
};
use crate::{
    adapter::DistributedAdapter,
    clock::Clock,
    health::Health,
    model::{RoomId, ServerEpoch, ServerId},
};

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) adapter: Arc<dyn DistributedAdapter>,
    pub(crate) clock: Clock,
    pub(crate) crash_markers: Arc<CrashMarkers>,
    /// The release of the game that this server runs.
    pub(crate) game_release: u64,
    pub(crate) server_id: ServerId,
    /// This server's current registration.
    pub(crate) registration: watch::Receiver<Option<ServerEpoch>>,
    pub(crate) departures: Departures,
    pub(crate) tick_pacing: TickPacing,
    pub(crate) tick_slots: Arc<TickSlots>,
    pub(crate) early_saves: EarlySaves,
    pub(crate) snapshot_groups: SnapshotGroups,
    pub(crate) lease: Arc<LeaseDeadline>,
    pub(crate) seat_releases: SeatReleases,
    pub(crate) registry_permits: RegistryPermits,
    pub(crate) last_saves: LastSaves,
    pub(crate) memory: Arc<Memory>,
    pub(crate) restore_queue: RestoreQueue,
    pub(crate) script_types: ScriptTypes,
    pub(crate) left_to_others: LeftToOthers,
    pub(crate) lost_rooms: LostRooms,
    /// Limits the admission checks that run at once.
    pub(crate) admissions: Arc<Semaphore>,
    pub(crate) failed_admissions: FailedAdmissions,
    pub(crate) health: Health,
    pub(crate) values: Arc<SharedValues>,
    /// Sends copies of rooms to the standby server. Unset if this server has no relay.
    pub(crate) standby: OnceLock<Arc<dyn Standby>>,
    /// State of development mode. Set only by the `dev` command.
    pub(crate) dev: OnceLock<DevMode>,
    /// Time between periodic snapshots; zero = none.
    pub(crate) snapshot_interval: Duration,
    /// How long a room waits for its background work before it is parked, and a server before it stops.
    pub(crate) work_patience: Duration,
    /// How long after the start of its restore a moved room can still go back, before its former owner stops waiting.
    pub(crate) give_back_within: Duration,
}

impl Host {
    /// Holds `permit` during `work`. Gives it up early if the room's shard stalls, since other rooms need it.
    pub(crate) async fn with_permit<T>(
        &self,
        permit: Option<SemaphorePermit<'_>>,
        room_id: &RoomId,
        mut work: impl Future<Output = T> + Unpin,
    ) -> T {
        if let Some(_permit) = permit
            && let Some(output) = self.adapter.unless_stalled(room_id, &mut work).await
        {
            return output;
        }
        work.await
    }
}
