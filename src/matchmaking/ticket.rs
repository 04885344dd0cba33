//! A matcher's view of a waiting player or party.

use std::{fmt::Write, sync::Arc, time::Duration};

use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::model::{Metadata, PlayerId, RoundTrips, safe_integer};

/// A waiting player, or a complete party. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Ticket {
    fixed: Arc<Fixed>,
    waited: Duration,
}

/// The constant part of a ticket. Hashes are precomputed, because a matcher compares them in every tick.
#[derive(Debug, Clone, Default)]
struct Fixed {
    players: Vec<PlayerId>,
    skill: f64,
    region: Option<String>,
    region_key: Option<u64>,
    round_trips: RoundTrips,
    round_trips_by_key: Vec<(u64, f64)>,
    attributes: Metadata,
    attributes_key: u64,
    /// Hashed room ids of the players' recent matches.
    former_rooms: Vec<u64>,
}

impl Ticket {
    /// A ticket that has not waited yet, for tests of a matcher.
    pub fn new(players: Vec<PlayerId>, skill: f64) -> Self {
        Self { fixed: Arc::new(Fixed { players, skill, ..Fixed::default() }), waited: Duration::ZERO }
    }

    /// Sets the [`region`](Self::region).
    #[must_use]
    pub fn with_region(mut self, region: Option<String>) -> Self {
        let fixed = Arc::make_mut(&mut self.fixed);
        fixed.region_key = region.as_deref().map(key);
        fixed.region = region;
        self
    }

    /// Sets the [`round_trips`](Self::round_trips).
    #[must_use]
    pub fn with_round_trips(mut self, round_trips: RoundTrips) -> Self {
        let fixed = Arc::make_mut(&mut self.fixed);
        fixed.round_trips_by_key = round_trips.entries().iter().map(|(server, ms)| (key(server), *ms)).collect();
        fixed.round_trips = round_trips;
        self
    }

    /// Sets the [`attributes`](Self::attributes).
    #[must_use]
    pub fn with_attributes(mut self, attributes: Metadata) -> Self {
        let fixed = Arc::make_mut(&mut self.fixed);
        fixed.attributes_key = attributes_key(&attributes);
        fixed.attributes = attributes;
        self
    }

    /// Sets the time that the ticket has [`waited`](Self::waited).
    #[must_use]
    pub fn with_waited(self, waited: Duration) -> Self {
        Self { waited, ..self }
    }

    /// One player, or the members of a party.
    pub fn players(&self) -> &[PlayerId] {
        &self.fixed.players
    }

    /// The player's skill rating, or the mean rating of a party.
    pub fn skill(&self) -> f64 {
        self.fixed.skill
    }

    /// The player's region, or the most common region in a party.
    pub fn region(&self) -> Option<&str> {
        self.fixed.region.as_deref()
    }

    /// Round-trip times to servers. For a party, only the members who have measurements are considered. A server is
    /// listed only if each of these members measured it, and the slowest member's time is used.
    pub fn round_trips(&self) -> &RoundTrips {
        &self.fixed.round_trips
    }

    /// The game's attributes, such as a mode or a map.
    pub fn attributes(&self) -> &Metadata {
        &self.fixed.attributes
    }

    /// How long the ticket has waited; for a party, since its last member entered.
    pub fn waited(&self) -> Duration {
        self.waited
    }

    /// Merges several tickets into one, with the attributes of the first.
    pub(super) fn merged(members: &[&Self]) -> Self {
        let players = members.iter().flat_map(|member| member.players().iter().cloned()).collect();
        let skill = members.iter().map(|member| member.skill()).sum::<f64>() / count(members.len());
        let regions = || members.iter().filter_map(|member| member.region());
        let region = regions().max_by_key(|region| regions().filter(|other| other == region).count());
        let measured = || members.iter().map(|member| member.round_trips().entries()).filter(|all| !all.is_empty());
        let longest = |server: &String| {
            let ms = measured().try_fold(0.0, |longest: f64, all| Some(longest.max(*all.get(server)?)))?;
            Some((server.clone(), Duration::from_secs_f64(ms / 1000.0)))
        };
        Self::new(players, skill)
            .with_region(region.map(str::to_owned))
            .with_round_trips(measured().take(1).flat_map(|all| all.keys()).filter_map(longest).collect())
            .with_attributes(members.first().map_or_default(|member| member.attributes().clone()))
            .with_former_rooms(members.iter().flat_map(|member| member.former_rooms()).copied().collect())
    }

    pub(super) fn with_former_rooms(mut self, keys: Vec<u64>) -> Self {
        Arc::make_mut(&mut self.fixed).former_rooms = keys;
        self
    }

    pub(super) fn former_rooms(&self) -> &[u64] {
        &self.fixed.former_rooms
    }

    pub(super) fn region_key(&self) -> Option<u64> {
        self.fixed.region_key
    }

    pub(super) fn round_trips_by_key(&self) -> &[(u64, f64)] {
        &self.fixed.round_trips_by_key
    }

    pub(super) fn attributes_key(&self) -> u64 {
        self.fixed.attributes_key
    }
}

/// Hashes a string. Clients choose the input, so collisions must be hard to find.
pub(super) fn key(text: &str) -> u64 {
    Sha256::digest(text).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Hashes attributes in canonical form, so that `3` and `3.0` are equal.
pub(super) fn attributes_key(attributes: &Metadata) -> u64 {
    if attributes.is_empty() {
        return 0;
    }
    let mut text = String::new();
    write_fields(&mut text, attributes.entries().iter().collect());
    key(&text)
}

fn write_fields(text: &mut String, mut fields: Vec<(&String, &Value)>) {
    // Sort explicitly, because a dependent crate may have enabled serde_json's `preserve_order`.
    fields.sort_unstable_by_key(|(name, _)| *name);
    text.push('{');
    for (name, value) in fields {
        let _ = write!(text, "{name:?}");
        write_value(text, value);
    }
    text.push('}');
}

fn write_value(text: &mut String, value: &Value) {
    match (value, safe_integer(value)) {
        (Value::Object(fields), _) => write_fields(text, fields.iter().collect()),
        (Value::Array(items), _) => {
            text.push('[');
            for item in items {
                write_value(text, item);
            }
            text.push(']');
        }
        (_, Some(integer)) => _ = write!(text, "{integer},"),
        (other, None) => _ = write!(text, "{other},"),
    }
}

/// Converts a player count to `f64`.
pub(super) fn count(players: usize) -> f64 {
    f64::from(u32::try_from(players).unwrap_or(u32::MAX))
}
