//! Round-trip times between a player and servers, as the player measured them.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::ServerRegistration;

use crate::util::gather::Gather;

/// Maximum number of round-trip times that one player may send.
pub(crate) const ROUND_TRIPS_MAX: usize = 64;
/// The longest round trip that is accepted, in milliseconds.
pub(crate) const ROUND_TRIP_MS_MAX: f64 = 60_000.0;

/// Maximum length of a server id or address, in bytes.
const NAME_BYTES_MAX: usize = 300;

/// Measured round trips by server id or address, in milliseconds.
///
/// Holds at most 64 entries, each from 0 to 60 s. False values from a player are
/// harmless: they only reorder the servers that the player could be sent to anyway.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, f64>", into = "BTreeMap<String, f64>")]
pub struct RoundTrips(BTreeMap<String, f64>);

/// Why round trips are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRoundTrips {
    /// There are more than 64 entries.
    #[error("{0} round trips are too many: give those of the {ROUND_TRIPS_MAX} nearest servers at most")]
    TooMany(usize),
    /// A server name is empty or too long.
    #[error("the server of a round trip has no valid name: give its id or its address, 1 to {NAME_BYTES_MAX} bytes")]
    Name,
    /// A round-trip time is out of range.
    #[error("the round trip to {0:?} is out of range: give milliseconds from 0 to {ROUND_TRIP_MS_MAX}")]
    Time(String),
}

impl RoundTrips {
    /// Whether there are no measurements.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The round trips in milliseconds, by server id or `host:port`.
    pub fn entries(&self) -> &BTreeMap<String, f64> {
        &self.0
    }

    /// Returns the round-trip time to a server, in milliseconds. Looks up the server's id first, then its address.
    pub fn to(&self, server: &ServerRegistration) -> Option<f64> {
        let by_id = self.0.get(server.server_id.as_str());
        by_id.or_else(|| self.0.get(bare(&server.player_address()))).copied()
    }

    /// The median of some measurements; `None` if there are none.
    pub fn median(mut samples: Vec<Duration>) -> Option<Duration> {
        samples.sort_unstable();
        samples.get(samples.len() / 2).copied()
    }

    fn shortest(mut measured: Vec<(String, Duration)>) -> Self {
        measured.retain(|(name, _)| is_name(bare(name)));
        measured.sort_by_key(|(_, time)| *time);
        measured.truncate(ROUND_TRIPS_MAX);
        let in_ms = |time: Duration| (time.as_secs_f64() * 1000.0).min(ROUND_TRIP_MS_MAX);
        Self(measured.into_iter().map(|(name, time)| (bare(&name).to_owned(), in_ms(time))).gather())
    }
}

impl FromIterator<(String, Duration)> for RoundTrips {
    /// Collects the 64 shortest times. Skips server names that are empty or too long.
    fn from_iter<I: IntoIterator<Item = (String, Duration)>>(measured: I) -> Self {
        Self::shortest(measured.into_iter().collect())
    }
}

impl From<RoundTrips> for BTreeMap<String, f64> {
    fn from(trips: RoundTrips) -> Self {
        trips.0
    }
}

impl TryFrom<BTreeMap<String, f64>> for RoundTrips {
    type Error = InvalidRoundTrips;
    fn try_from(given: BTreeMap<String, f64>) -> Result<Self, InvalidRoundTrips> {
        if given.len() > ROUND_TRIPS_MAX {
            return Err(InvalidRoundTrips::TooMany(given.len()));
        }
        let mut checked = BTreeMap::new();
        for (name, ms) in given {
            if !is_name(bare(&name)) {
                return Err(InvalidRoundTrips::Name);
            }
            if !(0.0..=ROUND_TRIP_MS_MAX).contains(&ms) {
                return Err(InvalidRoundTrips::Time(name));
            }
            checked.insert(bare(&name).to_owned(), ms);
        }
        Ok(Self(checked))
    }
}

fn is_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
}

/// Strips the scheme and trailing slashes, so that each server has only one name. Must be idempotent, because every
/// server that parses round trips applies it again.
pub(crate) fn bare(mut address: &str) -> &str {
    while let Some(rest) = address.strip_prefix("ws://").or_else(|| address.strip_prefix("wss://")) {
        address = rest;
    }
    address.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parsing_strips_schemes_from_addresses() {
        let trips: RoundTrips = serde_json::from_value(json!({ "wss://game:3000/": 12, "s2": 3.5 })).expect("times");
        assert_eq!(json!(trips), json!({ "game:3000": 12.0, "s2": 3.5 }));
    }

    #[test]
    fn parsing_rejects_invalid_entries_and_too_many_entries() {
        let many: BTreeMap<String, f64> = (0..=ROUND_TRIPS_MAX).map(|n| (n.to_string(), 1.0)).collect();
        let cases = [json!(many), json!({ "s1": -1 }), json!({ "s1": 1e9 }), json!({ "": 1 }), json!({ "s1": "slow" })];
        for wrong in cases {
            assert!(serde_json::from_value::<RoundTrips>(wrong.clone()).is_err(), "{wrong}");
        }
        let nan = RoundTrips::try_from(BTreeMap::from([("s1".to_owned(), f64::NAN)]));
        assert_eq!(nan, Err(InvalidRoundTrips::Time("s1".to_owned())));
    }

    #[test]
    fn collecting_too_many_round_trips_keeps_the_shortest() {
        let measured = (0..100_u64).map(|n| (format!("ws://s{n}:1/"), Duration::from_millis(100 - n)));
        let trips: RoundTrips = measured.collect();
        assert_eq!(trips.entries().len(), ROUND_TRIPS_MAX);
        assert_eq!((trips.entries().get("s99:1"), trips.entries().get("s0:1")), (Some(&1.0), None));
    }

    proptest::proptest! {
        #[test]
        fn address_normalization_is_idempotent(name in "(wss?://|/|a){0,5}") {
            if let Ok(trips) = serde_json::from_value::<RoundTrips>(json!({ name: 1 })) {
                assert_eq!(serde_json::from_value(json!(trips)).ok(), Some(trips));
            }
        }
    }

    #[test]
    fn median_ignores_a_single_outlier() {
        let samples = [5, 900, 7].map(Duration::from_millis).to_vec();
        assert_eq!(RoundTrips::median(samples), Some(Duration::from_millis(7)));
        assert_eq!(RoundTrips::median(Vec::new()), None);
    }
}
