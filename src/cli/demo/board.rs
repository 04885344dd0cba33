//! State that all bots share: each bot's room, acknowledged writes, and lost connections.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

#[derive(Debug, Clone, Default)]
struct BotRecord {
    /// The bot's current room.
    room_id: Option<String>,
    /// Number of lost connections.
    interruptions: u64,
    /// Time of the last join or reconnect.
    seated_at: Option<Instant>,
    /// Number of acknowledged writes that a failover rolled back.
    undone: u64,
}

/// A point-in-time view of a bot's seat.
#[derive(Debug, Clone)]
pub(super) struct Seat {
    pub(super) bot: usize,
    pub(super) room_id: String,
    pub(super) interruptions: u64,
}

#[derive(Debug, Default)]
struct State {
    bots: Vec<BotRecord>,
    gateways: Vec<String>,
    joins: u64,
    redirects: u64,
    /// The highest acknowledged value of each key, by room.
    acknowledged: BTreeMap<String, BTreeMap<String, u64>>,
    writes: u64,
    /// The most recent join error.
    last_failure: String,
}

/// Records the bots' seats, writes and failures, so that the demo can check them.
#[derive(Debug)]
pub(super) struct Board {
    state: Mutex<State>,
}

impl Board {
    pub(super) fn new(bots: usize, gateways: Vec<String>) -> Self {
        let bots = vec![BotRecord::default(); bots];
        Self { state: Mutex::new(State { bots, gateways, ..State::default() }) }
    }

    /// Returns all gateways, rotated to start at index `first` (modulo their count).
    pub(super) fn gateways(&self, first: usize) -> Vec<String> {
        let mut gateways = self.state.lock().gateways.clone();
        let count = gateways.len().max(1);
        gateways.rotate_left(first % count);
        gateways
    }

    /// Replaces the gateways that bots try.
    pub(super) fn set_gateways(&self, gateways: Vec<String>) {
        self.state.lock().gateways = gateways;
    }

    pub(super) fn count_join(&self) {
        self.state.lock().joins += 1;
    }

    pub(super) fn count_redirect(&self) {
        self.state.lock().redirects += 1;
    }

    /// Records why an attempt to join failed.
    pub(super) fn failed(&self, problem: String) {
        self.state.lock().last_failure = problem;
    }

    /// Records that a bot joined or reconnected.
    pub(super) fn seated(&self, bot: usize, room_id: &str) {
        if let Some(record) = self.state.lock().bots.get_mut(bot) {
            record.room_id = Some(room_id.to_owned());
            record.seated_at = Some(Instant::now());
        }
    }

    /// Records that a bot lost its connection.
    pub(super) fn interrupted(&self, bot: usize) {
        if let Some(record) = self.state.lock().bots.get_mut(bot) {
            record.room_id = None;
            record.interruptions += 1;
        }
    }

    /// Records the value that a bot saw for `key` in the room state. An increase counts as an acknowledged write.
    pub(super) fn acknowledged(&self, room_id: &str, key: &str, value: u64) {
        let state = &mut *self.state.lock();
        let latest = state.acknowledged.entry(room_id.to_owned()).or_default().entry(key.to_owned()).or_default();
        if value > *latest {
            *latest = value;
            state.writes += 1;
        }
    }

    /// Records the value to which a failover rolled back a bot's `key`.
    pub(super) fn rolled_back(&self, bot: usize, room_id: &str, key: &str, value: u64) {
        let state = &mut *self.state.lock();
        let latest = state.acknowledged.get(room_id).and_then(|room| room.get(key));
        if let Some((record, latest)) = state.bots.get_mut(bot).zip(latest) {
            record.undone += latest.saturating_sub(value);
        }
    }

    /// Returns the number of rolled-back writes as (total, maximum per bot).
    pub(super) fn undone(&self) -> (u64, u64) {
        let state = self.state.lock();
        let each = state.bots.iter().map(|bot| bot.undone);
        (each.clone().sum(), each.max().unwrap_or_default())
    }

    /// Returns the seats of all bots that are in a room.
    pub(super) fn seats(&self) -> Vec<Seat> {
        let state = self.state.lock();
        let seat = |(bot, record): (usize, &BotRecord)| {
            Some(Seat { bot, room_id: record.room_id.clone()?, interruptions: record.interruptions })
        };
        state.bots.iter().enumerate().filter_map(seat).collect()
    }

    /// How often one bot lost its connection.
    pub(super) fn interruptions(&self, bot: usize) -> u64 {
        self.state.lock().bots.get(bot).map_or(0, |record| record.interruptions)
    }

    pub(super) fn room_of(&self, bot: usize) -> Option<String> {
        self.state.lock().bots.get(bot)?.room_id.clone()
    }

    pub(super) fn seated_count(&self) -> usize {
        self.state.lock().bots.iter().filter(|bot| bot.room_id.is_some()).count()
    }

    /// Returns the numbers of joins, redirects and acknowledged writes so far.
    pub(super) fn counts(&self) -> (u64, u64, u64) {
        let state = self.state.lock();
        (state.joins, state.redirects, state.writes)
    }

    /// The highest acknowledged value of each key in a room.
    pub(super) fn acknowledged_in(&self, room_id: &str) -> BTreeMap<String, u64> {
        self.state.lock().acknowledged.get(room_id).cloned().unwrap_or_default()
    }

    pub(super) fn last_failure(&self) -> String {
        self.state.lock().last_failure.clone()
    }

    /// Returns how many of `bots` have a seat again, and the time from `since` until the last one was seated.
    pub(super) fn back(&self, bots: &[usize], since: Instant) -> (usize, Option<Duration>) {
        let state = self.state.lock();
        let seated = bots.iter().filter_map(|bot| state.bots.get(*bot)).filter(|bot| bot.room_id.is_some());
        let times: Vec<Duration> = seated.filter_map(|bot| bot.seated_at).map(|at| at - since).collect();
        (times.len(), times.into_iter().max())
    }
}
