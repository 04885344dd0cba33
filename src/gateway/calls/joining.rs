//! `JoinRoom` and `ReconnectRoom`: validates the call, passes it to the room manager and sends the response.

use std::time::Duration;

use metrics::{counter, histogram};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    Caller,
    budget::{HOLD_PRICE, MISS_PRICE},
    fallback::{Fallback, undo_redirect},
    room_info::{refusal_reason, refusal_sentence},
    route::{Referral, Route},
    seat::Seat,
};
use crate::{
    connection::arrival::Arrival,
    gateway::{
        config::DuplicateJoinPolicy,
        socket::packets::{EntryExtras, JoinCheck, check_join},
    },
    manager::{
        entry::{
            attempt::{EntryRequest, Join},
            budget::RoomBudget,
        },
        refusal::room_not_open,
    },
    model::{KeptLogin, Metadata, PlayerId, Public, RoomId, RoomType, SeatId},
    protocol::{
        CallId, ErrorCode, JoinRoomInput, JoinRoomOutput, ReconnectRoomInput, RedirectMessage, RefusalReason,
        add_relay_offer, check_stored_size, message, values,
    },
    registry::{METADATA_BYTES_MAX, OPTIONS_BYTES_MAX},
    room::{Ending, JoinError, JoinRequest, JoinTarget, Outgoing, Redirect, Responder, joined_response, left_message},
};

/// Limits the number of JSON values in player data: the maximum is the byte limit divided by this constant. A byte
/// limit alone is not enough, because small objects use far more memory than strings of the same JSON size.
const PLAYER_DATA_VALUE_BYTES: usize = 8;
/// Number of requests for unknown rooms after which responses are delayed, to slow the guessing of private room ids.
const MISSES_MAX: u32 = 5;
const MISS_PAUSE: Duration = Duration::from_secs(1);
/// After a longer join, such as one with a slow admission check, the ban is looked up again.
const BAN_LOOKUP_AGE_MAX: Duration = Duration::from_millis(100);

struct Admitted {
    was_in_room: bool,
    /// The rooms of the player's login that fit a join by type, if the client wants to return to or avoid them.
    own_rooms: Vec<RoomId>,
}

impl Caller {
    pub(super) async fn join(&mut self, id: CallId, mut input: JoinRoomInput, mut extras: EntryExtras) {
        let began = Instant::now();
        self.choose_naming(&mut input, &mut extras);
        let fallback = Box::pin(self.check_offer(extras.offer.take())).await;
        if matches!(fallback, Fallback::ServerLost) {
            undo_redirect(&mut input);
        }
        self.registered = self.registration();
        let Admitted { was_in_room, own_rooms } = match self.admit(&input, &extras).await {
            Ok(admitted) => admitted,
            Err((code, problem)) => return self.fail(id, code, &problem),
        };
        let before = self.set_seat_aside(input.room_id.as_ref()).filter(|_| was_in_room);
        let names_room = input.room_id.is_some();
        let watches = input.watch;
        let wanted_room = input.room_id.clone().or_else(|| input.room_type.as_ref().map(RoomType::as_room_id));
        self.introduce(&extras, &input.player_data);
        let mut outcome = self.enter_within_quota(&id, input, extras, own_rooms, &fallback).await;
        let mut reason = RefusalReason::Unknown;
        match &mut outcome {
            Ok(referral) => {
                if referral.is_some() && !self.follows_redirects {
                    self.shared.hold_budget.charge(self.visitor.remote.ip(), HOLD_PRICE, Instant::now());
                }
                self.visitor.client_hash = 0;
                histogram!("roomraft_gateway_join_seconds").record(began.elapsed());
            }
            Err(error @ JoinError::NotFound(_)) => {
                if names_room {
                    self.missed().await;
                }
                if let Some(room_id) = wanted_room.filter(|_| id.wants_reason) {
                    reason = refusal_reason(&self.shared.manager, &room_id, watches).await;
                    if *error == room_not_open(&room_id) {
                        *error = JoinError::NotFound(refusal_sentence(&room_id, reason));
                    }
                }
            }
            Err(_) => {}
        }
        let is_seated = matches!(outcome, Ok(None));
        self.answer(id, outcome, reason);
        self.settle_seats(before).await;
        if is_seated {
            self.note_seat();
            Box::pin(self.report_fallback(fallback)).await;
        }
        if is_seated && self.user.is_some() && began.elapsed() > BAN_LOOKUP_AGE_MAX {
            self.kick_if_banned().await;
        }
    }

    /// Gives a script the data that the client has written for one.
    fn choose_naming(&self, input: &mut JoinRoomInput, extras: &mut EntryExtras) {
        let Value::Object(fields) = &mut extras.camel_case else { return };
        let names = input.room_id.iter().flat_map(RoomId::possible_names);
        if names.chain(input.room_type.clone()).any(|name| self.shared.manager.is_script(&name)) {
            let mut take =
                |name| (fields.remove(name).unwrap_or_default(), extras.camel_case_order.clone().into_member(name));
            (input.player_data, extras.player_data_order) = take("playerData");
            (input.options, extras.options_order) = take("options");
        }
    }

    /// Checks whether the player may join, and releases this connection's seat. The error is sent to the player.
    async fn admit(&mut self, input: &JoinRoomInput, extras: &EntryExtras) -> Result<Admitted, (ErrorCode, String)> {
        let manager = &self.shared.manager;
        let config = &self.shared.config;
        check_size(input, config.player_data_bytes_max).map_err(|problem| (ErrorCode::InvalidRequest, problem))?;
        if input.options.get("queue").is_some() {
            let problem = "only a queue can give a room the option `queue`: choose another name";
            return Err((ErrorCode::InvalidRequest, problem.to_owned()));
        }
        let was_in_room = self.has_seat();
        let needs_login = self.shared.authenticator.is_required();
        match check_join(was_in_room, config.duplicate_join_policy, self.user.as_ref(), needs_login) {
            JoinCheck::Allow => {}
            JoinCheck::LeaveFirst => self.leave_other_room(input).await,
            JoinCheck::InRoom => {
                if let Some(room_id) = &input.room_id
                    && let Some(seat_id) = input.reservation
                {
                    manager.free_held_seat(room_id, seat_id).await;
                }
                return Err((ErrorCode::InvalidRequest, "you are in a room already: leave it first".to_owned()));
            }
            JoinCheck::NoLogin => return Err(self.visitor.login_required()),
        }
        let Some(user) = &self.user else { return Ok(Admitted { was_in_room, own_rooms: Vec::new() }) };
        // The current id can differ, because `Authenticate` leaves the id unchanged while the player is in a room.
        self.player_id = user.player_id.clone();
        let asks = extras.returns.is_some() && input.room_id.is_none() && !input.watch && !extras.creates;
        let own_rooms = async {
            let Some(room_type) = input.room_type.as_ref().filter(|_| asks) else { return Ok(Vec::new()) };
            let any = Metadata::default();
            let metadata = input.query.as_ref().map_or(&any, |query| &query.metadata);
            self.shared.manager.own_rooms(&self.player_id, room_type, input.private, metadata).await
        };
        // On Redis both share a round trip. A failed ban lookup can be ignored: without the registry, the join fails anyway.
        match tokio::join!(self.ban_of(&self.player_id), own_rooms) {
            (Some(problem), _) => Err((ErrorCode::Unauthorized, problem)),
            (None, Err(error)) => Err((code_of(&error), error.to_string())),
            (None, Ok(own_rooms)) => Ok(Admitted { was_in_room, own_rooms }),
        }
    }

    /// Passes the join to the manager. If that creates a room, the room counts against the address's quota.
    async fn enter_within_quota(
        &mut self,
        id: &CallId,
        mut input: JoinRoomInput,
        extras: EntryExtras,
        own_rooms: Vec<RoomId>,
        fallback: &Fallback,
    ) -> Result<Option<Referral>, JoinError> {
        // A join by id can create a room in two cases: the room is a named room, or the reservation has expired.
        let is_named = |room_id: &RoomId| room_id.type_and_key().is_some();
        let may_create = !input.watch && (input.reservation.is_some() || input.room_id.as_ref().is_none_or(is_named));
        let admission =
            if may_create { Some(self.shared.room_quota.admit(self.visitor.remote.ip()).await) } else { None };
        let budget = admission.as_ref().map_or(RoomBudget::Unlimited, |admission| admission.budget.clone());
        let reserved_in = input.room_id.clone().filter(|_| input.reservation.is_some());
        self.drop_risky_reservation(&mut input, &budget).await;
        let mut join = self.join_request(id.clone(), input, extras.creates, budget.clone(), fallback)?;
        join.set_own_rooms(own_rooms, extras.returns == Some(true));
        join.options_order = extras.options_order;
        let outcome = Route::new(self, Some(id)).enter(EntryRequest::join(join)).await;
        if let Some(found) = self.room_of(&outcome).filter(|found| reserved_in.is_some_and(|asked| asked != **found)) {
            // The player got a different room than the reserved one. It may be new, so count it against the quota.
            budget.record(found);
        }
        outcome
    }

    /// Handles `ReconnectRoom`. No login is needed, because the session token identifies the player. If this connection
    /// already has a seat, `duplicate_join_policy` applies.
    pub(super) async fn reconnect(&mut self, id: CallId, input: ReconnectRoomInput, mut extras: EntryExtras) {
        // Check only this connection for a seat: the player's old connection may still be in the target room.
        if self.has_seat() && self.shared.config.duplicate_join_policy == DuplicateJoinPolicy::Reject {
            return self.fail(id, ErrorCode::InvalidRequest, "you are in a room already: leave it first");
        }
        self.connection.set_reads_compact(input.compact_state);
        // Only an undone join needs the data, so no reconnect fails for it.
        let fits = check_player_data(&extras.player_data, self.shared.config.player_data_bytes_max).is_ok();
        self.introduce(&extras, if fits { &extras.player_data } else { &Value::Null });
        // Default to `Unknown`, not `Anonymous`: the player may have been logged in on its original connection.
        self.connection.set_login(self.login().unwrap_or(KeptLogin::Unknown));
        let began = Instant::now();
        let fallback = Box::pin(self.check_offer(extras.offer.take())).await;
        self.set_follows_redirects(input.reservations || input.unreachable.is_some(), &fallback);
        let unreachable = input.unreachable.filter(|_| !matches!(fallback, Fallback::Relay(_)));
        let connection = self.connection.clone();
        let respond = self.responder(id.clone());
        let mut request = EntryRequest::reconnect(input.session_token.clone(), unreachable, connection, respond);
        request.began = matches!(fallback, Fallback::ServerLost).then_some(began);
        let before = self.set_seat_aside(request.room_id().as_ref());
        self.registered = self.registration();
        let mut outcome = Route::new(self, Some(&id)).enter(request).await;
        // With another seat, the client would take the ending for that of its present room.
        if matches!(outcome, Err(JoinError::NotFound(_))) && before.is_none() {
            match Box::pin(Ending::find(&**self.shared.manager.adapter(), &input.session_token)).await {
                Ok(Some(ending)) => return self.send_ending(id, &input.session_token, ending),
                Ok(None) => {}
                Err(error) => outcome = Err(JoinError::Unavailable(error.to_string())),
            }
        }
        if matches!(outcome, Err(JoinError::NotFound(_))) {
            self.charge(MISS_PRICE);
        }
        let is_seated = matches!(outcome, Ok(None));
        self.answer(id, outcome, RefusalReason::Unknown);
        self.settle_seats(before).await;
        if is_seated {
            self.note_seat();
            Box::pin(self.report_fallback(fallback)).await;
            self.kick_if_banned().await;
        }
    }

    fn note_seat(&self) {
        if let Some(seat) = self.seat.as_ref().filter(|seat| self.user.is_some() && !seat.joined.is_watching()) {
            self.shared.manager.note_seat(&seat.joined.player_id, &seat.joined.room_id);
        }
    }

    fn send_ending(&self, id: CallId, session_token: &str, ending: Ending) {
        let Ending { room_id, player_id, .. } = &ending;
        self.respond(
            id,
            &json!({ "roomId": room_id, "playerId": player_id, "sessionToken": session_token, "ended": true }),
        );
        ending.send_to(&self.connection);
    }

    /// Removes the reservation from `input` if the room is on another server and the player's address has used up its
    /// room quota. The reservation may have expired. The other server could then create a replacement room without
    /// checking the quota.
    async fn drop_risky_reservation(&self, input: &mut JoinRoomInput, budget: &RoomBudget) {
        if let Some(room_id) = &input.room_id
            && let Some(seat_id) = input.reservation
            && budget.check().is_err()
            && seat_id.team().is_none()
            && seat_id != SeatId::OWN
            && self.shared.manager.redirect_to_owner(room_id).await.is_some()
        {
            input.reservation = None;
        }
    }

    /// The room that the player joined or was redirected to.
    fn room_of<'a>(&'a self, outcome: &'a Result<Option<Referral>, JoinError>) -> Option<&'a RoomId> {
        match outcome.as_ref().ok()? {
            Some(referral) => Some(&referral.redirect.room_id),
            None => Some(&self.seat.as_ref()?.joined.room_id),
        }
    }

    /// Detaches and returns the current seat, so that the connection can request a seat in `room_id`.
    fn set_seat_aside(&mut self, room_id: Option<&RoomId>) -> Option<Seat> {
        self.seat.take().inspect(|seat| seat.set_reentering(Some(&seat.joined.room_id) == room_id))
    }

    /// Keeps the new seat if the join produced one, and otherwise restores `before`.
    async fn settle_seats(&mut self, before: Option<Seat>) {
        let Some(mut before) = before else { return };
        let Some(seat) = &mut self.seat else {
            before.set_reentering(false);
            self.seat = Some(before);
            return;
        };
        let old = &before.joined;
        let new = &seat.joined;
        if !old.is_watching() && old.room_id == new.room_id && old.player_id == new.player_id {
            seat.resend(before.drain().await, &self.shared.manager).await;
        } else {
            before.leave("took another seat", &self.shared.manager).await;
        }
    }

    /// Releases the player's seat before a join, unless the seat is in the target room.
    async fn leave_other_room(&mut self, input: &JoinRoomInput) {
        let keeps_id = self.user.as_ref().is_none_or(|user| user.player_id == self.player_id);
        let kept = input.room_id.as_ref().filter(|_| keeps_id && !input.watch);
        if self.seat.as_ref().is_some_and(|seat| seat.joined.is_watching() || Some(&seat.joined.room_id) != kept) {
            self.leave("joined another room").await;
        }
    }

    fn join_request(
        &mut self,
        id: CallId,
        input: JoinRoomInput,
        creates: bool,
        budget: RoomBudget,
        fallback: &Fallback,
    ) -> Result<Join, JoinError> {
        self.connection.set_reads_compact(input.compact_state);
        self.connection.set_login(self.login().unwrap_or(KeptLogin::Anonymous));
        let keeps_reservations = input.reservations || input.reservation.is_some();
        self.set_follows_redirects(keeps_reservations, fallback);
        // Some clients do not send their reservation after a redirect. The registry finds their held seats by
        // `client_hash`. A relayed client does not need `client_hash`, because this gateway sends the reservation.
        let is_known = keeps_reservations || self.connection.gateway_reconnects();
        let may_hold = || self.shared.hold_budget.check(self.visitor.remote.ip(), Instant::now()).is_ok();
        let client_hash = Some(self.visitor.client_hash).filter(|hash| !is_known && *hash != 0 && may_hold());
        let address_hash = client_hash.unwrap_or(self.visitor.address_hash);
        let query = input.query.unwrap_or_default();
        let by_type = input.room_type.map(|room_type| {
            let options = input.options;
            let metadata = query.metadata;
            if input.private {
                JoinTarget::Private { room_type, options, metadata }
            } else if creates {
                JoinTarget::New { room_type, options, metadata }
            } else {
                JoinTarget::Type { room_type, options, metadata }
            }
        });
        // A redirected client that also sends a room type accepts any room of that type.
        let wanted = by_type.clone().filter(|_| input.room_id.is_none() || input.reservation.is_some());
        let target = input.room_id.map(JoinTarget::Room).or(by_type);
        let mut join = Join::parse(JoinRequest {
            target: target.ok_or_else(|| JoinError::Invalid("JoinRoom needs a roomType or a roomId".to_owned()))?,
            reservation: input.reservation,
            player_id: self.player_id.clone(),
            player_data: input.player_data,
            connection: self.connection.clone(),
            respond: self.responder(id),
            address_hash,
            preferences: input.preferences,
            watches: input.watch,
        })?;
        join.may_have_held_seat = !keeps_reservations && self.user.is_some();
        join.budget = budget;
        join.wanted = wanted.map(Public::parse).transpose()?;
        Ok(join)
    }

    /// Records what the client has said of itself, for its next room.
    fn introduce(&self, extras: &EntryExtras, player_data: &Value) {
        let player_data = (!player_data.is_null())
            .then(|| extras.player_data_order.write(player_data).ok())
            .flatten()
            .map(Into::into);
        self.connection.set_arrival(Arrival { player_data, ..extras.arrival.clone() });
        self.connection.set_reads_list_shifts(extras.list_shifts);
        self.connection.set_reads_motion(extras.motion);
        self.connection.reset_sends();
    }

    fn responder(&self, id: CallId) -> Responder {
        let connection = self.connection.clone();
        Box::new(move |joined| Some(joined_response(id, joined, &connection)))
    }

    fn login(&self) -> Option<KeptLogin> {
        self.user.as_ref().map(|user| KeptLogin::user(&user.player_id, &user.profile))
    }

    /// Returns the error message if the player is banned.
    pub(super) async fn ban_of(&self, player_id: &PlayerId) -> Option<String> {
        let left = self.shared.manager.banned_for(player_id).await.ok()??;
        Some(format!("you may join no room for another {} s", left.as_secs() + 1))
    }

    /// Removes a banned player from the room. The ban command itself can miss the player's seat. That happens if the
    /// seat is only reserved, or if the room has no owner at the time of the ban.
    pub(super) async fn kick_if_banned(&mut self) {
        let Some(reason) = self.ban_of(&self.player_id).await else { return };
        if let Some(seat) = &self.seat {
            self.connection.send(left_message(&seat.joined.room_id, &reason, false));
        }
        self.leave("banned").await;
    }

    /// Charges the player's address for requesting an unknown room. Delays the response after repeated misses.
    pub(super) async fn missed(&mut self) {
        self.charge(MISS_PRICE);
        self.misses += 1;
        if self.misses > MISSES_MAX {
            sleep(MISS_PAUSE).await;
        }
    }

    /// Records whether the client follows redirects. This decides whether the gateway reconnects the client after a
    /// room moves. A player who could not follow one is relayed from then on.
    fn set_follows_redirects(&mut self, follows: bool, fallback: &Fallback) {
        let follows = follows && !matches!(fallback, Fallback::Relay(_));
        self.follows_redirects = follows;
        let relay = self.shared.relay.as_ref();
        let carried = relay.is_some_and(|relay| !self.shared.config.redirect.redirects(follows, relay.is_public()));
        self.connection.set_gateway_reconnects(carried);
    }

    /// Sends a redirect or an error. The response to a successful join is sent by the room.
    fn answer(&self, id: CallId, outcome: Result<Option<Referral>, JoinError>, reason: RefusalReason) {
        match outcome {
            Ok(None) => counter!("roomraft_gateway_joins_total").increment(1),
            Ok(Some(referral)) => self.redirect(id, referral),
            Err(JoinError::NotFound(message)) => self.not_found(id, &message, reason),
            Err(error) => self.fail(id, code_of(&error), &error.to_string()),
        }
    }

    fn redirect(&self, id: CallId, Referral { redirect, offer }: Referral) {
        let address = redirect.address.clone();
        let room_id = redirect.room_id.clone();
        let reservation = redirect.reservation;
        self.send_redirect(redirect);
        let mut response = json!(JoinRoomOutput::Redirect { redirect: address, room_id, reservation });
        if let Some(server) = offer {
            add_relay_offer(&mut response, &server);
        }
        self.respond(id, &response);
    }

    /// Sends the redirect message to the player.
    pub(super) fn send_redirect(&self, redirect: Redirect) {
        counter!("roomraft_gateway_redirects_total").increment(1);
        let Redirect { server_id: _, address, room_type, room_id, reservation, session_token } = redirect;
        let room_type = room_type.defined();
        let redirect = RedirectMessage { address, room_type, room_id, reservation, session_token };
        self.connection.send(Outgoing::message(message::REDIRECT, json!(redirect)));
    }
}

pub(super) fn code_of(error: &JoinError) -> ErrorCode {
    match error {
        JoinError::NotFound(_) => ErrorCode::NotFound,
        JoinError::Unavailable(_) => ErrorCode::Unavailable,
        JoinError::Invalid(_) | JoinError::Refused { .. } => ErrorCode::InvalidRequest,
        JoinError::Internal(_) => ErrorCode::InternalError,
    }
}

/// Checks the size of the data that a join would store, before any request to the cluster.
fn check_size(input: &JoinRoomInput, player_data_bytes_max: usize) -> Result<(), String> {
    check_player_data(&input.player_data, player_data_bytes_max)?;
    check_stored_size("options", &input.options, OPTIONS_BYTES_MAX)?;
    input.query.as_ref().map_or(Ok(()), |query| check_stored_size("metadata", &query.metadata, METADATA_BYTES_MAX))
}

fn check_player_data(player_data: &Value, bytes_max: usize) -> Result<(), String> {
    check_stored_size("playerData", player_data, bytes_max)?;
    let count = values(player_data);
    let most = bytes_max / PLAYER_DATA_VALUE_BYTES;
    if count > most {
        return Err(format!("playerData has {count} values, at most {most} are allowed: send less, or a text"));
    }
    Ok(())
}
