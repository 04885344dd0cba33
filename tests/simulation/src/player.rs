//! Simulated players that join, play, disconnect, reconnect and follow redirects like real clients.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, rngs::StdRng};
use roomraft::{
    model::{Metadata, PlayerId, RoomType, SeatId},
    room::{Connection, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom, Outgoing, Redirect, SendQueue},
    serde_json::Value,
};
use tokio::time::{sleep, timeout};

use crate::{
    node::Node,
    server::{Server, TYPES},
    world::World,
};

/// A player's next connection attempt.
#[derive(Debug, Default, Clone)]
struct Next {
    /// Time of the attempt on the simulation clock.
    at_ms: u64,
    /// The redirect target, if any.
    node: Option<usize>,
    reservation: Option<SeatId>,
    /// The session to resume.
    token: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Player {
    id: PlayerId,
    room_type: RoomType,
    dice: StdRng,
    shared: Arc<Shared>,
    /// The server process that the player is connected to, as (node index, process sequence number).
    connected: Option<(usize, u32)>,
}

#[derive(Debug)]
struct Shared {
    world: Arc<World>,
    /// The next attempt, set when the current connection ends.
    next: Mutex<Option<Next>>,
    /// The current session token.
    session: Mutex<Option<String>>,
    /// The last time at which the player was in a room.
    played_ms: Mutex<u64>,
}

impl Player {
    pub(crate) fn new(number: usize, world: Arc<World>, dice: StdRng) -> Self {
        let id = PlayerId::new(format!("p{number}")).expect("a valid id");
        let room_type = RoomType::new(TYPES[number % TYPES.len()]).expect("a valid type");
        let next = Mutex::new(Some(Next { at_ms: 2_000, ..Next::default() }));
        let shared = Arc::new(Shared { world, next, session: Mutex::default(), played_ms: Mutex::default() });
        Self { id, room_type, dice, shared, connected: None }
    }

    /// The last time at which the player was in a room, on the simulation clock.
    pub(crate) fn played_ms(&self) -> u64 {
        *self.shared.played_ms.lock()
    }

    /// Starts the next connection attempt if it is due.
    pub(crate) fn pass(&mut self, now_ms: u64, nodes: &[Node]) {
        if let Some((node, process)) = self.connected {
            let ended = self.shared.next.lock().is_some();
            let lost = nodes[node].process_number() != process || !nodes[node].is_running();
            if !ended && !lost {
                return;
            }
            self.connected = None;
            if !ended {
                let token = self.shared.session.lock().clone();
                let at_ms = now_ms + self.dice.random_range(50..1_000);
                *self.shared.next.lock() = Some(Next { at_ms, token, ..Next::default() });
            }
        }
        let mut waiting = self.shared.next.lock();
        let Some(next) = waiting.take_if(|next| next.at_ms <= now_ms) else { return };
        let node = &nodes[next.node.unwrap_or_else(|| self.dice.random_range(0..nodes.len()))];
        let Some(server) = node.server() else {
            // The node is unavailable, so retry at a random node.
            *waiting = Some(Next { at_ms: now_ms + 200, node: None, reservation: None, ..next });
            return;
        };
        drop(waiting);
        self.connected = Some((node.number, node.process_number()));
        let visit = Visit {
            id: self.id.clone(),
            room_type: self.room_type.clone(),
            server: Arc::clone(server),
            shared: Arc::clone(&self.shared),
            dice: crate::chance::dice(self.dice.random(), "visit"),
        };
        node.spawn(visit.run(next));
    }
}

/// One connection of a player to a server.
struct Visit {
    id: PlayerId,
    room_type: RoomType,
    server: Arc<Server>,
    shared: Arc<Shared>,
    dice: StdRng,
}

impl Visit {
    async fn run(mut self, next: Next) {
        let (connection, inbox) = Connection::new(64);
        let after = match self.enter(&next, &connection).await {
            Ok(JoinOutcome::Joined(joined)) => self.play(joined, &connection, inbox).await,
            Ok(JoinOutcome::Redirect(redirect)) => self.follow(redirect),
            // The seat is gone, so start a new session.
            Err(JoinError::NotFound(_)) => self.later(100, None),
            Err(_) => {
                // The room may have failed permanently, so sometimes abandon the session.
                let token = next.token.filter(|_| self.dice.random_bool(0.5));
                self.later(500, token)
            }
        };
        connection.close();
        *self.shared.next.lock() = Some(after);
    }

    async fn enter(&self, next: &Next, connection: &Connection) -> Result<JoinOutcome, JoinError> {
        let manager = &self.server.manager;
        if let Some(token) = &next.token {
            return manager.reconnect(token, connection.clone(), Box::new(|_| None)).await;
        }
        let target =
            JoinTarget::Type { room_type: self.room_type.clone(), options: Value::Null, metadata: Metadata::default() };
        let request = JoinRequest::new(target, self.id.clone(), connection.clone());
        manager.join(JoinRequest { reservation: next.reservation, ..request }).await
    }

    /// If `message` confirms a purchase, reports it to the invariant checkers, which require the purchase to be
    /// durable.
    fn read(&self, message: &Outgoing) {
        let Outgoing::Text(text) = message else { return };
        let packet: Value = serde_json::from_str(text).expect("a packet is JSON");
        if packet[2]["type"] == "bought" {
            let (room, epoch, moment): (String, u64, u64) =
                serde_json::from_value(packet[2]["data"].clone()).expect("what the room has sent");
            self.shared.world.check(|rules, _| rules.timelines.saved(&room, epoch, moment));
        }
    }

    fn later(&mut self, longest_ms: u64, token: Option<String>) -> Next {
        let at_ms = self.shared.world.now_ms() + self.dice.random_range(10..=longest_ms);
        Next { at_ms, token, ..Next::default() }
    }

    fn follow(&mut self, redirect: Redirect) -> Next {
        let node = redirect.address.strip_prefix('s').and_then(|rest| rest.split(':').next()?.parse().ok());
        Next { node, reservation: redirect.reservation, ..self.later(20, redirect.session_token) }
    }

    async fn play(&mut self, joined: JoinedRoom, connection: &Connection, mut inbox: SendQueue) -> Next {
        *self.shared.session.lock() = Some(joined.session_token.clone());
        let player_id = joined.player_id;
        for _ in 0..self.dice.random_range(1..40) {
            *self.shared.played_ms.lock() = self.shared.world.now_ms();
            let what = match self.dice.random_range(0..200) {
                0 => "panic",
                1..20 => "save",
                20..40 => "buy",
                _ => "count",
            };
            if self.server.manager.handle_message(&player_id, what, Value::Null).await.is_err() {
                return self.later(200, Some(joined.session_token));
            }
            if let Ok(Some(message)) = timeout(Duration::from_secs(2), inbox.recv()).await {
                self.read(&message);
            }
            if connection.is_closed() {
                return self.later(200, Some(joined.session_token));
            }
            sleep(Duration::from_millis(self.dice.random_range(10..400))).await;
            while let Ok(message) = inbox.try_recv() {
                self.read(&message);
            }
        }
        if self.dice.random_bool(0.5) {
            // Disconnect, and reconnect later.
            return self.later(2_000, Some(joined.session_token));
        }
        self.server.manager.leave(&player_id, "enough").await;
        *self.shared.session.lock() = None;
        self.later(1_000, None)
    }
}
