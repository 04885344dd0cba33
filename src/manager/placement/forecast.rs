//! Adds this server's recent and pending placements to the loads that the router sees.
//!
//! The backend's server list does not count the rooms that in-flight joins will create. On Redis the list is also
//! cached. Without a correction, every join of a burst would choose the same server.

use std::{collections::HashMap, sync::Arc};

use crate::{adapter::ServerList, model::ServerId};

/// The fixed-point value of one room. A pending join counts as a fraction of a room.
const ONE_ROOM: u64 = 1 << 32;

#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// The number of rooms that this server has placed.
    placed: u64,
    /// Rooms expected from pending placements, in fixed point ([`ONE_ROOM`]), keyed by each placement's preferred
    /// server.
    pending: HashMap<ServerId, u64>,
    /// The newest server list from the backend.
    listed: ServerList,
    /// The number of rooms placed on each server since the server list was read.
    unlisted: HashMap<ServerId, u64>,
    /// The server list with the `pending` and `unlisted` rooms added. Kept between placements to avoid copying the list
    /// each time.
    expected: ServerList,
}

/// A placement whose outcome is not known yet.
#[derive(Debug)]
pub(super) struct Pending {
    server_id: ServerId,
    share: u64,
}

impl Forecast {
    /// Returns the round-robin counter: the number of rooms placed so far plus those expected from pending placements.
    pub(super) fn turn(&self) -> u64 {
        self.placed + self.pending.values().sum::<u64>() / ONE_ROOM
    }

    pub(super) fn advance_turn(&mut self) {
        self.placed += 1;
    }

    /// Returns the servers with their expected loads. Each forecast room is assumed to have `seats` occupied seats.
    pub(super) fn expected(&mut self, servers: &ServerList, seats: u32) -> ServerList {
        // With only one server there is no choice to make. Return early, because the code below would treat `servers`
        // as a refreshed list and reset the counts of new rooms.
        if servers.len() < 2 {
            return Arc::clone(servers);
        }
        if !Arc::ptr_eq(&self.listed, servers) {
            self.listed = Arc::clone(servers);
            self.expected = Arc::clone(servers);
            self.unlisted.clear();
        }
        for (index, server) in servers.iter().enumerate() {
            let count = |counts: &HashMap<ServerId, u64>| counts.get(&server.server_id).copied().unwrap_or(0);
            let rooms = u32::try_from(count(&self.unlisted) + count(&self.pending) / ONE_ROOM).unwrap_or(u32::MAX);
            // Keep the estimate below the server's capacity: only the registry may decide that a server is full.
            let rooms = rooms.min(server.capacity.saturating_sub(server.room_count).saturating_sub(1));
            if self.expected[index].room_count != server.room_count + rooms {
                let expected = &mut Arc::make_mut(&mut self.expected)[index];
                expected.room_count = server.room_count + rooms;
                expected.seat_count = server.seat_count.saturating_add(rooms.saturating_mul(seats));
            }
        }
        Arc::clone(&self.expected)
    }

    /// Records a pending placement on `server_id`, counted as `1 / requests_per_room` of a room.
    pub(super) fn begin(&mut self, server_id: &ServerId, requests_per_room: u32) -> Pending {
        let share = ONE_ROOM.div_ceil(requests_per_room.max(1).into());
        *self.pending.entry(server_id.clone()).or_default() += share;
        Pending { server_id: server_id.clone(), share }
    }

    /// Replaces a pending placement's estimate with its outcome. `owner` is the new room's server, if a room was
    /// created.
    pub(super) fn finish(&mut self, pending: &Pending, owner: Option<ServerId>) {
        if let Some((server_id, sum)) = self.pending.remove_entry(&pending.server_id)
            && sum > pending.share
        {
            self.pending.insert(server_id, sum - pending.share);
        }
        if let Some(owner) = owner {
            self.placed += 1;
            *self.unlisted.entry(owner).or_default() += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer, ServerRegistration};

    fn two_servers() -> ServerList {
        let new = |name| NewServer { capacity: 3, ..NewServer::new(ServerId::new(name).unwrap(), name, 1) };
        Arc::new(["a", "b"].map(|name| ServerRegistration::new(&new(name), Epoch(1), 0)).into())
    }

    #[test]
    fn pending_joins_never_make_a_server_look_full() {
        let mut forecast = Forecast::default();
        let servers = two_servers();
        let joins: Vec<_> = (0..30).map(|_| forecast.begin(&servers[0].server_id, 3)).collect();
        assert_eq!((forecast.turn(), forecast.expected(&servers, 3)[0].room_count), (10, 2));
        for join in &joins {
            forecast.finish(join, None);
        }
        assert_eq!((forecast.turn(), forecast.expected(&servers, 3)), (0, servers));
    }

    #[test]
    fn forecast_includes_new_room_until_server_list_is_refreshed() {
        let mut forecast = Forecast::default();
        let cached = two_servers();
        forecast.expected(&cached, 4);
        let join = forecast.begin(&cached[0].server_id, 4);
        forecast.finish(&join, Some(cached[1].server_id.clone()));
        assert_eq!(forecast.expected(&cached, 4)[1].room_count, 1);
        assert_eq!(forecast.expected(&two_servers(), 4)[1].room_count, 0);
    }
}
