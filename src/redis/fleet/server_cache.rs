//! Caches the last server list, and each server's room and player counts per shard.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;

use super::estimates::Estimates;
use crate::{
    adapter::AdapterResult,
    model::{ServerId, ServerRegistration},
    redis::{keys::ShardName, scripts::answer::Answer},
};

/// Maximum number of (shard, server registration) pairs whose room and player counts are cached.
const COUNTS_KEPT: usize = 65_536;
/// Maximum number of servers whose presence is cached.
const PRESENCES_KEPT: usize = 4_096;

/// A server, and how many rooms are offered to it.
#[derive(Debug, Clone)]
pub(in crate::redis) struct ServerView {
    pub(in crate::redis) registration: ServerRegistration,
    /// Number of rooms offered to this server.
    pub(in crate::redis) offered: u32,
}

impl ServerView {
    pub(in crate::redis) fn rooms_left(&self) -> u32 {
        self.registration.capacity.saturating_sub(self.registration.room_count).saturating_sub(self.offered)
    }
}

/// Where a server's rooms are counted, and under which name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Presence {
    pub(super) server_id: ServerId,
    pub(super) registration: String,
    pub(super) shards: BTreeSet<ShardName>,
}

/// A server's numbers of rooms, seats, players and offers, in one shard or summed over all shards.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::redis) struct Counts {
    pub(in crate::redis) rooms: u32,
    pub(in crate::redis) seats: u32,
    pub(in crate::redis) players: u32,
    pub(in crate::redis) offered: u32,
}

impl Counts {
    pub(in crate::redis) fn read(answer: &mut Answer) -> AdapterResult<Self> {
        let mut part = answer.list()?;
        let rooms = part.number()?;
        let seats = part.number()?;
        let players = part.number()?;
        let offered = part.number()?;
        Ok(Self { rooms, seats, players, offered })
    }

    /// How much of the server's capacity is taken.
    pub(super) fn places(&self) -> u32 {
        self.rooms.saturating_add(self.offered)
    }

    pub(super) fn write_to(self, server: &mut ServerRegistration) {
        server.room_count = self.rooms;
        server.seat_count = self.seats;
        server.player_count = self.players;
    }

    pub(in crate::redis) fn add(&mut self, other: Self) {
        self.rooms = self.rooms.saturating_add(other.rooms);
        self.seats = self.seats.saturating_add(other.seats);
        self.players = self.players.saturating_add(other.players);
        self.offered = self.offered.saturating_add(other.offered);
    }
}

#[derive(Debug, Default)]
pub(in crate::redis) struct ServerCache {
    /// The most recently read server list.
    pub(in crate::redis) newest: tokio::sync::Mutex<Option<Cached<ServerView>>>,
    /// Last known room and player counts, keyed by shard and server registration.
    counts: Mutex<HashMap<(ShardName, String), Counts>>,
    presences: Mutex<HashMap<ServerId, Presence>>,
    pub(super) estimates: Mutex<Estimates>,
}

impl ServerCache {
    /// Caches and returns `counts`, which holds the load in `shard` of each server in `registrations`.
    pub(super) fn remember(&self, shard: &ShardName, registrations: &[String], counts: Vec<Counts>) -> Vec<Counts> {
        let mut kept = self.counts.lock();
        if kept.len() > COUNTS_KEPT {
            // Clear the full cache: most entries belong to server registrations that have ended.
            kept.clear();
        }
        kept.extend(registrations.iter().map(|name| (shard.clone(), name.clone())).zip(counts.iter().copied()));
        counts
    }

    /// Returns the cached load in `shard` of each server in `registrations`, or zeros if none is cached.
    pub(super) fn recall(&self, shard: &ShardName, registrations: &[String]) -> Vec<Counts> {
        let kept = self.counts.lock();
        let last = |name: &String| kept.get(&(shard.clone(), name.clone())).copied().unwrap_or_default();
        registrations.iter().map(last).collect()
    }

    pub(super) fn remember_presences(&self, presences: &[Presence]) {
        let mut kept = self.presences.lock();
        if kept.len() > PRESENCES_KEPT {
            kept.clear();
        }
        kept.extend(presences.iter().map(|presence| (presence.server_id.clone(), presence.clone())));
    }

    /// Returns the last known presences of these servers, or none unless all are known.
    pub(super) fn recall_presences(&self, servers: &[&ServerId]) -> Vec<Presence> {
        let kept = self.presences.lock();
        servers.iter().map(|server_id| kept.get(*server_id).cloned()).collect::<Option<_>>().unwrap_or_default()
    }
}

/// The cached result of reading a list from Redis.
#[derive(Debug)]
pub(in crate::redis) struct Cached<T> {
    /// When the read began.
    pub(super) read_at: Duration,
    pub(in crate::redis) outcome: AdapterResult<Arc<Vec<T>>>,
}

impl<T> Cached<T> {
    /// Whether this cached result is fresh enough for a request made at `asked_at`. A successful result may be up to
    /// `age_max` older than the request. An error is reused only if the request was already waiting when the read
    /// began, so that waiting callers do not each repeat a failing read.
    pub(super) fn serves(&self, asked_at: Duration, age_max: Duration) -> bool {
        self.read_at >= if self.outcome.is_ok() { asked_at.saturating_sub(age_max) } else { asked_at }
    }
}
