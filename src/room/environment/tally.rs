//! Logs one summary line for the rooms that have started or ended. Individual rooms are logged at DEBUG.

use std::{
    collections::BTreeSet,
    fmt::Display,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use parking_lot::Mutex;

use crate::{
    model::RoomId,
    room::{Ended, RoomCore},
    util::log_limit::log_limited,
};

/// How many rooms have started and ended on this server since the last summary.
#[derive(Debug, Default)]
pub(crate) struct RoomTally {
    started: AtomicU64,
    disposed: AtomicU64,
    moved: AtomicU64,
    restarted: AtomicU64,
    parked: AtomicU64,
    slept: AtomicU64,
    lost: AtomicU64,
    failed: AtomicU64,
    /// Rooms that were given up without their last state in a drain or a stop.
    pub(crate) unsaved: Mutex<BTreeSet<RoomId>>,
    is_stopping: AtomicBool,
}

impl RoomTally {
    pub(crate) fn started(&self) {
        self.started.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn begin_stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Records that a room's state is dropped. That counts as unsaved once a graceful stop has begun.
    pub(crate) fn state_dropped(&self, room: &RoomCore, cause: &dyn Display) {
        if self.is_stopping.load(Ordering::Relaxed)
            && room.has_started()
            && !room.saved_for_stop.is_set()
            && self.unsaved.lock().insert(room.room_id.clone())
        {
            log_limited!(warn, room = %room.room_id, %cause, "a room has ended during the stop, without its last save");
        }
    }

    pub(crate) fn ended(&self, room: &RoomCore, ended: &Ended) {
        if matches!(ended, Ended::Lost(_) | Ended::GivenUp(_) | Ended::Failed(_)) {
            self.state_dropped(room, ended);
        }
        let count = match ended {
            Ended::Disposed(_) => &self.disposed,
            Ended::Moved(_) => &self.moved,
            Ended::Panicked(_) => &self.restarted,
            Ended::Parked if room.is_reloading.load(Ordering::Relaxed) => &self.restarted,
            Ended::Parked | Ended::GivenUp(_) => &self.parked,
            Ended::Asleep => &self.slept,
            Ended::Lost(_) => &self.lost,
            Ended::Failed(_) => &self.failed,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Logs the room counts since the last call in one line, unless they are all zero.
    pub(crate) fn summarise(&self) {
        let counts =
            [&self.started, &self.disposed, &self.moved, &self.restarted, &self.parked, &self.lost, &self.failed];
        let [started, disposed, moved, restarted, parked, lost, failed] =
            counts.map(|count| count.swap(0, Ordering::Relaxed));
        let slept = self.slept.swap(0, Ordering::Relaxed);
        if started + disposed + moved + restarted + parked + slept + lost + failed > 0 {
            tracing::info!(
                started,
                disposed,
                moved,
                restarted,
                parked,
                slept,
                lost,
                failed,
                "rooms have started or ended here"
            );
        }
    }
}
