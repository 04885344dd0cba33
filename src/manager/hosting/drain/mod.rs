//! Draining: moves all rooms of this server to other servers.

mod first_restores;
mod moves;

use std::{
    collections::{BTreeMap, HashSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Hosting, stalled_shard::wait_for_any_shard};
use crate::{
    adapter::{Consistency, retry},
    host::migration::Targets,
    manager::{
        DistributedRoomManager,
        local_server::{LocalServer, Phase},
    },
    model::RoomId,
    room::{
        DrainReport, DrainedRoom, Ended, RoomFate, RoomHandle,
        actor::{Purpose, Stop},
        saves::health::SaveFailure,
    },
    util::task::join_all,
};

/// A restart that keeps failing must not keep a drain going.
const RESTART_ROUNDS_MAX: u32 = 5;

impl DistributedRoomManager {
    /// Moves all rooms of this server to other servers. Returns when none is left, or reports those that stayed.
    ///
    /// From now on this server takes no new players and no new rooms (`UNAVAILABLE`). It stays
    /// registered as draining until it is [stopped](Self::stop). The rooms are spread evenly over
    /// the servers that serve their type and have capacity. Several rooms move at a time, and each
    /// move is limited by `migration_timeout`. A server that takes no room for that long gets no further offer. A room
    /// that no server can take is saved and parked; a room without a state to save is disposed of. A room whose save
    /// fails keeps running, and is reported as [stayed](RoomFate::Stayed). Safe to call again: the report is empty if
    /// this server has no rooms left, or does not run. If this future is dropped, the server stays draining, and the
    /// next call moves the rest.
    pub async fn drain(&self) -> DrainReport {
        self.parts.drain.run(UnsavedRooms::Stay).await
    }

    /// Like [`drain`](Self::drain), but also ends the rooms that cannot be saved.
    pub(crate) async fn drain_for_stop(&self) -> DrainReport {
        self.parts.drain.run(UnsavedRooms::End).await
    }
}

/// What a drain does with the rooms whose save fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnsavedRooms {
    Stay,
    End,
}

/// One pass over this server's rooms. The rooms of stalled shards get a later pass, so that they delay no others.
struct Pass<'a> {
    targets: &'a Mutex<Targets>,
    /// The rooms that an earlier pass has tried to park.
    handled: HashSet<RoomId>,
    skips_stalled: bool,
    skipped: Mutex<HashSet<RoomId>>,
}

impl<'a> Pass<'a> {
    fn new(targets: &'a Mutex<Targets>, handled: &[RoomHandle], skips_stalled: bool) -> Self {
        let handled = handled.iter().map(|room| room.id().clone()).collect();
        Self { targets, handled, skips_stalled, skipped: Mutex::default() }
    }

    /// A room that an earlier drain has stopped gets no later pass: it is frozen, and would only prolong the stop.
    fn skip(&self, room: &RoomHandle) {
        if !room.is_stopping() {
            self.skipped.lock().insert(room.id().clone());
        }
    }

    fn rooms(&self, hosting: &Hosting) -> Vec<RoomHandle> {
        let mut rooms = hosting.table.rooms();
        rooms.retain(|room| !self.handled.contains(room.id()) && !self.skipped.lock().contains(room.id()));
        rooms
    }

    fn skipped_rooms(&self, hosting: &Hosting) -> Vec<RoomHandle> {
        hosting.table.rooms().into_iter().filter(|room| self.skipped.lock().contains(room.id())).collect()
    }
}

pub(crate) struct Drain {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    /// Locked during a drain, so that only one drain runs at a time.
    running: tokio::sync::Mutex<()>,
}

impl Drain {
    pub(crate) fn new(hosting: Arc<Hosting>) -> Self {
        Self { local: Arc::clone(&hosting.local), hosting, running: tokio::sync::Mutex::default() }
    }

    async fn run(&self, unsaved: UnsavedRooms) -> DrainReport {
        let _one_at_a_time = self.running.lock().await;
        let began = Instant::now();
        self.local.change_phase(Phase::Running, Phase::Draining);
        if self.local.phase() != Phase::Draining {
            return DrainReport::default();
        }
        if unsaved == UnsavedRooms::End {
            self.local.env.tally.begin_stop();
        }
        self.local.announce_draining().await;
        let mut drained = BTreeMap::new();
        let targets = Mutex::default();
        // Loop, because a join that began before the drain may still start a room.
        for round in 0.. {
            if round < RESTART_ROUNDS_MAX {
                self.while_leased(self.restart_after_panics()).await;
            }
            if self.hosting.table.len() == 0 {
                break;
            }
            let left = self.move_or_park(unsaved, &targets, &mut drained).await;
            if left.iter().any(|room| !room.has_ended()) {
                break;
            }
        }
        DrainReport { rooms: drained.into_values().collect(), took: began.elapsed() }
    }

    /// Between a panic and its restart, a room is in no table, and only this server's memory has its last state.
    async fn restart_after_panics(&self) {
        let Some(server) = self.local.registration() else { return };
        for room in self.local.env.restarts.due() {
            if let Ok(Some(record)) = self.local.adapter.room(&room.room_id, Consistency::Linearizable).await
                && record.epoch == room.epoch
                && record.server_id.as_ref() == Some(&server.server_id)
            {
                let _ = self.hosting.ensure_running(&server, &record);
            }
        }
    }

    /// Returns the rooms that have not moved.
    async fn move_or_park(
        &self,
        unsaved: UnsavedRooms,
        targets: &Mutex<Targets>,
        drained: &mut BTreeMap<RoomId, DrainedRoom>,
    ) -> Vec<RoomHandle> {
        let mut left = Vec::new();
        let mut stalled_before = usize::MAX;
        let mut skips_stalled = true;
        let mut waiting_since = None;
        loop {
            let pass = Pass::new(targets, &left, skips_stalled);
            self.while_leased(self.move_rooms(&pass, drained)).await;
            let unmoved = pass.rooms(&self.hosting);
            self.park_rooms(&unmoved, unsaved, drained).await;
            left.extend(unmoved);

            let stalled = pass.skipped_rooms(&self.hosting);
            if stalled.is_empty() {
                return left;
            }
            let since = *waiting_since.get_or_insert_with(Instant::now);
            if self.while_leased(wait_for_any_shard(&*self.local.adapter, &stalled, since.elapsed())).await
                != Some(true)
            {
                let stalled = pass.skipped_rooms(&self.hosting);
                self.give_up(&stalled, unsaved, drained).await;
                return [left, stalled].concat();
            }
            // A shard that keeps returning and stalling must not keep the drain going.
            skips_stalled = stalled.len() < stalled_before;
            stalled_before = stalled.len();
        }
    }

    /// Handles the rooms whose shard has not returned.
    async fn give_up(&self, rooms: &[RoomHandle], unsaved: UnsavedRooms, drained: &mut BTreeMap<RoomId, DrainedRoom>) {
        if unsaved == UnsavedRooms::End || !self.local.env.host.lease.may_act() {
            return self.park_rooms(rooms, unsaved, drained).await;
        }
        for room in rooms {
            let fate = keeps_running(SaveFailure::Backend);
            drained.insert(room.id().clone(), DrainedRoom { fate, ..drained_room(room) });
        }
    }

    async fn while_leased<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.local.lease_lost() => None,
            output = work => Some(output),
        }
    }

    /// Saves and parks rooms, and records each outcome.
    async fn park_rooms(
        &self,
        rooms: &[RoomHandle],
        unsaved: UnsavedRooms,
        drained: &mut BTreeMap<RoomId, DrainedRoom>,
    ) {
        for room in rooms {
            drained.entry(room.id().clone()).or_insert_with(|| drained_room(room));
        }
        let fates = join_all(rooms.iter().map(|room| self.park_in_time(room, unsaved))).await;
        for (room, fate) in rooms.iter().zip(fates) {
            drained.entry(room.id().clone()).and_modify(|entry| entry.fate = fate);
        }
    }

    async fn park_in_time(&self, room: &RoomHandle, unsaved: UnsavedRooms) -> RoomFate {
        let stayed = |reason: &str| RoomFate::Stayed { reason: reason.to_owned() };
        tokio::select! {
            biased;
            fate = self.park(room, unsaved) => fate,
            () = self.local.env.host.last_saves.stalled_for(self.local.options.migration_timeout) => {
                stayed("it did not end in time: a hook is still running, or the registry does not answer")
            }
            () = self.local.lease_lost() => stayed("this server has lost its connection to the cluster"),
        }
    }

    async fn park(&self, room: &RoomHandle, unsaved: UnsavedRooms) -> RoomFate {
        if unsaved == UnsavedRooms::Stay {
            // A stop cannot be taken back, so find out first whether the room can be saved.
            tokio::select! {
                biased;
                _ = retry(|| room.save_for(Purpose::Stop)) => {}
                () = self.local.env.host.last_saves.stalled_for(self.local.options.migration_timeout / 4) => {}
            }
            if room.core().save_failure().is_none() {
                // The save may still wait for its turn. A room that is stuck in a hook has not begun it.
                let written = pin!(room.core().paced_write.lock());
                drop(self.local.env.host.adapter.unless_stalled(room.id(), written).await);
            }
            if let Some(failure) = room.core().save_failure().filter(|_| !room.has_ended()) {
                return keeps_running(failure);
            }
        }
        room.stop(Stop::Park);
        room.wait_until_ended().await;
        fate(room)
    }
}

fn keeps_running(failure: SaveFailure) -> RoomFate {
    RoomFate::Stayed { reason: format!("it cannot be saved, and keeps running: {failure}") }
}

/// The drain outcome of a room that has ended on this server.
fn fate(room: &RoomHandle) -> RoomFate {
    match room.core().ended.get() {
        Some(Ended::Parked) if let Some(failure) = room.core().save_failure() => {
            RoomFate::Stayed { reason: format!("it was parked without its last state: {failure}") }
        }
        Some(Ended::GivenUp(reason)) => {
            RoomFate::Stayed { reason: format!("it was parked without its last state: {reason}") }
        }
        Some(Ended::Parked | Ended::Asleep) => RoomFate::Parked,
        Some(Ended::Disposed(reason) | Ended::Failed(reason)) => RoomFate::Disposed { reason: reason.clone() },
        Some(Ended::Moved(owner)) if let Some(to) = owner.server_id.clone() => {
            RoomFate::Moved { to, frozen: Duration::ZERO }
        }
        Some(Ended::Lost(reason) | Ended::Panicked(reason)) => RoomFate::Stayed { reason: reason.clone() },
        Some(Ended::Moved(_)) | None => RoomFate::Stayed { reason: "its task was ended".to_owned() },
    }
}

fn drained_room(room: &RoomHandle) -> DrainedRoom {
    DrainedRoom {
        room_id: room.id().clone(),
        room_type: room.room_type().clone(),
        players: room.player_count(),
        fate: RoomFate::Parked,
    }
}
