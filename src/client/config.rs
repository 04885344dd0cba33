//! The settings of a client: its limits, and the options of a join.

use std::time::Duration;

use serde_json::Value;

use crate::{
    model::{Metadata, Place, RoomId, RoomType, RoundTrips},
    protocol::{JoinQuery, JoinRoomInput, MESSAGE_BYTES_MAX},
};

/// The limits of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientConfig {
    /// How long one attempt to connect may take. Default 3 s. On a network that is slower to all addresses, it grows to
    /// at most four times as much.
    pub connect_timeout: Duration,
    /// How long one call may take, retries included. Default 10 s.
    pub call_timeout: Duration,
    /// How long connecting and joining may take in total: every address, redirect and pause. Default 20 s.
    pub join_deadline: Duration,
    /// How long the client tries to take a lost seat again; more than the room's grace is useless. Default 60 s.
    pub reconnect_deadline: Duration,
    /// How many redirects may follow one another. Default 8; 0 follows none.
    pub hops_max: u32,
    /// The first pause after every known address failed. It doubles with each round, up to a quarter
    /// of the time since the connection was lost. Default 100 ms.
    pub backoff_min: Duration,
    /// The longest such pause. Default 2 s, and never under `backoff_min`.
    pub backoff_max: Duration,
    /// How long a server may send nothing, not even an answer to a ping, before it counts as lost. Default 15 s.
    pub silence_max: Duration,
    /// The maximum number of unread events; with more, the client stops reading its socket. Default 1024, at least 1.
    pub event_capacity: usize,
    /// The largest message that the client sends, in bytes; it reads twice as much, since rooms put words around what others
    /// have said. Default 1 MiB.
    pub message_bytes_max: usize,
    /// How long the client may measure the round trips to all known servers before each join of a room
    /// type. Servers that route by latency use them. Default none: nothing is measured.
    pub measure_limit: Option<Duration>,
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(3),
            call_timeout: Duration::from_secs(10),
            join_deadline: Duration::from_secs(20),
            reconnect_deadline: Duration::from_mins(1),
            hops_max: 8,
            backoff_min: Duration::from_millis(100),
            backoff_max: Duration::from_secs(2),
            silence_max: Duration::from_secs(15),
            event_capacity: 1024,
            message_bytes_max: MESSAGE_BYTES_MAX,
            measure_limit: None,
        }
    }
}

/// Which room to join, and the options.
#[derive(Debug, Clone, PartialEq)]
pub struct JoinOptions {
    pub(super) input: JoinRoomInput,
}

impl JoinOptions {
    /// Any open room of this type, or a new one.
    pub fn room_type(room_type: RoomType) -> Self {
        Self { input: JoinRoomInput { room_type: Some(room_type), reservations: true, ..JoinRoomInput::default() } }
    }

    /// The room with this id. A named room, whose id [`RoomId::named`] gives, is created if there is none.
    pub fn room_id(room_id: RoomId) -> Self {
        Self { input: JoinRoomInput { room_id: Some(room_id), reservations: true, ..JoinRoomInput::default() } }
    }

    /// What a new room's `on_create` gets. Default null.
    #[must_use]
    pub fn options(mut self, options: Value) -> Self {
        self.input.options = options;
        self
    }

    /// The player's data in the room. Default null.
    #[must_use]
    pub fn player_data(mut self, player_data: Value) -> Self {
        self.input.player_data = player_data;
        self
    }

    /// Only rooms with these attributes; a new room gets them. Default: any room.
    #[must_use]
    pub fn metadata(mut self, metadata: Metadata) -> Self {
        self.input.query = Some(JoinQuery { metadata });
        self
    }

    /// Round trips to servers, if the game has measured them itself. Default: what the client measures,
    /// if [`ClientConfig::measure_limit`] is set.
    #[must_use]
    pub fn round_trips(mut self, round_trips: RoundTrips) -> Self {
        self.input.preferences.round_trips = round_trips;
        self
    }

    /// Where the player is, for servers that route by place. Default unknown: the place of its server counts.
    #[must_use]
    pub fn place(mut self, place: Place) -> Self {
        self.input.preferences.place = place;
        self
    }
}
