//! The default matcher. Pure: no clock, no randomness, no I/O.

mod backtracking;
mod lineup;
mod sorted_tickets;

use std::{cmp::Reverse, time::Duration};

use backtracking::Backtracking;
use lineup::Lineup;
use sorted_tickets::SortedTickets;

use super::{
    Match, Matcher, Pool, RunningMatch, Teams,
    ticket::{attributes_key, key},
};

/// The default [`Matcher`]. Requires similar skills and a nearby server, and relaxes both as a ticket waits.
///
/// Running matches are filled first, but never with their former players. Then each ticket, oldest first, is grouped
/// with the tickets nearest in skill, or with others if those form no match. Only tickets with equal attributes are
/// matched. Teams are balanced by size and mean skill, as far as the parties allow.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SkillMatcher {
    skill_range: f64,
    skill_range_per_second: f64,
    skill_range_max: f64,
    region_wait: Duration,
    fill_wait: Duration,
}

/// Buffers and step budget shared by all searches in one run of the matcher.
struct Searches {
    teams: Teams,
    near: Vec<usize>,
    lineup: Lineup,
    backtracking: Backtracking,
}

impl Default for SkillMatcher {
    fn default() -> Self {
        Self::new()
    }
}

impl SkillMatcher {
    /// Creates a matcher with the default settings, which suit Elo-like ratings.
    pub const fn new() -> Self {
        Self {
            skill_range: 100.0,
            skill_range_per_second: 25.0,
            skill_range_max: f64::INFINITY,
            region_wait: Duration::from_secs(10),
            fill_wait: Duration::from_secs(5),
        }
    }

    /// Sets the allowed skill spread in a match: `initial`, plus `per_second` for each second that the oldest ticket
    /// has waited. Default 100 and 25.
    #[must_use]
    pub const fn skill_range(mut self, initial: f64, per_second: f64) -> Self {
        self.skill_range = initial;
        self.skill_range_per_second = per_second;
        self
    }

    /// Sets the upper limit of the skill range. Default: unlimited.
    #[must_use]
    pub const fn skill_range_max(mut self, most: f64) -> Self {
        self.skill_range_max = most;
        self
    }

    /// Sets how long a ticket accepts only its region or a nearby server. Default 10 s. A server is nearby if its round
    /// trip is within 30 ms of the ticket's shortest, plus 10 ms per second of waiting.
    #[must_use]
    pub const fn region_wait(mut self, wait: Duration) -> Self {
        self.region_wait = wait;
        self
    }

    /// How long a ticket waits for a full match before it accepts a smaller one. Default 5 s.
    #[must_use]
    pub const fn fill_wait(mut self, wait: Duration) -> Self {
        self.fill_wait = wait;
        self
    }

    fn range_after(&self, waited: Duration) -> f64 {
        (self.skill_range + self.skill_range_per_second * waited.as_secs_f64()).min(self.skill_range_max)
    }

    /// Fills the free seats of a running match with the oldest compatible tickets, smallest team first.
    fn fill(&self, sorted: &mut SortedTickets, running: &RunningMatch, pool: &Pool) -> Option<Vec<Vec<usize>>> {
        let mut near = Vec::new();
        sorted.nearest(attributes_key(&running.attributes), running.skill, f64::INFINITY, &mut near);
        near.retain(|at| (sorted[*at].skill - running.skill).abs() <= self.range_after(sorted[*at].waited));
        if near.is_empty() {
            return None;
        }
        near.sort_by_key(|at| Reverse(sorted[*at].waited));
        let names = [Some(running.server_id.as_str()), Some(&running.server_address), running.region.as_deref()];
        let places: Vec<u64> = names.into_iter().flatten().map(address_key).collect();
        let mut sizes = running.team_sizes.clone();
        let mut free = running.free_seats;
        let mut chosen = Vec::new();
        let mut allowed = 0;
        for at in near {
            let accepted = sorted.places(at);
            let size = sorted[at].size;
            let is_near = accepted.is_empty()
                || (running.region.is_none() && !sorted[at].has_round_trips)
                || accepted.iter().any(|place| places.contains(place));
            let team = (0..sizes.len()).min_by_key(|team| sizes[*team])?;
            let fits = size <= free && sizes[team] + size <= pool.teams.players_max;
            if is_near && fits && !running.has_had(&pool.tickets[sorted[at].ticket]) {
                sizes[team] += size;
                free -= size;
                chosen.push((at, team));
                if pool.teams.may_grow(&running.team_sizes, &sizes) {
                    allowed = chosen.len();
                }
            }
        }
        let mut added = vec![Vec::new(); sizes.len()];
        for (at, team) in &chosen[..allowed] {
            added[*team].push(sorted.take(*at));
        }
        (allowed > 0).then_some(added)
    }

    /// Tries to form a new match that includes the ticket `first`.
    fn start(&self, sorted: &mut SortedTickets, first: usize, searches: &mut Searches) -> Option<Match> {
        let Searches { teams: Teams { players_min, players_max, .. }, near, lineup, backtracking } = searches;
        let waited = sorted[first].waited;
        let range = self.range_after(waited);
        let accepts_small = waited >= self.fill_wait;
        sorted.neighbours(first, range, sorted.search_max, near);
        lineup.gather(sorted, first, near, range);
        let mut teams = (lineup.is_full() || accepts_small).then(|| lineup.balanced(sorted)).flatten();
        let smallest = if accepts_small && teams.is_none() { *players_min } else { *players_max };
        let has_all = lineup.len() > near.len() && near.len() < sorted.search_max;
        let may_improve = !lineup.is_full() && (!has_all || smallest < *players_max);
        if may_improve
            && (backtracking.has_shared_steps() || lineup.has_skipped_party())
            && let Some(members) = backtracking.find(sorted, first, range, smallest, near)
        {
            lineup.replace(sorted, members);
            teams = lineup.balanced(sorted);
        }
        let teams = teams?;
        Some(Match::new(teams.into_iter().map(|team| team.into_iter().map(|at| sorted.take(at)).collect()).collect()))
    }
}

impl Matcher for SkillMatcher {
    fn find_matches(&self, pool: &Pool) -> Vec<Match> {
        let mut sorted = SortedTickets::new(pool, self.region_wait);
        let mut matches = Vec::new();
        for (index, running) in pool.running.iter().enumerate() {
            matches.extend(self.fill(&mut sorted, running, pool).map(|teams| Match::filling(index, teams)));
        }
        let teams = pool.teams;
        let mut searches =
            Searches { teams, near: Vec::new(), lineup: Lineup::new(teams), backtracking: Backtracking::new(teams) };
        for first in sorted.oldest_first() {
            if sorted.is_free(first) {
                matches.extend(self.start(&mut sorted, first, &mut searches));
            }
        }
        matches
    }
}

/// Hashes a server's name or address without its URL scheme, for lookup in a ticket's round-trip times.
fn address_key(name: &str) -> u64 {
    key(crate::model::bare_address(name))
}
