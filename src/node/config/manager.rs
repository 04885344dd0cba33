//! Parses the flags for redirects and room placement.

use super::{
    ConfigError, NodeArguments,
    values::{number, parsed_or_default},
};
use crate::{
    gateway::GatewayConfig,
    model::{Coordinates, Place},
    routing::{LoadBalancedRouter, Strategy},
};

/// Returns the host that players are redirected to, with a scheme if the gateway uses TLS. Returns an empty string
/// without `--public-address`.
pub(super) fn public_host(given: &NodeArguments, gateway: &GatewayConfig) -> Result<String, ConfigError> {
    let Some(host) = given.public_address.as_deref().map(public_address).transpose()? else { return Ok(String::new()) };
    let plain = gateway.tls.is_none() || host.contains("://");
    Ok(if plain { host } else { format!("wss://{host}") })
}

fn public_address(given: &str) -> Result<String, ConfigError> {
    let host = given.strip_prefix("ws://").or_else(|| given.strip_prefix("wss://")).unwrap_or(given);
    let plain = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/');
    let brackets = host.starts_with('[') && host.ends_with(']');
    if plain && (brackets || !host.contains(':')) {
        return Ok(given.to_owned());
    }
    let fix = "give a host, with ws:// or wss:// in front or not; its port goes to --public-port";
    Err(ConfigError::flag("public-address", format!("{given:?} is not a host"), fix))
}

pub(super) fn place(given: &NodeArguments) -> Result<Place, ConfigError> {
    let coordinates = given.coordinates.as_deref().map(|text| {
        let fix = "write degrees north and east, such as 50.11,8.68";
        let numbers = text.split_once(',').map(|(north, east)| (north.trim().parse(), east.trim().parse()));
        let Some((Ok(latitude), Ok(longitude))) = numbers else {
            return Err(ConfigError::flag("coordinates", format!("{text:?} is not a pair of coordinates"), fix));
        };
        Coordinates::new(latitude, longitude).map_err(|error| ConfigError::new(&format!("--coordinates: {error}")))
    });
    let place = Place::new(given.region.clone(), coordinates.transpose()?);
    place.map_err(|error| ConfigError::new(&format!("--region: {error}")))
}

pub(super) fn router(given: &NodeArguments) -> Result<LoadBalancedRouter, ConfigError> {
    let strategy: Strategy = parsed_or_default("strategy", given.strategy.as_deref())?;
    let percent = number("local-preference-percent", given.local_preference_percent, 80_u8, 0..=100)?;
    let router = LoadBalancedRouter::new(strategy).prefer_local(given.prefer_local.unwrap_or(true));
    Ok(router.local_preference_threshold(f64::from(percent) / 100.0))
}
