//! Parses the flags for redirects and room placement.

use std::sync::Arc;

use super::{
    ConfigError, NodeArguments,
    values::{choice, number, parsed, time},
};
use crate::{
    bounds::{HEARTBEAT_INTERVAL, MIGRATION_TIMEOUT, SNAPSHOT_INTERVAL},
    clock::millis,
    gateway::GatewayConfig,
    manager::{ManagerOptions, OverloadPolicy, is_host},
    model::{Coordinates, Place, ServerId},
    room::FLUSH_INTERVAL_LIMIT,
    routing::LoadBalancedRouter,
};

impl NodeArguments {
    pub(super) fn overload_policy(&self) -> Result<OverloadPolicy, ConfigError> {
        let known =
            [("move", OverloadPolicy::Move), ("avoid", OverloadPolicy::Avoid), ("ignore", OverloadPolicy::Ignore)];
        choice("overload", self.overload.as_deref(), OverloadPolicy::Move, &known)
    }

    /// Validates the room manager's flags and builds its options.
    pub(super) fn manager_options(
        &self,
        server_id: ServerId,
        gateway: &GatewayConfig,
        script_release: u64,
    ) -> Result<ManagerOptions, ConfigError> {
        let default = ManagerOptions::default();
        Ok(ManagerOptions {
            server_id,
            server_address: public_host(self, gateway)?,
            server_port: number("public-port", self.public_port, default.server_port, 1..=u16::MAX)?,
            heartbeat_interval: time(
                "heartbeat-interval-ms",
                self.heartbeat_interval_ms,
                default.heartbeat_interval,
                HEARTBEAT_INTERVAL.flag_ms,
            )?,
            snapshot_interval: time(
                "snapshot-interval-ms",
                self.snapshot_interval_ms,
                default.snapshot_interval,
                SNAPSHOT_INTERVAL.flag_ms,
            )?,
            flush_interval: time(
                "flush-interval-ms",
                self.flush_interval_ms,
                default.flush_interval,
                0..=millis(FLUSH_INTERVAL_LIMIT),
            )?,
            migration_timeout: time(
                "migration-timeout-ms",
                self.migration_timeout_ms,
                default.migration_timeout,
                MIGRATION_TIMEOUT.flag_ms,
            )?,
            enable_failover: self.enable_failover.unwrap_or(default.enable_failover),
            capacity: number("capacity", self.capacity, default.capacity, 1..=1_000_000)?,
            release: number(
                "game-release",
                self.game_release,
                default.release.max(script_release),
                0..=crate::model::SAFE_INTEGER_MAX,
            )?,
            place: place(self)?,
            router: Arc::new(router(self)?),
            ..default
        })
    }
}

/// Returns the host that players are redirected to, with a scheme if the gateway uses TLS. Returns an empty string
/// without `--public-address`.
fn public_host(given: &NodeArguments, gateway: &GatewayConfig) -> Result<String, ConfigError> {
    let Some(host) = given.public_address.as_deref().map(public_address).transpose()? else { return Ok(String::new()) };
    let plain = gateway.tls.is_none() || host.contains("://");
    Ok(if plain { host } else { format!("wss://{host}") })
}

fn public_address(given: &str) -> Result<String, ConfigError> {
    if is_host(given) {
        return Ok(given.to_owned());
    }
    let fix = "give a host, with ws:// or wss:// in front or not; its port goes to --public-port";
    Err(ConfigError::flag("public-address", format!("{given:?} is not a host"), fix))
}

fn place(given: &NodeArguments) -> Result<Place, ConfigError> {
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

fn router(given: &NodeArguments) -> Result<LoadBalancedRouter, ConfigError> {
    let strategy = given.strategy.as_deref().map(|name| parsed("strategy", name)).transpose()?;
    let percent = number("local-preference-percent", given.local_preference_percent, 80_u8, 0..=100)?;
    let router = strategy.map_or_default(LoadBalancedRouter::new);
    Ok(router.prefer_local(given.prefer_local.unwrap_or(true)).local_preference_threshold(f64::from(percent) / 100.0))
}
