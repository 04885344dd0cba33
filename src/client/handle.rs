//! The client that a game uses: a handle to the session's task.

use std::{
    future::Future,
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{Arc, OnceLock},
    task,
    time::Duration,
};

use futures_util::{
    FutureExt,
    future::{Either, select},
};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{RwLock, mpsc, oneshot};

use super::{
    ClientConfig, ClientError, Events, JoinOptions, Joined,
    address_book::AddressBook,
    context::{Context, Handle},
    driver::{Command, Driver, Reply},
    error::{bad_answer, is_temporary},
    event_queue::EventQueue,
    measure,
    message::Message,
    net::{Network, system::System},
    pages::Pages,
    session::{Session, requests::RoomRequest},
    timers::Timers,
};
use crate::{
    model::{RoomId, RoundTrips},
    protocol::{
        AuthenticateInput, AuthenticateOutput, ErrorCode, GetRoomInfoInput, LeaveRoomOutput, ListRoomsInput,
        RequestError, RoomInfo, call, message, read_answer,
    },
};

/// Capacity of the channel to the session task. Callers wait when it is full.
const COMMANDS_WAITING_MAX: usize = 64;

/// One player's client, for asynchronous code such as bots and tests. Cheap to clone; the connection ends when the
/// last clone is dropped. A game with a frame loop uses [`Lobby`](super::Lobby) instead.
///
/// It runs on the Tokio runtime in which it connects. Outside of one, it runs on a thread that all clients share.
#[derive(Debug, Clone)]
pub struct Client {
    /// `AssertUnwindSafe` keeps `Client` unwind safe.
    shared: Arc<AssertUnwindSafe<ClientParts>>,
}

#[derive(Debug)]
struct ClientParts {
    commands: mpsc::Sender<Command>,
    context: Context,
    system: Arc<System>,
    /// Makes `leave` wait for pending room requests: each request holds a read lock, and `leave` takes the write lock.
    seat: RwLock<()>,
    timers: Arc<Mutex<Timers>>,
    _alive: oneshot::Sender<()>,
}

impl Client {
    /// Connects to the first of `addresses` that can be reached, each `host:port`, `ws://…` or `wss://…`.
    ///
    /// If the first address uses TLS, so do all addresses without a scheme, including redirects. Read the returned
    /// events or drop the stream: the client stops reading from the server when too many events are unread.
    ///
    /// # Errors
    /// [`ClientError::NoAddresses`], [`ClientError::InvalidAddress`]; [`ClientError::DeadlinePassed`]
    /// if none is reached within `join_deadline`.
    pub async fn connect(
        addresses: impl IntoIterator<Item = String>,
        config: ClientConfig,
    ) -> Result<(Self, Events), ClientError> {
        let (commands, received) = mpsc::channel(COMMANDS_WAITING_MAX);
        let (sender, events) = mpsc::channel(config.event_capacity.clamp(1, tokio::sync::Semaphore::MAX_PERMITS));
        let (reply, connected) = oneshot::channel();
        let (alive, mut dropped) = oneshot::channel();
        let addresses = AddressBook::new(addresses)?;
        let system = Arc::new(System::current()?);
        let context = Context::new(system.clone(), addresses, config, Handle::Client);
        let mut driver = Driver::new(Session::new(&context), received, EventQueue::new(sender), reply);
        let timers = Arc::clone(&driver.timers);
        context.run(move |turn| {
            dropped.poll_unpin(&mut task::Context::from_waker(turn.waker)).is_pending() && driver.advance(turn)
        });
        let shared = ClientParts { commands, context, system, seat: RwLock::default(), timers, _alive: alive };
        connected.await.unwrap_or(Err(ClientError::Closed))?;
        Ok((Self { shared: Arc::new(AssertUnwindSafe(shared)) }, Events::new(events)))
    }

    /// Joins a room. Follows redirects, and tries other servers if one is unavailable.
    ///
    /// Dropping the future does not undo the join. If the connection is lost during a join, the seat
    /// stays taken until the room's grace period ends.
    ///
    /// # Errors
    /// [`ClientError::AlreadyInRoom`]; [`ClientError::Refused`] if there is no such room or type,
    /// or it is full or locked; [`ClientError::TooManyRedirects`]; [`ClientError::DeadlinePassed`]
    /// after `join_deadline`; [`ClientError::TooLarge`].
    pub async fn join(&self, mut options: JoinOptions) -> Result<Joined, ClientError> {
        let time_limit = self.config().join_deadline.saturating_add(self.config().call_timeout);
        if let Some(limit) = self.config().measure_limit
            && options.input.room_id.is_none()
            && options.input.preferences.round_trips.is_empty()
        {
            options.input.preferences.round_trips = self.measure_round_trips(limit).await?;
        }
        let joined = self.command(|reply| Command::Join { input: options.into_input(), reply });
        self.within(time_limit, call::JOIN_ROOM, joined).await
    }

    /// Measures round-trip times to all servers known from the configured addresses and from redirects. The
    /// measurements run concurrently, each on a temporary connection. Servers that do not respond within `limit` are
    /// omitted.
    ///
    /// The result is keyed by the addresses that the client uses. Routing ignores an entry unless it matches a server's
    /// registered player address.
    ///
    /// # Errors
    /// [`ClientError::Closed`].
    pub async fn measure_round_trips(&self, limit: Duration) -> Result<RoundTrips, ClientError> {
        if self.shared.commands.is_closed() {
            return Err(ClientError::Closed);
        }
        let urls = self.shared.context.memory.lock().addresses.used().to_vec();
        let config = self.config().clone();
        let measured = self.shared.system.spawn(async move { measure::round_trips(urls, &config, limit).await });
        measured.await.map_err(|_| ClientError::Closed)
    }

    /// Leaves the room, if any, and keeps the connection open. First waits until pending [requests](Self::request) are
    /// answered or time out. New requests fail while `leave` is waiting.
    ///
    /// # Errors
    /// [`ClientError::ConnectionLost`] or [`ClientError::TimedOut`]: the client does not take the
    /// seat again, but the seat may stay taken until the room's grace period ends.
    pub async fn leave(&self) -> Result<(), ClientError> {
        let _alone = self.shared.seat.write().await;
        self.call(call::LEAVE_ROOM, json!({}), false).await.map(|_: LeaveRoomOutput| ())
    }

    /// Sends a message to the player's room, which handles it once and in order. After a lost connection, the client
    /// repeats those of its last 600 messages that the room lacks. Those that a crash of the room's server or a longer
    /// outage may have lost come back as [`Event::Uncertain`](super::Event::Uncertain).
    ///
    /// # Errors
    /// [`ClientError::NotInRoom`], [`ClientError::TooLarge`], [`ClientError::ConnectionLost`];
    /// [`ClientError::TimedOut`] if the client reconnects for longer than `call_timeout`.
    pub async fn send(&self, message_type: impl Into<String>, data: Value) -> Result<(), ClientError> {
        let message = Message::new(message_type, &data);
        let sent = self.command(|reply| Command::Send { message, reply });
        self.within(self.config().call_timeout, message::ROOM_MESSAGE, sent).await
    }

    /// Sends a [request](crate::guide::messages#requests-from-players) to the player's room, which handles it once, and returns the answer.
    /// Retries within `call_timeout`, even across reconnects, migrations and failovers. At most 100 requests may be
    /// pending.
    ///
    /// Keep reading events while waiting, or drop the stream. Messages that the room sent before the answer are queued
    /// as events before this call returns.
    ///
    /// # Errors
    /// [`RequestError`] indicates whether the room handled the request. If the future is dropped, the outcome is
    /// unknown.
    pub async fn request<T: DeserializeOwned>(
        &self,
        request_type: impl Into<String>,
        data: Value,
    ) -> Result<T, RequestError> {
        self.request_with_timeout(request_type, data, self.config().call_timeout).await
    }

    /// Sends a request like [`request`](Self::request), with an explicit timeout.
    pub async fn request_with_timeout<T: DeserializeOwned>(
        &self,
        request_type: impl Into<String>,
        data: Value,
        limit: Duration,
    ) -> Result<T, RequestError> {
        let Ok(_open) = self.shared.seat.try_read() else {
            return Err(RequestError::unanswered(false, ClientError::NotInRoom.to_string()));
        };
        let was_sent = Arc::new(OnceLock::new());
        let (reply, answer) = oneshot::channel();
        let message = Message::new(request_type, &data);
        let request = RoomRequest { message, was_sent: Arc::clone(&was_sent), reply, timeout: None };
        let answered = async {
            self.shared.commands.send(Command::Request(request)).await.ok()?;
            answer.await.ok()
        };
        let cause = match self.timeout(limit, answered).await {
            Some(Some(answer)) => return read_answer(&answer?),
            Some(None) => ClientError::Closed.to_string(),
            None => format!("no answer within {limit:?}"),
        };
        Err(RequestError::unanswered(*was_sent.get_or_init(|| false), cause))
    }

    /// Returns the time until a room [timer](crate::guide::rooms#ticks-and-timers) fires, or `None` if the timer is not set or not
    /// shown to players. The client counts down locally.
    pub fn time_left(&self, name: &str) -> Option<Duration> {
        self.shared.timers.lock().left(name, self.shared.system.now())
    }

    /// Lists the cluster's rooms, oldest first. Long lists are paged; each page is retried within `call_timeout`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the query is refused; [`ClientError::TimedOut`].
    pub async fn list_rooms(&self, query: ListRoomsInput) -> Result<Vec<RoomInfo>, ClientError> {
        let mut pages = Pages::new(query);
        loop {
            if let Some(rooms) = pages.add(&self.call(call::LIST_ROOMS, pages.input(), true).await?)? {
                return Ok(rooms);
            }
        }
    }

    /// Describes one room. Retries within `call_timeout`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if there is no such room; [`ClientError::TimedOut`].
    pub async fn room_info(&self, room_id: RoomId) -> Result<RoomInfo, ClientError> {
        self.call(call::GET_ROOM_INFO, json!(GetRoomInfoInput { room_id }), true).await
    }

    /// Logs the player in. The client sends an accepted token again to every server that it connects
    /// to later.
    ///
    /// # Errors
    /// [`ClientError::Refused`], [`ClientError::TimedOut`]. If the token is not accepted, there is no
    /// error: `success` in the answer is false.
    pub async fn authenticate(&self, token: impl Into<String>) -> Result<AuthenticateOutput, ClientError> {
        let input = json!(AuthenticateInput { token: token.into() });
        self.call(call::AUTHENTICATE, input, true).await
    }

    /// Calls the server, with a timeout of `call_timeout`. If `retry` is set, retries temporary errors.
    async fn call<T: DeserializeOwned>(&self, name: &'static str, input: Value, retry: bool) -> Result<T, ClientError> {
        let output = self.within(self.config().call_timeout, name, self.ask(name, input, retry)).await?;
        serde_json::from_value(output).map_err(|error| bad_answer(name, &error))
    }

    async fn ask(&self, name: &'static str, input: Value, retry: bool) -> Result<Value, ClientError> {
        for round in 1.. {
            let answer = self.command(|reply| Command::Call { name, input: input.clone(), reply }).await;
            let is_retried = match &answer {
                // The server has not processed the request, so a retry is always safe.
                Err(ClientError::Refused { code: ErrorCode::RateLimited, .. }) => true,
                Err(ClientError::Refused { code, .. }) => retry && is_temporary(code),
                Err(ClientError::ConnectionLost) => retry,
                _ => false,
            };
            if !is_retried {
                return answer;
            }
            self.shared.system.sleep(self.shared.context.backoff_in_round(round, Duration::MAX)).await;
        }
        Err(ClientError::Closed)
    }

    async fn command<T>(&self, make: impl FnOnce(Reply<T>) -> Command) -> Result<T, ClientError> {
        let (reply, answer) = oneshot::channel();
        self.shared.commands.send(make(reply)).await.map_err(|_| ClientError::Closed)?;
        answer.await.unwrap_or(Err(ClientError::Closed))
    }

    async fn within<T>(
        &self,
        after: Duration,
        call: &'static str,
        answer: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        self.timeout(after, answer).await.unwrap_or(Err(ClientError::TimedOut { call, after }))
    }

    /// Unlike Tokio's `timeout`, this works on any executor.
    async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        match select(pin!(work), pin!(self.shared.system.sleep(limit))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right(_) => None,
        }
    }

    fn config(&self) -> &ClientConfig {
        &self.shared.context.config
    }
}
