//! A player that uses the crate's client with default settings and records its events.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    model::{PlayerId, RoomId, RoomType},
};
use serde_json::{Map, Value, json};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::task::AbortOnDropHandle;

/// Key in the room state at which a player writes a timestamp in milliseconds.
const TIME: &str = "time";

/// The room state and connection events that a player has seen.
#[derive(Debug, Default)]
struct Known {
    /// The room state received since the last join or reconnect.
    state: Map<String, Value>,
    /// When the player was last disconnected.
    lost: Option<Instant>,
    back: Option<Instant>,
    closed: Option<String>,
    /// The timestamp in the last state received before the disconnect.
    time_before: u64,
    time_after: Option<u64>,
    silence: Silence,
}

/// Tracks the longest gap between two state updates.
#[derive(Debug, Default, Clone, Copy)]
pub struct Silence {
    pub last: Option<Instant>,
    pub longest: Duration,
}

impl Silence {
    pub fn end(&mut self) {
        let now = Instant::now();
        self.longest = self.longest.max(now - self.last.replace(now).unwrap_or(now));
    }
}

/// A player that has joined a room and records the events it receives.
pub struct Guest {
    client: Client,
    pub room_id: RoomId,
    pub player_id: PlayerId,
    known: Arc<Mutex<Known>>,
}

impl Guest {
    /// Connects to the first gateway and joins an `arena` room.
    pub async fn join(gateways: Vec<String>) -> Self {
        Self::enter(gateways, JoinOptions::room_type(RoomType::new("arena").expect("a room type"))).await
    }

    pub async fn join_room(gateways: Vec<String>, room_id: &str) -> Self {
        Self::enter(gateways, JoinOptions::room_id(RoomId::new(room_id).expect("a room id"))).await
    }

    async fn enter(gateways: Vec<String>, options: JoinOptions) -> Self {
        let (client, events) = Client::connect(gateways, ClientConfig::default()).await.expect("a gateway answers");
        let joined = client.join(options).await.expect("a seat");
        let known = Arc::<Mutex<Known>>::default();
        tokio::spawn(listen(events, Arc::clone(&known)));
        Self { client, room_id: joined.room_id, player_id: joined.player_id, known }
    }

    /// Sets one key of the room's state.
    pub async fn set(&self, key: &str, value: Value) {
        self.client.send("$set", json!({ "key": key, "value": value })).await.expect("a connection");
    }

    /// Writes a timestamp into the room's state every `period`, until the returned handle is dropped.
    pub fn write_time(&self, period: Duration) -> AbortOnDropHandle<()> {
        let (client, began, mut ticks) = (self.client.clone(), Instant::now(), interval(period));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        AbortOnDropHandle::new(tokio::spawn(async move {
            loop {
                ticks.tick().await;
                // Sending fails while the player reconnects.
                let _ = client.send("$set", json!({ "key": TIME, "value": began.elapsed().as_millis() })).await;
            }
        }))
    }

    /// How far the state's timestamp rolled back. `None` until the first state after a reconnect.
    pub fn time_undone(&self) -> Option<Duration> {
        let known = self.known.lock();
        known.time_after.map(|after| Duration::from_millis(known.time_before.saturating_sub(after)))
    }

    pub fn silence(&self) -> Silence {
        self.known.lock().silence
    }

    pub fn forget_silence(&self) {
        self.known.lock().silence = Silence::default();
    }

    /// The room's state as this player knows it.
    pub fn state(&self) -> Value {
        Value::Object(self.known.lock().state.clone())
    }

    /// Time from `since` to the reconnect, or `None` if the player has not reconnected since then.
    pub fn back_after(&self, since: Instant) -> Option<Duration> {
        let known = self.known.lock();
        known.back.filter(|back| known.lost.is_some_and(|lost| lost >= since && lost <= *back)).map(|back| back - since)
    }

    /// Whether a state has arrived since the last disconnect.
    pub fn has_state(&self) -> bool {
        !self.known.lock().state.is_empty()
    }

    /// The close reason, if the client has given up.
    pub fn closed(&self) -> Option<String> {
        self.known.lock().closed.clone()
    }

    pub async fn leave(self) {
        // Ignore errors: the player may already have lost its seat.
        let _ = self.client.leave().await;
    }
}

async fn listen(mut events: Events, known: Arc<Mutex<Known>>) {
    while let Some(event) = events.next().await {
        let mut known = known.lock();
        match event {
            Event::Message { message_type, data: Value::Object(data) } if message_type == "$state" => {
                known.silence.end();
                let time = data.get(TIME).and_then(Value::as_u64).unwrap_or_default();
                if known.lost.is_some() {
                    known.time_after.get_or_insert(time);
                } else {
                    known.time_before = time;
                }
                known.state.extend(data);
            }
            Event::Disconnected => {
                known.lost = Some(Instant::now());
                known.state.clear();
            }
            Event::Reconnected => known.back = Some(Instant::now()),
            Event::Closed { reason } => known.closed = Some(reason.to_string()),
            _ => {}
        }
    }
}
