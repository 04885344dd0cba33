//! Runs the game's admission check. Every new player and spectator enters through [`RoomActor::admit`].
//!
//! The room goes on during a check, and a move does not wait for it. If the room ends here, the check is dropped with
//! its reply channel, and the caller tries again at the next owner.

use std::{collections::BTreeSet, future::ready, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use super::{joining::watch_connection, seats::Seats};
use crate::{
    adapter::{AdapterError, retry},
    model::{Epoch, PlayerId, RoomId},
    room::{
        ADMISSION_TIMEOUT, AdmissionError, DisconnectCause, Environment, JoinError, Player, Way,
        actor::{
            Done, Hook, PlayerJoin, RoomActor, SeatEntry,
            input::command::{Checked, SeatCheck},
        },
        admission::ADMISSIONS_MAX,
    },
    util::log_limit::log_limited,
};

/// How long a newcomer waits for the registry's list.
const READ_LIMIT: Duration = Duration::from_secs(2);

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

    /// Adds a spectator unless the game refuses it or the limit is reached. It has no seat, and is not in the registry.
    pub(super) async fn add_spectator(&mut self, join: PlayerJoin, admission: Value) {
        let PlayerJoin { player_id, data, entry } = join;
        let SeatEntry { seat_id, connection, respond, reply, .. } = entry;
        let spectator = self.core().new_player(player_id.clone(), seat_id, connection.arrival().order(data));
        spectator.connect(connection.clone(), String::new());
        if self.core().config.spectators > 0 {
            spectator.set_admission(Some(admission));
            let Some(checked) = self.run_hook(Hook::Watch(&spectator)).await else { return };
            spectator.set_admission(None);
            match checked {
                Ok(()) => {}
                Err(error) if error.is_fatal() => {
                    let _ = reply.send(Err(JoinError::Internal("the room failed during the join".to_owned())));
                    return self.check(Err(error)).await;
                }
                // After `JoinError::Refused`, a call by type would create a room.
                Err(refusal) => return drop(reply.send(Err(JoinError::Invalid(refusal.to_string())))),
            }
        }
        let core = self.handle.core();
        if !core.insert_spectator(&connection, spectator.clone()) {
            let refusal = match core.config.spectators {
                0 => JoinError::NotFound("nobody can watch this room".to_owned()),
                // Return a retryable error: this spectator's own dead connection may still count toward the limit.
                most => JoinError::Unavailable(format!("{most} are watching this room already: try again later")),
            };
            let _ = reply.send(Err(refusal));
            return;
        }
        let joined = self.game.joined(player_id, String::new(), self.script.is_some());
        if let Some(response) = respond(&joined) {
            connection.send(response);
        }
        self.rollback.tell_spectator(&connection);
        let _ = reply.send(Ok(joined));
        self.work.push(watch_connection(&spectator, connection));
    }

    pub(crate) async fn finish_seat_check(&mut self, check: SeatCheck) {
        let mut gone = self.seats.not_back_since_restore();
        gone.retain(|player| check.seated.as_ref().is_some_and(|seated| !seated.contains(player.id())));
        if !gone.is_empty() {
            for player in gone {
                self.remove(player.id(), "left").await;
            }
            // The room's loop applies the effects of `on_leave` first, which may end the room.
            return self.work.push(Box::pin(ready(Done::SeatsChecked(Box::new(check)))));
        }
        let SeatCheck { join, way, admission, epoch, seated } = check;
        let seat_id = join.entry.seat_id;
        let Some(join) = self.unless_seated(join, way).await else { return };
        match self.seats.refusal_after_seat_check(seated.as_ref(), epoch) {
            None => {
                self.join(join, admission).await;
                self.core().applicants.lock().remove(&seat_id);
            }
            Some(refusal) => self.seats.turn_away(join.entry, way, refusal),
        }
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

    pub(crate) fn needs_seat_check(&self) -> bool {
        self.core.is_full() || !self.not_back_since_restore().is_empty()
    }

    /// Compares the room's players with the registry's seats. A restore brings back the players who have left since the
    /// snapshot, but not their seats, which others can take. The room keeps running during the check.
    pub(crate) fn begin_seat_check(&self, join: PlayerJoin, way: Way, admission: Value) -> BoxFuture<'static, Done> {
        self.core.applicants.lock().insert(join.entry.seat_id, way);
        let env = Arc::clone(&self.env);
        let room_id = self.core.room_id.clone();
        let epoch = self.core.epoch();
        Box::pin(async move {
            let seated = timeout(READ_LIMIT, seated_players(&env, &room_id, &join.player_id)).await.ok().flatten();
            Done::SeatsChecked(Box::new(SeatCheck { join, way, admission, epoch, seated }))
        })
    }

    fn refusal_after_seat_check(&self, seated: Option<&BTreeSet<PlayerId>>, epoch: Epoch) -> Option<JoinError> {
        let core = &self.core;
        let retry = || JoinError::Unavailable("the room cannot check its seats now: try again".to_owned());
        match seated {
            // After a move that has failed, the registry may no longer list the seat as joined.
            _ if epoch != core.epoch() => Some(retry()),
            _ if !core.is_full() => None,
            None => Some(retry()),
            // The seat was taken before `max_players` was lowered.
            Some(seated) if core.player_count() < seated.len() => None,
            // The backend has lost the seat of a player who is here, as Redis can in a failover.
            Some(_) => {
                Some(JoinError::Refused { room_id: core.room_id.clone(), reason: "the room is full".to_owned() })
            }
        }
    }

    fn not_back_since_restore(&self) -> Vec<Player> {
        let mut players = if self.away.is_empty() { Vec::new() } else { self.core.players() };
        players.retain(|player| player.disconnect_cause() == Some(DisconnectCause::RoomRestored));
        players
    }
}

async fn seated_players(env: &Environment, room_id: &RoomId, newcomer: &PlayerId) -> Option<BTreeSet<PlayerId>> {
    let read = retry(|| async {
        let seated = env.host.adapter.players(room_id).await?;
        // A local read may be out of date, and then proves nothing about the others.
        let is_current = seated.contains(newcomer);
        is_current.then_some(seated).ok_or_else(|| AdapterError::Unavailable("a seat is not listed yet".to_owned()))
    });
    Some(read.await.ok()?.into_iter().collect())
}
