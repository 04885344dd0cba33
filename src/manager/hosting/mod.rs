//! The rooms that run on this server: starts them, takes them over, moves them, and reconciles them with the registry.
//!
//! | subject | files |
//! |---|---|
//! | which rooms run here, and take messages | `table`, `acceptance` |
//! | starting a room, and who waits for that | `launch`, `start`, `match_watchers` |
//! | claiming rooms, and giving up lost ones | `ownership`, `orphans`, `start_share` |
//! | repairing differences from the registry | `reconcile`, `stale_seats` |
//! | saving and restoring on request | `snapshots` |
//! | joins that wait for a seat | `waitlist` |
//! | rooms that block a thread or crash servers | `blocked_room`, `probation` |
//! | moving one room, or all | `migrate`, `drain`, `stalled_shard`, `cut_rooms` |
//! | ending the rooms that are left at a stop | `stop` |

mod acceptance;
mod blocked_room;
mod cut_rooms;
pub(super) mod drain;
pub(super) mod launch;
pub(super) mod match_watchers;
mod migrate;
pub(super) mod orphans;
pub(super) mod ownership;
mod probation;
pub(super) mod reconcile;
mod snapshots;
mod stale_seats;
mod stalled_shard;
pub(super) mod start;
mod start_share;
mod stop;
mod table;
pub(super) mod waitlist;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use self::{acceptance::Acceptance, start_share::Sharing, table::RoomTable};
use super::{last_save::LastSave, local_server::LocalServer};
use crate::{
    adapter::{AdapterResult, Recipient},
    model::{ServerEpoch, ServerRegistration, ServerUpdate},
};

pub(crate) struct Hosting {
    pub(super) local: Arc<LocalServer>,
    pub(super) table: Arc<RoomTable>,
    pub(super) last_save: Arc<LastSave>,
    pub(super) match_watchers: match_watchers::MatchWatchers,
    /// Triggers an immediate reconciliation with the registry.
    pub(super) compare_now: Notify,
    /// Triggers a reconciliation if the backend's interval allows one.
    pub(super) check_now: Notify,
    /// Triggers an immediate attempt to claim ownerless rooms.
    pub(super) claim_now: Notify,
    comparison_due: AtomicBool,
    /// Set while this server may have capacity reserved for ownerless rooms.
    reserving: AtomicBool,
    /// Locked while the server's attributes are changed, since each write replaces all of them.
    changing_record: tokio::sync::Mutex<()>,
    sharing: Mutex<Option<Sharing>>,
    /// The backend has only a weak reference to it.
    _acceptance: Arc<dyn Recipient>,
}

impl Hosting {
    pub(super) fn new(local: Arc<LocalServer>) -> Self {
        let table = Arc::<RoomTable>::default();
        let server_id = local.options.server_id.clone();
        let lease = Arc::clone(&local.env.host.lease);
        let acceptance: Arc<dyn Recipient> = Arc::new(Acceptance { server_id, lease, table: Arc::clone(&table) });
        local.adapter.add_recipient(&acceptance);
        Self {
            local,
            last_save: Arc::default(),
            table,
            match_watchers: match_watchers::MatchWatchers::default(),
            compare_now: Notify::new(),
            check_now: Notify::new(),
            claim_now: Notify::new(),
            comparison_due: AtomicBool::new(false),
            reserving: AtomicBool::new(false),
            changing_record: tokio::sync::Mutex::default(),
            sharing: Mutex::default(),
            _acceptance: acceptance,
        }
    }

    pub(super) fn room_count(&self) -> u32 {
        u32::try_from(self.table.len()).unwrap_or(u32::MAX)
    }

    /// Reads this server's record, and writes the update that `change` makes of it, if any. The record is unknown after
    /// a new registration or a lost reply, and its user may have changed it.
    pub(super) async fn change_record(
        &self,
        server: &ServerEpoch,
        change: &(dyn Fn(&ServerRegistration) -> Option<ServerUpdate> + Sync),
    ) -> AdapterResult<()> {
        let _one_at_a_time = self.changing_record.lock().await;
        let record = self.local.adapter.server(&server.server_id).await?;
        let Some(update) = record.as_ref().and_then(change) else { return Ok(()) };
        self.local.adapter.update_server(server, update).await
    }

    /// Schedules an early reconciliation on backends that reconcile rarely.
    pub(super) fn compare_soon(&self) {
        self.comparison_due.store(true, Ordering::Release);
    }
}
