//! Parses and checks single values of the configuration; each error says how to fix the value.

use std::{
    fmt::{self, Display},
    net::SocketAddr,
    ops::RangeInclusive,
    str::FromStr,
    time::Duration,
};

use serde::{Deserialize, Deserializer, Serialize};

use super::ConfigError;

/// Returns the size limit of one player's `playerData`. The limit is chosen so that all players of a full room together
/// use half of the snapshot size limit. The result is capped at `most`, but is at least 1 KiB.
pub(crate) fn player_data_share(most: usize, snapshot_bytes_max: usize, seats: u32) -> usize {
    let seats = usize::try_from(seats).unwrap_or(usize::MAX).max(1);
    most.min(snapshot_bytes_max / 2 / seats).max(1024)
}

/// Checks that an integer setting is within `range`. Returns `default` if the setting is not given.
pub(crate) fn number<T>(name: &str, given: Option<i64>, default: T, range: RangeInclusive<T>) -> Result<T, ConfigError>
where
    T: TryFrom<i64> + PartialOrd + Display,
{
    let Some(given) = given else { return Ok(default) };
    T::try_from(given).ok().filter(|number| range.contains(number)).ok_or_else(|| {
        let fix = format!("give a whole number from {} to {}", range.start(), range.end());
        ConfigError::flag(name, format!("{given} is out of range"), fix)
    })
}

/// Converts a setting in milliseconds to a `Duration`. Returns the default if the setting is not given.
pub(crate) fn time(
    name: &str,
    given: Option<i64>,
    default: Duration,
    range: RangeInclusive<u64>,
) -> Result<Duration, ConfigError> {
    number(name, given, crate::clock::millis(default), range).map(Duration::from_millis)
}

/// Looks up a setting's value among the allowed choices. Returns the default if the setting is not given.
pub(crate) fn choice<T: Copy>(
    name: &str,
    given: Option<&str>,
    default: T,
    known: &[(&str, T)],
) -> Result<T, ConfigError> {
    let Some(given) = given else { return Ok(default) };
    known.iter().find(|(known, _)| *known == given).map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(known, _)| *known).collect();
        ConfigError::flag(name, format!("unknown value {given:?}"), format!("give one of {}", names.join(", ")))
    })
}

/// Parses a value with `FromStr`, and prefixes any error with the flag's name.
pub(crate) fn parsed<T: FromStr<Err: Display>>(name: &str, given: &str) -> Result<T, ConfigError> {
    T::from_str(given).map_err(|error| ConfigError::new(&format!("--{name}: {error}")))
}

/// Like [`parsed`], but returns the default if no value was given.
pub(crate) fn parsed_or_default<T: FromStr<Err: Display> + Default>(
    name: &str,
    given: Option<&str>,
) -> Result<T, ConfigError> {
    given.map_or_else(|| Ok(T::default()), |given| parsed(name, given))
}

/// Parses an `IP:PORT` address to listen on.
pub(crate) fn socket(name: &str, given: Option<&str>, default: SocketAddr) -> Result<SocketAddr, ConfigError> {
    let Some(given) = given else { return Ok(default) };
    given.parse().map_err(|_| {
        let fix = format!("give IP:PORT, such as {default}");
        ConfigError::flag(name, format!("{given:?} is not an address to listen on"), fix)
    })
}

/// Validates a `HOST:PORT` address to connect to.
pub(crate) fn host_port(name: &str, given: &str) -> Result<String, ConfigError> {
    let given = given.trim();
    let parts = given.rsplit_once(':').filter(|(host, port)| {
        let plain = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c == '/');
        let brackets = host.starts_with('[') && host.ends_with(']');
        plain && (brackets || !host.contains(':')) && port.parse::<u16>().is_ok_and(|port| port > 0)
    });
    parts.map(|_| given.to_owned()).ok_or_else(|| {
        ConfigError::flag(name, format!("{given:?} is not an address"), "give HOST:PORT, such as 10.0.0.2:7400")
    })
}

/// Parses a number for clap; its range is checked later.
pub(crate) fn whole_number(text: &str) -> Result<i64, String> {
    text.trim().parse().map_err(|_| "give a whole number".to_owned())
}

/// Deserializes a list of strings, or a single string as a list of one.
pub(crate) fn one_or_many<'de, D, T>(deserializer: D) -> Result<Option<Vec<T>>, D::Error>
where
    D: Deserializer<'de>,
    T: From<String>,
{
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a text or a list of texts")]
    enum OneOrMany {
        One(String),
        Many(Vec<String>),
    }
    let given = Option::deserialize(deserializer)?.map(|value| match value {
        OneOrMany::One(one) => vec![one],
        OneOrMany::Many(many) => many,
    });
    Ok(given.map(|texts| texts.into_iter().map(T::from).collect()))
}

/// A Redis URL. Its `Debug` output is redacted, because the URL may contain a password.
#[derive(Clone, Serialize)]
#[serde(transparent)]
pub(crate) struct RedisUrl(pub(super) String);

impl From<String> for RedisUrl {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RedisUrl(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn player_data_limit_shrinks_for_rooms_with_many_seats() {
        let share = |seats| player_data_share(16_384, 1 << 20, seats);
        assert_eq!((share(4), share(32), share(100), share(100_000)), (16_384, 16_384, 5242, 1024));
    }

    #[test]
    fn an_address_needs_a_host_and_a_port() {
        for good in ["localhost:7400", "10.0.0.1:1", "[::1]:7400", "node-1.game.svc:7400"] {
            assert_eq!(host_port("peers", good), Ok(good.to_owned()));
        }
        for bad in ["", "localhost", ":7400", "a:0", "a:70000", "::1:7400", "http://a:1", "a b:1"] {
            assert!(host_port("peers", bad).is_err(), "{bad:?} was taken");
        }
    }
}
