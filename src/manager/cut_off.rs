//! Disconnects the players of a server that is cut off, while their rooms' next owners still keep their seats.

use std::{sync::atomic::Ordering, time::Duration};

use super::DistributedRoomManager;
use crate::{
    adapter::AdapterResult,
    model::{ServerEpoch, ServerStatus},
    registry::MOVE_GRACE_MS,
    room::{Connection, Player},
};

/// The least time that players have to return to a restored room.
const GRACE_MIN: Duration = Duration::from_millis(MOVE_GRACE_MS);
/// However long the grace is, players wait no longer than this for a room that runs elsewhere.
const WAIT_MAX: Duration = Duration::from_secs(10);

impl DistributedRoomManager {
    /// Zero while the lease is valid.
    pub(crate) fn time_without_lease(&self) -> Duration {
        self.parts.local.env.host.lease.time_since_end()
    }

    /// Whether this server has no registration yet, or its lease has expired.
    pub(crate) fn lacks_lease(&self) -> bool {
        self.server_epoch().is_none() || !self.time_without_lease().is_zero()
    }

    /// Records whether another server has confirmed that the cluster runs without this one.
    pub(crate) fn set_cut_off(&self, is_cut_off: bool) {
        self.parts.local.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    /// Returns the open connections to the local rooms that have paused for half of their players' grace, or for
    /// [`WAIT_MAX`]. Until then they may still follow their room without a reconnect, which not every client can do.
    pub(crate) fn stranded_connections(&self) -> Vec<Connection> {
        let paused = self.time_without_lease();
        if paused < GRACE_MIN / 2 {
            return Vec::new();
        }
        let rooms =
            self.rooms().into_iter().filter(|room| paused >= WAIT_MAX.min(room.core().config.reconnect_grace / 2));
        let players = rooms.flat_map(|room| [room.core().players(), room.core().spectators()].concat());
        players.filter_map(|player: Player| player.connection()).filter(|connection| !connection.is_closed()).collect()
    }

    /// Whether this server serves players, and the registry has ended that registration of another one.
    pub(crate) async fn runs_without(&self, other: &ServerEpoch) -> AdapterResult<bool> {
        if !self.is_serving() {
            return Ok(false);
        }
        let record = self.adapter().server(&other.server_id).await?;
        Ok(record.is_none_or(|record| record.status == ServerStatus::Offline || record.epoch != other.epoch))
    }
}
