//! Executes the calls of one connection, in the order in which they arrived.
//!
//! | subject | files |
//! |---|---|
//! | joins and reconnects, here or through the relay | `joining`, `route`, `fallback`, `blocked_joins` |
//! | the connection's seat, also while its room moves | `seat`, `returning` |
//! | lists and descriptions of rooms | `listing`, `room_info` |
//! | matchmaking | `queueing` |
//! | limits for each address | `budget`, `room_quota`, `last_places` |

pub(super) mod blocked_joins;
pub(super) mod budget;
mod fallback;
mod joining;
mod last_places;
mod listing;
mod queueing;
mod returning;
mod room_info;
pub(super) mod room_quota;
mod route;
pub(super) mod seat;

use std::sync::{Arc, atomic::AtomicBool};

use metrics::counter;
use serde::Serialize;
use serde_json::json;
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use self::{
    budget::{list_price, price},
    listing::list,
    room_info::room_info,
    seat::Seat,
};
use super::{
    login::User,
    room_lists::ListWatch,
    shared::{GatewayState, Visitor},
    socket::{
        packets::Call,
        state::{ConnectionState, send, send_with_reason},
    },
};
use crate::{
    adapter::AdapterError,
    matchmaking::TicketGuard,
    model::{Epoch, PlayerId, RoomId, RoomQuery},
    protocol::{
        AuthenticateInput, AuthenticateOutput, CallId, ErrorCode, LeaveRoomOutput, ListRoomsInput, RefusalReason,
        check_stored_size,
    },
    registry::METADATA_BYTES_MAX,
    room::{Connection, PlayerMessage},
};

/// One connection and its player; executes the player's calls.
pub(super) struct Caller {
    pub(super) shared: Arc<GatewayState>,
    pub(super) connection: Connection,
    /// The player's address and the hashes derived from it. Legacy clients follow a redirect on a new connection, so
    /// only a connection's first join needs `client_hash`. After a join or redirect, `client_hash` is reset to 0.
    pub(super) visitor: Visitor,
    pub(super) user: Option<User>,
    /// The id under which the player joins rooms. Starts as the logged-in user's id or a random id. After a join, this
    /// field holds the player id recorded in the seat.
    pub(super) player_id: PlayerId,
    /// `None` while this connection is not in a room.
    pub(super) seat: Option<Seat>,
    /// The player's `WatchRooms` subscription.
    pub(super) list_watch: Option<ListWatch>,
    /// The player's matchmaking ticket.
    pub(super) ticket: Option<TicketGuard>,
    /// Whether the client declared in its last join that it follows redirects.
    pub(super) follows_redirects: bool,
    /// Number of requests for rooms that do not exist.
    pub(super) misses: u32,
    /// This server's epoch when the player was last known to be connected. If the epoch has changed since, this server
    /// was cut off and the player may have reconnected elsewhere.
    pub(super) registered: Option<Epoch>,
    /// Set when the connection is closed because this server does not reach the player's room.
    pub(super) room_lost: Arc<AtomicBool>,
    pub(super) state: Arc<ConnectionState>,
}

impl Caller {
    pub(super) fn new(
        shared: Arc<GatewayState>,
        connection: Connection,
        visitor: Visitor,
        user: Option<User>,
        player_id: PlayerId,
    ) -> Self {
        Self {
            shared,
            connection,
            visitor,
            user,
            player_id,
            seat: None,
            list_watch: None,
            ticket: None,
            follows_redirects: false,
            misses: 0,
            registered: None,
            room_lost: Arc::default(),
            state: Arc::new(ConnectionState::new()),
        }
    }

    /// Executes a call. The `memory` permit counts the call against the connection's memory limit until it is handled.
    pub(super) async fn execute(&mut self, call: Call, memory: OwnedSemaphorePermit) {
        if self.connection.is_closed()
            && !matches!(call, Call::Leave { .. } | Call::LeaveQueue { .. } | Call::RoomMessage(..))
        {
            // The player has disconnected, so skip calls that take a seat or only produce a response.
            return;
        }
        if let Some((id, points)) = price(&call) {
            if let Err(problem) = self.shared.call_budget.check(self.visitor.remote.ip(), Instant::now()) {
                return self.fail(id.clone(), ErrorCode::RateLimited, &problem);
            }
            self.charge(points);
        }
        match call {
            Call::Join { id, input, extras, .. } => {
                let mut input = input.into_inner();
                if let Some(typed) = &input.room_id
                    && input.reservation.is_none()
                {
                    match self.shared.manager.resolve_code(typed).await {
                        Ok(room_id) => input.room_id = Some(room_id),
                        Err(failure) => return self.fail(id, ErrorCode::Unavailable, &failure.to_string()),
                    }
                }
                self.join(id, input, *extras).await;
            }
            Call::Reconnect { id, input, extras, .. } => self.reconnect(id, input, *extras).await,
            Call::Leave { id, cancels } => self.leave_room(id, cancels).await,
            Call::List { id, input } => match list(&self.shared.manager, input.into_inner()).await {
                Ok(page) => {
                    self.charge(list_price(page.rooms.len()));
                    self.respond(id, &page);
                }
                Err(failure) => self.fail_adapter(id, &failure),
            },
            Call::WatchRooms { id, input, .. } => self.watch_rooms(id, input.into_inner()).await,
            Call::Info { id, input } => match self.shared.manager.resolve_code(&input.room_id).await {
                Ok(room_id) => self.info(id, &room_id).await,
                Err(failure) => self.fail_adapter(id, &failure),
            },
            Call::FindMatch { id, input, returns, .. } => self.find_match(id, input.into_inner(), returns).await,
            Call::CheckServer { id } => {
                send(&self.connection, &id.response(json!({ "ready": self.shared.manager.is_serving() })));
            }
            Call::LeaveQueue { id } => self.leave_queue(id),
            Call::Authenticate { id, input } => self.authenticate(id, &input).await,
            Call::RoomMessage(message, send) => {
                self.forward_to_room(PlayerMessage::new(message, Some(memory)).numbered(send)).await;
            }
        }
    }

    /// Deducts points from the budget of the player's address.
    pub(super) fn charge(&self, points: u32) {
        self.shared.call_budget.charge(self.visitor.remote.ip(), points, Instant::now());
    }

    /// Notifies the player's room that the connection has ended.
    pub(super) fn report_disconnect(&mut self) {
        // Drop pending messages if this server was cut off from the cluster: the player may have reconnected elsewhere.
        if let Some(seat) = self.seat.take().filter(|_| self.registered == self.registration()) {
            seat.hang_up(&self.shared.manager);
        }
        self.connection.set_drained();
        self.shared.manager.disconnected(&self.player_id, self.connection.id());
    }

    /// This server's current epoch. A new epoch means that the server was cut off, so its rooms and players may have
    /// moved to other servers.
    pub(super) fn registration(&self) -> Option<Epoch> {
        self.shared.manager.server_epoch().map(|server| server.epoch)
    }

    /// Whether this connection has a seat or is spectating.
    pub(super) fn has_seat(&self) -> bool {
        let sessions = self.shared.manager.sessions();
        let is_known = |Seat { joined, .. }: &Seat| sessions.room_by_id(&joined.player_id, &joined.room_id).is_some();
        self.seat.as_ref().is_some_and(|seat| seat.is_relayed_or_spectating() || is_known(seat))
    }

    async fn leave_room(&mut self, id: CallId, cancels: bool) {
        if !(cancels && self.seat.as_ref().is_some_and(|seat| seat.arrival.has_returned)) {
            self.leave("left").await;
        }
        self.respond(id, &LeaveRoomOutput { success: true });
    }

    /// Releases this connection's seat, if it has one.
    pub(super) async fn leave(&mut self, reason: &str) {
        if let Some(seat) = self.seat.take() {
            seat.leave(reason, &self.shared.manager).await;
        }
    }

    async fn watch_rooms(&mut self, id: CallId, input: ListRoomsInput) {
        let manager = &self.shared.manager;
        if let Err(problem) = check_stored_size("metadata", &input.metadata, METADATA_BYTES_MAX) {
            return self.fail(id, ErrorCode::InvalidRequest, &problem);
        }
        if !manager.is_serving() {
            return self.fail(id, ErrorCode::Unavailable, "this server takes no players now: connect to another one");
        }
        // Each watched room type needs a polling task, so rejecting unknown types limits the number of tasks.
        if let Some(room_type) = &input.room_type {
            match manager.is_served(room_type).await {
                Ok(true) => {}
                Ok(false) => {
                    let problem = format!("room type {room_type} is not served by any server");
                    return self.not_found(id, &problem, RefusalReason::Unknown);
                }
                Err(failure) => return self.fail_adapter(id, &failure),
            }
        }
        self.list_watch = None;
        let query = RoomQuery { limit: None, offset: None, ..RoomQuery::from(input) };
        match self.shared.room_lists.subscribe(manager, query, self.visitor.remote.ip()) {
            Ok(subscription) => {
                self.respond(id, &json!({}));
                self.list_watch = Some(subscription.send_to(self.connection.clone()));
            }
            Err(problem) => self.fail(id, ErrorCode::InvalidRequest, &problem),
        }
    }

    async fn info(&mut self, id: CallId, room_id: &RoomId) {
        match room_info(&self.shared.manager, room_id).await {
            Ok(Some(info)) => self.respond(id, &info),
            Ok(None) => {
                self.missed().await;
                self.not_found(id, &format!("room {room_id} does not exist"), RefusalReason::Unknown);
            }
            Err(failure) => self.fail_adapter(id, &failure),
        }
    }

    async fn authenticate(&mut self, id: CallId, input: &AuthenticateInput) {
        let output = match self.shared.authenticate(&input.token).await {
            Ok(user) => {
                if !self.has_seat() {
                    self.player_id = user.player_id.clone();
                }
                let profile = user.profile.clone();
                self.user = Some(user);
                AuthenticateOutput { success: true, user: Some(profile), error: None }
            }
            Err(refusal) if refusal.is_temporary() => return self.fail(id, ErrorCode::Unavailable, &refusal.0),
            Err(refusal) => AuthenticateOutput { success: false, user: None, error: Some(refusal.to_string()) },
        };
        self.respond(id, &output);
    }

    async fn forward_to_room(&mut self, message: PlayerMessage) {
        let in_room = match &mut self.seat {
            Some(seat) => seat.send(message, &self.shared.manager).await,
            None => false,
        };
        if !in_room {
            counter!("roomraft_gateway_packets_dropped_total", "reason" => "no room").increment(1);
        }
    }

    pub(super) fn respond(&self, id: CallId, output: &impl Serialize) {
        match serde_json::to_value(output) {
            Ok(output) => send(&self.connection, &id.response(output)),
            Err(failure) => self.fail(id, ErrorCode::InternalError, &failure.to_string()),
        }
    }

    pub(super) fn fail(&self, id: CallId, code: ErrorCode, message: &str) {
        send(&self.connection, &id.error(code, message));
    }

    pub(super) fn not_found(&self, id: CallId, message: &str, reason: RefusalReason) {
        let reason = id.wants_reason.then_some(reason);
        send_with_reason(&self.connection, &id.error(ErrorCode::NotFound, message), reason);
    }

    fn fail_adapter(&self, id: CallId, failure: &AdapterError) {
        let code = match failure {
            AdapterError::Rejected(_) => ErrorCode::InvalidRequest,
            AdapterError::Timeout(_) => ErrorCode::Timeout,
            AdapterError::Damaged(_) => ErrorCode::InternalError,
            _ => ErrorCode::Unavailable,
        };
        self.fail(id, code, &failure.to_string());
    }
}
