//! Fallback search for when the nearest tickets form no match. Tries every location, skill window and assignment of
//! parties to teams.
//!
//! That is a form of bin packing, so the steps are limited. Small pools never reach the limits.

use std::ops::RangeInclusive;

use super::sorted_tickets::SortedTickets;
use crate::matchmaking::Teams;

/// Maximum number of tickets, nearest in skill first, that one search considers.
const REACH: usize = 500;
/// Number of search steps that each ticket may use before it draws on the shared budget.
const OWN_STEPS: usize = 200;
/// Additional step budget, shared by all tickets in one run of the matcher.
const SHARED_STEPS: usize = 1_000_000;
/// Maximum number of search steps that one ticket may take from the shared budget.
const SHARE_MAX: usize = 20_000;

/// The tickets of a match, as (position in [`SortedTickets`], team) pairs.
type Members = Vec<(usize, usize)>;

pub(super) struct Backtracking {
    teams: Teams,
    shared_steps: usize,
}

/// State of the search for a match that includes one given ticket.
struct Search<'a> {
    sorted: &'a SortedTickets,
    teams: Teams,
    first: usize,
    range: f64,
    steps: usize,
}

/// Bin-packing state for assigning tickets to teams. Teams are filled one at a time, largest tickets first.
struct Packing<'a> {
    /// How many tickets are left of each size.
    counts: &'a mut [usize],
    /// Total number of players in the remaining tickets.
    players: usize,
    teams: usize,
    sizes: RangeInclusive<usize>,
    /// The size and the team of each chosen ticket.
    chosen: Vec<(usize, usize)>,
    steps: &'a mut usize,
}

impl Backtracking {
    pub(super) fn new(teams: Teams) -> Self {
        Self { teams, shared_steps: SHARED_STEPS }
    }

    pub(super) fn has_shared_steps(&self) -> bool {
        self.shared_steps > 0
    }

    /// Finds a match that includes `first` and has at least `smallest` players per team, preferring a full match.
    /// `near` must hold the tickets closest to `first` in skill.
    pub(super) fn find(
        &mut self,
        sorted: &mut SortedTickets,
        first: usize,
        range: f64,
        smallest: usize,
        near: &mut Vec<usize>,
    ) -> Option<Members> {
        if near.len() == sorted.search_max && self.has_shared_steps() {
            sorted.neighbours(first, range, REACH.max(near.len()), near);
            self.shared_steps = self.shared_steps.saturating_sub(near.len());
        }
        let teams = self.teams;
        let share = self.shared_steps.min(SHARE_MAX);
        let mut search = Search { sorted, teams, first, range, steps: OWN_STEPS + share };
        let full = teams.players_max;
        let found = search.anywhere(near, full..=full).or_else(|| search.anywhere(near, smallest..=full - 1));
        self.shared_steps -= share.saturating_sub(search.steps);
        found
    }
}

impl Search<'_> {
    /// Searches each location in turn. `smallest` is the allowed size range of the smallest team.
    fn anywhere(&mut self, near: &[usize], smallest: RangeInclusive<usize>) -> Option<Members> {
        let sorted = self.sorted;
        // Check the party sizes first, ignoring location and skill. Most searches fail here.
        let mut counts = vec![0; self.teams.players_max + 1];
        for at in near.iter().filter(|_| !smallest.is_empty()) {
            if let Some(count) = counts.get_mut(sorted[*at].size) {
                *count += 1;
            }
        }
        self.pack(&mut counts, &smallest)?;
        let mut places = sorted.places(self.first).to_vec();
        if places.is_empty() {
            places.extend(near.iter().flat_map(|at| sorted.places(*at)));
            places.sort_unstable();
            places.dedup();
        }
        if places.is_empty() {
            // No ticket restricts the location, so search once with a dummy location.
            places.push(0);
        }
        for place in places {
            let accepts = |at: &usize| sorted.places(*at).is_empty() || sorted.places(*at).contains(&place);
            let fits = |at: &usize| (1..=self.teams.players_max).contains(&sorted[*at].size);
            let others: Vec<usize> = near.iter().copied().filter(accepts).filter(fits).collect();
            if let Some(found) = self.among(&others, &smallest) {
                return Some(found);
            }
            self.steps = self.steps.saturating_sub(near.len());
            if self.steps == 0 {
                break;
            }
        }
        None
    }

    /// Searches for a match by sliding a skill window over the tickets `others`, which are ordered nearest first.
    fn among(&mut self, others: &[usize], smallest: &RangeInclusive<usize>) -> Option<Members> {
        let sorted = self.sorted;
        let first = self.first;
        let range = self.range;
        // These tickets have equal attributes, so their positions are in skill order.
        let mut by_skill = others.to_vec();
        by_skill.sort_unstable();
        let mut counts = vec![0; self.teams.players_max + 1];
        let mut end = 0;
        for start in 0..=by_skill.partition_point(|at| *at < first) {
            let lowest = sorted[by_skill.get(start).map_or(first, |at| first.min(*at))].skill;
            let end_before = end;
            while let Some(at) = by_skill.get(end).filter(|at| sorted[**at].skill - lowest <= range) {
                counts[sorted[*at].size] += 1;
                end += 1;
            }
            if (start == 0 || end > end_before)
                && let Some(chosen) = self.pack(&mut counts, smallest)
            {
                let is_in_range = |at: &usize| by_skill[start..end].binary_search(at).is_ok();
                return self.nearest_of_sizes(others.iter().copied().filter(is_in_range).collect(), &chosen);
            }
            if let Some(at) = by_skill[..end].get(start) {
                counts[sorted[*at].size] -= 1;
            }
        }
        None
    }

    /// Plans a match around the ticket `first`, which is in team 0. Chooses how many players each further ticket must
    /// have, and which team the ticket joins. Larger matches are tried before smaller ones.
    fn pack(&mut self, counts: &mut [usize], smallest: &RangeInclusive<usize>) -> Option<Vec<(usize, usize)>> {
        let Teams { count: teams, players_max, difference_max, .. } = self.teams;
        let own = self.sorted[self.first].size;
        let players = counts.iter().enumerate().map(|(size, count)| size * count).sum();
        smallest.clone().rev().filter(|least| players + own >= teams * least).find_map(|least| {
            let most = least.saturating_add(difference_max).min(players_max);
            let counts = &mut *counts;
            let steps = &mut self.steps;
            let mut packing = Packing { counts, players, teams, sizes: least..=most, chosen: Vec::new(), steps };
            (own <= most && packing.fill(0, own, most)).then_some(packing.chosen)
        })
    }

    fn nearest_of_sizes(&self, mut others: Vec<usize>, chosen: &[(usize, usize)]) -> Option<Members> {
        let nearest = |(size, team): &(usize, usize)| {
            let position = others.iter().position(|at| self.sorted[*at].size == *size)?;
            Some((others.remove(position), *team))
        };
        chosen.iter().map(nearest).chain([Some((self.first, 0))]).collect()
    }
}

impl Packing<'_> {
    /// Recursively fills `team` and all later teams, and returns whether that succeeded. `players` is the current size
    /// of `team`, and `largest` is the largest ticket size to try.
    fn fill(&mut self, team: usize, players: usize, largest: usize) -> bool {
        let least = *self.sizes.start();
        let most = *self.sizes.end();
        let missing = least.saturating_sub(players) + least * (self.teams - team - 1);
        if *self.steps == 0 || missing > self.players {
            return false;
        }
        *self.steps -= 1;
        for size in (1..=largest.min(most - players)).rev() {
            if self.counts[size] == 0 {
                continue;
            }
            self.counts[size] -= 1;
            self.players -= size;
            self.chosen.push((size, team));
            if self.fill(team, players + size, size) {
                return true;
            }
            self.chosen.pop();
            self.counts[size] += 1;
            self.players += size;
        }
        players >= least && (team + 1 == self.teams || self.fill(team + 1, 0, most))
    }
}
