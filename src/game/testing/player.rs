//! A player in a test cluster.

use std::{fmt, time::Duration};

use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    seen::Seen,
    server::{Server, Servers},
};
use crate::{
    connection::arrival::Arrival,
    manager::players::pass_message,
    model::{KeptLogin, PlayerId, RoomId},
    protocol::{
        RequestError,
        message::{REQUEST, RESPONSE},
        read_response,
    },
    room::{Connection, Ending, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom},
};

/// How long a player waits for something before the test fails.
const TIMEOUT: Duration = Duration::from_mins(1);
const RETRY: Duration = Duration::from_millis(50);

/// A player in a [`TestCluster`](crate::game::TestCluster). Like a real client, it reconnects after a migration or a
/// failover. If it was kicked meanwhile, or its room has ended, it then gets the last state, its messages and `$left`.
pub struct TestPlayer {
    servers: Servers,
    joined: JoinedRoom,
    /// The index of the server that runs the player's room.
    server: usize,
    /// That server's death. A deploy may have put another server at its index since.
    dead: CancellationToken,
    connection: Connection,
    seen: Seen,
    last_request: u64,
    /// Whether it has returned after the end of its seat.
    has_ending: bool,
}

impl TestPlayer {
    pub(in crate::game) async fn join(servers: Servers, name: &str, target: JoinTarget, data: Value) -> Self {
        Self::try_join(servers, name, target, data)
            .await
            .unwrap_or_else(|error| panic!("{name} failed to join: {error}"))
    }

    /// Joins through the first live server, and follows redirects.
    pub(super) async fn try_join(
        servers: Servers,
        name: &str,
        mut target: JoinTarget,
        data: Value,
    ) -> Result<Self, JoinError> {
        let Ok(id) = PlayerId::new(name) else { panic!("{name:?} is not a valid player id") };
        let (connection, queue) = Connection::new(1 << 20);
        connection.set_login(KeptLogin::Anonymous);
        connection.set_arrival(Arrival {
            counts: true,
            player_data: Some(data.to_string().into()),
            ..Arrival::default()
        });
        let all = servers.lock().clone();
        let mut place = all.iter().position(|server| !server.dead.is_cancelled());
        let mut reservation = None;
        // A name stands for a login.
        if let (Some(server), JoinTarget::Type { room_type, metadata, .. }) = (place, &target)
            && let Some(room_id) = all[server].manager.own_rooms(&id, room_type, false, metadata).await?.pop()
        {
            target = JoinTarget::Room(room_id);
        }
        loop {
            let Some(server) = place else { panic!("there is no server") };
            let request = JoinRequest::new(target, id.clone(), connection.clone());
            match all[server].manager.join(JoinRequest { reservation, player_data: data.clone(), ..request }).await {
                Ok(JoinOutcome::Joined(joined)) => {
                    let seen = Seen::new(queue);
                    let dead = all[server].dead.clone();
                    return Ok(Self {
                        servers,
                        joined,
                        server,
                        dead,
                        connection,
                        seen,
                        last_request: 0,
                        has_ending: false,
                    });
                }
                Ok(JoinOutcome::Redirect(redirect)) => {
                    let owner = redirect.server_id.as_ref();
                    place = all.iter().position(|server| Some(&server.manager.options().server_id) == owner);
                    target = JoinTarget::Room(redirect.room_id);
                    reservation = redirect.reservation;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The player's id.
    pub fn id(&self) -> &PlayerId {
        &self.joined.player_id
    }

    /// The id of the player's room.
    pub fn room_id(&self) -> &RoomId {
        &self.joined.room_id
    }

    /// The index of the server on which the player last joined or reconnected.
    pub fn server(&self) -> usize {
        self.server
    }

    /// Sends a message to the room.
    ///
    /// # Panics
    /// If `data` cannot be serialized as JSON, or no server runs the room for a minute.
    pub async fn say(&mut self, message_type: &str, data: impl Serialize) {
        let Ok(data) = serde_json::to_value(data) else { panic!("the data of {message_type} is not JSON") };
        loop {
            self.seen.read();
            // Skip a server that has lost its lease: it would accept the message but not process it.
            let server =
                self.current_server().filter(|server| server.manager.is_serving() && !server.dead.is_cancelled());
            if !self.seen.has_moved
                && let Some(server) = server
                && let Some(room) = server.manager.sessions().room_by_id(self.id(), self.room_id())
                && pass_message(&room, self.id(), message_type, data.clone()).await.is_ok()
            {
                return;
            }
            self.reconnect().await;
        }
    }

    /// Sends a [request](crate::guide::messages#requests-from-players), and resends it after each reconnect.
    ///
    /// # Errors
    /// The room's refusal, or [`RequestError::TimedOut`] after a minute.
    ///
    /// # Panics
    /// As [`say`](Self::say).
    pub async fn request(&mut self, request_type: &str, data: impl Serialize) -> Result<Value, RequestError> {
        self.last_request += 1;
        let id = self.last_request;
        let request = json!({ "id": id, "oldest": id, "type": request_type, "data": data });
        let outcome = timeout(TIMEOUT, async {
            let mut sent_on = None;
            loop {
                let mut responses = self.seen.heard.extract_if(.., |(heard, _)| heard == RESPONSE);
                if let Some((_, response)) = responses.find(|(_, response)| response["id"] == id) {
                    return read_response(response);
                }
                drop(responses);
                if sent_on == Some(self.connection.id()) {
                    self.listen().await;
                } else {
                    self.say(REQUEST, &request).await;
                    sent_on = Some(self.connection.id());
                }
            }
        });
        outcome.await.unwrap_or_else(|_| Err(RequestError::TimedOut(format!("no answer within {TIMEOUT:?}"))))
    }

    /// Waits until the state that this player sees satisfies `wanted`, and returns that state.
    ///
    /// # Panics
    /// If that does not happen within a minute.
    pub async fn sees(&mut self, wanted: impl Fn(&Value) -> bool) -> Value {
        self.wait_for(|seen| &seen.shown.state, wanted).await
    }

    /// Like [`sees`](Self::sees), for the player's private view from [`view_for`](crate::game::Room::view_for).
    ///
    /// # Panics
    /// If no such view arrives within a minute.
    pub async fn sees_alone(&mut self, wanted: impl Fn(&Value) -> bool) -> Value {
        self.wait_for(|seen| &seen.shown.own, wanted).await
    }

    async fn wait_for(&mut self, part: fn(&Seen) -> &Value, wanted: impl Fn(&Value) -> bool) -> Value {
        let outcome = timeout(TIMEOUT, async {
            while !wanted(part(&self.seen)) {
                self.listen().await;
            }
        });
        let in_time = outcome.await.is_ok();
        assert!(in_time, "{} timed out waiting for a state; last state: {}", self.id(), part(&self.seen));
        part(&self.seen).clone()
    }

    /// Waits for a message of this type and returns its data. Discards earlier messages.
    ///
    /// # Panics
    /// If no such message arrives within a minute.
    pub async fn hears(&mut self, message_type: &str) -> Value {
        let outcome = timeout(TIMEOUT, async {
            loop {
                let mut heard = self.seen.heard.drain(..);
                if let Some((_, data)) = heard.find(|(heard, _)| heard == message_type) {
                    let rest: Vec<_> = heard.collect();
                    self.seen.heard = rest;
                    return data;
                }
                drop(heard);
                self.listen().await;
            }
        });
        let Ok(data) = outcome.await else { panic!("{} never received {message_type:?}", self.id()) };
        data
    }

    /// Processes the next message, or reconnects if the room has moved or the server has died.
    async fn listen(&mut self) {
        if self.seen.has_moved {
            return self.reconnect().await;
        }
        let message = tokio::select! {
            Some(message) = self.seen.queue.recv() => Some(message),
            () = self.dead.cancelled() => None,
        };
        match message {
            Some(message) => self.seen.take(message),
            None => self.reconnect().await,
        }
    }

    fn current_server(&self) -> Option<Server> {
        self.servers.lock().get(self.server).cloned()
    }

    /// Tries each live server in turn until one accepts the session token.
    async fn reconnect(&mut self) {
        let outcome = timeout(TIMEOUT, async {
            loop {
                let living: Vec<(usize, Server)> = self.servers.lock().iter().cloned().enumerate().collect();
                for (place, server) in living.into_iter().filter(|(_, server)| !server.dead.is_cancelled()) {
                    let (connection, queue) = Connection::new(1 << 20);
                    connection.set_arrival(self.connection.arrival().returning());
                    match server
                        .manager
                        .reconnect(&self.joined.session_token, connection.clone(), Box::new(|_| None))
                        .await
                    {
                        Ok(JoinOutcome::Joined(joined)) => {
                            self.server = place;
                            self.dead = server.dead.clone();
                            self.connection = connection;
                            self.seen.reconnect(queue);
                            self.joined = joined;
                            return;
                        }
                        Ok(JoinOutcome::Redirect(_)) | Err(JoinError::Unavailable(_)) => {}
                        Err(error) => match Ending::find(&**server.manager.adapter(), &self.joined.session_token).await
                        {
                            Ok(Some(ending)) if !self.has_ending => {
                                ending.send_to(&connection);
                                self.has_ending = true;
                                self.server = place;
                                self.dead = server.dead.clone();
                                self.connection = connection;
                                return self.seen.reconnect(queue);
                            }
                            Ok(_) => panic!("{} has lost its seat: {error}", self.id()),
                            Err(_) => {}
                        },
                    }
                }
                sleep(RETRY).await;
            }
        });
        let is_back = outcome.await.is_ok();
        assert!(is_back, "no server has the room of {}", self.id());
    }
}

impl fmt::Debug for TestPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestPlayer").field("id", self.id()).field("server", &self.server).finish_non_exhaustive()
    }
}
