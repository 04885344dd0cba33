//! Puts servers that lack CPU time last, as far as that is worth relaying their players.

use crate::model::ServerRegistration;

/// By this share of its rooms that fit, another server must be less busy than the players' own. Relaying costs both of
/// them CPU time, so an evenly busy cluster would overload itself.
const MARGIN: f64 = 0.2;

/// Sorts stably. `home` is the server to which the players are connected. It comes first, but from `threshold` on after
/// those that are far less busy.
pub(super) fn sort_by_cpu(servers: &mut [&ServerRegistration], home: Option<&ServerRegistration>, threshold: f64) {
    // No measure says by how much a server is overloaded, and a new room adds least to the one with the most rooms.
    let is_comparable = !servers.iter().all(|server| server.is_overloaded());
    let share = |server: &ServerRegistration| server.cpu_share(server.room_count);
    let home_share = home.map(share).filter(|share| is_comparable && *share >= threshold);
    servers.sort_by_cached_key(|server| {
        let is_far_less_busy = home_share.is_some_and(|home_share| share(server) + MARGIN <= home_share);
        let is_home = home.is_some_and(|home| home.server_id == server.server_id);
        let rank = if is_comparable { server.busy_rank(server.room_count) } else { 0 };
        (!is_far_less_busy, !is_home, rank)
    });
}
