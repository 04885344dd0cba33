//! A player in a room.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{
    Connection, ConnectionId, Outgoing, RoomError,
    effect::{Effect, Effects, Problem},
    output::{
        join_output::JoinAttempt,
        outbox::Outbox,
        packets::{binary_message, game_message},
    },
    takeovers::Takeovers,
};
use crate::{
    model::{KeptLogin, Login, PlayerId, PlayerSnapshot, RoomId, SavedLogins, SeatId},
    protocol::lenient,
};

/// The most bytes that wait for a player who comes back to a room that has moved or started again. If there are more, it gets
/// none of them.
const WAITING_BYTES_MAX: usize = 64 * 1024;
/// What a waiting message counts besides its content, so that a send queue of the usual length has place for all of them.
const MESSAGE_BYTES: usize = 128;

/// A player as its room sees it. Cheap to clone; all clones are the same player.
#[derive(Clone)]
pub struct Player {
    inner: Arc<Inner>,
}

struct Inner {
    id: PlayerId,
    room_id: RoomId,
    seat_id: SeatId,
    outbox: Arc<Outbox>,
    effects: Effects,
    /// Cancelled when it has left the room.
    left: CancellationToken,
    state: Mutex<State>,
}

struct State {
    connection: Option<Connection>,
    session_token: Option<String>,
    /// How often it has joined or reconnected.
    connects: u64,
    data: Value,
    login: KeptLogin,
    /// What waits for it, if anything does.
    waiting: Option<Waiting>,
    takeovers: Takeovers,
    /// See [`Player::unseated`].
    unseated: CancellationToken,
}

/// What a room has said to a player since it goes on here, until the player is back for the first time.
#[derive(Default)]
struct Waiting {
    messages: Vec<(Outgoing, Option<JoinAttempt>)>,
    bytes: usize,
}

/// A player or a watcher, and the connection that it has now.
pub(crate) struct Connected {
    pub(crate) player: Player,
    pub(crate) connection: Connection,
    /// How often it has connected, also by the same connection.
    pub(crate) connects: u64,
    pub(crate) is_watching: bool,
}

impl Player {
    pub(super) fn new(
        id: PlayerId,
        seat_id: SeatId,
        data: Value,
        room_id: RoomId,
        outbox: Arc<Outbox>,
        effects: Effects,
    ) -> Self {
        let left = CancellationToken::new();
        let (takeovers, unseated) = (Takeovers::default(), left.child_token());
        let state = Mutex::new(State {
            connection: None,
            session_token: None,
            connects: 0,
            data,
            login: KeptLogin::Unknown,
            waiting: None,
            takeovers,
            unseated,
        });
        Self { inner: Arc::new(Inner { id, room_id, seat_id, outbox, effects, left, state }) }
    }

    /// Its id; it stays the same when the player reconnects or the room moves.
    pub fn id(&self) -> &PlayerId {
        &self.inner.id
    }

    /// Its room.
    pub fn room_id(&self) -> &RoomId {
        &self.inner.room_id
    }

    /// Its seat.
    pub fn seat_id(&self) -> SeatId {
        self.inner.seat_id
    }

    /// Its team, counted from 0, if a [queue](crate::guide::matchmaking) has given it its seat.
    pub fn team(&self) -> Option<usize> {
        self.inner.seat_id.team()
    }

    /// Its session token, a secret; `None` if it has not reconnected since its room was restored.
    pub fn session_token(&self) -> Option<String> {
        self.inner.state.lock().session_token.clone()
    }

    /// Whether it is connected now.
    pub fn connected(&self) -> bool {
        self.inner.state.lock().connection.is_some()
    }

    /// A copy of its data.
    pub fn data(&self) -> Value {
        self.inner.state.lock().data.clone()
    }

    /// Its data as the game's own type. It is read like an input, and missing data counts as `{}`.
    ///
    /// # Errors
    /// [`RoomError::Malformed`], which names the field. Return it from `check_join` or `on_join` to refuse the player.
    pub fn data_as<T: DeserializeOwned>(&self) -> Result<T, RoomError> {
        let mut data = self.data();
        let is_missing = data.is_null();
        lenient::read(&mut data)
            .or_else(|problem| if is_missing { lenient::read(&mut json!({})) } else { Err(problem) })
            .map_err(|problem| RoomError::Malformed(format!("playerData: {problem}")))
    }

    /// Replaces its data.
    pub fn set_data(&self, data: Value) {
        self.inner.state.lock().data = data;
    }

    /// Changes its data in place. `change` must not call this player's methods: that can deadlock.
    pub fn update_data<T>(&self, change: impl FnOnce(&mut Value) -> T) -> T {
        change(&mut self.inner.state.lock().data)
    }

    /// The [login](crate::guide::logins) with which it has joined. Unlike its data, the client cannot choose it. No other
    /// player sees it unless the game shows it.
    pub fn login(&self) -> Login {
        let login = self.inner.state.lock().login.clone();
        login.read()
    }

    /// The profile of its login, such as the claims of a JWT, as the game's own type. It is read like an input.
    ///
    /// # Errors
    /// [`RoomError::Game`] if the login is anonymous or unknown; [`RoomError::Malformed`], which names the field. Return
    /// it from `check_join` or `on_join` to refuse the player.
    pub fn login_as<T: DeserializeOwned>(&self) -> Result<T, RoomError> {
        match self.login() {
            Login::User(mut profile) => {
                lenient::read(&mut profile).map_err(|problem| RoomError::Malformed(format!("login: {problem}")))
            }
            Login::Anonymous => Err("this needs a login: log in and join again".into()),
            Login::Unknown => Err("your login is not known here: log in and join again".into()),
        }
    }

    /// Sends a `RoomMessage` with anything that serde can write as JSON.
    ///
    /// Does nothing while the player is not connected, except in a room that has moved or started again: until the player is
    /// back there for the first time, up to 64 KiB wait for it. A message of 32 MiB or more reaches no relayed player, and
    /// `on_error` is called.
    pub fn send(&self, message_type: &str, data: &(impl Serialize + ?Sized)) {
        self.send_outgoing(&game_message(&self.inner.effects, message_type, data));
    }

    /// Sends a raw binary message; if the player is not connected, see [`send`](Self::send).
    pub fn send_binary(&self, data: Bytes) {
        self.send_outgoing(&binary_message(&self.inner.effects, data));
    }

    /// Removes it from the room, once the current hook has returned.
    pub fn leave(&self, reason: &str) {
        let effect = Effect::Remove { player_id: self.inner.id.clone(), reason: reason.to_owned() };
        self.inner.effects.send(effect);
    }

    /// Sends a message, or has it wait; `false` if the player misses it.
    pub(crate) fn send_outgoing(&self, message: &Outgoing) -> bool {
        let Some(connection) = self.connection_for(message) else { return self.inner.state.lock().waiting.is_some() };
        self.inner.outbox.send(connection, message);
        true
    }

    /// The connection to which a message must be sent; `None` if it waits until the player is back, or the player misses it.
    pub(crate) fn connection_for(&self, message: &Outgoing) -> Option<Connection> {
        let mut state = self.inner.state.lock();
        // Waiting messages are still there if the player has come back on a connection that had already ended.
        if let Some(waiting) = &mut state.waiting {
            waiting.bytes += message.bytes() + MESSAGE_BYTES;
            waiting.messages.push((message.clone(), self.inner.outbox.join_attempt()));
            if state.waiting.take_if(|waiting| waiting.bytes > WAITING_BYTES_MAX).is_some() {
                self.inner.effects.report(Problem::ReturnQueue, || {
                    let id = self.id().as_str();
                    format!(
                        "messages to player {id:?} are dropped: more than {WAITING_BYTES_MAX} bytes awaited its return"
                    )
                });
            }
        }
        state.connection.clone()
    }

    /// Has messages wait until the player is back: the room goes on here, and the player is only on its way.
    pub(crate) fn await_return(&self) {
        self.inner.state.lock().waiting = Some(Waiting::default());
    }

    /// Drops what waits for the player.
    pub(crate) fn forget_waiting(&self) {
        self.inner.state.lock().waiting.as_mut().map(std::mem::take);
    }

    pub(crate) fn connection(&self) -> Option<Connection> {
        self.inner.state.lock().connection.clone()
    }

    /// `None` while it is away.
    pub(super) fn as_connected(&self, is_watching: bool) -> Option<Connected> {
        let state = self.inner.state.lock();
        let connection = state.connection.clone()?;
        Some(Connected { player: self.clone(), connection, connects: state.connects, is_watching })
    }

    /// Whether its gateway brings it back to its room by itself, wherever that is.
    pub(crate) fn is_carried(&self) -> bool {
        self.connection().is_some_and(|connection| connection.is_carried())
    }

    pub(crate) fn is_on(&self, connection: ConnectionId) -> bool {
        self.inner.state.lock().connection.as_ref().is_some_and(|present| present.id() == connection)
    }

    pub(crate) fn set_login(&self, login: KeptLogin) {
        self.inner.state.lock().login = login;
    }

    /// What is saved of these players' logins.
    pub(crate) fn logins(players: &[Self]) -> SavedLogins {
        SavedLogins::new(players.iter().map(|player| (player.seat_id(), player.inner.state.lock().login.clone())))
    }

    /// Sets its connection, and sends what has waited for it; returns the previous one. A login that is known stays.
    pub(crate) fn connect(&self, connection: Connection, session_token: String) -> Option<Connection> {
        let mut state = self.inner.state.lock();
        state.session_token = Some(session_token);
        state.connects += 1;
        if state.login == KeptLogin::Unknown {
            state.login = connection.login().of_player(self.id());
        }
        // Under the lock, so that no other message overtakes these.
        let waiting = state.waiting.take_if(|_| !connection.is_closed());
        for (message, attempt) in waiting.unwrap_or_default().messages {
            if !attempt.is_some_and(|attempt| attempt.is_refused()) {
                self.inner.outbox.send(connection.clone(), &message);
            }
        }
        state.connection.replace(connection)
    }

    pub(crate) fn disconnect(&self) {
        self.inner.state.lock().connection = None;
    }

    /// Whether it only watches: then it has no session.
    pub(crate) fn is_watching(&self) -> bool {
        self.inner.state.lock().session_token.as_deref() == Some("")
    }

    /// Cancelled when it has left the room, the room has ended here, or this connection has lost the seat but stays open.
    pub(crate) fn unseated(&self, connection: ConnectionId) -> CancellationToken {
        let state = self.inner.state.lock();
        if state.connection.as_ref().is_none_or(|present| present.id() == connection) {
            return state.unseated.clone();
        }
        let replaced = CancellationToken::new();
        replaced.cancel();
        replaced
    }

    /// Takes the seat from the connection that [`connect`](Self::connect) has replaced.
    pub(crate) fn unseat(&self, older: &Connection) {
        let mut state = self.inner.state.lock();
        if !older.is_closed() && state.takeovers.record(tokio::time::Instant::now()) {
            std::mem::replace(&mut state.unseated, self.inner.left.child_token()).cancel();
        } else {
            older.close();
        }
    }

    /// Marks it as out of the room.
    pub(crate) fn set_left(&self) {
        self.inner.left.cancel();
    }

    /// Returns when a connection is closed, or the player has left the room.
    pub(crate) fn closing(&self, connection: Connection) -> impl Future<Output = ()> + Send + 'static {
        let left = self.inner.left.clone();
        async move {
            tokio::select! {
                () = connection.drained() => {}
                () = left.cancelled() => {}
            }
        }
    }

    pub(crate) fn snapshot(&self) -> PlayerSnapshot {
        PlayerSnapshot { id: self.inner.id.clone(), seat_id: self.inner.seat_id, data: self.data() }
    }
}

impl fmt::Debug for Player {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Player")
            .field("id", &self.inner.id)
            .field("room_id", &self.inner.room_id)
            .field("connected", &self.connected())
            .finish_non_exhaustive()
    }
}
