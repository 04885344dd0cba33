//! Keeps the recent panics of rooms across their restarts, and the copies that they restart from.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    blame::Blame,
    panic_history::{PERIOD, PanicHistory, Refusal, Sender, Verdict},
};
use crate::{
    health::{HealthProblem, ProblemKind},
    model::{Epoch, PlayerId, RoomEpoch, RoomId, SeatId},
    room::PlayerMessage,
    room::{Player, output::counts::Counts},
};

/// Tracks which rooms this server has restarted within the last `PERIOD`.
#[derive(Debug, Default)]
pub(crate) struct Restarts(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    in_order: VecDeque<(Instant, RoomId)>,
    by_room: BTreeMap<RoomId, PanicHistory>,
    /// Rooms whose restart is allowed but has not happened yet.
    admitted: BTreeMap<RoomId, Restart>,
}

#[derive(Debug)]
struct Restart {
    epoch: Epoch,
    /// The version of the stored snapshot, and a copy that is newer.
    copy: Option<(u64, Bytes)>,
    /// As they were at the panic, so that no client repeats the send that has caused it.
    counts: BTreeMap<SeatId, Counts>,
    undone: Undone,
}

/// The players' messages that a room handles again.
#[derive(Debug, Default)]
pub(in crate::room) struct Undone {
    pub(in crate::room) messages: Vec<(PlayerId, PlayerMessage)>,
    /// The version of the snapshot that lacks them. A write that was given up may still store a later one.
    pub(in crate::room) after_version: Option<u64>,
}

impl Restarts {
    /// Records a panic, and returns its verdict and what its sender is refused; `None` if the restart limit is reached.
    /// `retried_for` is how long the room has run since it restarted from a copy, unless it was saved meanwhile.
    pub(crate) fn admit(
        &self,
        room: RoomEpoch,
        players: &[Player],
        blame: &Blame,
        retried_for: Option<Duration>,
    ) -> Option<(Verdict, Option<(Sender, Refusal)>)> {
        let RoomEpoch { room_id, epoch } = room;
        let mut recent = self.0.lock();
        let now = Instant::now();
        recent.forget_until(now);
        let players: Vec<_> = players.iter().map(|player| player.id().clone()).collect();
        let first = || PanicHistory::new(players.iter().cloned().collect());
        let history = recent.by_room.entry(room_id.clone()).or_insert_with(first);
        let verdict = history.judge(blame.panic(history, retried_for), &players, now)?;
        let charged = history.last_charged();
        recent.in_order.push_back((now, room_id.clone()));
        recent
            .admitted
            .insert(room_id, Restart { epoch, copy: None, counts: BTreeMap::new(), undone: Undone::default() });
        Some((verdict, charged))
    }

    /// Lets an admitted room restart from a copy, as long as its snapshot has this version.
    pub(in crate::room) fn keep_copy(&self, room: RoomEpoch, snapshot_version: u64, content: Bytes) {
        let mut recent = self.0.lock();
        let (counts, undone) = recent.admitted.remove(&room.room_id).map_or_default(|kept| (kept.counts, kept.undone));
        let restart = Restart { epoch: room.epoch, copy: Some((snapshot_version, content)), counts, undone };
        recent.admitted.insert(room.room_id, restart);
    }

    /// Keeps what an admitted room's state lacks of its players.
    pub(in crate::room) fn keep_inputs(&self, room_id: &RoomId, players: &[Player], undone: Undone) {
        let counts = players.iter().map(|player| (player.seat_id(), player.counts())).collect();
        if let Some(restart) = self.0.lock().admitted.get_mut(room_id) {
            restart.counts = counts;
            restart.undone = undone;
        }
    }

    pub(crate) fn counts(&self, room: &RoomEpoch, seat_id: SeatId) -> Option<Counts> {
        let recent = self.0.lock();
        recent.admitted.get(&room.room_id).filter(|restart| restart.epoch == room.epoch)?.counts.get(&seat_id).copied()
    }

    /// Whether the room starts because of a panic. Under a later epoch, it may have run elsewhere since.
    pub(in crate::room) fn is_admitted(&self, room: &RoomEpoch) -> bool {
        self.0.lock().admitted.get(&room.room_id).is_some_and(|restart| restart.epoch == room.epoch)
    }

    /// The rooms that have yet to start again.
    pub(crate) fn due(&self) -> Vec<RoomEpoch> {
        let recent = self.0.lock();
        recent
            .admitted
            .iter()
            .map(|(room_id, restart)| RoomEpoch { room_id: room_id.clone(), epoch: restart.epoch })
            .collect()
    }

    pub(crate) fn copy(&self, room_id: &RoomId, snapshot_version: u64) -> Option<Bytes> {
        let (version, content) = self.0.lock().admitted.get(room_id)?.copy.clone()?;
        (version == snapshot_version).then_some(content)
    }

    pub(in crate::room) fn drop_copy(&self, room_id: &RoomId) {
        if let Some(restart) = self.0.lock().admitted.get_mut(room_id) {
            restart.copy = None;
        }
    }

    /// Call once the room is live again. A restart that is interrupted before that still finds its copy.
    /// Returns the messages to handle again.
    pub(in crate::room) fn restarted(&self, room_id: &RoomId) -> Undone {
        self.0.lock().admitted.remove(room_id).map_or_default(|restart| restart.undone)
    }

    /// Forgets the panics of a removed room, so that a new room with its id does not inherit them.
    pub(crate) fn forget(&self, room_id: &RoomId) {
        let mut recent = self.0.lock();
        recent.by_room.remove(room_id);
        recent.admitted.remove(room_id);
    }

    /// Lists the rooms that refuse a whole group of senders.
    pub(crate) fn problems(&self) -> Vec<HealthProblem> {
        let mut recent = self.0.lock();
        recent.forget_until(Instant::now());
        let refusing = recent.by_room.iter().filter_map(|(room_id, history)| Some((room_id, history.refused_group()?)));
        let problems = refusing.map(|(room_id, group)| HealthProblem {
            kind: ProblemKind::RefusedSenders,
            room_id: Some(room_id.clone()),
            message: format!("the room refuses inputs of {group} for ten minutes: fix the panic that the log shows"),
        });
        problems.collect()
    }

    pub(crate) fn history(&self, room_id: &RoomId) -> Option<Box<PanicHistory>> {
        let mut recent = self.0.lock();
        recent.forget_until(Instant::now());
        recent.by_room.get(room_id).cloned().map(Box::new)
    }
}

impl Recent {
    fn forget_until(&mut self, now: Instant) {
        let is_over = |(restart, _): &mut (Instant, RoomId)| now.saturating_duration_since(*restart) >= PERIOD;
        while let Some((_, room_id)) = self.in_order.pop_front_if(is_over) {
            if self.by_room.get_mut(&room_id).is_some_and(|history| !history.retain_recent(now)) {
                self.by_room.remove(&room_id);
                self.admitted.remove(&room_id);
            }
        }
    }
}
