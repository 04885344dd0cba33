//! The evidence against a room whose server has died, from [`Format::Eighth`] on.
//!
//! The loss of its server puts a room on probation. The registry then records what the room was doing at each further
//! death. It never takes a room from a live owner: the next owner reads the [`Verdict`] before it runs any game code.

use super::{
    Format, Registry, Rejection, Reply,
    details::{Evidence, Probation, RetryBackoff},
    effects::{Effects, Outcome},
    records::{Room, RoomNumber},
    retries::{GIVEN_UP_PAUSES_MS, RESTORE_PAUSES_MS},
};
use crate::model::{Epoch, RoomEpoch, RoomState};

/// How many deaths in a row park a room without an abort. That many runs are remembered.
pub(crate) const RUNS_KEPT: usize = 4;
/// Probation ends at the first claim this long after the last death. For rooms that are only ever awake briefly.
pub(crate) const PROBATION_MAX_MS: u64 = 7 * 86_400_000;
/// With jitter, the first three pauses end before a client gives up.
const DEATHS_PAUSE_MS: u64 = 4_000;
const ABORTS_PAUSE_MS: u64 = *GIVEN_UP_PAUSES_MS.start();

/// The decision to park a room instead of running it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Two processes aborted while its code was running.
    Aborts,
    /// Its code was running at four deaths in a row. A busy room may be innocent.
    Deaths,
}

impl Verdict {
    /// Returns the minimum pause before the next try, in milliseconds.
    pub fn pause_ms(self) -> u64 {
        match self {
            Self::Aborts => ABORTS_PAUSE_MS,
            Self::Deaths => DEATHS_PAUSE_MS,
        }
    }
}

impl Probation {
    /// Returns the verdict against the room, or `None` if it may run.
    pub fn verdict(&self) -> Option<Verdict> {
        let reported = self.runs.iter().rev().filter(|(_, evidence)| *evidence != Evidence::Unknown);
        let in_a_row = reported.clone().take_while(|(_, evidence)| *evidence != Evidence::Innocent);
        let new = in_a_row.clone().filter(|(epoch, _)| *epoch > self.judged);
        let has_new_abort = new.map(|(_, evidence)| *evidence).max()? == Evidence::Aborted;
        let aborts = reported.filter(|(_, evidence)| *evidence == Evidence::Aborted).count();
        // A room from another backend has only its pause, and no runs.
        if has_new_abort && (aborts >= 2 || self.pause_ms >= ABORTS_PAUSE_MS) {
            return Some(Verdict::Aborts);
        }
        (in_a_row.count() >= RUNS_KEPT).then_some(Verdict::Deaths)
    }

    /// Whether the last run has no report yet, and an abort in it would park the room.
    pub(crate) fn depends_on_last_report(&self) -> bool {
        let mut at_worst = self.clone();
        let Some((_, last @ Evidence::Unknown)) = at_worst.runs.last_mut() else { return false };
        *last = Evidence::Aborted;
        at_worst.verdict() == Some(Verdict::Aborts)
    }

    /// Reports may be repeated, and may arrive in any order.
    pub(super) fn record(&mut self, format: Format, epoch: Epoch, evidence: Evidence) {
        match self.runs.binary_search_by_key(&epoch, |(epoch, _)| *epoch) {
            Ok(index) => self.runs[index].1 = self.runs[index].1.max(evidence),
            Err(index) => self.runs.insert(index, (epoch, evidence)),
        }
        if format >= Format::Ninth {
            self.drop_old_runs();
        } else if self.runs.len() > RUNS_KEPT {
            self.runs.remove(0);
        }
    }

    /// Keeps the last run, the latest reported runs, and the last abort before those.
    fn drop_old_runs(&mut self) {
        let unreported = self.runs.pop_if(|(_, evidence)| *evidence == Evidence::Unknown);
        self.runs.retain(|(_, evidence)| *evidence != Evidence::Unknown);
        let old = ..self.runs.len().saturating_sub(RUNS_KEPT);
        let abort = self.runs[old].iter().copied().rfind(|(_, evidence)| *evidence == Evidence::Aborted);
        self.runs.splice(old, abort);
        self.runs.extend(unreported);
    }
}

impl Registry {
    /// Records the loss of the server of a room that has just been orphaned.
    pub(super) fn record_lost_owner(&mut self, effects: &mut Effects, number: RoomNumber) {
        if self.format < Format::Eighth {
            return;
        }
        let format = self.format;
        let lost_at = effects.now_ms;
        let mut needs_retry = false;
        self.change_room(effects, number, |room| {
            let epoch = room.registration.epoch;
            if let Some(probation) = &mut room.details.probation {
                probation.lost_at = lost_at;
                probation.record(format, epoch, Evidence::Unknown);
            } else {
                let probation = Probation { lost_at, runs: Vec::new(), judged: epoch, pause_ms: 0, release: 0 };
                room.details.probation = Some(Box::new(probation));
            }
            // Other rooms' crashes may have used up the attempts. Retry soon, and leave the decision to the verdict.
            needs_retry = room.needs_newer_than().is_some() && room.snapshot.is_some();
            if needs_retry {
                room.registration.state = RoomState::Parked;
            }
        });
        if needs_retry {
            // These deaths prove nothing about the room, so its pause does not grow.
            let (shortest, longest) = RESTORE_PAUSES_MS.into_inner();
            self.schedule_retry(effects, number, shortest..=if format >= Format::Ninth { shortest } else { longest });
        }
    }

    /// Records how a room's run under the given epoch ended. Does nothing unless the room is on probation.
    pub(super) fn report_run(&mut self, effects: &mut Effects, run: &RoomEpoch, evidence: Evidence) -> Outcome {
        let number = self.room_number(&run.room_id).ok_or_else(|| Rejection::RoomUnknown(run.room_id.clone()))?;
        let format = self.format;
        self.change_room(effects, number, |room| {
            if let Some(probation) = room.details.probation.as_mut().filter(|_| run.epoch <= room.registration.epoch) {
                probation.record(format, run.epoch, evidence);
                if format >= Format::Ninth && evidence == Evidence::Innocent && run.epoch > probation.judged {
                    probation.pause_ms = 0;
                }
            }
        });
        Ok(Reply::Done)
    }

    pub(super) fn end_probation(&mut self, effects: &mut Effects, room: &RoomEpoch) -> Outcome {
        let number = self.owned_room(room)?;
        self.change_room(effects, number, |room| room.details.probation = None);
        Ok(Reply::Done)
    }

    /// Carries out a [`Verdict`]. A room that was never created is parked too, so that its id is not created again at
    /// once. It is removed after the pause.
    pub(super) fn park_crashing_room(
        &mut self,
        effects: &mut Effects,
        room: &RoomEpoch,
        reason: &str,
        pause_ms: u64,
    ) -> Outcome {
        let number = self.owned_room(room)?;
        if self.rooms.get(&number).is_some_and(|record| record.lived) {
            self.saved_room(room)?;
        }
        let format = self.format;
        self.change_room(effects, number, |record| {
            if let Some(probation) = &mut record.details.probation {
                if format >= Format::Ninth && probation.pause_ms == 0 {
                    record.details.backoff = RetryBackoff::default();
                }
                probation.judged = room.epoch;
                probation.pause_ms = pause_ms;
            }
        });
        self.park_with_reason(effects, number, reason, pause_ms..=*GIVEN_UP_PAUSES_MS.end());
        self.use_up_attempts(effects, number);
        // The server that crashed may be newer than the one that parks the room, and must wait too.
        self.change_room(effects, number, |record| {
            if let Some(failure) = &mut record.registration.failure
                && let Some(probation) = &record.details.probation
            {
                failure.release = failure.release.max(probation.release);
            }
        });
        Ok(Reply::Done)
    }
}

impl Room {
    /// Ends a probation that has lasted [`PROBATION_MAX_MS`].
    pub(super) fn expire_probation(&mut self, now_ms: u64) {
        self.details.probation.take_if(|probation| now_ms.saturating_sub(probation.lost_at) >= PROBATION_MAX_MS);
    }
}
