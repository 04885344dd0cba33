//! A simulated game client that follows redirects, reconnects, and retries requests until they are answered.

use std::{ops::Range, sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use roomraft::{
    model::{Metadata, PlayerId, RoomId, SeatId},
    room::{Connection, JoinError, JoinOutcome, JoinRequest, JoinTarget, Redirect, RequestError},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Shared, socket::Socket};
use crate::{chance::dice, rules::outputs::Output, server::Server};

/// How long before a fault a player wakes up to act. Roughly the duration of a bank payment, including its saves.
const BEFORE_FAULT_MS: Range<u64> = 1..30;

pub(super) struct Client {
    pub(super) id: PlayerId,
    pub(super) dice: StdRng,
    pub(super) shared: Arc<Shared>,
    last_request: u64,
}

/// A player's seat in a room. Dropping it closes the connection, and the room keeps the seat for the grace period.
pub(super) struct Seat {
    pub(super) room: RoomId,
    token: String,
    socket: Socket,
}

/// A join or reconnect request.
#[derive(Clone)]
enum Entry {
    Join(JoinTarget, Option<SeatId>),
    Reconnect(String),
}

impl Client {
    pub(super) fn new(number: usize, shared: &Arc<Shared>) -> Self {
        let id = PlayerId::new(format!("p{number}")).expect("a valid id");
        shared.world.rules(|rules| rules.games.service.expect(id.as_str()));
        Self { dice: dice(shared.seed, id.as_str()), id, shared: Arc::clone(shared), last_request: 0 }
    }

    /// Whether the game is still running.
    pub(super) fn plays(&self) -> bool {
        self.shared.waiting().is_some()
    }

    /// Records that this player completed an operation.
    pub(super) fn served(&self) {
        let now_ms = self.shared.world.now_ms();
        self.shared.world.rules(|rules| rules.games.service.served(self.id.as_str(), now_ms));
    }

    /// Records that the game may end without serving this player.
    pub(super) fn expects_nothing(&self) {
        self.shared.world.rules(|rules| rules.games.service.exempt(self.id.as_str()));
    }

    /// Sleeps for a random time. If a fault is due earlier, wakes just before the fault, so that the fault interrupts
    /// the player's next operation.
    pub(super) async fn pause(&mut self, ms: Range<u64>) {
        let soon_ms = self.shared.world.now_ms() + self.dice.random_range(BEFORE_FAULT_MS);
        let until_faults = self.shared.faults.iter().filter_map(|fault| fault.from_ms.checked_sub(soon_ms));
        sleep(Duration::from_millis(until_faults.fold(self.dice.random_range(ms), u64::min))).await;
    }

    /// Connects to a random server.
    pub(super) fn connect(&mut self) -> Socket {
        Socket::connect(&self.shared, self.dice.random_range(0..self.shared.nodes))
    }

    /// Tries once to join.
    pub(super) async fn join(&mut self, target: JoinTarget, reservation: Option<SeatId>) -> Option<Seat> {
        self.enter(Entry::Join(target, reservation)).await.ok()
    }

    /// Sends a request and waits for the answer. Returns `None` if the player loses its seat first.
    pub(super) async fn request(
        &mut self,
        seat: &mut Seat,
        request_type: &str,
        data: Value,
    ) -> Option<Result<Value, RequestError>> {
        self.last_request += 1;
        let id = self.last_request;
        let request = json!({ "client": "game", "id": id, "oldest": id, "type": request_type, "data": data });
        loop {
            if let Some(mut response) = self.ask(seat, request.clone()).await {
                let error = serde_json::from_value(response["error"].take()).ok();
                return Some(error.map_or_else(|| Ok(response["data"].take()), Err));
            }
            *seat = self.reconnect(&seat.token.clone()).await?;
        }
    }

    pub(super) async fn leave(&self, mut seat: Seat) {
        let id = self.id.clone();
        seat.socket.call(|server, _| async move { server.manager.leave(&id, "enough").await }).await;
    }

    /// Sends a request once and waits for its response. Returns `None` on disconnect or `$left`.
    async fn ask(&self, seat: &mut Seat, request: Value) -> Option<Value> {
        let (player, id) = (self.id.clone(), request["id"].clone());
        let send =
            |server: Arc<Server>, _| async move { server.manager.handle_message(&player, "$request", request).await };
        seat.socket.call(send).await?.ok()?;
        loop {
            let (message_type, data) = seat.socket.receive().await?;
            if let Some(moment) = data["moment"].as_u64().or(data["data"]["moment"].as_u64()) {
                let output =
                    Output { what: format!("a {message_type} for {}", self.id), room: seat.room.to_string(), moment };
                self.shared.world.rules(|rules| rules.games.outputs.arrived(output));
            }
            match message_type.as_str() {
                "$response" if data["id"] == id => return Some(data),
                "$left" => return None,
                _ => {}
            }
        }
    }

    /// Retries until reconnected. Returns `None` if the session has ended.
    async fn reconnect(&mut self, token: &str) -> Option<Seat> {
        loop {
            self.pause(20..300).await;
            match self.enter(Entry::Reconnect(token.to_owned())).await {
                Ok(seat) => return Some(seat),
                Err(JoinError::NotFound(_)) => return None,
                Err(_) => {}
            }
        }
    }

    async fn enter(&mut self, mut entry: Entry) -> Result<Seat, JoinError> {
        let mut socket = self.connect();
        loop {
            let (id, asked) = (self.id.clone(), entry.clone());
            let outcome = socket.call(|server, connection| asked.at(server, id, connection)).await;
            match outcome.ok_or_else(|| JoinError::Unavailable("the connection is lost".to_owned()))?? {
                JoinOutcome::Joined(joined) => {
                    self.shared.world.trace(&format!("{} is in {}", self.id, joined.room_id), &[]);
                    return Ok(Seat { room: joined.room_id, token: joined.session_token, socket });
                }
                JoinOutcome::Redirect(Redirect { server_id, room_id, reservation, session_token, .. }) => {
                    let node = server_id.and_then(|server| server.as_str()[1..].parse().ok());
                    socket = Socket::connect(&self.shared, node.expect("the name of a node"));
                    entry = session_token.map_or(Entry::Join(JoinTarget::Room(room_id), reservation), Entry::Reconnect);
                }
            }
        }
    }
}

impl Entry {
    async fn at(self, server: Arc<Server>, id: PlayerId, connection: Connection) -> Result<JoinOutcome, JoinError> {
        match self {
            Self::Join(target, reservation) => {
                // Like a gateway, allow each player only one room per server.
                server.manager.leave(&id, "joined another room").await;
                server.manager.join(JoinRequest { reservation, ..JoinRequest::new(target, id, connection) }).await
            }
            Self::Reconnect(token) => server.manager.reconnect(&token, connection, Box::new(|_| None)).await,
        }
    }
}

/// Returns a join target for `room_type`. It selects an open room, a new room, or the single room with this name.
pub(super) fn any(room_type: &str) -> JoinTarget {
    let room_type = room_type.parse().expect("a valid type");
    JoinTarget::Type { room_type, options: Value::Null, metadata: Metadata::default() }
}
