//! The one loop that brings a player into a room: to join, to watch or to reconnect, here or on another server.
//!
//! `joins` and `returns` each make a single attempt. The player's gateway relays, and says how long its client can wait.

mod attempt;
mod reconnect;
pub(super) mod seats;
pub(super) mod shortcut;

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{DistributedRoomManager, Inner};
use crate::{
    adapter::Consistency,
    model::{PlayerId, RoomId, RoomState, ServerEpoch},
    room::{
        JoinError, JoinOutcome, Responder, RoomHandle,
        actor::{RoomCommand, SeatEntry},
        core::Ended,
        entry::{
            attempt::{Attempt, Entered, EntryRequest, Goal, NoGateway, PlayerGateway, Requester},
            session::LocalSession,
            token::SessionToken,
        },
        services::seated::{Joining, Occupied},
    },
};

/// How many rooms may end before they let a player in.
pub(super) const ATTEMPTS: usize = 4;
/// How many times another server may say that the room has moved on.
const HOPS_MAX: usize = 7;
/// How long to wait for a room to start or to end.
pub(super) const END_LIMIT: Duration = Duration::from_secs(10);

/// Attempts in a row on this server. They go on even if it begins to drain: that may be why a room has ended.
pub(super) struct Round {
    pub(super) server: ServerEpoch,
    pub(super) began: Instant,
    attempts: usize,
    /// The seat in a room that has ended before it let the player in. The next attempt asks for the same one.
    pub(super) left_behind: Option<(RoomId, SessionToken)>,
    /// Keeps the player from joining twice at once.
    _joining: Option<Joining>,
    /// Whether the player names the room that it is in.
    is_rejoin: bool,
}

impl DistributedRoomManager {
    /// Gets a player a seat, a redirect or a refusal. Only a reconnect or a watcher's request may be cancelled.
    pub(crate) async fn enter(
        &self,
        mut request: EntryRequest,
        gateway: &mut dyn PlayerGateway,
    ) -> Result<Entered, JoinError> {
        let (inner, mut round, mut hops) = (&self.inner, None, 0);
        loop {
            let (error, may_wait) = match self.attempt(&mut request, &mut round, gateway).await {
                Ok(Attempt::Entered(entered)) => return Ok(entered),
                Ok(Attempt::RoomEnded(_)) => continue,
                Ok(Attempt::Elsewhere(redirect)) => {
                    request.aim_at(redirect.room_id, redirect.reservation);
                    hops += 1;
                    if hops < HOPS_MAX {
                        continue;
                    }
                    (JoinError::Unavailable("the room is moving: try again".to_owned()), !request.is_join_call())
                }
                Ok(Attempt::NotReached(redirect)) => {
                    let server = redirect.server_id.map_or(redirect.address, |server_id| server_id.to_string());
                    request.aim_at(redirect.room_id, redirect.reservation);
                    (
                        JoinError::Unavailable(format!("server {server} has the room and does not answer: try again")),
                        true,
                    )
                }
                Err(JoinError::Refused { room_id, reason }) => {
                    let Goal::Join(join) = &mut request.goal else {
                        return Err(JoinError::Refused { room_id, reason });
                    };
                    let other = inner.other_room(join, &room_id).await.ok_or(JoinError::Refused { room_id, reason })?;
                    request.aim_at(other, None);
                    continue;
                }
                Err(error @ JoinError::Unavailable(_)) if request.is_join_call() => {
                    let room_id = request.room_id();
                    (error, inner.state_of(room_id.as_ref()).await == Some(RoomState::Orphaned))
                }
                Err(error @ JoinError::Unavailable(_)) => (error, true),
                Err(error) => return Err(error),
            };
            let Some(room_id) = request.room_id().filter(|_| may_wait) else { return Err(error) };
            if !gateway.wait_to_retry(&room_id).await {
                return Err(error);
            }
            if request.is_join_call() && inner.state_of(Some(&room_id)).await.is_none() {
                request.start_over();
            }
        }
    }

    /// The same without a gateway, in a task of its own: it completes even if this future is dropped.
    pub(super) async fn enter_to_the_end(&self, request: EntryRequest) -> Result<JoinOutcome, JoinError> {
        let manager = self.clone();
        let task = self.inner.tasks.spawn(async move { manager.enter(request, &mut NoGateway).await });
        match task.await.map_err(|error| JoinError::Internal(format!("the task of the join failed: {error}")))?? {
            Entered::Seated(joined, _) => Ok(JoinOutcome::Joined(joined)),
            Entered::Redirected(redirect) => Ok(JoinOutcome::Redirect(redirect)),
        }
    }

    /// One attempt: by the shortcut to a distant room if that works, otherwise here, and then at the server of a redirect.
    async fn attempt(
        &self,
        request: &mut EntryRequest,
        round: &mut Option<Round>,
        gateway: &mut dyn PlayerGateway,
    ) -> Result<Attempt, JoinError> {
        let inner = &self.inner;
        if round.is_none()
            && let Some(attempt) = inner.try_shortcut(request, gateway).await
        {
            return attempt;
        }
        if let (Some(former), Goal::Reconnect { token, .. }) = (request.moved_from.take(), &mut request.goal)
            && let Some(redirect) = inner.redirect_after_move(token, &former).await
        {
            return gateway.relay(&mut request.goal, redirect).await;
        }
        // A stop waits for it. Routers and adapters may be the game's own, so it may panic.
        let here = inner.tasks.track_future(AssertUnwindSafe(self.attempt_here(request, round)).catch_unwind()).await;
        let redirect = match here.unwrap_or_else(|_| Err(JoinError::Internal("the join has panicked".to_owned()))) {
            Ok(Attempt::Entered(Entered::Redirected(redirect))) => redirect,
            Err(error @ JoinError::NotFound(_)) if request.is_join_call() => match request.room_id() {
                Some(room_id) => gateway.appeal(&room_id).await.ok_or(error)?,
                None => return Err(error),
            },
            attempt => return attempt,
        };
        if redirect.server_id.as_ref().is_some_and(|owner| inner.is_suspect(owner)) {
            Box::pin(inner.wait_for_verdict(&redirect.room_id)).await;
            return Ok(Attempt::Elsewhere(redirect));
        }
        gateway.relay(&mut request.goal, redirect).await
    }

    /// Leaves a round in `kept` if, and only if, a room has ended and another attempt is to follow.
    async fn attempt_here(&self, request: &mut EntryRequest, kept: &mut Option<Round>) -> Result<Attempt, JoinError> {
        let (inner, EntryRequest { goal, player, .. }) = (&self.inner, request);
        let mut round = match kept.take() {
            Some(round) => round,
            None => {
                if let Goal::Join(join) = goal
                    && !join.request.watches
                    && join.is_side_seat.is_none()
                {
                    let target = &join.request.target;
                    join.is_side_seat = Some(self.gives_side_seat(target.room_id(), target.room_type()).await?);
                }
                inner.begin_round(goal).await?
            }
        };
        let attempt = match goal {
            Goal::Join(join) if join.request.watches => self.try_watch(join, player, &round.server).await,
            Goal::Join(join) => self.try_join(join, player, &mut round).await,
            Goal::Reconnect { token, unreachable } => {
                self.try_reconnect(token, unreachable.as_deref(), player, &round).await
            }
        };
        round.attempts += 1;
        let attempt = match attempt {
            Ok(Attempt::RoomEnded(_)) if round.attempts < ATTEMPTS => {
                *kept = Some(round);
                return attempt;
            }
            Ok(Attempt::RoomEnded(error)) => Err(error),
            attempt => attempt,
        };
        inner.end_round(round, matches!(attempt, Err(JoinError::Refused { .. }))).await;
        attempt
    }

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

impl Inner {
    async fn begin_round(self: &Arc<Self>, goal: &mut Goal) -> Result<Round, JoinError> {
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
        let (player_id, named) = (&join.request.player_id, join.request.target.room_id());
        if join.request.watches || join.is_side_seat.take() == Some(true) {
            return Ok(round(server, None, false));
        }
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
                    self.free_held_seat(room_id, seat_id).await;
                }
                Err(in_a_room(player_id))
            }
        }
    }

    /// Frees the seats that the player does not need any more.
    async fn end_round(&self, round: Round, was_refused: bool) {
        if let Some((room_id, token)) = &round.left_behind {
            self.give_back(room_id.clone(), token.seat_id());
        }
        if round.is_rejoin || was_refused {
            self.services.releases.flush().await;
        }
    }

    async fn state_of(&self, room_id: Option<&RoomId>) -> Option<RoomState> {
        Some(self.adapter.room(room_id?, Consistency::Local).await.ok()??.state)
    }
}

pub(super) fn room_ended(problem: &str) -> Attempt {
    Attempt::RoomEnded(JoinError::Unavailable(problem.to_owned()))
}

pub(super) fn in_a_room(player_id: &PlayerId) -> JoinError {
    JoinError::Invalid(format!("player {player_id} is in a room already: leave it first"))
}
