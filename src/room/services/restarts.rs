//! Limits the restarts of a room whose hooks panic.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::model::RoomId;

/// Delays before a room's first, second and third restart within [`PERIOD`]. They give a dependency, such as a
/// database, time to recover.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(10)];
const PERIOD: Duration = Duration::from_mins(10);

/// Tracks which rooms this server has restarted within the last `PERIOD`.
#[derive(Debug, Default)]
pub(crate) struct Restarts(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    in_order: VecDeque<(Instant, RoomId)>,
    by_room: HashMap<RoomId, usize>,
    /// Rooms whose restart is allowed but has not happened yet.
    admitted: HashSet<RoomId>,
}

impl Restarts {
    /// Records a restart and returns its backoff, or `None` if the restart limit is reached.
    pub(crate) fn admit(&self, room_id: &RoomId, now: Instant) -> Option<Duration> {
        let mut recent = self.0.lock();
        recent.forget_until(now);
        let restarts = recent.by_room.entry(room_id.clone()).or_default();
        let pause = PAUSES.get(*restarts).copied()?;
        *restarts += 1;
        recent.in_order.push_back((now, room_id.clone()));
        recent.admitted.insert(room_id.clone());
        Some(pause)
    }

    /// Consumes the restart permission that `admit` granted to a room. Returns `false` if the room has none.
    pub(crate) fn take_admission(&self, room_id: &RoomId) -> bool {
        self.0.lock().admitted.remove(room_id)
    }
}

impl Recent {
    fn forget_until(&mut self, now: Instant) {
        let is_over = |(restart, _): &mut (Instant, RoomId)| now.saturating_duration_since(*restart) >= PERIOD;
        while let Some((_, room_id)) = self.in_order.pop_front_if(is_over) {
            if let Some(restarts) = self.by_room.get_mut(&room_id) {
                *restarts -= 1;
                if *restarts == 0 {
                    self.by_room.remove(&room_id);
                    self.admitted.remove(&room_id);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_are_limited_to_three_in_ten_minutes() {
        let (restarts, start) = (Restarts::default(), Instant::now());
        let [bad, rare] = ["bad", "rare"].map(|id| RoomId::new(id).expect("a valid id"));
        let admitted = |id, minute: u64| restarts.admit(id, start + Duration::from_mins(minute)).is_some();
        assert_eq!([0, 1, 2, 9, 10, 10].map(|minute| admitted(&bad, minute)), [true, true, true, false, true, false]);
        assert!((3..20).all(|time| admitted(&rare, 5 * time)), "a fault now and then");
    }
}
