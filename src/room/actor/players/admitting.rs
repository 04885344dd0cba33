//! Runs the game's admission check. Every new player and spectator enters through [`RoomActor::admit`].
//!
//! The room goes on during a check, and a move does not wait for it. If the room ends here, the check is dropped with
//! its reply channel, and the caller tries again at the next owner.

use std::sync::Arc;

use serde_json::Value;
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use super::seats::Seats;
use crate::{
    room::{
        AdmissionError, JoinError,
        actor::{
            PlayerJoin, RoomActor, SeatEntry,
            input::command::{Checked, Done},
        },
        admission::{ADMISSION_TIMEOUT, ADMISSIONS_MAX},
        core::Way,
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Lets a player or spectator enter, after the check if the room has one.
    pub(crate) async fn admit(&mut self, join: PlayerJoin, way: Way) {
        let Some(join) = self.unless_seated(join, way).await else { return };
        if let Some(refusal) = self.view.refusal(self.core(), &join.entry, way) {
            log_limited!(warn, room = %self.core().room_id, "a room refuses new players, because its view fails");
            self.seats.free(join.entry.seat_id);
            let _ = join.entry.reply.send(Err(refusal));
            return;
        }
        let check = match self.game.create_check(&join, way) {
            Ok(Some(check)) => check,
            Ok(None) => return self.enter(join, way, Value::Null).await,
            Err(error) => return self.seats.reject(join, way, Some(error)),
        };
        let Some(permit) = self.seats.take_permit(way) else {
            return self.seats.reject(join, way, Some(AdmissionError::unavailable("too many checks are running")));
        };
        let connection = join.entry.connection.clone();
        let task = self.work.of_hooks.spawn_attached(Box::pin(async move {
            let _permit = permit;
            timeout(ADMISSION_TIMEOUT, check).await.unwrap_or_else(|_| Err(AdmissionError::timed_out()))
        }));
        self.core().applicants.lock().insert(join.entry.seat_id, way);
        let epoch = self.core().epoch();
        self.work.push(Box::pin(async move {
            let outcome = tokio::select! {
                biased;
                () = connection.closed() => None,
                outcome = task => Some(outcome.unwrap_or_else(|panic| Err(panic.into()))),
            };
            Done::Checked(Box::new(Checked { join, way, epoch, outcome }))
        }));
    }

    pub(crate) async fn finish_admission(&mut self, Checked { join, way, epoch, outcome }: Checked) {
        match outcome {
            // After a move that has failed, the registry may no longer list the seat as joined.
            Some(Ok(admission)) if epoch == self.core().epoch() => {
                self.seats.count_admission("admitted");
                self.enter(join, way, admission).await;
            }
            outcome => self.seats.reject(join, way, outcome.and_then(Result::err)),
        }
    }

    async fn enter(&mut self, join: PlayerJoin, way: Way, admission: Value) {
        let seat_id = join.entry.seat_id;
        if way == Way::Watch {
            self.add_spectator(join, admission).await;
        } else if let Some(join) = self.unless_seated(join, way).await {
            if self.seats.needs_seat_check() {
                return self.work.push(self.seats.begin_seat_check(join, way, admission));
            }
            self.join(join, admission).await;
        }
        self.core().applicants.lock().remove(&seat_id);
    }
}

impl Seats {
    /// Lets the reserved seats of unfinished checks expire, since their players may never try again.
    pub(crate) fn release_applicants(&self) {
        let applicants = std::mem::take(&mut *self.core.applicants.lock());
        for (seat_id, _) in applicants.into_iter().filter(|(_, way)| *way == Way::Token) {
            self.keep_seat_for_retry(seat_id);
        }
    }

    /// No seat limits the checks of spectators, so they get only their room's places, and half of the server's.
    fn take_permit(&self, way: Way) -> Option<OwnedSemaphorePermit> {
        if way == Way::Watch {
            let watching = self.core.applicants.lock().values().filter(|other| **other == way).count();
            if watching >= self.core.config.spectators as usize
                || self.env.host.admissions.available_permits() <= ADMISSIONS_MAX / 2
            {
                return None;
            }
        }
        Arc::clone(&self.env.host.admissions).try_acquire_owned().ok()
    }

    /// Answers an applicant who does not enter. `error` is `None` if its check was cancelled.
    fn reject(&mut self, PlayerJoin { player_id, entry, .. }: PlayerJoin, way: Way, error: Option<AdmissionError>) {
        let retry = || JoinError::Unavailable("the game cannot admit players now: try again".to_owned());
        let (outcome, answer) = match error {
            Some(refusal) if refusal.is_refusal => {
                self.core.note_refused(&player_id, entry.seat_id);
                // After `JoinError::Refused`, a join by type would repeat the check in other rooms, and create one.
                ("refused", JoinError::Invalid(refusal.to_string()))
            }
            Some(error) => {
                log_limited!(warn, room = %self.core.room_id, player = %player_id, %error, "an admission check has failed");
                ("failed", retry())
            }
            None => ("cancelled", retry()),
        };
        self.count_admission(outcome);
        self.turn_away(entry, way, answer);
    }

    /// Answers an applicant with an error. A reserved seat is kept if another attempt may succeed.
    pub(crate) fn turn_away(&mut self, entry: SeatEntry, way: Way, answer: JoinError) {
        match (way, &answer) {
            (Way::Watch, _) => {}
            (Way::Token, JoinError::Unavailable(_)) => self.keep_seat_for_retry(entry.seat_id),
            (Way::Token | Way::Join, _) => self.free(entry.seat_id),
        }
        let _ = entry.reply.send(Err(answer));
        self.core.applicants.lock().remove(&entry.seat_id);
    }

    fn count_admission(&self, outcome: &'static str) {
        match outcome {
            "failed" => self.env.host.failed_admissions.note_failure(&self.core.room_type),
            "cancelled" => {}
            _ => self.env.host.failed_admissions.note_verdict(&self.core.room_type),
        }
        let room_type = self.core.room_type.to_string();
        metrics::counter!("roomraft_admissions_total", "room_type" => room_type, "outcome" => outcome).increment(1);
    }
}
