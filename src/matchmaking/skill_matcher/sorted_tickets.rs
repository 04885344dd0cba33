//! Sorts tickets by attributes and skill, to find unmatched tickets of similar skill quickly.

use std::{
    cmp::Reverse,
    ops::{Index, Range},
    time::Duration,
};

use crate::matchmaking::{Pool, Ticket};

/// A search examines this many tickets, plus [`SEARCH_PER_SEAT`] for each seat of a match. That bounds a tick's cost
/// when many tickets are close in skill but cannot play together.
const SEARCH_MIN: usize = 24;
const SEARCH_PER_SEAT: usize = 4;
/// A new ticket accepts servers whose round-trip time is within this margin of its best one. The margin grows with the
/// waiting time.
const SLACK_MS: f64 = 30.0;
const SLACK_MS_PER_SECOND: f64 = 10.0;

/// The ticket fields that the search reads, stored inline for cache locality.
pub(super) struct Entry {
    attributes: u64,
    pub(super) skill: f64,
    pub(super) size: usize,
    pub(super) waited: Duration,
    pub(super) has_round_trips: bool,
    places: Range<usize>,
    /// The ticket's index in the pool.
    pub(super) ticket: usize,
}

/// The pool's tickets, sorted by attributes and skill. Positions start at 1, because both ends have a sentinel.
pub(super) struct SortedTickets {
    entries: Vec<Entry>,
    places: Vec<u64>,
    /// Links for skipping matched tickets. A free position points to itself, and a taken position points towards the
    /// next lower free one.
    below: Vec<usize>,
    above: Vec<usize>,
    /// Maximum number of tickets that a search by skill returns. Only the backtracking fallback requests more.
    pub(super) search_max: usize,
}

impl SortedTickets {
    pub(super) fn new(pool: &Pool, region_wait: Duration) -> Self {
        let mut places = Vec::new();
        let entry = |(index, ticket): (usize, &Ticket)| {
            let start = places.len();
            if ticket.waited() < region_wait {
                places.extend(accepted_places(ticket));
            }
            Entry {
                attributes: ticket.attributes_key(),
                skill: ticket.skill(),
                size: ticket.players().len(),
                waited: ticket.waited(),
                has_round_trips: !ticket.round_trips_by_key().is_empty(),
                places: start..places.len(),
                ticket: index,
            }
        };
        let mut entries: Vec<Entry> = pool.tickets.iter().enumerate().map(entry).collect();
        entries.sort_unstable_by(|a, b| {
            let by_skill = a.attributes.cmp(&b.attributes).then_with(|| a.skill.total_cmp(&b.skill));
            by_skill.then_with(|| (b.waited, a.ticket).cmp(&(a.waited, b.ticket)))
        });
        // Store the locations in entry order, for cache locality.
        let mut sorted_places = Vec::with_capacity(places.len());
        for entry in &mut entries {
            let start = sorted_places.len();
            sorted_places.extend_from_slice(&places[entry.places.clone()]);
            entry.places = start..sorted_places.len();
        }
        let positions: Vec<usize> = (0..entries.len() + 2).collect();
        let search_max = SEARCH_MIN + SEARCH_PER_SEAT * pool.teams.seats();
        Self { entries, places: sorted_places, below: positions.clone(), above: positions, search_max }
    }

    pub(super) fn oldest_first(&self) -> Vec<usize> {
        let mut order: Vec<_> = self.entries.iter().map(|entry| Reverse(entry.waited)).zip(1..).collect();
        order.sort_unstable();
        order.into_iter().map(|(_, at)| at).collect()
    }

    /// Hashes of the regions and servers that a ticket accepts; empty means any.
    pub(super) fn places(&self, at: usize) -> &[u64] {
        &self.places[self[at].places.clone()]
    }

    pub(super) fn is_free(&self, at: usize) -> bool {
        self.above[at] == at
    }

    /// Takes a ticket out of later searches, and returns its index in the pool.
    pub(super) fn take(&mut self, at: usize) -> usize {
        (self.below[at], self.above[at]) = (at - 1, at + 1);
        self[at].ticket
    }

    /// Finds the free tickets with these attributes within `range` of a skill, the nearest first.
    pub(super) fn nearest(&mut self, attributes: u64, skill: f64, range: f64, found: &mut Vec<usize>) {
        let lower = self.entries.partition_point(|entry| (entry.attributes, entry.skill) < (attributes, skill));
        self.search((lower, lower + 1), (attributes, skill), range, self.search_max, found);
    }

    /// Finds up to `most` free tickets within `range` of the ticket at `at`, nearest first.
    pub(super) fn neighbours(&mut self, at: usize, range: f64, most: usize, found: &mut Vec<usize>) {
        self.search((at - 1, at + 1), (self[at].attributes, self[at].skill), range, most, found);
    }

    fn search(&mut self, from: (usize, usize), around: (u64, f64), range: f64, most: usize, found: &mut Vec<usize>) {
        let (attributes, skill) = around;
        let step = |links: &mut [usize], from: usize| {
            let at = next_free(links, from);
            let entry = self.entries.get(at.checked_sub(1)?).filter(|entry| entry.attributes == attributes)?;
            Some((at, (entry.skill - skill).abs())).filter(|(_, distance)| *distance <= range)
        };
        let mut lower = step(&mut self.below, from.0);
        let mut upper = step(&mut self.above, from.1);
        found.clear();
        while found.len() < most {
            match (lower, upper) {
                (Some((at, distance)), _) if upper.is_none_or(|(_, other)| distance <= other) => {
                    found.push(at);
                    lower = step(&mut self.below, at - 1);
                }
                (_, Some((at, _))) => {
                    found.push(at);
                    upper = step(&mut self.above, at + 1);
                }
                _ => break,
            }
        }
    }
}

impl Index<usize> for SortedTickets {
    type Output = Entry;

    fn index(&self, at: usize) -> &Entry {
        &self.entries[at - 1]
    }
}

fn accepted_places(ticket: &Ticket) -> impl Iterator<Item = u64> {
    let round_trips = ticket.round_trips_by_key();
    let shortest = round_trips.iter().map(|(_, ms)| *ms).fold(f64::INFINITY, f64::min);
    let longest = shortest + SLACK_MS + SLACK_MS_PER_SECOND * ticket.waited().as_secs_f64();
    let servers = round_trips.iter().filter(move |(_, ms)| *ms <= longest).map(|(server, _)| *server);
    servers.chain(ticket.region_key())
}

/// Follows the links to a free position, with path compression.
fn next_free(links: &mut [usize], mut at: usize) -> usize {
    while links[at] != at {
        links[at] = links[links[at]];
        at = links[at];
    }
    at
}
