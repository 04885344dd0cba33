//! Groups servers in tiers. Servers of one tier are equally near.

use std::cmp::Ordering;

use crate::model::{Place, RoutingRequest, ServerRegistration};

/// Servers count as equally near if their distances differ by at most this many kilometres.
pub(super) const NEARBY_KM: f64 = 100.0;
/// Pseudo-distance for servers in the player's own region. It is negative, so that they rank first.
const OWN_REGION_KM: f64 = -1_000.0;
/// Servers count as equally near if their round-trip times differ by at most this many milliseconds (normal jitter).
const ALIKE_MS: f64 = 5.0;
/// Servers count as equally near if their round-trip times exceed the shortest by at most this fraction.
const ALIKE_SHARE: f64 = 0.2;

/// Groups servers by distance from the player, or from the local server if the player's location is unknown.
pub(super) fn by_place<'s>(
    servers: Vec<&'s ServerRegistration>,
    request: &RoutingRequest,
    local: Option<&ServerRegistration>,
) -> Vec<Vec<&'s ServerRegistration>> {
    let told = Some(&request.preferences.place).filter(|place| !place.is_unknown()).cloned();
    let here = told.or_else(|| local.map(|local| Place::of(&local.metadata))).unwrap_or_default();
    let of_region = |server: &&ServerRegistration| {
        let place = Place::of(&server.metadata);
        place.coordinates.filter(|_| place.region.is_some() && place.region == here.region)
    };
    // If only the player's region is known, use the coordinates of a server in that region.
    let point = here.coordinates.or_else(|| servers.iter().find_map(of_region));
    let distance = |server: &ServerRegistration| {
        let place = Place::of(&server.metadata);
        if here.region.is_some() && place.region == here.region {
            return Some(OWN_REGION_KM);
        }
        Some(point?.distance_km(place.coordinates?))
    };
    tiers(servers, distance, |_| NEARBY_KM)
}

/// Groups servers by round-trip time.
pub(super) fn by_round_trip<'s>(
    servers: Vec<&'s ServerRegistration>,
    request: &RoutingRequest,
) -> Vec<Vec<&'s ServerRegistration>> {
    tiers(servers, |server| request.preferences.round_trips.to(server), alike_ms)
}

/// Returns how many milliseconds a round trip may exceed `shortest` and still be in the same tier.
pub(super) fn alike_ms(shortest: f64) -> f64 {
    ALIKE_MS.max(shortest * ALIKE_SHARE)
}

/// Groups servers by cost (distance or time), with unknown costs last. Preserves the input order within a tier.
pub(super) fn tiers(
    servers: Vec<&ServerRegistration>,
    cost: impl Fn(&ServerRegistration) -> Option<f64>,
    alike: fn(f64) -> f64,
) -> Vec<Vec<&ServerRegistration>> {
    split_by_cost(servers.into_iter().enumerate().map(|(rank, server)| (cost(server), rank, server)).collect(), alike)
}

fn split_by_cost(
    mut ranked: Vec<(Option<f64>, usize, &ServerRegistration)>,
    alike: fn(f64) -> f64,
) -> Vec<Vec<&ServerRegistration>> {
    let order = |a: &Option<f64>, b: &Option<f64>| match (a, b) {
        (Some(a), Some(b)) => a.total_cmp(b),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => Ordering::Equal,
    };
    ranked.sort_by(|a, b| order(&a.0, &b.0));
    let is_alike = |first: &(Option<f64>, usize, &ServerRegistration),
                    next: &(Option<f64>, usize, &ServerRegistration)| {
        first.0.zip(next.0).map_or(first.0.is_none() && next.0.is_none(), |(least, cost)| cost <= least + alike(least))
    };
    let mut tiers: Vec<Vec<_>> = Vec::new();
    for next in ranked {
        match tiers.last_mut() {
            Some(tier) if is_alike(&tier[0], &next) => tier.push(next),
            _ => tiers.push(vec![next]),
        }
    }
    for tier in &mut tiers {
        tier.sort_by_key(|(_, rank, _)| *rank);
    }
    tiers.into_iter().map(|tier| tier.into_iter().map(|(_, _, server)| server).collect()).collect()
}
