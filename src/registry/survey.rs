//! Summarizes the rooms without an owner, for health checks. `redis/scripts/survey.lua` does the same.

use imbl::OrdSet;

use super::{
    Registry,
    records::{RoomNumber, RoomsOfType},
};
use crate::model::{RoomFailure, RoomId, RoomType};

/// Maximum number of rooms that a group names.
pub(crate) const ROOMS_NAMED_MAX: usize = 10;
/// How many orphaned or parked rooms of a type are checked for a failed restore. The rest count as not failed.
pub(crate) const SURVEYED_MAX: usize = 250;

/// Rooms in the same condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoomGroup {
    /// The number of rooms.
    pub count: usize,
    /// The first few rooms.
    pub named: Vec<RoomId>,
    /// The longest time that one of the rooms has waited for a server; 0 for failed and sleeping rooms.
    pub waited_ms: u64,
}

/// The rooms of one registered type that have no owner. On Redis, each shard of a type has its own survey.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSurvey {
    /// The registered type.
    pub room_type: RoomType,
    /// Rooms whose last restore failed, with any number of attempts.
    pub failed: RoomGroup,
    /// The error of the first failed room; empty if its servers ended without reporting one.
    pub failure: String,
    /// Orphaned rooms that have not failed.
    pub orphaned: RoomGroup,
    /// Parked rooms that have not failed and do not sleep.
    pub parked: RoomGroup,
    /// Sleeping rooms.
    pub asleep: RoomGroup,
    /// The sleeping rooms whose timer is due.
    pub due: RoomGroup,
}

impl Registry {
    /// Surveys each type that has rooms without an owner. `now_ms` is cluster time; timers use `wall_ms`.
    pub(crate) fn survey(&self, now_ms: u64, wall_ms: u64) -> Vec<RoomSurvey> {
        let surveys = self.types.iter().map(|(room_type, rooms)| self.survey_type(room_type, rooms, now_ms, wall_ms));
        surveys.filter(|survey| survey.groups().iter().any(|group| group.count > 0)).collect()
    }

    fn survey_type(&self, room_type: &RoomType, rooms: &RoomsOfType, now_ms: u64, wall_ms: u64) -> RoomSurvey {
        let mut failed = self.group(rooms.failed.len(), &mut rooms.failed.iter(), 0);
        let orphaned = self.waiting_group(&rooms.orphaned, now_ms, &mut failed);
        let parked = self.waiting_group(&rooms.parked, now_ms, &mut failed);
        let failure = failed.named.first().and_then(|room_id| self.room(room_id)?.failure.as_ref());
        let due = || rooms.asleep.iter().take_while(|(wakes_at, _)| *wakes_at <= wall_ms);
        RoomSurvey {
            room_type: room_type.clone(),
            failure: failure.map_or_default(|failure| failure.reason.clone()),
            failed,
            orphaned,
            parked,
            asleep: self.group(rooms.asleep.len(), &mut rooms.asleep.iter(), 0),
            due: self.group(due().count(), &mut due(), wall_ms),
        }
    }

    /// Groups the rooms of `index`, except those with a restore error, which are added to `failed`.
    fn waiting_group(&self, index: &OrdSet<(u64, RoomNumber)>, now_ms: u64, failed: &mut RoomGroup) -> RoomGroup {
        let mut count = index.len();
        let mut waiting = Vec::new();
        for entry in index.iter().take(SURVEYED_MAX) {
            let room = self.rooms.get(&entry.1).map(|room| &room.registration);
            if let Some(room) = room.filter(|room| room.failure.as_ref().is_some_and(RoomFailure::has_reason)) {
                count -= 1;
                failed.count += 1;
                failed.named.push(room.room_id.clone());
            } else {
                waiting.push(entry);
            }
        }
        failed.named.truncate(ROOMS_NAMED_MAX);
        self.group(count, &mut waiting.into_iter(), now_ms)
    }

    /// Builds a group from index entries, each with the time since which its room has waited.
    fn group(&self, count: usize, entries: &mut dyn Iterator<Item = &(u64, RoomNumber)>, now_ms: u64) -> RoomGroup {
        let mut group = RoomGroup { count, ..RoomGroup::default() };
        for (since, number) in entries.take(ROOMS_NAMED_MAX) {
            group.waited_ms = group.waited_ms.max(now_ms.saturating_sub(*since));
            group.named.extend(self.rooms.get(number).map(|room| room.registration.room_id.clone()));
        }
        group
    }
}

impl RoomSurvey {
    /// The groups that together contain each room once.
    pub(crate) fn groups(&self) -> [&RoomGroup; 4] {
        [&self.failed, &self.orphaned, &self.parked, &self.asleep]
    }
}
