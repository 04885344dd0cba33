//! The rooms that run on this server.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::task::AbortHandle;

use super::waitlist::Waitlist;
use crate::{
    model::{Epoch, RoomEpoch, RoomId},
    room::{
        JoinError, RoomHandle,
        actor::Stop,
        core::{Ended, RoomCore},
    },
};

/// How many ended rooms are remembered.
const OVER_KEPT: usize = 4_096;
/// How many reasons are remembered of failed creations, and of rooms that ended in theirs.
const FAILURES_KEPT: usize = 256;

/// The local rooms by id. Also remembers the epochs of ended rooms, so that a stale record cannot start a room twice.
#[derive(Debug, Default)]
pub(crate) struct RoomTable {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    rooms: HashMap<RoomId, Entry>,
    /// The ids and epochs of rooms that have ended on this server.
    over: HashMap<RoomEpoch, Fate>,
    over_in_order: VecDeque<RoomEpoch>,
    /// Rooms that recently fell asleep or could not be restored here. Messages that still arrive for them are resent.
    returning: VecDeque<RoomId>,
    /// Recently stopped rooms that may restart here under the same epoch, for example after a panic.
    interrupted: VecDeque<RoomEpoch>,
    /// Rooms whose creation has recently failed, with the reason.
    failures: VecDeque<(RoomEpoch, String)>,
    /// Rooms that have recently ended in their `on_create`, with the reason.
    ended_in_create: VecDeque<(RoomEpoch, String)>,
    is_closed: bool,
}

#[derive(Debug)]
struct Entry {
    handle: RoomHandle,
    waitlist: Arc<Waitlist>,
    /// Aborts the room's task; `None` until the task is spawned.
    task: Option<AbortHandle>,
}

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    /// The room still exists in the cluster.
    Kept,
    /// It has started, and was then disposed of.
    Finished,
    NeverStarted,
}

/// The result of [`RoomTable::admit`].
pub(crate) enum Admission<T> {
    /// The room already runs.
    Running(RoomHandle),
    /// The room was added to the table. The caller must spawn its task, using the value that `prepare` returned.
    New(RoomHandle, T),
    /// The room has already ended on this server under this epoch.
    Over,
    /// The room was not added, because the table is closed or the caller's `prepare` callback returned `None`.
    Refused,
}

impl RoomTable {
    /// Returns the room if it is already running, or adds the room that `prepare` builds. `prepare` receives `true` if
    /// the room has run here before under this epoch.
    ///
    /// `prepare` runs under the table's lock and must not spawn the room's task. During shutdown the runtime drops a
    /// new task at once, and the task's cleanup would deadlock on that lock.
    pub(crate) fn admit<T>(
        &self,
        room: &RoomEpoch,
        prepare: impl FnOnce(bool) -> Option<(RoomHandle, T)>,
    ) -> Admission<T> {
        let mut inner = self.inner.lock();
        if let Some(entry) = inner.rooms.get(&room.room_id)
            && (entry.handle.epoch() >= room.epoch || entry.handle.core().is_moving())
        {
            return Admission::Running(entry.handle.clone());
        }
        if inner.over.contains_key(room) {
            return Admission::Over;
        }
        if inner.is_closed {
            return Admission::Refused;
        }
        let Some((handle, prepared)) = prepare(inner.interrupted.contains(room)) else { return Admission::Refused };
        let entry = Entry { handle: handle.clone(), waitlist: Arc::default(), task: None };
        if let Some(older) = inner.rooms.insert(room.room_id.clone(), entry) {
            older.handle.stop(Stop::Abandon("this server has claimed the room again".to_owned()));
        }
        Admission::New(handle, prepared)
    }

    /// Stores the task of a new room, so that it can be aborted.
    pub(crate) fn set_task(&self, handle: &RoomHandle, task: AbortHandle) {
        let mut inner = self.inner.lock();
        let entry = inner.rooms.get_mut(handle.id());
        if let Some(entry) = entry.filter(|entry| std::ptr::eq(entry.handle.core(), handle.core())) {
            entry.task = Some(task);
        }
    }

    pub(crate) fn room(&self, room_id: &RoomId) -> Option<RoomHandle> {
        self.inner.lock().rooms.get(room_id).map(|entry| entry.handle.clone())
    }

    /// Whether the room runs here and `is_wanted` accepts it. Returns `false` if the table stays locked for `patience`.
    pub(crate) fn has_room(
        &self,
        room_id: &RoomId,
        patience: Duration,
        is_wanted: impl Fn(&RoomHandle) -> bool,
    ) -> bool {
        let inner = self.inner.try_lock_for(patience);
        inner.is_some_and(|inner| inner.rooms.get(room_id).is_some_and(|entry| is_wanted(&entry.handle)))
    }

    pub(crate) fn waitlist(&self, room_id: &RoomId) -> Option<Arc<Waitlist>> {
        self.inner.lock().rooms.get(room_id).map(|entry| Arc::clone(&entry.waitlist))
    }

    /// All rooms, in order of their ids.
    pub(crate) fn rooms(&self) -> Vec<RoomHandle> {
        let mut rooms: Vec<RoomHandle> = self.inner.lock().rooms.values().map(|entry| entry.handle.clone()).collect();
        rooms.sort_by(|a, b| a.id().cmp(b.id()));
        rooms
    }

    /// Returns the current epoch of each room, sorted by room id.
    pub(crate) fn epochs(&self) -> Vec<RoomEpoch> {
        self.rooms().iter().map(|room| room.core().room_epoch()).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.inner.lock().rooms.len()
    }

    /// Whether the room has already ended on this server under `epoch`.
    pub(crate) fn has_ended(&self, room_id: &RoomId, epoch: Epoch) -> bool {
        self.inner.lock().over.contains_key(&RoomEpoch { room_id: room_id.clone(), epoch })
    }

    /// Whether the room has ended on this server under the given epoch, but still exists in the cluster.
    pub(crate) fn is_kept(&self, room: &RoomEpoch) -> bool {
        self.inner.lock().over.get(room) == Some(&Fate::Kept)
    }

    /// Whether the room has started on this server under the given epoch, and was then disposed of.
    pub(crate) fn has_finished(&self, room: &RoomEpoch) -> bool {
        self.inner.lock().over.get(room) == Some(&Fate::Finished)
    }

    /// Returns why a room could not be created here.
    pub(crate) fn failure(&self, room: &RoomEpoch) -> Option<String> {
        self.inner.lock().failures.iter().find(|(failed, _)| failed == room).map(|(_, reason)| reason.clone())
    }

    /// Returns the refusal for the players of a room that has ended in its `on_create`. Without an epoch, any counts.
    pub(crate) fn refusal_in_create(&self, room_id: &RoomId, epoch: Option<Epoch>) -> Option<JoinError> {
        let inner = self.inner.lock();
        let is_meant = |room: &RoomEpoch| room.room_id == *room_id && epoch.is_none_or(|epoch| room.epoch == epoch);
        let running = inner.rooms.get(room_id).map(|entry| entry.handle.core());
        let reason = match running.filter(|core| is_meant(&core.room_epoch())) {
            Some(core) => core.ended_in_create.get()?,
            None => &inner.ended_in_create.iter().find(|(room, _)| is_meant(room))?.1,
        };
        Some(JoinError::Refused { room_id: room_id.clone(), reason: reason.clone() })
    }

    /// Whether messages for this room must be resent, because it recently fell asleep or could not be restored here.
    pub(crate) fn returns_messages(&self, room_id: &RoomId) -> bool {
        let inner = self.inner.lock();
        inner.rooms.get(room_id).is_some_and(|entry| entry.handle.core().returns_messages())
            || inner.returning.contains(room_id)
    }

    /// Aborts the tasks of all rooms without waiting for them. Admits no further room, since nobody would save it.
    pub(crate) fn abort_all(&self) {
        self.inner.lock().is_closed = true;
        let tasks: Vec<AbortHandle> = self.inner.lock().rooms.values().filter_map(|entry| entry.task.clone()).collect();
        for task in tasks {
            task.abort();
        }
    }

    fn remove(&self, core: &RoomCore) {
        core.save_health.lock().end();
        let mut inner = self.inner.lock();
        if inner.rooms.get(&core.room_id).is_some_and(|entry| std::ptr::eq(entry.handle.core(), core)) {
            inner.rooms.remove(&core.room_id);
        }
        if let Some(Ended::Failed(reason)) = core.ended.get() {
            inner.failures.push_front((core.room_epoch(), reason.clone()));
            inner.failures.truncate(FAILURES_KEPT);
        }
        if let Some(reason) = core.ended_in_create.get() {
            inner.ended_in_create.push_front((core.room_epoch(), reason.clone()));
            inner.ended_in_create.truncate(FAILURES_KEPT);
        }
        if core.returns_messages() {
            inner.returning.push_front(core.room_id.clone());
            inner.returning.truncate(OVER_KEPT);
        }
        // A lost or panicked room is not marked as ended. It may restart under the same epoch, for example after a
        // failed snapshot read.
        if let Some(ended) = core.ended.get()
            && !matches!(ended, Ended::Lost(_) | Ended::Panicked(_))
        {
            inner.remember(core.room_epoch(), Fate::of(core, ended));
        } else {
            inner.interrupted.push_front(core.room_epoch());
            inner.interrupted.truncate(OVER_KEPT);
        }
    }
}

impl Fate {
    fn of(core: &RoomCore, ended: &Ended) -> Self {
        if ended.goes_on() || matches!(ended, Ended::GivenUp(_)) {
            Self::Kept
        } else if core.has_started() || core.ended_in_create.get().is_some() {
            Self::Finished
        } else {
            Self::NeverStarted
        }
    }
}

impl Inner {
    fn remember(&mut self, room: RoomEpoch, fate: Fate) {
        if self.over.insert(room.clone(), fate).is_none() {
            self.over_in_order.push_back(room);
        }
        if self.over_in_order.len() > OVER_KEPT
            && let Some(oldest) = self.over_in_order.pop_front()
        {
            self.over.remove(&oldest);
        }
    }
}

/// Removes a room from the table when its task ends, for whatever reason.
#[derive(Debug)]
pub(crate) struct ExitGuard {
    pub(crate) table: Arc<RoomTable>,
    pub(crate) core: Arc<RoomCore>,
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.table.remove(&self.core);
        self.core.gone.cancel();
    }
}
