//! A player's connection and seat, kept across lost connections and moves of its room. Both public handles drive it.

mod numbered;
mod outbox;
mod probe;
pub(super) mod requests;

use std::{collections::VecDeque, mem, time::Duration};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use self::{
    outbox::{Outbox, without_repeated},
    requests::{Reply, Requests},
};
use super::{
    ClientError, Joined, RequestError,
    connection::{
        link::{Heard, Link},
        search::{Call, Login, News, Offered, Search},
    },
    context::{Context, Handle, Turn},
    error::bad_answer,
    exceeded::Exceeded,
    message::Message,
    net::{Closure, FromRoom, Recent},
};
use crate::{
    protocol::{
        Acknowledgement, COUNTS, HANDLED, JoinRoomOutput, LAST_SEND, PLAYER_DATA, REMEMBERS, SeenMessages, StateUpdate,
        UNCERTAIN_SENDS, WANTS_ADDRESSES, WANTS_LIST_SHIFTS, WANTS_MOTION, WANTS_REASONS, call, message,
    },
    state::Compact,
};

/// Limit on consecutive short-lived connections that fail because of an oversize message. At the limit, the client
/// stops reconnecting. The likely cause is an oversize room state, which the server resends on every reconnect.
const OVERSIZE_STREAK_MAX: u32 = 3;
/// How many times the heartbeat's timeout may be doubled.
const PATIENCE_MAX: u32 = 2;

/// What a session has for the handle that drives it.
#[derive(Debug)]
pub(super) enum Report {
    /// The call of [`Session::enter`] has succeeded.
    Entered {
        has_state: bool,
    },
    /// It has failed. The connection may still be open.
    NotEntered(ClientError),
    Redirected(String),
    /// The session has lost its connection or follows its room, and reconnects.
    Interrupted {
        cause: ClientError,
        is_move: bool,
    },
    Reconnected,
    /// The session has given up reconnecting.
    Ended(ClientError),
    /// The player has lost its seat. The connection stays open.
    Removed {
        seat: Joined,
        reason: String,
    },
    /// The room may or may not have handled these.
    Uncertain(Vec<Message>),
    /// A message was lost to a limit.
    Exceeded(String),
    RolledBack,
    Room(Box<FromRoom>),
    Binary(Bytes),
    Notice(String, Value),
    /// The answer to a request. Its caller must get it after the reports before it.
    Response(Reply, Result<Value, RequestError>),
    /// A call on the session's link has its answer.
    Answer,
}

#[derive(Debug)]
enum Connection {
    None,
    Entering(Box<Search>),
    Open(Box<Link>),
    Returning(Box<Search>),
}

impl Connection {
    fn link(&mut self) -> Option<&mut Link> {
        if let Self::Open(link) = self { Some(link) } else { None }
    }
}

#[derive(Debug)]
pub(super) struct Session {
    connection: Connection,
    pub(super) seat: Option<Joined>,
    /// Whether the connection only brings the last packets of that seat.
    pub(super) has_ended: bool,
    /// A crash may undo the join, which a reconnect then repeats.
    player_data: Value,
    pub(super) requests: Requests,
    outbox: Outbox,
    reports: VecDeque<Report>,
    connected_at: Duration,
    /// The number of consecutive short-lived connections.
    short_connections: u32,
    oversize_streak: u32,
    /// Grows after each heartbeat timeout: a line may be slower than the timeout assumes.
    patience: u32,
    /// Whether the client has received room output that a failover could roll back.
    has_unsaved: bool,
    /// Spectators can be told of one restore several times.
    restored_epoch: Option<u64>,
    relayed_past: Option<Offered>,
    seen: SeenMessages,
    probe: Option<Box<probe::Probe>>,
}

impl Session {
    pub(super) fn new(context: &Context) -> Self {
        Self {
            connection: Connection::None,
            seat: None,
            has_ended: false,
            player_data: Value::Null,
            requests: Requests::new(context.network.random()),
            outbox: Outbox::default(),
            reports: VecDeque::new(),
            connected_at: Duration::ZERO,
            short_connections: 0,
            oversize_streak: 0,
            patience: 0,
            has_unsaved: false,
            restored_epoch: None,
            relayed_past: None,
            seen: SeenMessages::default(),
            probe: None,
        }
    }

    /// Connects, joins or resumes. Uses the open connection, if there is one.
    pub(super) fn enter(&mut self, call: Call, turn: &Turn<'_>) {
        self.player_data = call.input[PLAYER_DATA].clone();
        let mut search = Search::new(call, turn.context.config.join_deadline, turn);
        if let Connection::Open(link) = mem::replace(&mut self.connection, Connection::None) {
            search.begin_on(*link, turn);
        }
        self.connection = Connection::Entering(Box::new(search));
    }

    pub(super) fn link(&mut self) -> Option<&mut Link> {
        self.connection.link()
    }

    pub(super) fn search(&mut self) -> Option<&mut Search> {
        match &mut self.connection {
            Connection::Entering(search) | Connection::Returning(search) => Some(search),
            Connection::None | Connection::Open(_) => None,
        }
    }

    /// Sends a message, or keeps it for the next connection.
    pub(super) fn send(&mut self, message: Message) -> Result<(), ClientError> {
        let mut link = self.connection.link().filter(|_| !self.has_ended);
        if let Some(link) = &mut link {
            self.requests.send_before(u64::MAX, link);
        }
        self.outbox.send(message, link)
    }

    /// The request leaves with the next poll, or before the next message.
    pub(super) fn request(&mut self, request: requests::RoomRequest) {
        self.requests.add(request, self.outbox.position());
    }

    /// Steps are not kept for the next connection.
    pub(super) fn send_step(&mut self, data: Vec<Value>) {
        if let Some(link) = self.connection.link().filter(|_| !self.has_ended) {
            link.send_step(data);
        }
    }

    /// Whether the player has a seat in a room that goes on.
    pub(super) fn is_in_room(&self) -> bool {
        self.seat.is_some() && !self.has_ended
    }

    /// Whether a message that is sent now would be repeated after a lost connection.
    pub(super) fn repeats_sends(&self) -> bool {
        self.outbox.is_counted()
    }

    /// Sends a heartbeat now, or ends a backoff.
    pub(super) fn check(&mut self, turn: &Turn<'_>) {
        self.search().into_iter().for_each(Search::hurry);
        self.link().into_iter().for_each(|link| link.check(turn.now));
    }

    /// Closes the connection. Returns the messages that may not have arrived, and those that were never sent.
    pub(super) fn close(&mut self, cause: &ClientError) -> (Vec<Message>, Vec<Message>) {
        self.requests.fail_all(cause);
        let mut uncertain = Vec::new();
        for report in self.reports.drain(..) {
            if let Report::Uncertain(messages) = report {
                uncertain.extend(messages);
            }
        }
        uncertain.extend(self.disconnect());
        uncertain.extend(self.outbox.give_up());
        (uncertain, self.outbox.take_queue())
    }

    /// Closes a failed connection and marks its address as failed. If the server is still alive, other servers redirect
    /// the player back to it.
    pub(super) fn lose(&mut self, turn: &Turn<'_>) {
        if let Some(link) = self.link() {
            turn.context.memory.lock().addresses.on_failed(link.url(), turn.now);
        }
        self.reconnect(ClientError::ConnectionLost, None, turn);
    }

    /// Replaces the connection. `target` is where the room has moved to.
    pub(super) fn reconnect(&mut self, cause: ClientError, target: Option<&str>, turn: &Turn<'_>) {
        let config = &turn.context.config;
        let mut search = Search::new(self.return_call(turn.context), config.reconnect_deadline, turn);
        search.note_relayed_past(self.relayed_past.clone());
        let has_failed = |url: &str| turn.context.memory.lock().addresses.has_failed(url, turn.now);
        let former = self.link().map(|link| link.url()).filter(|url| !has_failed(url));
        former.into_iter().chain(target).for_each(|url| search.prefer(url));
        let was_short = target.is_none() && turn.now.saturating_sub(self.connected_at) < config.backoff_max;
        self.short_connections = if was_short { self.short_connections.saturating_add(1) } else { 0 };
        // Avoids a tight loop if something closes every connection.
        if self.short_connections > 1 {
            search.begin_at(turn.after(turn.context.backoff(Duration::from_secs(self.short_connections.into()))));
        }
        self.reports.push_back(Report::Interrupted { cause, is_move: target.is_some() });
        let uncertain = self.disconnect();
        self.report_uncertain(uncertain);
        self.connection = Connection::Returning(Box::new(search));
    }

    pub(super) fn poll(&mut self, turn: &Turn<'_>) -> Option<Report> {
        while self.reports.is_empty() {
            if self.has_found_other_server(turn) {
                break;
            }
            let is_in_room = self.is_in_room();
            self.requests.poll(self.connection.link().filter(|_| is_in_room), turn);
            match &mut self.connection {
                Connection::None => return None,
                Connection::Open(link) => {
                    let heard = link.poll(turn)?;
                    // The first heartbeat's reply follows the whole state.
                    if link.ping().is_some() && !matches!(heard, Heard::Closed(_) | Heard::Echo(_)) {
                        self.patience = 0;
                        link.set_patience(0);
                    }
                    self.hear(heard, turn);
                }
                Connection::Entering(search) | Connection::Returning(search) => {
                    let news = search.poll(turn)?;
                    self.on_news(news, turn);
                }
            }
        }
        self.reports.pop_front()
    }

    /// Reconnects once the probe has found a server that takes players.
    fn has_found_other_server(&mut self, turn: &Turn<'_>) -> bool {
        let Some(is_ready) = self.probe.as_mut().and_then(|probe| probe.poll(turn)) else { return false };
        let Some(probe) = self.probe.take().filter(|_| is_ready && self.is_in_room()) else { return false };
        self.lose(turn);
        turn.context.memory.lock().addresses.on_connected(probe.url());
        self.search().into_iter().for_each(|search| search.prefer(probe.url()));
        true
    }

    fn on_news(&mut self, news: News, turn: &Turn<'_>) {
        let is_entering = matches!(self.connection, Connection::Entering(_));
        let name = self.search().and_then(|search| search.name());
        let mut uncertain = Vec::new();
        let (link, outcome) = match news {
            News::Redirected(address) => return self.reports.push_back(Report::Redirected(address)),
            News::Heard(heard) => return self.hear(heard, turn),
            News::Found(link, output) => {
                self.relayed_past = self.search().and_then(|search| search.relayed_past());
                let outcome = name.map_or(Ok(false), |name| self.take_seat(name, &output));
                uncertain = self.outbox.on_seated(&output);
                (Some(link), outcome)
            }
            News::Failed(link, error) => (link, Err(error)),
        };
        self.connection = link.map_or(Connection::None, Connection::Open);
        self.connected_at = turn.now;
        let is_found = outcome.is_ok();
        self.reports.push_back(match (outcome, is_entering) {
            (Ok(has_state), true) => Report::Entered { has_state },
            (Ok(_), false) => Report::Reconnected,
            (Err(error), true) => Report::NotEntered(error),
            (Err(error), false) => Report::Ended(error),
        });
        self.report_uncertain(uncertain);
        if is_found && let Connection::Open(link) = &mut self.connection {
            link.set_patience(self.patience);
            self.requests.repeat_now();
            if !self.has_ended {
                let refused = self.outbox.flush(link, |number, link| self.requests.send_before(number, link));
                self.reports.extend(refused.iter().map(|error| Report::Exceeded(error.to_string())));
            }
        }
    }

    /// Takes the answer to the call `name`. Returns whether to wait for a state.
    fn take_seat(&mut self, name: &'static str, output: &Value) -> Result<bool, ClientError> {
        self.has_ended = output["ended"] == true;
        let output = JoinRoomOutput::deserialize(output).map_err(|error| bad_answer(name, &error))?;
        let JoinRoomOutput::Joined { room_id, player_id, session_token, state, .. } = output else {
            return Err(ClientError::BadAnswer { call: name, problem: "it has no seat".to_owned() });
        };
        if self.seat.is_none() {
            self.has_unsaved = false;
            self.restored_epoch = None;
            self.seen = SeenMessages::default();
            self.outbox.begin_seat();
        }
        self.seat = Some(Joined { room_id, player_id, session_token });
        Ok(state || self.has_ended)
    }

    fn hear(&mut self, heard: Heard, turn: &Turn<'_>) {
        match heard {
            Heard::Opened => {}
            Heard::Answer => self.reports.push_back(Report::Answer),
            Heard::Echo(acknowledgement) => self.acknowledge(acknowledgement),
            Heard::Room(message) => self.on_message(message, turn),
            Heard::Recent(recent) => self.on_recent(*recent, turn),
            Heard::Binary(data) => {
                self.has_unsaved = true;
                if Compact::of(&data).is_none() {
                    self.seen.add_binary();
                }
                self.reports.push_back(Report::Binary(data));
            }
            Heard::Notice(name, data) => self.on_notice(name, data, turn),
            Heard::Closed(closure) => self.on_closed(&closure, turn),
        }
    }

    fn acknowledge(&mut self, acknowledgement: Acknowledgement) {
        let unconfirmed_count = self.link().map_or(0, |link| link.unconfirmed_count());
        let uncertain = self.outbox.acknowledge(acknowledgement, unconfirmed_count);
        self.report_uncertain(uncertain);
    }

    fn on_recent(&mut self, recent: Recent, turn: &Turn<'_>) {
        let is_spectator = self.seat.as_ref().is_some_and(|seat| seat.session_token.is_empty());
        let missed = || FromRoom { message: Message::missed(), update: StateUpdate::Fields, id: None };
        let has_gap = self.seen.catch_up(recent.dropped, [recent.binary, recent.plain], is_spectator);
        for mut from_room in has_gap.then(missed).into_iter().chain(recent.messages) {
            from_room.message.is_late = from_room.message.message_type() != message::MISSED;
            self.on_message(Box::new(from_room), turn);
        }
    }

    fn on_message(&mut self, mut from_room: Box<FromRoom>, turn: &Turn<'_>) {
        if !self.seen.add(from_room.id.take(), from_room.message.message_type()) {
            return;
        }
        let name = from_room.message.message_type();
        self.has_unsaved |= name != message::LEFT;
        if name == message::RESPONSE {
            let response = self.requests.receive(from_room.message.value());
            return self.reports.extend(response.map(|(reply, outcome)| Report::Response(reply, outcome)));
        }
        let left = (name == message::LEFT).then(|| from_room.message.value());
        self.reports.push_back(Report::Room(from_room));
        // A `$left` from a previous room does not affect the current seat.
        let is_for = |left: &Value, seat: &Joined| left["roomId"] == seat.room_id.as_str();
        let Some(left) = left.filter(|left| self.seat.as_ref().is_some_and(|seat| is_for(left, seat))) else { return };
        let reason = left["reason"].as_str().unwrap_or_default().to_owned();
        if self.link().is_none() {
            // The answer to the reconnect decides.
        } else if left["canReconnect"] == true {
            self.reconnect(ClientError::Removed { reason }, None, turn);
        } else {
            self.reports.extend(self.seat.take().map(|seat| Report::Removed { seat, reason }));
        }
    }

    fn on_notice(&mut self, name: String, data: Value, turn: &Turn<'_>) {
        match name.as_str() {
            message::REDIRECT => return self.follow(&data, turn),
            message::CUT_OFF => {
                self.probe = self.link().map(|link| Box::new(probe::Probe::start(link.url(), turn)));
                return;
            }
            message::UNCERTAIN if data.get(HANDLED).is_some() => {
                return self.acknowledge(Acknowledgement::read(&data[HANDLED], &data[UNCERTAIN_SENDS]));
            }
            message::UNCERTAIN => {
                let messages = serde_json::from_str(&data["messages"].to_string()).unwrap_or_default();
                return self.report_uncertain(without_repeated(messages));
            }
            message::SAVED => self.has_unsaved = false,
            message::RESTORED => {
                self.requests.repeat_now();
                let epoch = data["epoch"].as_u64();
                let is_known = mem::replace(&mut self.restored_epoch, epoch) == epoch && epoch.is_some();
                if self.has_unsaved && !is_known {
                    self.reports.push_back(Report::RolledBack);
                }
            }
            _ => {}
        }
        self.reports.push_back(Report::Notice(name, data));
    }

    /// Follows a redirect to the server that now has the player's room.
    fn follow(&mut self, redirect: &Value, turn: &Turn<'_>) {
        let Connection::Open(link) = &self.connection else { return };
        let Some(seat) = &mut self.seat else { return };
        let Some(address) = redirect["address"].as_str() else { return };
        if let Some(token) = redirect["sessionToken"].as_str() {
            token.clone_into(&mut seat.session_token);
        }
        let target = turn.context.redirect_target(address, link.url()).unwrap_or_else(|_| link.url().to_owned());
        self.reports.push_back(Report::Redirected(address.to_owned()));
        match turn.context.config.hops_max {
            0 => self.reports.push_back(Report::Ended(ClientError::TooManyRedirects { hops_max: 0 })),
            _ => self.reconnect(ClientError::ConnectionLost, Some(&target), turn),
        }
    }

    /// If a limit was exceeded, reports it once: to the open calls, or else to the game.
    fn on_closed(&mut self, closure: &Closure, turn: &Turn<'_>) {
        tracing::debug!(problem = closure.problem, "lost the connection");
        let streak = mem::take(&mut self.oversize_streak);
        let Some(exceeded) = closure.exceeded else {
            let silent = self.link().filter(|_| closure.is_silent).map(|link| link.url().to_owned());
            self.patience = (self.patience + u32::from(closure.is_silent)).min(PATIENCE_MAX);
            self.lose(turn);
            return self.search().zip(silent).map_or((), |(search, url)| search.note_silent(url));
        };
        let is_incoming = matches!(exceeded, Exceeded::Incoming { .. });
        // If the player is in a room, the oversize message may be a broadcast that is unrelated to the pending calls.
        // Allow those calls one retry.
        let may_be_broadcast = self.seat.is_some() && streak == 0 && is_incoming;
        match exceeded.final_error() {
            Some(error) if !may_be_broadcast && self.link().is_some_and(|link| link.fail_calls(&error)) => {}
            Some(error) if is_incoming => {
                let was_short = turn.now.saturating_sub(self.connected_at) < turn.context.config.connect_timeout;
                self.oversize_streak = if was_short { streak + 1 } else { 1 };
                if self.oversize_streak == OVERSIZE_STREAK_MAX {
                    return self.reports.push_back(Report::Ended(error));
                }
                if self.oversize_streak == 1 {
                    self.reports.push_back(Report::Exceeded(exceeded.to_string()));
                }
            }
            _ => self.reports.push_back(Report::Exceeded(exceeded.to_string())),
        }
        self.reconnect(ClientError::ConnectionLost, None, turn);
    }

    fn report_uncertain(&mut self, messages: Vec<Message>) {
        if !messages.is_empty() {
            self.reports.push_back(Report::Uncertain(messages));
        }
    }

    /// Returns the messages that may not have arrived, and will not be repeated.
    pub(super) fn disconnect(&mut self) -> Vec<Message> {
        self.probe = None;
        let Connection::Open(link) = mem::replace(&mut self.connection, Connection::None) else { return Vec::new() };
        self.outbox.on_closed(*link)
    }

    fn return_call(&self, context: &Context) -> Call {
        let mut call = match &self.seat {
            None => return connect_call(),
            // Spectators have no seat, and so no token.
            Some(seat) if seat.session_token.is_empty() => {
                join_call(json!({ "roomId": seat.room_id, "watch": true }), context)
            }
            // A session token needs no login, but a join that a crash has undone does.
            Some(seat) => {
                let login = if context.handle == Handle::Client { Login::Repeated } else { Login::Tried };
                let mut call = resume_call(&seat.session_token, login, context);
                call.input[REMEMBERS] = true.into();
                call.input[LAST_SEND] = self.outbox.last_number().into();
                call
            }
        };
        if !self.player_data.is_null() {
            call.input[PLAYER_DATA] = self.player_data.clone();
        }
        call
    }
}

pub(super) fn connect_call() -> Call {
    Call { name: None, input: Value::Null, login: Login::Repeated }
}

pub(super) fn join_call(input: Value, context: &Context) -> Call {
    let login = if context.handle == Handle::Client { Login::Repeated } else { Login::Required };
    Call { name: Some(call::JOIN_ROOM), input: with_capabilities(input, context), login }
}

pub(super) fn resume_call(token: &str, login: Login, context: &Context) -> Call {
    Call {
        name: Some(call::RECONNECT_ROOM),
        input: with_capabilities(json!({ "sessionToken": token }), context),
        login,
    }
}

fn with_capabilities(mut input: Value, context: &Context) -> Value {
    let compact = (context.handle == Handle::Lobby).then_some(["compactState", WANTS_LIST_SHIFTS, WANTS_MOTION]);
    for name in
        ["reservations", WANTS_ADDRESSES, WANTS_REASONS, COUNTS].into_iter().chain(compact.into_iter().flatten())
    {
        input[name] = true.into();
    }
    input
}
