//! What a player's attempts on this server share while rooms end before they let it in, and the step into a room.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{DistributedRoomManager, Inner};
use crate::{
    model::{PlayerId, RoomId, ServerEpoch},
    room::{
        JoinError, Responder, RoomHandle,
        actor::{RoomCommand, SeatEntry},
        core::Ended,
        entry_request::{Attempt, Entered, Goal, Requester},
        session::LocalSession,
        sessions::{Joining, Occupied},
        token::SessionToken,
    },
};

/// How long to wait for a room to start or to end.
pub(super) const END_LIMIT: Duration = Duration::from_secs(10);

/// Attempts in a row on this server. They go on even if it begins to drain: that may be why a room has ended.
pub(super) struct Round {
    pub(super) server: ServerEpoch,
    pub(super) began: Instant,
    pub(super) attempts: usize,
    /// The seat in a room that has ended before it let the player in. The next attempt asks for the same one.
    pub(super) left_behind: Option<(RoomId, SessionToken)>,
    /// Keeps the player from joining twice at once.
    _joining: Option<Joining>,
    /// Whether the player names the room that it is in.
    is_rejoin: bool,
}

impl Inner {
    pub(super) async fn begin_round(self: &Arc<Self>, goal: &mut Goal) -> Result<Round, JoinError> {
        let round = |server, joining, is_rejoin| Round {
            server,
            began: Instant::now(),
            attempts: 0,
            left_behind: None,
            _joining: joining,
            is_rejoin,
        };
        let Goal::Join(join) = goal else { return Ok(round(self.require_serving().await?, None, false)) };
        let server = self.require_accepting().await?;
        if join.request.watches {
            return Ok(round(server, None, false));
        }
        let (player_id, named) = (&join.request.player_id, join.request.target.room_id());
        match self.services.sessions.begin(player_id) {
            Ok(joining) => Ok(round(server, Some(joining), false)),
            Err(Occupied::Joining) => {
                Err(JoinError::Unavailable(format!("player {player_id} is just joining: try again")))
            }
            Err(Occupied::InRoom(room_id)) if join.may_rejoin && named == Some(&room_id) => {
                Ok(round(server, None, true))
            }
            Err(Occupied::InRoom(_)) => {
                if let (Some(room_id), Some(seat_id)) = (named, join.request.reservation) {
                    self.cancel_reservation(room_id, seat_id).await;
                }
                Err(in_a_room(player_id))
            }
        }
    }

    /// Frees the seats that the player does not need any more.
    pub(super) async fn end_round(&self, round: Round, was_refused: bool) {
        if let Some((room_id, token)) = &round.left_behind {
            self.give_back(room_id.clone(), token.seat_id());
        }
        if round.is_rejoin || was_refused {
            self.services.releases.flush().await;
        }
    }
}

impl DistributedRoomManager {
    /// Asks a room to let a player in. `ended`: the error for the player if no room stays long enough.
    pub(super) async fn enter_room(
        &self,
        room: &RoomHandle,
        player: &Requester,
        token: SessionToken,
        command: impl FnOnce(SeatEntry) -> RoomCommand,
        ended: &str,
    ) -> Result<Attempt, JoinError> {
        let (shared, connection, (reply, answer)) =
            (Arc::clone(&player.respond), &player.connection, oneshot::channel());
        let respond: Responder = Box::new(move |joined| {
            let respond = shared.lock().take()?;
            respond(joined)
        });
        let entry = SeatEntry { seat_id: token.seat_id(), token, connection: connection.clone(), respond, reply };
        if room.command(command(entry)).await.is_ok()
            && let Ok(joined) = answer.await
        {
            let joined = joined?;
            let session = Arc::new(LocalSession::enter(self, &joined, connection));
            return Ok(Attempt::Entered(Entered::Seated(joined, session)));
        }
        // Until its task has ended, the registry may still list the room, and the next attempt would find it again.
        if timeout(END_LIMIT, room.wait_until_ended()).await.is_err() {
            return Err(JoinError::Unavailable("the room is ending: try again".to_owned()));
        }
        match room.core().ended.get() {
            Some(Ended::Failed(reason)) => Err(JoinError::Internal(format!("the room could not be started: {reason}"))),
            _ => Ok(room_ended(ended)),
        }
    }
}

pub(super) fn room_ended(problem: &str) -> Attempt {
    Attempt::RoomEnded(JoinError::Unavailable(problem.to_owned()))
}

pub(super) fn in_a_room(player_id: &PlayerId) -> JoinError {
    JoinError::Invalid(format!("player {player_id} is in a room already: leave it first"))
}
