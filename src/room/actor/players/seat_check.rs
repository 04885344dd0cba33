//! Compares a room's players with the registry's seats before a newcomer enters.
//!
//! A restore brings back the players who have left since the snapshot, but not their seats, which others can take.

use std::{collections::BTreeSet, future::ready, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::time::timeout;

use super::seats::Seats;
use crate::{
    adapter::{AdapterError, retry},
    connection::disconnect_cause::DisconnectCause,
    model::{Epoch, PlayerId, RoomId},
    room::{
        JoinError, Player, Way,
        actor::{
            PlayerJoin, RoomActor,
            input::command::{Done, SeatCheck},
        },
        environment::Environment,
    },
};

/// How long a newcomer waits for the registry's list.
const READ_LIMIT: Duration = Duration::from_secs(2);

impl RoomActor {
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

async fn seated_players(env: &Environment, room_id: &RoomId, newcomer: &PlayerId) -> Option<BTreeSet<PlayerId>> {
    let read = retry(|| async {
        let seated = env.host.adapter.players(room_id).await?;
        // A local read may be out of date, and then proves nothing about the others.
        let is_current = seated.contains(newcomer);
        is_current.then_some(seated).ok_or_else(|| AdapterError::Unavailable("a seat is not listed yet".to_owned()))
    });
    Some(read.await.ok()?.into_iter().collect())
}

impl Seats {
    pub(crate) fn needs_seat_check(&self) -> bool {
        self.core.is_full() || !self.not_back_since_restore().is_empty()
    }

    /// The room keeps running during the check.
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
