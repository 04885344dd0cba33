//! Chooses the servers that are best for several players together.

use std::cmp::Reverse;

use super::{
    busy::sort_by_cpu,
    nearness::{NEARBY_KM, alike_ms, tiers},
};
use crate::model::{Place, Preferences, RoomType, ServerId, ServerRegistration, ServerStatus};

/// The share of its capacity, or of the rooms that fill its CPU, from which a server counts as busy.
const BUSY: f64 = 0.8;

/// Returns the servers nearest to a group, best first. Empty if no player has a preference.
///
/// The criteria apply in order, each breaking ties in the previous one: the longest round trip of any player, the
/// number of players in the server's region, the longest distance, and finally load and the players' preferred servers.
pub(crate) fn best_for_group(
    players: &[Preferences],
    room_type: &RoomType,
    servers: &[ServerRegistration],
) -> Vec<ServerId> {
    if players.iter().all(|player| *player == Preferences::default()) {
        return Vec::new();
    }
    let can_take = |server: &&ServerRegistration| {
        server.status == ServerStatus::Online
            && server.room_count < server.capacity
            && server.room_types.contains_key(room_type)
    };
    let longest_round_trip = |server: &ServerRegistration| {
        let mut measured = players.iter().filter(|player| !player.round_trips.is_empty());
        measured.try_fold(0.0, |longest: f64, player| Some(longest.max(player.round_trips.to(server)?)))
    };
    let from_other_regions = |server: &ServerRegistration| {
        let region = Place::of(&server.metadata).region;
        Some(
            players
                .iter()
                .filter(|player| player.place.region.is_some() && player.place.region != region)
                .fold(0.0, |sum, _| sum + 1.0),
        )
    };
    let longest_distance = |server: &ServerRegistration| {
        let point = Place::of(&server.metadata).coordinates;
        let mut known = players.iter().filter_map(|player| player.place.coordinates);
        known.try_fold(0.0, |longest: f64, player| Some(longest.max(player.distance_km(point?))))
    };
    let best = |tiers: Vec<Vec<_>>| tiers.into_iter().next().unwrap_or_default();
    let near = best(tiers(servers.iter().filter(can_take).collect(), longest_round_trip, alike_ms));
    let near = best(tiers(near, from_other_regions, |_| 0.0));
    let mut near = best(tiers(near, longest_distance, |_| NEARBY_KM));
    let wishes = |server: &ServerRegistration| {
        players.iter().filter(|player| player.preferred_server_id.as_ref() == Some(&server.server_id)).count()
    };
    near.sort_by_cached_key(|server| {
        let is_busy = f64::from(server.room_count) / f64::from(server.capacity) >= BUSY;
        (is_busy, Reverse(wishes(server)), server.seat_count)
    });
    let home = near.first().copied().filter(|first| wishes(first) > 0);
    sort_by_cpu(&mut near, home, BUSY);
    near.into_iter().map(|server| server.server_id.clone()).collect()
}
