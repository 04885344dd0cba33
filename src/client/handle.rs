//! The client that a game uses: a handle to the session's task.

use std::{
    collections::HashSet,
    future::Future,
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{
    sync::{RwLock, mpsc, oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    ClientConfig, ClientError, Events, JoinOptions, Joined,
    error::bad_answer,
    journey::{backoff, is_temporary},
    measure,
    session::{Deadlines, Request, RoomRequest, Session},
};
use crate::{
    model::{RoomId, RoundTrips},
    protocol::{
        AuthenticateInput, AuthenticateOutput, ErrorCode, GetRoomInfoInput, LeaveRoomOutput, ListRoomsInput, Packet,
        RequestError, RoomInfo, RoomMessage, call, message, read_answer,
    },
    util::task::spawn,
};

/// Capacity of the channel to the session task. Callers wait when it is full.
const REQUESTS_WAITING_MAX: usize = 64;

/// One response to `ListRooms`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    rooms: Vec<RoomInfo>,
    next_offset: Option<usize>,
}

/// One player's client. Cheap to clone; the connection ends when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Client {
    requests: mpsc::Sender<Request>,
    config: Arc<ClientConfig>,
    /// Makes `leave` wait for pending room requests: each request holds a read lock, and `leave` takes the write lock.
    /// `AssertUnwindSafe` keeps `Client` unwind safe.
    seat: Arc<AssertUnwindSafe<RwLock<()>>>,
    timers: Arc<AssertUnwindSafe<watch::Receiver<Deadlines>>>,
    _alive: Arc<DropGuard>,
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
        let config = Arc::new(config);
        let (requests, received) = mpsc::channel(REQUESTS_WAITING_MAX);
        let (sender, events) = mpsc::channel(config.event_capacity.max(1));
        let mut session = Session::new(addresses, config.clone(), received, sender)?;
        Box::pin(session.connect()).await?;
        let timers = Arc::new(AssertUnwindSafe(session.timers.subscribe()));
        let alive = CancellationToken::new();
        let ended = alive.clone();
        spawn(async move { ended.run_until_cancelled(Box::pin(session.work())).await });
        Ok((
            Self { requests, config, seat: Arc::default(), timers, _alive: Arc::new(alive.drop_guard()) },
            Events::new(events),
        ))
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
    pub async fn join(&self, options: JoinOptions) -> Result<Joined, ClientError> {
        let time_limit = self.config.join_deadline.saturating_add(self.config.call_timeout);
        let mut input = Box::new(options.input);
        if let Some(limit) = self.config.measure_limit
            && input.room_id.is_none()
            && input.preferences.round_trips.is_empty()
        {
            input.preferences.round_trips = self.measure_round_trips(limit).await?;
        }
        let joined = self.command(|reply| Request::Join { input, reply });
        within(time_limit, call::JOIN_ROOM, joined).await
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
        let known = self.command(|reply| Request::Addresses { reply });
        let Ok(urls) = timeout(limit, known).await else { return Ok(RoundTrips::default()) };
        Ok(measure::round_trips(urls?, &self.config, limit).await)
    }

    /// Leaves the room, if any, and keeps the connection open. First waits until pending [requests](Self::request) are
    /// answered or time out. New requests fail while `leave` is waiting.
    ///
    /// # Errors
    /// [`ClientError::ConnectionLost`] or [`ClientError::TimedOut`]: the client does not take the
    /// seat again, but the seat may stay taken until the room's grace period ends.
    pub async fn leave(&self) -> Result<(), ClientError> {
        let _alone = self.seat.write().await;
        self.call(call::LEAVE_ROOM, json!({}), false).await.map(|_: LeaveRoomOutput| ())
    }

    /// Sends a message to the player's room. `Ok` does not mean that it arrived.
    ///
    /// # Errors
    /// [`ClientError::NotInRoom`], [`ClientError::TooLarge`], [`ClientError::ConnectionLost`];
    /// [`ClientError::TimedOut`] if the client reconnects for longer than `call_timeout`.
    pub async fn send(&self, message_type: impl Into<String>, data: Value) -> Result<(), ClientError> {
        let data = json!(RoomMessage { message_type: message_type.into(), data });
        let text = Packet::Message { name: message::ROOM_MESSAGE.to_owned(), data }.encode();
        let sent = self.command(|reply| Request::Send { text, reply });
        within(self.config.call_timeout, message::ROOM_MESSAGE, sent).await
    }

    /// Sends a [request](crate::guide::requests) to the player's room, which handles it once, and returns the answer.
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
        self.request_with_timeout(request_type, data, self.config.call_timeout).await
    }

    /// Like [`request`](Self::request), but with an explicit timeout.
    pub async fn request_with_timeout<T: DeserializeOwned>(
        &self,
        request_type: impl Into<String>,
        data: Value,
        limit: Duration,
    ) -> Result<T, RequestError> {
        let Ok(_open) = self.seat.try_read() else {
            return Err(RequestError::unanswered(false, ClientError::NotInRoom.to_string()));
        };
        let (was_sent, (reply, answer)) = (Arc::new(OnceLock::new()), oneshot::channel());
        let request = RoomRequest { request_type: request_type.into(), data, was_sent: Arc::clone(&was_sent), reply };
        let answered = async {
            self.requests.send(Request::Room(request)).await.ok()?;
            answer.await.ok()
        };
        let cause = match timeout(limit, answered).await {
            Ok(Some(answer)) => return read_answer(answer?),
            Ok(None) => ClientError::Closed.to_string(),
            Err(_) => format!("no answer within {limit:?}"),
        };
        Err(RequestError::unanswered(*was_sent.get_or_init(|| false), cause))
    }

    /// Returns the time until a room [timer](crate::guide::rooms#ticks-and-timers) fires, or `None` if the timer is not set or not
    /// shown to players. The client counts down locally.
    pub fn time_left(&self, name: &str) -> Option<Duration> {
        let timers = self.timers.0.borrow();
        timers.iter().find(|(known, _)| known == name).map(|(_, due)| due.saturating_duration_since(Instant::now()))
    }

    /// Lists the cluster's rooms, oldest first. Long lists are paged; each page is retried within `call_timeout`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the query is refused; [`ClientError::TimedOut`].
    pub async fn list_rooms(&self, mut query: ListRoomsInput) -> Result<Vec<RoomInfo>, ClientError> {
        let (limit, mut rooms, mut seen) = (query.limit, Vec::new(), HashSet::new());
        loop {
            let page: Page = self.call(call::LIST_ROOMS, json!(query), true).await?;
            // Skip duplicates: a room can appear on two pages if the list changes between calls.
            rooms.extend(page.rooms.into_iter().filter(|room| seen.insert(room.room_id.clone())));
            if page.next_offset <= query.offset {
                return Ok(rooms);
            }
            query.offset = page.next_offset;
            query.limit = limit.map(|limit| limit.saturating_sub(rooms.len()));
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
        let output = within(self.config.call_timeout, name, self.ask(name, input, retry)).await?;
        serde_json::from_value(output).map_err(|error| bad_answer(name, &error))
    }

    async fn ask(&self, name: &'static str, input: Value, retry: bool) -> Result<Value, ClientError> {
        for round in 1.. {
            let answer = self.command(|reply| Request::Call { name, input: input.clone(), reply }).await;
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
            sleep(backoff(round, &Session::limits(&self.config, self.config.call_timeout))).await;
        }
        Err(ClientError::Closed)
    }

    async fn command<T>(
        &self,
        make: impl FnOnce(oneshot::Sender<Result<T, ClientError>>) -> Request,
    ) -> Result<T, ClientError> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(make(reply)).await.map_err(|_| ClientError::Closed)?;
        answer.await.unwrap_or(Err(ClientError::Closed))
    }
}

async fn within<T>(
    after: Duration,
    call: &'static str,
    answer: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    timeout(after, answer).await.unwrap_or(Err(ClientError::TimedOut { call, after }))
}
