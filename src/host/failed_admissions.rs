//! Notices that a room type's `admit` lets nobody in.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    health::{HealthProblem, ProblemKind},
    model::RoomType,
};

const IN_A_ROW: u32 = 5;
/// Shorter than the alerts wait, so that only lasting failures page.
const SHOWN: Duration = Duration::from_secs(30);

/// For each type, the failures since the last verdict, and the time of the last one.
#[derive(Debug, Default)]
pub(crate) struct FailedAdmissions(Mutex<BTreeMap<RoomType, (u32, Instant)>>);

impl FailedAdmissions {
    pub(crate) fn note_failure(&self, room_type: &RoomType) {
        let mut types = self.0.lock();
        let earlier = types.get(room_type).filter(|(_, last)| last.elapsed() < SHOWN).map_or(0, |(count, _)| *count);
        types.insert(room_type.clone(), (earlier.saturating_add(1), Instant::now()));
    }

    pub(crate) fn note_verdict(&self, room_type: &RoomType) {
        self.0.lock().remove(room_type);
    }

    pub(crate) fn problems(&self) -> Vec<HealthProblem> {
        let types = self.0.lock();
        let failing = types.iter().filter(|(_, (count, last))| *count >= IN_A_ROW && last.elapsed() < SHOWN);
        let describe = |room_type: &RoomType| {
            format!("`admit` of type {} keeps failing, so nobody enters: the log has its errors", room_type.defined())
        };
        failing
            .map(|(room_type, _)| HealthProblem::of_server(ProblemKind::FailingAdmission, describe(room_type)))
            .collect()
    }
}
