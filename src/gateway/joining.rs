//! `JoinRoom`: from a player's call to a seat, here or relayed, or to a redirect.

use std::time::Duration;

use metrics::{counter, histogram};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{
    calls::Caller,
    config::{DuplicateJoinPolicy, RedirectPolicy},
    packets::{JoinCheck, check_join},
    seat::Seat,
};
use crate::{
    adapter::{Consistency, server_record},
    model::{RoomId, RoomState},
    protocol::{
        CallId, ErrorCode, JoinRoomInput, JoinRoomOutput, Packet, RedirectMessage, check_kept, message, values,
    },
    registry::{METADATA_BYTES_MAX, OPTIONS_BYTES_MAX},
    relay::{Entered, Entry, Relay, RelayHost},
    room::{
        DistributedRoomManager, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom, Redirect, Responder,
        RoomBudget, joined_response, left_message,
    },
};

/// Player data may have one value for this many bytes of its limit: small objects take far more memory than text.
const PLAYER_DATA_VALUE_BYTES: usize = 8;
/// How many rooms may refuse a player who wants any room of a type, before it is told so.
const REFUSALS_MAX: usize = 3;
/// How many rooms a player may name that are not there before each further answer takes a while, so that nobody finds a
/// private room by guessing.
const MISSES_MAX: u32 = 5;
const MISS_PAUSE: Duration = Duration::from_secs(1);
/// How many other servers are asked for a seat, one after the other, while the room moves.
pub(super) const HOPS_MAX: usize = 4;

/// Where a call for a seat has led.
#[derive(Debug)]
pub(super) enum Arrival {
    /// To the seat.
    Seated,
    /// To another server, to which the player is redirected.
    Redirected(Redirect),
    /// To another server, which says that the room is elsewhere: ask for it again.
    Elsewhere(Redirect),
    /// To another server, which cannot be reached from here.
    NotReached(RelayHost, Redirect),
    /// Nowhere.
    Refused(JoinError),
}

/// Rooms for a player who wants any one of a type, after some have refused it.
struct Others {
    wanted: JoinTarget,
    refused_by: Vec<RoomId>,
    /// Whether the next one is a new room: if that refuses the player too, so would any other.
    is_last: bool,
}

impl Others {
    async fn next(
        &mut self,
        manager: &DistributedRoomManager,
        refused_by: &RoomId,
        budget: &RoomBudget,
    ) -> Option<RoomId> {
        let JoinTarget::Type { room_type, options, metadata } = &self.wanted else { return None };
        self.refused_by.push(refused_by.clone());
        if self.is_last || self.refused_by.len() > REFUSALS_MAX {
            return None;
        }
        let other = manager.other_room(room_type, options, metadata, &self.refused_by, budget).await;
        let (room_id, is_new) = other.ok()?;
        self.is_last = is_new;
        Some(room_id)
    }
}

impl Caller {
    pub(super) async fn join(&mut self, id: CallId, input: JoinRoomInput) {
        let began = Instant::now();
        self.registered = self.registration();
        if let Err(problem) = check_size(&input, self.shared.config.player_data_bytes_max) {
            return self.fail(id, ErrorCode::InvalidRequest, &problem);
        }
        let (policy, login) = (self.shared.config.duplicate_join_policy, self.shared.authenticator.is_required());
        // To watch costs nobody a seat that it has by another connection.
        let is_in_room = if input.watch { self.has_seat() } else { self.is_in_room() };
        match check_join(is_in_room, policy, self.user.as_ref(), login) {
            JoinCheck::Allow => {}
            JoinCheck::LeaveFirst => self.leave_other_room(&input).await,
            JoinCheck::InRoom => {
                if let (Some(room_id), Some(seat_id)) = (&input.room_id, input.reservation) {
                    self.shared.manager.cancel_reservation(room_id, seat_id).await;
                }
                return self.fail(id, ErrorCode::InvalidRequest, "you are in a room already: leave it first");
            }
            JoinCheck::NoLogin => {
                return self.fail(id, ErrorCode::Unauthorized, &self.visitor.login_required());
            }
        }
        if let Some(user) = &self.user {
            // The player may have authenticated while it was in a room under a random id.
            self.player_id = user.player_id.clone();
            // Without the registry nobody joins anyway.
            if let Some(problem) = self.ban().await {
                return self.fail(id, ErrorCode::Unauthorized, &problem);
            }
        }
        let before = self.set_seat_aside(input.room_id.as_ref()).filter(|_| is_in_room);
        let names_room = input.room_id.is_some();
        // A join by id can create a room only with a reservation, which may have expired.
        let arrival = if input.watch || (names_room && input.reservation.is_none()) {
            self.find_room(&id, input, &RoomBudget::Unlimited).await
        } else {
            let admission = self.shared.room_quota.admit(self.visitor.remote.ip()).await;
            self.find_room(&id, input, &admission.budget).await
        };
        if names_room && matches!(arrival, Arrival::Refused(JoinError::NotFound(_))) {
            self.missed().await;
        }
        if matches!(arrival, Arrival::Seated | Arrival::Redirected(_)) {
            histogram!("roomraft_gateway_join_seconds").record(began.elapsed());
        }
        self.answer(id, arrival);
        self.settle_seats(before).await;
    }

    /// Gives up the player's seat before a join, unless it is in the room that the join names.
    async fn leave_other_room(&mut self, input: &JoinRoomInput) {
        let keeps_id = self.user.as_ref().is_none_or(|user| user.player_id == self.player_id);
        let kept = input.room_id.as_ref().filter(|_| keeps_id && !input.watch);
        if self.seat.as_ref().is_some_and(|seat| seat.joined.is_watching() || Some(&seat.joined.room_id) != kept) {
            self.leave("joined another room").await;
        }
        if !input.watch {
            self.shared.manager.displace(&self.player_id, self.connection.id(), kept).await;
        }
    }

    /// Asks for a seat, and again where the room has moved or another room would do.
    async fn find_room(&mut self, id: &CallId, input: JoinRoomInput, budget: &RoomBudget) -> Arrival {
        self.connection.set_reads_compact(input.compact_state);
        let keeps_reservations = input.reservations || input.reservation.is_some();
        self.set_follows_redirects(keeps_reservations);
        // A client that is relayed needs not be known again: this gateway keeps its reservation.
        let is_known = keeps_reservations || self.connection.is_carried();
        let address_hash = if is_known { self.visitor.address_hash } else { self.visitor.client_hash };
        let query = input.query.unwrap_or_default();
        let by_type = input.room_type.map(|room_type| {
            let (options, metadata) = (input.options, query.metadata);
            if input.private {
                JoinTarget::Private { room_type, options, metadata }
            } else {
                JoinTarget::Type { room_type, options, metadata }
            }
        });
        let names_room = input.room_id.is_some();
        let mut reservation = input.reservation;
        let Some(mut target) = input.room_id.map(JoinTarget::Room).or_else(|| by_type.clone()) else {
            return Arrival::Refused(JoinError::Invalid("JoinRoom needs a roomType or a roomId".to_owned()));
        };
        // Who was redirected to a room and also names the type wants any room of that type.
        let wanted = by_type.filter(|_| !names_room || reservation.is_some()).unwrap_or_else(|| target.clone());
        let mut others = Others { wanted, refused_by: Vec::new(), is_last: false };
        let (began, mut hops) = (Instant::now(), 0);
        loop {
            let named = target.room_id().cloned();
            let request = JoinRequest {
                target,
                reservation,
                player_id: self.player_id.clone(),
                player_data: input.player_data.clone(),
                connection: self.connection.clone(),
                respond: responder(id.clone()),
                address_hash,
                preferences: input.preferences.clone(),
                watches: input.watch,
            };
            let player_id = self.player_id.clone();
            let entry = |redirect: &Redirect| {
                let (room_id, player_id) = (redirect.room_id.clone(), player_id.clone());
                if input.watch {
                    return Entry::Watch { room_id, player_id };
                }
                let (reservation, player_data) = (redirect.reservation, input.player_data.to_string());
                Entry::Join { room_id, reservation, player_id, player_data, address_hash }
            };
            let arrival = self.seek_seat(request, budget, entry, id).await;
            hops += 1;
            let next = match (&arrival, named) {
                (Arrival::Elsewhere(redirect), _) if hops < HOPS_MAX + REFUSALS_MAX => {
                    Some((redirect.room_id.clone(), redirect.reservation))
                }
                (Arrival::Refused(JoinError::Refused { room_id, .. }), _) => {
                    others.next(&self.shared.manager, room_id, budget).await.map(|other| (other, None))
                }
                (Arrival::NotReached(_, Redirect { room_id, reservation, .. }), _) => {
                    self.wait_to_retry(&arrival, room_id, began).await.then(|| (room_id.clone(), *reservation))
                }
                (Arrival::Refused(JoinError::Unavailable(_)), Some(room_id))
                    if self.state_of(&room_id).await == Some(RoomState::Orphaned) =>
                {
                    self.wait_to_retry(&arrival, &room_id, began).await.then_some((room_id, reservation))
                }
                _ => None,
            };
            let Some((room_id, held)) = next else { return arrival };
            let has_waited = matches!(arrival, Arrival::NotReached(..) | Arrival::Refused(JoinError::Unavailable(_)));
            (target, reservation) = if has_waited && !names_room && self.state_of(&room_id).await.is_none() {
                // The room has ended with its server. Only the original request has the options and the filter for another.
                (others.wanted.clone(), None)
            } else {
                (JoinTarget::Room(room_id), held)
            };
        }
    }

    /// One attempt to join: by the shortcut to a distant room if that works, otherwise through this server's manager.
    async fn seek_seat(
        &mut self,
        request: JoinRequest,
        budget: &RoomBudget,
        entry: impl Fn(&Redirect) -> Entry,
        id: &CallId,
    ) -> Arrival {
        if self.connection.is_carried()
            && !request.watches
            && let Some(room) = self
                .shared
                .shortcut
                .guess(&self.shared.manager, &request.target, &request.player_id, &request.preferences)
                .await
        {
            match self.arrive(Ok(JoinOutcome::Redirect(room)), &entry, Some(id)).await {
                arrival @ (Arrival::Seated
                | Arrival::Refused(JoinError::Refused { .. })
                | Arrival::Elsewhere(Redirect { reservation: Some(_), .. })) => return arrival,
                _ => self.shared.shortcut.pause(),
            }
        }
        let named = request.target.room_id().cloned();
        let may_rejoin = self.shared.config.duplicate_join_policy == DuplicateJoinPolicy::AutoLeave;
        let mut outcome = self.shared.manager.join_or_rejoin(request, may_rejoin, budget.clone()).await;
        if let (Err(JoinError::NotFound(_)), Some(room_id)) = (&outcome, named)
            && let Some(redirect) = self.appeal(&room_id).await
        {
            outcome = Ok(JoinOutcome::Redirect(redirect));
        }
        if outcome.is_ok() {
            self.visitor.client_hash = 0;
        }
        self.arrive(outcome, entry, Some(id)).await
    }

    /// The redirect to the server of a room that is full or locked in the registry. Only that server knows whether the
    /// player is in the room, or a seat is about to be free.
    async fn appeal(&self, room_id: &RoomId) -> Option<Redirect> {
        let manager = &self.shared.manager;
        let redirect = manager.redirect_to_owner(room_id).await?;
        let owner = server_record(manager.adapter().as_ref(), redirect.server_id.as_ref()?).await.ok()??;
        if RelayHost::of(&owner).is_some_and(|host| !host.rejoins()) {
            return None;
        }
        // An old client may follow a redirect by the room's type alone, and would end up in another room.
        let is_useful = self.follows_redirects
            || self.way(&redirect).await.is_some()
            || manager.adapter().players(room_id).await.ok()?.contains(&self.player_id);
        is_useful.then_some(redirect)
    }

    async fn state_of(&self, room_id: &RoomId) -> Option<RoomState> {
        Some(self.shared.manager.adapter().room(room_id, Consistency::Local).await.ok()??.state)
    }

    /// Why the player may join no room, if it may not.
    async fn ban(&self) -> Option<String> {
        let left = self.shared.manager.banned_for(&self.player_id).await.ok()??;
        Some(format!("you may join no room for another {} s", left.as_secs() + 1))
    }

    /// A seat may have been reserved for a player who is banned, or have waited for it while its room had no server.
    pub(super) async fn turn_out_if_banned(&mut self) {
        let Some(reason) = self.ban().await else { return };
        if let Some(seat) = &self.seat {
            self.connection.send(left_message(&seat.joined.room_id, &reason, false));
        }
        self.leave("banned").await;
    }

    /// The player has named a room that is not there.
    pub(super) async fn missed(&mut self) {
        self.misses += 1;
        if self.misses > MISSES_MAX {
            sleep(MISS_PAUSE).await;
        }
    }

    /// Takes the player back to the room that it was in, wherever that is; the player notices nothing.
    pub(super) async fn go_back(&mut self, joined: &JoinedRoom) -> Arrival {
        if !joined.is_watching() {
            return self.take_seat_again(&joined.session_token, None, None).await;
        }
        let (room_id, player_id) = (joined.room_id.clone(), joined.player_id.clone());
        let request = JoinRequest::new(JoinTarget::Room(room_id), player_id.clone(), self.connection.clone());
        let outcome = self.shared.manager.join(JoinRequest { watches: true, ..request }).await;
        let entry = |redirect: &Redirect| Entry::Watch { room_id: redirect.room_id.clone(), player_id };
        self.arrive(outcome, entry, None).await
    }

    /// Asks for the seat of a session, wherever its room is. `call`: none if the player is to notice nothing.
    pub(super) async fn take_seat_again(
        &mut self,
        session_token: &str,
        unreachable: Option<&str>,
        call: Option<&CallId>,
    ) -> Arrival {
        let respond = call.cloned().map_or_else(|| Box::new(|_: &JoinedRoom| None) as Responder, responder);
        let connection = self.connection.clone();
        let manager = &self.shared.manager;
        let outcome = manager.reconnect_avoiding(session_token, unreachable, connection, respond).await;
        let entry = |_: &Redirect| Entry::Return { session_token: session_token.to_owned() };
        self.arrive(outcome, entry, call).await
    }

    /// Follows the manager's answer: sits down, or has the player relayed, or finds that it must be redirected.
    async fn arrive(
        &mut self,
        outcome: Result<JoinOutcome, JoinError>,
        entry: impl FnOnce(&Redirect) -> Entry,
        call: Option<&CallId>,
    ) -> Arrival {
        let redirect = match outcome {
            Ok(JoinOutcome::Joined(joined)) => {
                self.player_id = joined.player_id.clone();
                let seat = self.shared.manager.seat(&joined, self.connection.id());
                let bound = self.connection.is_carried().then(|| self.shared.bound_here.token());
                self.seat = Seat::here(joined, seat, bound, &self.connection);
                return Arrival::Seated;
            }
            Ok(JoinOutcome::Redirect(redirect)) => redirect,
            Err(error) => return Arrival::Refused(error),
        };
        let Some((relay, host)) = self.way(&redirect).await else {
            if self.shared.config.redirect == RedirectPolicy::Never {
                let problem = "the room is on a server that cannot be reached from here: try again shortly";
                return Arrival::Refused(JoinError::Unavailable(problem.to_owned()));
            }
            return Arrival::Redirected(redirect);
        };
        let (room_id, call) = (&redirect.room_id, call.map(|call| json!(call).to_string()));
        match relay.enter(&host, room_id, entry(&redirect), call, &self.connection).await {
            Entered::Seated(seat, joined) => {
                self.player_id = joined.player_id.clone();
                self.seat = Some(Seat::there(joined, seat, host));
                Arrival::Seated
            }
            Entered::Elsewhere(redirect) => Arrival::Elsewhere(redirect),
            Entered::Refused(error) => Arrival::Refused(error),
            Entered::NotReached => Arrival::NotReached(host, redirect),
        }
    }

    /// How the player is relayed to the server of a redirect; `None` if it must follow the redirect itself.
    async fn way(&self, redirect: &Redirect) -> Option<(Relay, RelayHost)> {
        let relay = self.shared.relay.clone()?;
        let (adapter, server_id) = (self.shared.manager.adapter(), redirect.server_id.as_ref()?);
        let server = server_record(adapter.as_ref(), server_id).await.ok()??;
        let host = RelayHost::of(&server)?;
        let redirected = self.shared.config.redirect.redirects(self.follows_redirects, host.is_public());
        (!redirected).then_some((relay, host))
    }

    /// Notes whether the client follows redirects. The gateway brings others back to their rooms by itself.
    pub(super) fn set_follows_redirects(&mut self, follows: bool) {
        self.follows_redirects = follows;
        let relay = self.shared.relay.as_ref();
        let carried = relay.is_some_and(|relay| !self.shared.config.redirect.redirects(follows, relay.is_public()));
        self.connection.set_carried(carried);
    }

    /// Sends a redirect or an error. The response to a successful join is sent by the room.
    pub(super) fn answer(&self, id: CallId, arrival: Arrival) {
        let failure = match arrival {
            Arrival::Seated => return counter!("roomraft_gateway_joins_total").increment(1),
            Arrival::Redirected(redirect) => return self.redirect(id, redirect),
            Arrival::Elsewhere(_) => JoinError::Unavailable("the room is moving: try again".to_owned()),
            Arrival::NotReached(_, redirect) if self.follows_redirects => return self.redirect(id, redirect),
            Arrival::NotReached(host, _) => {
                JoinError::Unavailable(format!("server {} has the room and does not answer: try again", host.server_id))
            }
            Arrival::Refused(failure) => failure,
        };
        let code = match &failure {
            JoinError::NotFound(_) => ErrorCode::NotFound,
            JoinError::Unavailable(_) => ErrorCode::Unavailable,
            JoinError::Invalid(_) | JoinError::Refused { .. } => ErrorCode::InvalidRequest,
            JoinError::Internal(_) => ErrorCode::InternalError,
        };
        self.fail(id, code, &failure.to_string());
    }

    fn redirect(&self, id: CallId, redirect: Redirect) {
        let (address, room_id, reservation) =
            (redirect.address.clone(), redirect.room_id.clone(), redirect.reservation);
        self.tell_redirect(redirect);
        self.respond(id, &JoinRoomOutput::Redirect { redirect: address, room_id, reservation });
    }

    /// Tells the player to which server it must go.
    pub(super) fn tell_redirect(&self, redirect: Redirect) {
        counter!("roomraft_gateway_redirects_total").increment(1);
        let Redirect { server_id: _, address, room_type, room_id, reservation, session_token } = redirect;
        let room_type = room_type.defined();
        let redirect = RedirectMessage { address, room_type, room_id, reservation, session_token };
        self.send(&Packet::Message { name: message::REDIRECT.to_owned(), data: json!(redirect) });
    }
}

/// Checks what a join would have the cluster keep, before anything is asked of the cluster.
fn check_size(input: &JoinRoomInput, player_data_bytes_max: usize) -> Result<(), String> {
    check_kept("playerData", &input.player_data, player_data_bytes_max)?;
    let (count, most) = (values(&input.player_data), player_data_bytes_max / PLAYER_DATA_VALUE_BYTES);
    if count > most {
        return Err(format!("playerData has {count} values, at most {most} are allowed: send less, or a text"));
    }
    check_kept("options", &input.options, OPTIONS_BYTES_MAX)?;
    input.query.as_ref().map_or(Ok(()), |query| check_kept("metadata", &query.metadata, METADATA_BYTES_MAX))
}

fn responder(id: CallId) -> Responder {
    Box::new(move |joined| Some(joined_response(id, joined, false)))
}
