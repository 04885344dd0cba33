//! The strategies to choose a server, and their names.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// How [`LoadBalancedRouter`](super::LoadBalancedRouter) orders servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Strategy {
    /// Each server in turn.
    RoundRobin,
    /// Fewest rooms first.
    #[default]
    LeastRooms,
    /// Prefers the server with the fewest taken seats. Held seats are included, since their players are about to join.
    LeastPlayers,
    /// Uniformly random.
    Random,
    /// Picks a random server, weighted by the fraction of its capacity that is free.
    Weighted,
    /// The nearest server first, by region and coordinates.
    Geo,
    /// The shortest round trip first: as measured by players, or else by servers.
    Latency,
}

impl Strategy {
    /// Whether the strategy prefers a new room nearby to an open room far away.
    pub(super) fn counts_nearness(self) -> bool {
        matches!(self, Self::Geo | Self::Latency)
    }
}

const NAMES: [(Strategy, &str); 7] = [
    (Strategy::RoundRobin, "round-robin"),
    (Strategy::LeastRooms, "least-rooms"),
    (Strategy::LeastPlayers, "least-players"),
    (Strategy::Random, "random"),
    (Strategy::Weighted, "weighted"),
    (Strategy::Geo, "geo"),
    (Strategy::Latency, "latency"),
];

/// The error returned for an unknown strategy name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a routing strategy: use round-robin, least-rooms, least-players, random, weighted, geo or latency"
)]
pub struct UnknownStrategy(String);

impl FromStr for Strategy {
    type Err = UnknownStrategy;
    fn from_str(text: &str) -> Result<Self, UnknownStrategy> {
        let known = NAMES.iter().find(|(_, name)| *name == text);
        known.map(|(strategy, _)| *strategy).ok_or_else(|| UnknownStrategy(text.to_owned()))
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NAMES.iter().find(|(strategy, _)| strategy == self).map_or("", |(_, name)| name))
    }
}
