//! Chooses the tickets of one match and divides them into teams.

use std::cmp::Reverse;

use super::sorted_tickets::SortedTickets;
use crate::matchmaking::{Teams, ticket::count};

/// Maximum number of ticket swaps to balance a match.
const SWAPS_MAX: usize = 8;

/// The tickets chosen so far for one match.
pub(super) struct Lineup {
    teams: Teams,
    /// Each member's position in the sorted tickets, and its provisional team.
    members: Vec<(usize, usize)>,
    team_sizes: Vec<usize>,
    players: usize,
    /// The locations that all members accept; empty means any.
    places: Vec<u64>,
    has_skipped_party: bool,
}

#[derive(Clone, Default)]
struct Team {
    members: Vec<usize>,
    players: usize,
    skill_sum: f64,
}

impl Lineup {
    pub(super) fn new(teams: Teams) -> Self {
        let team_sizes = vec![0; teams.count];
        Self { teams, members: Vec::new(), team_sizes, players: 0, places: Vec::new(), has_skipped_party: false }
    }

    pub(super) fn is_full(&self) -> bool {
        self.players == self.teams.seats()
    }

    /// The number of tickets.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// Replaces the members with these tickets, each with its team.
    pub(super) fn replace(&mut self, sorted: &SortedTickets, members: Vec<(usize, usize)>) {
        self.players = members.iter().map(|(at, _)| sorted[*at].size).sum();
        self.members = members;
    }

    /// Whether a party was left out only because no team had enough seats.
    pub(super) fn has_skipped_party(&self) -> bool {
        self.has_skipped_party
    }

    /// Restarts the lineup with the ticket `first`. Then adds tickets from `others`, provided that all members share a
    /// location and their skills stay within `range`.
    pub(super) fn gather(&mut self, sorted: &SortedTickets, first: usize, others: &[usize], range: f64) {
        self.members.clear();
        self.team_sizes.fill(0);
        self.places.clear();
        self.players = 0;
        self.has_skipped_party = false;
        if !self.add(sorted, first) {
            return;
        }
        let mut lowest = sorted[first].skill;
        let mut highest = sorted[first].skill;
        for &at in others {
            if self.is_full() {
                break;
            }
            let skill = sorted[at].skill;
            if self.shares_place(sorted.places(at))
                && highest.max(skill) - lowest.min(skill) <= range
                && self.add(sorted, at)
            {
                (lowest, highest) = (lowest.min(skill), highest.max(skill));
            }
        }
    }

    /// Splits the members into teams of similar size and skill. Returns `None` if the teams are too small or too
    /// uneven.
    pub(super) fn balanced(&self, sorted: &SortedTickets) -> Option<Vec<Vec<usize>>> {
        if self.players < self.teams.count * self.teams.players_min {
            return None;
        }
        let is_valid = |teams: &Vec<Team>| self.teams.may_start(teams.iter().map(|team| team.players));
        let mut teams =
            Some(self.dealt(sorted)).filter(is_valid).or_else(|| Some(self.packed(sorted)).filter(is_valid))?;
        for _ in 0..SWAPS_MAX {
            if swap_to_balance(sorted, &mut teams).is_none() {
                break;
            }
        }
        Some(teams.into_iter().map(|team| team.members).collect())
    }

    fn shares_place(&self, places: &[u64]) -> bool {
        places.is_empty() || self.places.is_empty() || places.iter().any(|place| self.places.contains(place))
    }

    /// Puts a ticket into the fullest team that can take it, which leaves the most room for parties.
    fn add(&mut self, sorted: &SortedTickets, at: usize) -> bool {
        let size = sorted[at].size;
        let fitting = (0..self.teams.count).filter(|team| self.team_sizes[*team] + size <= self.teams.players_max);
        let Some(team) = fitting.max_by_key(|team| self.team_sizes[*team]) else {
            self.has_skipped_party = true;
            return false;
        };
        self.team_sizes[team] += size;
        self.players += size;
        self.members.push((at, team));
        match sorted.places(at) {
            places if self.places.is_empty() => self.places.extend_from_slice(places),
            [] => {}
            places => self.places.retain(|place| places.contains(place)),
        }
        true
    }

    /// Assigns each ticket, largest and strongest first, to the smallest and weakest team. A team may overflow.
    fn dealt(&self, sorted: &SortedTickets) -> Vec<Team> {
        let mut members: Vec<usize> = self.members.iter().map(|(at, _)| *at).collect();
        // All members have equal attributes, so their positions are in skill order.
        members.sort_unstable_by_key(|at| Reverse((sorted[*at].size, *at)));
        let mut teams = vec![Team::default(); self.teams.count];
        for at in members {
            let order =
                |a: &&mut Team, b: &&mut Team| a.players.cmp(&b.players).then(a.skill_sum.total_cmp(&b.skill_sum));
            if let Some(team) = teams.iter_mut().min_by(order) {
                team.add(sorted, at);
            }
        }
        teams
    }

    /// Builds the teams exactly as recorded in `self.members`, without balancing them.
    fn packed(&self, sorted: &SortedTickets) -> Vec<Team> {
        let mut teams = vec![Team::default(); self.teams.count];
        for (at, team) in &self.members {
            teams[*team].add(sorted, *at);
        }
        teams
    }
}

impl Team {
    fn add(&mut self, sorted: &SortedTickets, at: usize) {
        self.members.push(at);
        self.players += sorted[at].size;
        self.skill_sum += weight(sorted, at);
    }

    fn mean(&self) -> f64 {
        self.skill_sum / count(self.players)
    }
}

/// Swaps two equal-sized tickets between the strongest and the weakest team, choosing the pair that best balances their
/// skill. Returns `None` if no swap helps.
fn swap_to_balance(sorted: &SortedTickets, teams: &mut [Team]) -> Option<()> {
    let by_mean = |a: &usize, b: &usize| teams[*a].mean().total_cmp(&teams[*b].mean());
    let strongest = (0..teams.len()).max_by(by_mean)?;
    let weakest = (0..teams.len()).min_by(by_mean)?;
    let [strong, weak] = teams.get_disjoint_mut([strongest, weakest]).ok()?;
    let gap = strong.mean() - weak.mean();
    let leverage = 1.0 / count(strong.players) + 1.0 / count(weak.players);
    let mut smallest_gap = gap;
    let mut best = None;
    for (from_strong, &a) in strong.members.iter().enumerate() {
        for (from_weak, &b) in weak.members.iter().enumerate() {
            let moved = weight(sorted, a) - weight(sorted, b);
            let new_gap = (gap - moved * leverage).abs();
            if sorted[a].size == sorted[b].size && new_gap < smallest_gap {
                smallest_gap = new_gap;
                best = Some((from_strong, from_weak, moved));
            }
        }
    }
    let (from_strong, from_weak, moved) = best?;
    std::mem::swap(&mut strong.members[from_strong], &mut weak.members[from_weak]);
    strong.skill_sum -= moved;
    weak.skill_sum += moved;
    Some(())
}

fn weight(sorted: &SortedTickets, at: usize) -> f64 {
    sorted[at].skill * count(sorted[at].size)
}
