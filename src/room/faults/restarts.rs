//! Keeps the recent panics of rooms across their restarts.

use std::collections::{BTreeMap, HashSet, VecDeque};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    blame::Blame,
    panic_history::{Charge, PERIOD, PanicHistory},
};
use crate::{
    health::{HealthProblem, ProblemKind},
    model::RoomId,
    room::Player,
};

/// Tracks which rooms this server has restarted within the last `PERIOD`.
#[derive(Debug, Default)]
pub(crate) struct Restarts(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    in_order: VecDeque<(Instant, RoomId)>,
    by_room: BTreeMap<RoomId, PanicHistory>,
    /// Rooms whose restart is allowed but has not happened yet.
    admitted: HashSet<RoomId>,
}

impl Restarts {
    /// Records a panic. Returns `None` if the restart limit is reached.
    pub(in crate::room) fn admit(&self, room_id: &RoomId, players: &[Player], blame: &Blame) -> Option<Charge> {
        let mut recent = self.0.lock();
        let now = Instant::now();
        recent.forget_until(now);
        let first = || PanicHistory::new(players.iter().map(|player| player.id().clone()).collect());
        let charge = blame.charge(recent.by_room.entry(room_id.clone()).or_insert_with(first), now)?;
        recent.in_order.push_back((now, room_id.clone()));
        recent.admitted.insert(room_id.clone());
        Some(charge)
    }

    /// Consumes the restart permission that `admit` granted to a room. Returns `false` if the room has none.
    pub(crate) fn take_admission(&self, room_id: &RoomId) -> bool {
        self.0.lock().admitted.remove(room_id)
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
