//! The settings of a client: its limits, and the options of a join.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    bounds::NEVER,
    model::{Metadata, Place, RoomId, RoomType, RoundTrips},
    protocol::{CREATE, JoinQuery, JoinRoomInput, MESSAGE_BYTES_MAX},
};

/// The timeouts, retry settings and size limits of a client. Any time may be `Duration::MAX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientConfig {
    /// How long the client waits for a connection before it tries the next address. Default 3 s. A slower handshake
    /// continues meanwhile, and a single address gets more time with each attempt.
    pub connect_timeout: Duration,
    /// How long one call may take, retries included. Default 10 s.
    pub call_timeout: Duration,
    /// How long connecting and joining may take in total: every address, redirect and pause. Default 20 s.
    pub join_deadline: Duration,
    /// How long the client tries to reconnect. A value above the room's grace period does not help. Default 60 s.
    pub reconnect_deadline: Duration,
    /// Maximum number of consecutive redirects. The client then starts over, until its deadline. Default 8; 0 follows
    /// none, and fails at once.
    pub hops_max: u32,
    /// The initial backoff after every known address has failed. The backoff doubles each time they all fail again, up
    /// to a quarter of the time spent trying so far. Default 100 ms.
    pub backoff_min: Duration,
    /// The maximum backoff. Default 2 s, and never less than `backoff_min`.
    pub backoff_max: Duration,
    /// Idle timeout: the connection counts as lost if nothing arrives for this long, not even a pong. A silence of
    /// three quarters of it may be enough. Keep it below the room's `reconnect_grace`. Default 8 s.
    pub silence_max: Duration,
    /// The maximum number of unread events; with more, the client stops reading its socket. Default 1024, at least 1.
    pub event_capacity: usize,
    /// Size limit of outgoing messages, in bytes. Incoming messages may be twice as large, because rooms wrap the
    /// messages that they forward. Default 1 MiB.
    pub message_bytes_max: usize,
    /// The time limit for measuring round trips to all known servers, before each join by room type. Servers use the
    /// results for latency routing. Default `None`: nothing is measured.
    pub measure_limit: Option<Duration>,
}

impl ClientConfig {
    /// The defaults with a longer idle timeout: for a lobby, whose own heartbeats notice a lost server, and for a load
    /// test, which measures stalls.
    pub(crate) fn tolerating_stalls() -> Self {
        Self { silence_max: Duration::from_secs(15), ..Self::default() }
    }

    /// Caps the times that are multiplied, or added to an instant.
    pub(super) fn capped(mut self) -> Self {
        let times = [
            &mut self.connect_timeout,
            &mut self.call_timeout,
            &mut self.join_deadline,
            &mut self.reconnect_deadline,
            &mut self.backoff_min,
            &mut self.backoff_max,
            &mut self.silence_max,
        ];
        for time in times.into_iter().chain(&mut self.measure_limit) {
            *time = NEVER.min(*time);
        }
        self
    }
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
            silence_max: Duration::from_secs(8),
            event_capacity: 1024,
            message_bytes_max: MESSAGE_BYTES_MAX,
            measure_limit: None,
        }
    }
}

/// Selects the room to join and holds the data sent with the join.
#[derive(Debug, Clone, PartialEq)]
pub struct JoinOptions {
    pub(super) input: JoinRoomInput,
    key: Option<String>,
    creates: bool,
}

impl JoinOptions {
    /// Joins any open room of this type, or creates a new one.
    pub fn room_type(room_type: RoomType) -> Self {
        Self::of(JoinRoomInput { room_type: Some(room_type), ..JoinRoomInput::default() })
    }

    /// Creates a room of this type, even if others are open. It is listed unless it is [private](Self::private).
    pub fn create(room_type: RoomType) -> Self {
        Self { creates: true, ..Self::room_type(room_type) }
    }

    /// Joins the room with this id. A named room (see [`RoomId::named`]) is created if it does not exist.
    pub fn room_id(room_id: RoomId) -> Self {
        Self::of(JoinRoomInput { room_id: Some(room_id), ..JoinRoomInput::default() })
    }

    /// Joins the [named room](crate::guide::lasting_rooms#named-rooms) of this type with this key, or creates it.
    pub fn named(room_type: RoomType, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..Self::room_type(room_type) }
    }

    /// Creates a room that is not listed. Others join it by its id, which ends in a short code.
    #[must_use]
    pub fn private(mut self) -> Self {
        self.input.private = true;
        self
    }

    /// Watches the room without a seat, if it allows spectators.
    #[must_use]
    pub fn spectate(mut self) -> Self {
        self.input.watch = true;
        self
    }

    /// Sets the options for a new room's `on_create`. Default null.
    #[must_use]
    pub fn options(mut self, options: Value) -> Self {
        self.input.options = options;
        self
    }

    /// Sets the player data that is passed to the room. Default null.
    #[must_use]
    pub fn player_data(mut self, player_data: Value) -> Self {
        self.input.player_data = player_data;
        self
    }

    /// Restricts the join to rooms with this metadata. A newly created room gets the same metadata. Default: any room.
    #[must_use]
    pub fn metadata(mut self, metadata: Metadata) -> Self {
        self.input.query = Some(JoinQuery { metadata });
        self
    }

    /// Sets round-trip times that the game has measured itself. By default the client measures them if
    /// [`ClientConfig::measure_limit`] is set.
    #[must_use]
    pub fn round_trips(mut self, round_trips: RoundTrips) -> Self {
        self.input.preferences.round_trips = round_trips;
        self
    }

    /// Sets the player's location, for geographic routing. Default: the location of the player's server.
    #[must_use]
    pub fn place(mut self, place: Place) -> Self {
        self.input.preferences.place = place;
        self
    }

    fn of(input: JoinRoomInput) -> Self {
        Self { input, key: None, creates: false }
    }

    pub(super) fn into_input(mut self) -> Value {
        let created = self.input.room_type.take_if(|_| self.creates);
        let mut input = json!(self.input);
        if let Some(room_type) = created {
            input[CREATE] = json!(room_type);
        }
        if let Some(key) = self.key {
            input["roomKey"] = key.into();
        }
        input
    }
}
