//! A player of a test's cluster.

use std::{fmt, time::Duration};

use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    cluster::{Server, Servers},
    seen::Seen,
};
use crate::{
    model::{KeptLogin, PlayerId, RoomId},
    protocol::{
        RequestError,
        message::{REQUEST, RESPONSE},
        read_response,
    },
    room::{Connection, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom},
};

/// How long a player waits for something before the test fails.
const PATIENCE: Duration = Duration::from_mins(1);
const RETRY: Duration = Duration::from_millis(50);

/// A player of a [`TestCluster`](crate::game::TestCluster). Like a real client it comes back to its room when that has moved or has lost its server.
pub struct TestPlayer {
    servers: Servers,
    joined: JoinedRoom,
    /// Where its room is.
    server: usize,
    connection: Connection,
    seen: Seen,
    last_request: u64,
}

impl TestPlayer {
    /// Joins through the first server that lives, and follows redirects.
    pub(in crate::game) async fn join(servers: Servers, name: &str, mut target: JoinTarget, data: Value) -> Self {
        let Ok(id) = PlayerId::new(name) else { panic!("{name:?} is no valid player id") };
        let (connection, queue) = Connection::new(1 << 20);
        connection.set_login(KeptLogin::Anonymous);
        let all = servers.lock().clone();
        let (mut place, mut reservation) = (all.iter().position(|server| !server.dead.is_cancelled()), None);
        loop {
            let Some(server) = place else { panic!("there is no server") };
            let request = JoinRequest::new(target, id.clone(), connection.clone());
            match all[server].manager.join(JoinRequest { reservation, player_data: data.clone(), ..request }).await {
                Ok(JoinOutcome::Joined(joined)) => {
                    return Self { servers, joined, server, connection, seen: Seen::new(queue), last_request: 0 };
                }
                Ok(JoinOutcome::Redirect(redirect)) => {
                    let owner = redirect.server_id.as_ref();
                    place = all.iter().position(|server| Some(&server.manager.options().server_id) == owner);
                    (target, reservation) = (JoinTarget::Room(redirect.room_id), redirect.reservation);
                }
                Err(error) => panic!("{id} does not get in: {error}"),
            }
        }
    }

    /// Its id.
    pub fn id(&self) -> &PlayerId {
        &self.joined.player_id
    }

    /// The id of its room.
    pub fn room_id(&self) -> &RoomId {
        &self.joined.room_id
    }

    /// The server that runs its room, as far as it knows.
    pub fn server(&self) -> usize {
        self.server
    }

    /// Says something to its room.
    ///
    /// # Panics
    /// If the content is no JSON, or no server has the room for a minute.
    pub async fn say(&mut self, message_type: &str, data: impl Serialize) {
        let Ok(data) = serde_json::to_value(data) else { panic!("the content of {message_type} is no JSON") };
        loop {
            self.seen.read();
            // A server without a lease takes messages, and does nothing with them.
            let server = self.present().filter(|server| server.manager.is_serving() && !server.dead.is_cancelled());
            if !self.seen.has_moved
                && let Some(server) = server
                && server.manager.handle_message(self.id(), message_type, data.clone()).await.is_ok()
            {
                return;
            }
            self.come_back().await;
        }
    }

    /// Makes a [request](crate::guide::requests), and repeats it whenever the player has to come back to its room.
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
        let outcome = timeout(PATIENCE, async {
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
        outcome.await.unwrap_or_else(|_| Err(RequestError::TimedOut(format!("no answer within {PATIENCE:?}"))))
    }

    /// Waits until the room's state, as this player sees it, is as wanted, and gives it.
    ///
    /// # Panics
    /// If that does not come to pass within a minute.
    pub async fn sees(&mut self, wanted: impl Fn(&Value) -> bool) -> Value {
        let outcome = timeout(PATIENCE, async {
            while !wanted(&self.seen.shown.state) {
                self.listen().await;
            }
        });
        let in_time = outcome.await.is_ok();
        assert!(in_time, "{} has never seen what was wanted, only {}", self.id(), self.seen.shown.state);
        self.seen.shown.state.clone()
    }

    /// Waits for a message of this type, and gives its content; others before it are left out.
    ///
    /// # Panics
    /// If none comes within a minute.
    pub async fn hears(&mut self, message_type: &str) -> Value {
        let outcome = timeout(PATIENCE, async {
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
        let Ok(data) = outcome.await else { panic!("{} has never heard {message_type:?}", self.id()) };
        data
    }

    /// Takes in the next message, or comes back to a room that is elsewhere.
    async fn listen(&mut self) {
        if self.seen.has_moved {
            return self.come_back().await;
        }
        let dead = self.present().map(|server| server.dead).unwrap_or_default();
        let message = tokio::select! {
            message = self.seen.queue.recv() => message,
            () = dead.cancelled() => None,
        };
        match message {
            Some(message) => self.seen.take(message),
            None => self.come_back().await,
        }
    }

    fn present(&self) -> Option<Server> {
        self.servers.lock().get(self.server).cloned()
    }

    /// Asks one living server after the other for its seat.
    async fn come_back(&mut self) {
        let outcome = timeout(PATIENCE, async {
            loop {
                let living: Vec<(usize, Server)> = self.servers.lock().iter().cloned().enumerate().collect();
                for (place, server) in living.into_iter().filter(|(_, server)| !server.dead.is_cancelled()) {
                    let (connection, queue) = Connection::new(1 << 20);
                    match server
                        .manager
                        .reconnect(&self.joined.session_token, connection.clone(), Box::new(|_| None))
                        .await
                    {
                        Ok(JoinOutcome::Joined(joined)) => {
                            self.server = place;
                            self.connection = connection;
                            let heard = std::mem::take(&mut self.seen.heard);
                            self.seen = Seen { heard, ..Seen::new(queue) };
                            self.joined = joined;
                            return;
                        }
                        Ok(JoinOutcome::Redirect(_)) | Err(JoinError::Unavailable(_)) => {}
                        Err(error) => panic!("{} has lost its seat: {error}", self.id()),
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
