//! Decides how many rooms one server's messages and requests may start on each server. Pure: time is passed in.
//!
//! In each round, they get an eighth of a server's free places. A woken room sleeps again after five or six rounds, so
//! a long burst occupies less than half of them. Of fewer than eight free places, they get one a second.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    adapter::ServerList,
    model::{ServerEpoch, ServerId, ServerRegistration},
};

pub(super) const ROUND: Duration = Duration::from_millis(100);
const SHARE_DIVISOR: usize = 8;
/// Time between two starts on a server that is nearly full.
const SCARCE_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of unanswered registry writes for the places of one server, so that joins do not wait behind them.
const PENDING_MAX: usize = 128;

/// The permission to start one room on a server. Drop it once the registry has answered.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) server: ServerEpoch,
    _pending: Arc<()>,
}

#[derive(Debug, Default)]
pub(super) struct Places {
    /// The servers as they were at the start of the round.
    servers: ServerList,
    round_began: Option<Instant>,
    taken: BTreeMap<ServerId, Taken>,
}

/// The places that were recently taken on one server.
#[derive(Debug)]
struct Taken {
    in_round: usize,
    last: Instant,
    /// Each existing [`Place`] has a clone.
    pending: Arc<()>,
}

impl Taken {
    fn pending(&self) -> usize {
        Arc::strong_count(&self.pending) - 1
    }
}

impl Places {
    pub(super) fn servers(&self) -> &[ServerRegistration] {
        &self.servers
    }

    pub(super) fn is_round_over(&self, now: Instant) -> bool {
        self.round_began.is_none_or(|began| now >= began + ROUND)
    }

    pub(super) fn begin_round(&mut self, servers: ServerList, now: Instant) {
        self.servers = servers;
        self.round_began = Some(now);
        self.taken.retain(|_, taken| {
            // The new room counts may lack the pending rooms.
            taken.in_round = taken.pending();
            taken.in_round > 0 || now < taken.last + SCARCE_PAUSE
        });
    }

    /// Takes a place on the server with the lowest rank, busy ones last. `rank` gets a server and its number of rooms, and returns
    /// `None` if the server is not suited.
    pub(super) fn take(
        &mut self,
        rank: &dyn Fn(&ServerRegistration, usize) -> Option<usize>,
        now: Instant,
    ) -> Option<Place> {
        let open = self.servers.iter().filter(|server| self.has_place(server));
        let ranked = open.filter_map(|server| {
            let added = self.taken.get(&server.server_id).map_or(0, |taken| taken.in_round);
            let rooms = server.room_count as usize + added;
            Some(((server.busy_rank(rooms.try_into().unwrap_or(u32::MAX)), rank(server, rooms)?), server))
        });
        let server = ranked.min_by_key(|(rank, _)| *rank)?.1.server_epoch();
        let none = || Taken { in_round: 0, last: now, pending: Arc::default() };
        let taken = self.taken.entry(server.server_id.clone()).or_insert_with(none);
        taken.in_round += 1;
        taken.last = now;
        Some(Place { server, _pending: Arc::clone(&taken.pending) })
    }

    fn has_place(&self, server: &ServerRegistration) -> bool {
        let free = server.capacity.saturating_sub(server.room_count) as usize;
        let taken = self.taken.get(&server.server_id);
        taken.map_or(free > 0, |taken| taken.in_round < free / SHARE_DIVISOR && taken.pending() < PENDING_MAX)
    }
}
