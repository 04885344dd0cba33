//! The client's background task. Owns the socket, executes the steps of a [`Journey`], and emits events.

mod incoming;
mod room_requests;

use std::{mem, sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep_until, timeout},
};

pub(crate) use room_requests::RoomRequest;
use room_requests::RoomRequests;

use super::{
    ClientConfig, ClientError, Event, Joined, address,
    address_book::AddressBook,
    connect_timeout::ConnectTimeout,
    error::bad_answer,
    event::Queued,
    event_queue::EventQueue,
    exceeded::Exceeded,
    journey::{Ask, Journey, Limits, Step},
    socket::{Incoming, Socket},
};
use crate::protocol::{
    ErrorCode, JoinRoomInput, JoinRoomOutput, Packet, ReconnectRoomInput, RedirectMessage, ShownState, WANTS_ADDRESSES,
    WANTS_REASONS, call,
};

type Reply<T> = oneshot::Sender<Result<T, ClientError>>;

/// The name and deadline of each room timer that is visible to players.
pub(super) type Deadlines = Vec<(String, Instant)>;

/// A command from the [`Client`](super::Client) to this task.
#[derive(Debug)]
pub(crate) enum Request {
    Join { input: Box<JoinRoomInput>, reply: Reply<Joined> },
    Call { name: &'static str, input: Value, reply: Reply<Value> },
    Send { text: String, reply: Reply<()> },
    Room(RoomRequest),
    Addresses { reply: Reply<Vec<String>> },
}

#[derive(Debug)]
struct OpenCall {
    id: u64,
    /// The input of an `Authenticate` call, kept so that the client can log in again on each new connection.
    credentials: Option<Value>,
    reply: Reply<Value>,
}

/// Why a [`Journey`] step failed.
enum Failure {
    Refused(ErrorCode, String),
    /// There is no connection, or it has ended before the answer.
    Lost(String),
    /// A permanent error that a retry would not fix, such as an exceeded size limit.
    Final(ClientError),
}

#[derive(Debug)]
pub(crate) struct Session {
    config: Arc<ClientConfig>,
    started: Instant,
    addresses: AddressBook,
    socket: Option<Socket>,
    connect_timeout: ConnectTimeout,
    /// The largest packet that both this client and its server allow.
    send_bytes_max: usize,
    oversize_streak: u32,
    connected_at: Duration,
    /// The number of consecutive short-lived connections.
    short_connections: u32,
    seat_token: Option<String>,
    /// The player's view of the room's state.
    shown: ShownState,
    pub(super) timers: watch::Sender<Deadlines>,
    /// Whether the client has received room output that a failover could roll back.
    has_unsaved: bool,
    /// The room that `seat_token` belongs to.
    room_id: String,
    credentials: Option<Value>,
    open_calls: Vec<OpenCall>,
    next_id: u64,
    room_requests: RoomRequests,
    requests: mpsc::Receiver<Request>,
    events: EventQueue,
}

impl Session {
    pub(crate) fn new(
        addresses: impl IntoIterator<Item = String>,
        config: Arc<ClientConfig>,
        requests: mpsc::Receiver<Request>,
        events: mpsc::Sender<Queued>,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            connect_timeout: ConnectTimeout::default(),
            send_bytes_max: config.message_bytes_max,
            oversize_streak: 0,
            config,
            started: Instant::now(),
            addresses: AddressBook::new(addresses)?,
            socket: None,
            connected_at: Duration::ZERO,
            short_connections: 0,
            seat_token: None,
            shown: ShownState::default(),
            timers: watch::Sender::default(),
            has_unsaved: false,
            room_id: String::new(),
            credentials: None,
            open_calls: Vec::new(),
            next_id: 1,
            room_requests: RoomRequests::new(),
            requests,
            events: EventQueue::new(events),
        })
    }

    pub(crate) fn limits(config: &ClientConfig, deadline: Duration) -> Limits {
        Limits {
            hops_max: config.hops_max,
            deadline,
            backoff_min: config.backoff_min,
            backoff_max: config.backoff_max,
            jitter_permille: rand::random_range(0..=1000),
        }
    }

    /// Opens the first connection.
    pub(crate) async fn connect(&mut self) -> Result<(), ClientError> {
        let mut journey = self.journey(Ask::Nothing, self.config.join_deadline);
        let step = journey.dial();
        self.run_journey(journey, step).await.map(|_| ())
    }

    /// Runs until the client is dropped, or the connection cannot be restored.
    pub(crate) async fn work(mut self) {
        let reason = loop {
            self.send_room_requests().await;
            let Some(socket) = self.socket.as_mut() else {
                match self.recover().await {
                    Ok(()) => continue,
                    Err(reason) => break reason,
                }
            };
            let is_clear = self.events.is_clear();
            tokio::select! {
                request = self.requests.recv() => match request {
                    Some(request) => self.perform(request).await,
                    None => return,
                },
                incoming = socket.next(), if is_clear => match incoming.map(|incoming| self.handle(incoming)) {
                    Ok(Some(redirect)) => if let Err(reason) = self.follow(redirect).await { break reason },
                    Ok(None) => {}
                    Err(problem) => if let Err(reason) = self.on_read_failure(&problem) { break reason },
                },
                () = self.events.flush(), if !is_clear => {}
                () = self.room_requests.due() => {}
            }
        };
        self.requests.close();
        while self.requests.try_recv().is_ok() {}
        self.disconnect("closed");
        self.room_requests.fail_all(&reason);
        self.events.push(Event::Closed { reason });
        self.events.flush().await;
    }

    async fn perform(&mut self, request: Request) {
        match request {
            // Skip a cancelled join, or the caller's next join would fail with `AlreadyInRoom`.
            Request::Join { reply, .. } if reply.is_closed() => {}
            Request::Join { input, reply } => {
                let joined = self.join(*input).await;
                // The client keeps the seat even if the caller no longer waits.
                let _ = reply.send(joined);
            }
            Request::Call { name, input, reply } => self.call(name, input, reply).await,
            Request::Room(request) => self.room_requests.add(request),
            Request::Addresses { reply } => {
                let _ = reply.send(Ok(self.addresses.used().to_vec()));
            }
            Request::Send { text, reply } => {
                let fits = self.check_size(&text);
                let sent = match (&mut self.socket, &self.seat_token) {
                    _ if fits.is_err() => fits,
                    (_, None) => Err(ClientError::NotInRoom),
                    (None, _) => Err(ClientError::ConnectionLost),
                    (Some(socket), Some(_)) => socket.send(text).await.map_err(|problem| {
                        self.lose(&problem);
                        ClientError::ConnectionLost
                    }),
                };
                let _ = reply.send(sent);
            }
        }
    }

    async fn call(&mut self, name: &'static str, input: Value, reply: Reply<Value>) {
        if name == call::LEAVE_ROOM {
            self.seat_token = None;
        }
        self.open_calls.retain(|call| !call.reply.is_closed());
        let credentials = (name == call::AUTHENTICATE).then(|| input.clone());
        let (id, text) = self.encode_call(name, input);
        if let Err(error) = self.check_size(&text) {
            let _ = reply.send(Err(error));
            return;
        }
        let Some(socket) = self.socket.as_mut() else {
            let _ = reply.send(Err(ClientError::ConnectionLost));
            return;
        };
        self.open_calls.push(OpenCall { id, credentials, reply });
        if let Err(problem) = socket.send(text).await {
            self.lose(&problem);
        }
    }

    async fn join(&mut self, input: JoinRoomInput) -> Result<Joined, ClientError> {
        if self.seat_token.is_some() {
            return Err(ClientError::AlreadyInRoom);
        }
        let mut journey = self.journey(Ask::Join(input), self.config.join_deadline);
        let step = if self.socket.is_some() {
            journey.skip_first();
            journey.on_connected()
        } else {
            journey.dial()
        };
        self.run_journey(journey, step).await?.ok_or(ClientError::ConnectionLost)
    }

    /// Reconnects, and resumes the session if the player had a seat.
    async fn recover(&mut self) -> Result<(), ClientError> {
        self.events.push(Event::Disconnected);
        let goal = self.seat_token.clone().map_or(Ask::Nothing, Ask::reconnect);
        let mut journey = self.journey(goal, self.config.reconnect_deadline);
        let now = self.started.elapsed();
        let was_short = now.saturating_sub(self.connected_at) < self.config.backoff_max;
        self.short_connections = if was_short { self.short_connections.saturating_add(1) } else { 0 };
        let step = journey.dial_after(self.short_connections, now);
        self.run_journey(journey, step).await?;
        self.events.push(Event::Reconnected);
        Ok(())
    }

    /// Follows a redirect to the server that now has the player's room.
    async fn follow(&mut self, redirect: RedirectMessage) -> Result<(), ClientError> {
        let (Some(_), Some(token)) = (&self.seat_token, redirect.session_token) else { return Ok(()) };
        let mut journey = self.journey(Ask::reconnect(token), self.config.reconnect_deadline);
        let step = journey.follow(redirect.address.clone(), self.started.elapsed());
        self.events.push(Event::Redirected { address: redirect.address });
        self.run_journey(journey, step).await?;
        self.events.push(Event::Reconnected);
        Ok(())
    }

    fn journey(&self, goal: Ask, deadline: Duration) -> Journey {
        let now = self.started.elapsed();
        Journey::new(self.addresses.ordered(now), goal, Self::limits(&self.config, deadline), now)
    }

    async fn run_journey(&mut self, mut journey: Journey, mut step: Step) -> Result<Option<Joined>, ClientError> {
        self.connect_timeout.on_new_goal();
        loop {
            let outcome = match step {
                Step::Dial(address) => self.dial(&journey, &address).await,
                Step::Ask(ask) => self.ask(&mut journey, ask).await,
                Step::Pause(until) => {
                    sleep_until(self.started + until).await;
                    Ok(journey.on_paused(self.started.elapsed()))
                }
                Step::Arrived(Some(JoinRoomOutput::Joined { room_id, player_id, session_token, .. })) => {
                    self.seat_token = Some(session_token.clone());
                    self.shown = ShownState::default();
                    self.timers.send_replace(Deadlines::new());
                    self.room_id = room_id.to_string();
                    self.room_requests.repeat_now();
                    return Ok(Some(Joined { room_id, player_id, session_token }));
                }
                Step::Arrived(_) => return Ok(None),
                Step::GiveUp(error) => return Err(error),
            };
            step = match outcome {
                Ok(next) => next,
                Err(Failure::Refused(code, message)) => journey.on_refused(code, message, self.started.elapsed()),
                Err(Failure::Lost(problem)) => {
                    self.disconnect(&problem);
                    journey.on_lost(&problem, self.started.elapsed())
                }
                Err(Failure::Final(error)) => return Err(error),
            };
        }
    }

    async fn dial(&mut self, journey: &Journey, address: &str) -> Result<Step, Failure> {
        self.disconnect("a new connection replaces it");
        self.open(address, journey.end()).await.map_err(Failure::Lost)?;
        if let Some(credentials) = self.credentials.clone() {
            match self.exchange(call::AUTHENTICATE, credentials, journey.end()).await {
                // A session token needs no login, so a server without login keys can still resume the session.
                Err(Failure::Refused(ErrorCode::Unavailable, _)) if self.seat_token.is_some() => {}
                answer => drop(answer?),
            }
        }
        Ok(journey.on_connected())
    }

    async fn open(&mut self, address: &str, end: Duration) -> Result<(), String> {
        let url = self.addresses.url(address).map_err(|error| error.to_string())?;
        let (began, now) = (Instant::now(), self.started.elapsed());
        let count = self.addresses.ordered(now).len();
        let usual = self.connect_timeout.next(self.config.connect_timeout, count).min(end.saturating_sub(now));
        let is_doubtful = count > 1 && self.addresses.is_doubtful(&url, now);
        let short = is_doubtful.then(|| self.connect_timeout.short(&url)).flatten().filter(|short| *short < usual);
        let time_limit = short.unwrap_or(usual);
        let connected = timeout(time_limit, Socket::connect(&url, &self.config)).await.unwrap_or_else(|_| {
            if short.is_none() {
                self.connect_timeout.on_timeout();
            }
            Err(format!("{} did not take the connection within {time_limit:?}", address::without_query(&url)))
        });
        self.socket = Some(connected.inspect_err(|_| self.addresses.on_failed(url.clone(), self.started.elapsed()))?);
        self.connect_timeout.on_success(began.elapsed());
        self.send_bytes_max = self.config.message_bytes_max;
        self.connected_at = self.started.elapsed();
        self.addresses.on_connected(url);
        Ok(())
    }

    async fn ask(&mut self, journey: &mut Journey, ask: Ask) -> Result<Step, Failure> {
        let (name, mut input) = match ask {
            Ask::Nothing => return Ok(Step::Arrived(None)),
            Ask::Join(input) => (call::JOIN_ROOM, json!(input)),
            Ask::Reconnect { token: session_token, unreachable } => (
                call::RECONNECT_ROOM,
                json!(ReconnectRoomInput { session_token, unreachable, reservations: true, compact_state: false }),
            ),
        };
        input[WANTS_ADDRESSES] = true.into();
        input[WANTS_REASONS] = true.into();
        let output = self.exchange(name, input, journey.end()).await?;
        let output: JoinRoomOutput =
            serde_json::from_value(output).map_err(|error| Failure::Final(bad_answer(name, &error)))?;
        if let JoinRoomOutput::Redirect { redirect, .. } = &output {
            self.events.push(Event::Redirected { address: redirect.clone() });
        }
        Ok(journey.on_answered(output, self.started.elapsed()))
    }

    /// Sends a call and waits for its answer. Other messages that arrive meanwhile are handled as usual.
    async fn exchange(&mut self, name: &'static str, input: Value, end: Duration) -> Result<Value, Failure> {
        let time_limit = self.config.call_timeout.min(end.saturating_sub(self.started.elapsed()));
        let (own, text) = self.encode_call(name, input);
        self.check_size(&text).map_err(Failure::Final)?;
        let not_connected = || Failure::Lost("not connected".to_owned());
        let answered = timeout(time_limit, async {
            let socket = self.socket.as_mut().ok_or_else(not_connected)?;
            socket.send(text).await.map_err(Failure::Lost)?;
            loop {
                self.events.flush().await;
                let socket = self.socket.as_mut().ok_or_else(not_connected)?;
                match socket.next().await {
                    Ok(Incoming::Packet(Packet::Response { id, output })) if id == own => return Ok(output),
                    Ok(Incoming::Packet(Packet::Error { id, code, message })) if id == own => {
                        return Err(Failure::Refused(code, message));
                    }
                    Ok(incoming) => drop(self.handle(incoming)),
                    Err(problem) => {
                        let error = socket.exceeded.and_then(Exceeded::final_error);
                        self.disconnect(&problem);
                        return Err(error.map_or(Failure::Lost(problem), Failure::Final));
                    }
                }
            }
        });
        answered.await.unwrap_or_else(|_| Err(Failure::Lost(format!("`{name}` got no answer within {time_limit:?}"))))
    }

    fn encode_call(&mut self, name: &str, input: Value) -> (u64, String) {
        let id = self.next_id;
        self.next_id += 1;
        (id, Packet::Request { id: id.into(), name: name.to_owned(), input }.encode())
    }

    fn check_size(&self, packet: &str) -> Result<(), ClientError> {
        let (bytes, limit) = (packet.len(), self.send_bytes_max);
        if bytes > limit { Err(ClientError::TooLarge { bytes, limit }) } else { Ok(()) }
    }

    /// Closes a failed connection and marks its address as failed. If the server is still alive, other servers redirect
    /// the player back to it.
    fn lose(&mut self, problem: &str) {
        self.addresses.on_lost(self.started.elapsed());
        self.disconnect(problem);
    }

    fn disconnect(&mut self, problem: &str) {
        if self.socket.take().is_some() {
            tracing::debug!(problem, "closed the connection");
        }
        self.fail_calls(&ClientError::ConnectionLost);
    }

    fn fail_calls(&mut self, error: &ClientError) {
        for call in mem::take(&mut self.open_calls) {
            let _ = call.reply.send(Err(error.clone()));
        }
    }
}
