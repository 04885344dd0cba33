//! What a player tells a queue, and what the queue tells the player.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::{Metadata, RoundTrips};

/// A player's ticket for a [queue](crate::guide::matchmaking).
#[derive(Debug, Clone, PartialEq)]
pub struct MatchOptions {
    /// The input of `FindMatch`.
    pub(super) input: Value,
    pub(super) player_data: Value,
}

impl MatchOptions {
    /// Waits in the queue with this name.
    pub fn queue(name: impl Into<String>) -> Self {
        Self { input: json!({ "queue": name.into() }), player_data: Value::Null }
    }

    /// Sets the skill that the matcher compares. The server may replace it.
    #[must_use]
    pub fn skill(self, skill: f64) -> Self {
        self.with("skill", skill.into())
    }

    /// Sets the player's region. Default: that of its server.
    #[must_use]
    pub fn region(self, region: impl Into<String>) -> Self {
        self.with("region", region.into().into())
    }

    /// Sets the round-trip times that the game has measured.
    #[must_use]
    pub fn round_trips(self, round_trips: &RoundTrips) -> Self {
        self.with("roundTrips", json!(round_trips))
    }

    /// Matches only players with the same attributes, such as the map.
    #[must_use]
    pub fn attributes(self, attributes: &Metadata) -> Self {
        self.with("attributes", json!(attributes))
    }

    /// Plays in one team with the `size` players who give the same code.
    #[must_use]
    pub fn party(self, code: impl Into<String>, size: usize) -> Self {
        self.with("party", json!({ "code": code.into(), "size": size }))
    }

    /// Sets the player data that is passed to the room. Default null.
    #[must_use]
    pub fn player_data(mut self, player_data: Value) -> Self {
        self.player_data = player_data;
        self
    }

    fn with(mut self, name: &str, value: Value) -> Self {
        self.input[name] = value;
        self
    }
}

/// How a search for a match stands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waiting {
    /// How long the player has waited.
    pub waited: Duration,
    /// How long a wait usually takes, if that is known.
    pub expected: Option<Duration>,
    /// How many players wait in the queue, if that is known.
    pub players: Option<usize>,
    /// How many members of the player's party wait, and how many it has.
    pub party: Option<(usize, usize)>,
}

impl Waiting {
    /// Reads the data of a `$waiting`.
    pub(super) fn read(data: &Value) -> Self {
        let time = |ms: &Value| ms.as_u64().map(Duration::from_millis);
        let count = |count| usize::deserialize(count).ok();
        Self {
            waited: time(&data["waitedMs"]).unwrap_or_default(),
            expected: time(&data["expectedMs"]),
            players: count(&data["players"]),
            party: count(&data["party"]["waiting"]).zip(count(&data["party"]["size"])),
        }
    }
}
