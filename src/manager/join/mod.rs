//! The retry loop for all joins, spectator joins and reconnects, to local and remote rooms.
//!
//! `attempt` and `reconnect` each make a single attempt, and [`Policy`] decides what to do after a failure. Relaying
//! and waiting are delegated to the player's gateway.

mod attempt;
mod fewer_seats;
mod held_seat;
mod named;
mod own_seats;
mod pending_rooms;
mod reconnect;
mod seats;
mod shortcut;

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::{FutureExt, future::OptionFuture};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use self::{pending_rooms::PendingRooms, shortcut::ShortcutPause};
use super::{
    DistributedRoomManager, handovers::Handovers, health::capacity_warning::CapacityWarning, hosting::Hosting,
    local_server::LocalServer, placement::Placement, seats::Seats,
};
use crate::{
    adapter::Consistency,
    manager::entry::{
        attempt::{Attempt, Entered, EntryRequest, Goal, Join, NoGateway, PlayerGateway, Requester},
        policy::{CALL_MAX, Next, Policy, Setback},
        session::LocalSession,
    },
    model::{PlayerId, RoomId, RoomState, SeatId, ServerEpoch, encoding::address_hash::of_player},
    room::{
        Ended, JoinError, JoinOutcome, JoinRequest, Redirect, Responder, RoomHandle, SessionToken,
        actor::{Leaver, RoomCommand, SeatEntry},
    },
    util::task::spawn_detached,
};

/// How long to wait for a room to start or to end.
const END_LIMIT: Duration = Duration::from_secs(10);
/// On a Redis Cluster, the master of a ban or of a held seat may be down while the room's is not.
const LOOKUP_MAX: Duration = Duration::from_secs(1);

pub(super) struct Joins {
    local: Arc<LocalServer>,
    seats: Seats,
    hosting: Arc<Hosting>,
    placement: Arc<Placement>,
    handovers: Arc<Handovers>,
    shortcut_pause: ShortcutPause,
    pending_rooms: PendingRooms,
    capacity_warning: CapacityWarning,
}

/// State shared by a player's consecutive join attempts on this server. Only the first attempt checks that the server
/// accepts joins. If the server starts draining during a join, the join can therefore still be retried.
struct Round {
    server: ServerEpoch,
    began: Instant,
    /// A seat in a room that ended before admitting the player. The next attempt requests the same seat.
    left_behind: Option<(RoomId, SessionToken)>,
}

impl DistributedRoomManager {
    /// Runs the join loop until the player is seated, redirected or refused. Cancel-safe only for reconnects and
    /// spectators.
    pub(crate) async fn enter(
        &self,
        request: EntryRequest,
        gateway: &mut dyn PlayerGateway,
    ) -> Result<Entered, JoinError> {
        self.parts.joins.enter(request, gateway).await
    }

    /// Runs the join loop without a gateway in a spawned task, so that it completes even if this future is dropped.
    async fn enter_detached(&self, request: EntryRequest) -> Result<JoinOutcome, JoinError> {
        let manager = self.clone();
        let task = spawn_detached(async move { manager.enter_unless_banned(request).await });
        match task.await.map_err(|error| JoinError::Internal(format!("the task of the join failed: {error}")))?? {
            Entered::Seated(joined, _) => Ok(JoinOutcome::Joined(joined)),
            Entered::Redirected(redirect) => Ok(JoinOutcome::Redirect(redirect)),
        }
    }

    /// A gateway looks up bans itself, and only for players with a login.
    async fn enter_unless_banned(&self, mut request: EntryRequest) -> Result<Entered, JoinError> {
        let reserved_in = match &mut request.goal {
            Goal::Join(join) => self.look_up_player(join).await.map(|()| None)?,
            Goal::Reconnect { token, .. } => self.room_of_unused_seat(token),
        };
        let entered = self.parts.joins.enter(request, &mut NoGateway).await?;
        // A token does not name its player, who is known only now.
        if let Some(room) = reserved_in
            && let Entered::Seated(joined, _) = &entered
            && let Err(ban) = self.check_ban(&joined.player_id).await
        {
            room.remove_player_and_wait(&joined.player_id, Leaver::Anybody, "banned").await;
            return Err(ban);
        }
        Ok(entered)
    }

    /// Checks for a ban, and finds the player's held seats. On Redis both share a round trip.
    async fn look_up_player(&self, join: &mut Join) -> Result<(), JoinError> {
        let JoinRequest { target, player_id, address_hash, .. } = &join.request;
        let room_type = target.room_type().filter(|_| *address_hash == of_player(player_id));
        let lookup =
            room_type.map(|room_type| self.parts.joins.held_seats(*address_hash, room_type, Consistency::Local));
        let (allowed, held) = tokio::join!(biased; self.check_ban(player_id), OptionFuture::from(lookup));
        join.held_seats = held;
        allowed
    }

    /// A failed lookup bars nobody.
    async fn check_ban(&self, player_id: &PlayerId) -> Result<(), JoinError> {
        let Ok(Ok(Some(left))) = timeout(LOOKUP_MAX, self.banned_for(player_id)).await else { return Ok(()) };
        Err(JoinError::Invalid(format!("player {player_id} is banned for another {} s", left.as_secs() + 1)))
    }

    /// Returns the token's room if that runs here, and nobody has taken the token's seat.
    fn room_of_unused_seat(&self, token: &str) -> Option<RoomHandle> {
        let (room_id, token) = SessionToken::parse(token)?;
        let room = self.room(&room_id)?;
        (room.core().has_started() && room.core().player_on_seat(token.seat_id()).is_none()).then_some(room)
    }

    /// Whether a join would be accepted: not if this server drains or has no lease.
    pub(crate) async fn accepts_players(&self) -> bool {
        self.parts.local.require_accepting().await.is_ok()
    }

    /// Waits for a lease that has just expired, for as long as a join does.
    pub(crate) async fn wait_briefly_for_lease(&self) {
        let _ = self.parts.local.require_serving().await;
    }

    /// Frees a seat that a join has held in a room of another server, unless its player has joined.
    pub(crate) async fn free_seat_held_elsewhere(&self, room_id: &RoomId, seat_id: SeatId) {
        self.parts.joins.seats.free_seat_held_elsewhere(room_id, seat_id).await;
    }
}

impl Joins {
    pub(super) fn new(hosting: Arc<Hosting>, placement: Arc<Placement>, handovers: Arc<Handovers>) -> Self {
        let local = Arc::clone(&hosting.local);
        let seats = Seats { local: Arc::clone(&local) };
        Self {
            local,
            seats,
            hosting,
            placement,
            handovers,
            shortcut_pause: ShortcutPause::default(),
            pending_rooms: PendingRooms::default(),
            capacity_warning: CapacityWarning::default(),
        }
    }

    async fn enter(&self, mut request: EntryRequest, gateway: &mut dyn PlayerGateway) -> Result<Entered, JoinError> {
        let mut policy = Policy::new(request.kind());
        let mut round = None;
        let began = Instant::now();
        if let Goal::Join(join) = &mut request.goal
            && !join.avoided.is_empty()
            && let Some(other) = Box::pin(self.other_room(join, &mut policy)).await.transpose()?
        {
            request.aim_at(other, None);
        }
        loop {
            let setback = match self.attempt(&mut request, &mut round, gateway).await {
                Ok(entered) => return Ok(entered),
                Err(setback) => setback,
            };
            if let (Setback::Failed(JoinError::NotFound(_)), Goal::Join(join)) = (&setback, &mut request.goal)
                && join.give_up_return()
            {
                continue;
            }
            if let Setback::Moved(redirect) | Setback::NotReached(redirect) = &setback {
                request.aim_at(redirect.room_id.clone(), redirect.reservation);
            }
            let next = policy.after(setback);
            if let Next::Wait(error) | Next::WaitIfOrphaned(error) | Next::Fail(error) = &next
                && matches!(error, JoinError::Unavailable(_))
                && request.is_join_call()
            {
                self.capacity_warning.check(&self.local);
            }
            let room_id = request.room_id();
            if let Some(round) = round.take_if(|_| !matches!(next, Next::Repeat)) {
                self.end_round(round, false).await;
            }
            let error = match (next, &mut request.goal) {
                (Next::Repeat | Next::Follow, _) => continue,
                (Next::OtherRoom(error), Goal::Join(join)) => {
                    let other = self.other_room(join, &mut policy).await.and_then(Result::ok).ok_or(error)?;
                    request.aim_at(other, None);
                    continue;
                }
                (Next::WaitIfOrphaned(error), _)
                    if self.state_of(room_id.as_ref()).await == Some(RoomState::Orphaned) =>
                {
                    error
                }
                (Next::Wait(error), _) => error,
                (Next::OtherRoom(error) | Next::WaitIfOrphaned(error) | Next::Fail(error), _) => return Err(error),
            };
            let Some(room_id) = room_id else { return Err(error) };
            if !gateway.wait_to_retry(&room_id, began + CALL_MAX).await
                || policy.is_too_late(began.elapsed(), self.local.is_serving())
            {
                return Err(error);
            }
            if request.is_join_call() && self.state_of(Some(&room_id)).await.is_none() {
                request.start_over();
            }
        }
    }

    /// Makes one join attempt: first in a guessed remote room (see `shortcut`), then on this server, then on the
    /// redirect's target.
    async fn attempt(
        &self,
        request: &mut EntryRequest,
        round: &mut Option<Round>,
        gateway: &mut dyn PlayerGateway,
    ) -> Attempt {
        if round.is_none()
            && let Some(attempt) = self.try_shortcut(request, gateway).await
        {
            return attempt;
        }
        if let Some(former) = request.moved_from.take()
            && let Goal::Reconnect { token, .. } = &mut request.goal
            && let Some(redirect) = self.redirect_after_move(token, &former).await
        {
            return gateway.relay(&mut request.goal, redirect).await;
        }
        // Catch panics: the game may supply its own router or adapter.
        let here = AssertUnwindSafe(self.attempt_here(request, round)).catch_unwind().await;
        let redirect = match here
            .unwrap_or_else(|_| Err(JoinError::Internal("the join has panicked".to_owned()).into()))
        {
            Ok(Entered::Redirected(redirect)) => redirect,
            Err(Setback::Failed(error @ JoinError::NotFound(_))) if request.is_join_call() => match request.room_id() {
                Some(room_id) => gateway.ask_owner(&room_id).await.ok_or(error)?,
                None => return Err(error.into()),
            },
            attempt => return attempt,
        };
        // An earlier attempt may have taken a seat in a room that has since lost its owner, through a crash or a failed
        // restore.
        let Some(owner) = &redirect.server_id else { return Err(Setback::Moved(redirect.into())) };
        if self.handovers.is_suspect(owner) {
            Box::pin(self.handovers.wait_for_verdict(self.local.adapter.as_ref(), &redirect.room_id)).await;
            return Err(Setback::Moved(redirect.into()));
        }
        if redirect.reservation.is_some() || !request.is_join_call() {
            return gateway.relay(&mut request.goal, redirect).await;
        }
        // Only its owner knows whether a closed room has a seat for the player, and the room may have moved meanwhile.
        let (room_id, asked) = (redirect.room_id.clone(), redirect.server_id.clone());
        let attempt = gateway.relay(&mut request.goal, redirect).await;
        if matches!(attempt, Err(Setback::Failed(JoinError::NotFound(_))))
            && let Ok(Some(room)) = self.local.adapter.room(&room_id, Consistency::Linearizable).await
            && room.server_id != asked
        {
            return Err(Setback::Moved(Redirect::to(&room, None).into()));
        }
        attempt
    }

    /// Makes one join attempt on this server. If the room ends during the attempt, stores the [`Round`] in `kept` for
    /// the retry.
    async fn attempt_here(&self, request: &mut EntryRequest, kept: &mut Option<Round>) -> Attempt {
        let EntryRequest { goal, player, began, .. } = request;
        let mut round = match kept.take() {
            Some(round) => round,
            None => self.begin_round(goal).await?,
        };
        round.began = began.take().unwrap_or(round.began);
        let attempt = match goal {
            Goal::Join(join) if join.request.watches => self.try_watch(join, player, &round.server).await,
            Goal::Join(join) if join.request.reservation == Some(SeatId::OWN) => {
                Box::pin(self.try_return(join, player, &round.server)).await
            }
            Goal::Join(join) => self.try_join(join, player, &mut round).await,
            Goal::Reconnect { token, unreachable } => {
                self.try_reconnect(token, unreachable.as_deref(), player, &round).await
            }
        };
        if matches!(attempt, Err(Setback::RoomEnded(_))) {
            *kept = Some(round);
        } else {
            let was_refused =
                matches!(attempt, Err(Setback::Failed(JoinError::Refused { .. } | JoinError::Invalid(_))));
            self.end_round(round, was_refused).await;
        }
        attempt
    }

    /// Asks a room to admit a player. `ended` is the error text to use if the room ends first.
    async fn enter_room(
        &self,
        room: &RoomHandle,
        player: &Requester,
        token: SessionToken,
        command: impl FnOnce(SeatEntry) -> RoomCommand,
        ended: &str,
    ) -> Attempt {
        let shared = Arc::clone(&player.respond);
        let connection = &player.connection;
        let (reply, answer) = oneshot::channel();
        let respond: Responder = Box::new(move |joined| {
            let respond = shared.lock().take()?;
            respond(joined)
        });
        let entry = SeatEntry { seat_id: token.seat_id(), token, connection: connection.clone(), respond, reply };
        if room.command(command(entry)).await.is_ok()
            && let Some(joined) = room.reply(answer).await
        {
            let joined = joined?;
            let session =
                LocalSession::enter(&self.local.env, self.hosting.table.room(&joined.room_id), &joined, connection);
            return Ok(Entered::Seated(joined, Arc::new(session)));
        }
        // Wait for the room's task to end. Otherwise the next attempt could find the same room in the registry.
        if timeout(END_LIMIT, room.wait_until_ended()).await.is_err() {
            return Err(JoinError::Unavailable("the room is ending: try again".to_owned()).into());
        }
        let is_dropped = self.local.env.host.dev.get().is_some_and(|dev| dev.has_dropped(&room.core().room_epoch()));
        match room.core().ended.get() {
            Some(Ended::Failed(reason)) if !is_dropped => {
                Err(JoinError::Internal(format!("the room could not be started: {reason}")).into())
            }
            _ => room_ended(ended),
        }
    }

    async fn begin_round(&self, goal: &mut Goal) -> Result<Round, JoinError> {
        let server = match goal {
            Goal::Join(_) => self.local.require_accepting().await?,
            Goal::Reconnect { .. } => self.local.require_serving().await?,
        };
        Ok(Round { server, began: Instant::now(), left_behind: None })
    }

    /// Frees the seats that the player does not need any more.
    async fn end_round(&self, round: Round, was_refused: bool) {
        if let Some((room_id, token)) = &round.left_behind {
            self.seats.give_back(room_id.clone(), token.seat_id());
        }
        if was_refused {
            self.local.env.host.seat_releases.flush().await;
        }
    }

    async fn state_of(&self, room_id: Option<&RoomId>) -> Option<RoomState> {
        Some(self.local.adapter.room(room_id?, Consistency::Local).await.ok()??.state)
    }
}

fn room_ended(problem: &str) -> Attempt {
    Err(Setback::RoomEnded(JoinError::Unavailable(problem.to_owned())))
}
