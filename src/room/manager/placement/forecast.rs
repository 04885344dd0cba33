//! Adds this server's recent and pending placements to the loads that the router sees.
//!
//! A list of servers lacks the rooms of joins that are in flight. On Redis it is also cached. Without a correction, every
//! join of a burst would choose the same server.

use std::{collections::HashMap, sync::Arc};

use crate::{adapter::ServerList, model::ServerId};

/// One room as a fixed-point number. A pending join counts as its share of a room.
const ONE_ROOM: u64 = 1 << 32;

#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// The number of rooms that this server has placed.
    placed: u64,
    /// The shares of all pending placements, by their first candidate.
    pending: HashMap<ServerId, u64>,
    /// The newest list from the backend.
    listed: ServerList,
    /// The rooms that were placed since `listed` was read.
    unlisted: HashMap<ServerId, u64>,
    /// `listed` with both corrections. It is kept so that a cached list is copied only once.
    expected: ServerList,
}

/// A placement whose outcome is not known yet.
#[derive(Debug)]
pub(super) struct Pending {
    server_id: ServerId,
    share: u64,
}

impl Forecast {
    /// The round-robin counter: the rooms placed so far, and those expected of pending placements.
    pub(super) fn turn(&self) -> u64 {
        self.placed + self.pending.values().sum::<u64>() / ONE_ROOM
    }

    pub(super) fn advance_turn(&mut self) {
        self.placed += 1;
    }

    /// The servers with their expected loads. Each additional room is assumed to fill its `seats`.
    pub(super) fn expected(&mut self, servers: &ServerList, seats: u32) -> ServerList {
        // A list of one offers no choice, and must not reset the counts of the cached list.
        if servers.len() < 2 {
            return Arc::clone(servers);
        }
        if !Arc::ptr_eq(&self.listed, servers) {
            (self.listed, self.expected) = (Arc::clone(servers), Arc::clone(servers));
            self.unlisted.clear();
        }
        for (index, server) in servers.iter().enumerate() {
            let count = |counts: &HashMap<ServerId, u64>| counts.get(&server.server_id).copied().unwrap_or(0);
            let rooms = u32::try_from(count(&self.unlisted) + count(&self.pending) / ONE_ROOM).unwrap_or(u32::MAX);
            // An estimate must not exclude a server: only the registry knows whether it is full.
            let rooms = rooms.min(server.capacity.saturating_sub(server.room_count).saturating_sub(1));
            if self.expected[index].room_count != server.room_count + rooms {
                let expected = &mut Arc::make_mut(&mut self.expected)[index];
                expected.room_count = server.room_count + rooms;
                expected.seat_count = server.seat_count.saturating_add(rooms.saturating_mul(seats));
            }
        }
        Arc::clone(&self.expected)
    }

    /// Counts a request of which one in `requests_per_room` is expected to create a room on this server.
    pub(super) fn begin(&mut self, server_id: &ServerId, requests_per_room: u32) -> Pending {
        let share = ONE_ROOM.div_ceil(requests_per_room.max(1).into());
        *self.pending.entry(server_id.clone()).or_default() += share;
        Pending { server_id: server_id.clone(), share }
    }

    /// Replaces the estimate by the outcome: the owner of the new room, if one was created.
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
        let (mut forecast, servers) = (Forecast::default(), two_servers());
        let joins: Vec<_> = (0..30).map(|_| forecast.begin(&servers[0].server_id, 3)).collect();
        assert_eq!((forecast.turn(), forecast.expected(&servers, 3)[0].room_count), (10, 2));
        for join in &joins {
            forecast.finish(join, None);
        }
        assert_eq!((forecast.turn(), forecast.expected(&servers, 3)), (0, servers));
    }

    #[test]
    fn a_new_room_counts_until_the_next_list() {
        let (mut forecast, cached) = (Forecast::default(), two_servers());
        forecast.expected(&cached, 4);
        let join = forecast.begin(&cached[0].server_id, 4);
        forecast.finish(&join, Some(cached[1].server_id.clone()));
        assert_eq!(forecast.expected(&cached, 4)[1].room_count, 1);
        assert_eq!(forecast.expected(&two_servers(), 4)[1].room_count, 0);
    }
}
