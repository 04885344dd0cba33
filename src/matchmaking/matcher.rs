//! The interface of a matcher, and the rules that its matches must follow.

use super::Ticket;
use crate::model::{Metadata, PlayerId, ServerId};

/// Decides who plays with whom. Any `Fn(&Pool) -> Vec<Match>` is a matcher.
///
/// The matcher is called up to ten times a second, on a thread where it may block. Its result should depend only on the
/// pool, because seating a match can fail and the queue can move to another server at any time.
///
/// ```
/// use roomraft::matchmaking::{Match, Pool, Queue};
///
/// /// Duels in the order of arrival.
/// fn first_come(pool: &Pool) -> Vec<Match> {
///     let mut order: Vec<usize> = (0..pool.tickets.len()).collect();
///     order.sort_by_key(|index| std::cmp::Reverse(pool.tickets[*index].waited()));
///     let pairs = order.chunks_exact(2);
///     pairs.map(|pair| Match::new(vec![vec![pair[0]], vec![pair[1]]])).collect()
/// }
///
/// let duels = Queue::new("arena").teams(2, 1).matcher(first_come);
/// ```
///
/// This one replaces nobody: for that, return [`Match::filling`] for entries of [`Pool::running`]. Test a matcher with
/// [`Pool::new`] and [`Pool::check`], without a server.
pub trait Matcher: Send + Sync + 'static {
    /// Returns the matches to start or fill now, most urgent first. Unmatched tickets keep waiting. A match that breaks
    /// a rule of [`Pool::check`] is logged and ignored.
    fn find_matches(&self, pool: &Pool) -> Vec<Match>;
}

impl<F: Fn(&Pool) -> Vec<Match> + Send + Sync + 'static> Matcher for F {
    fn find_matches(&self, pool: &Pool) -> Vec<Match> {
        self(pool)
    }
}

/// The input of a [`Matcher`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Pool {
    /// The number and size of the teams in each match.
    pub teams: Teams,
    /// The waiting tickets, in no particular order.
    pub tickets: Vec<Ticket>,
    /// The queue's unlocked matches that have free seats, oldest first.
    pub running: Vec<RunningMatch>,
}

/// The number and size of the teams in a match. In a game without teams, all players form one team.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Teams {
    /// How many teams there are.
    pub count: usize,
    /// Minimum number of players in each team of a new match.
    pub players_min: usize,
    /// Maximum number of players in a team.
    pub players_max: usize,
    /// Maximum size difference between the largest and the smallest team.
    pub difference_max: usize,
}

/// A match that can take more players.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RunningMatch {
    /// The number of players in each team, including matched players who have not joined yet.
    pub team_sizes: Vec<usize>,
    /// The number of free seats across all teams.
    pub free_seats: usize,
    /// The mean skill of the match's initial players.
    pub skill: f64,
    /// The most common region among the initial players.
    pub region: Option<String>,
    /// The attributes of the initial players.
    pub attributes: Metadata,
    /// The server that runs the match.
    pub server_id: ServerId,
    /// The address at which players reach the match's server.
    pub server_address: String,
    /// Players who left the match, or were kicked or rejected. See [`has_had`](Self::has_had).
    pub former_players: Vec<PlayerId>,
    /// Hash of the room's id.
    pub(super) room_key: Option<u64>,
}

/// A group of tickets matched to play together.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Match {
    /// The match to join, as an index into [`Pool::running`]; `None` for a new one.
    pub running: Option<usize>,
    /// The tickets of each team, as indexes into [`Pool::tickets`]. A new room gets the attributes of the first ticket.
    pub teams: Vec<Vec<usize>>,
}

impl Match {
    /// Creates a match that starts in a new room.
    pub fn new(teams: Vec<Vec<usize>>) -> Self {
        Self { running: None, teams }
    }

    /// Adds players to a running match.
    pub fn filling(running: usize, teams: Vec<Vec<usize>>) -> Self {
        Self { running: Some(running), teams }
    }
}

impl Teams {
    /// Describes `count` teams, each with a size such as `4` or `1..=4`.
    pub fn new(count: usize, size: impl Into<super::TeamSize>) -> Self {
        let size = size.into();
        Self { count, players_min: size.min, players_max: size.max, difference_max: usize::MAX }
    }

    /// The number of players in a full match.
    pub fn seats(&self) -> usize {
        self.count.saturating_mul(self.players_max)
    }

    /// Whether a new match may have teams of these sizes.
    pub(super) fn may_start(&self, sizes: impl Iterator<Item = usize> + Clone) -> bool {
        sizes.clone().all(|size| (self.players_min..=self.players_max).contains(&size))
            && difference(sizes) <= self.difference_max
    }

    /// Whether a running match's team sizes may grow from `before` to `after`. If the size difference already exceeds
    /// the limit because players left, the difference must not increase.
    pub(super) fn may_grow(&self, before: &[usize], after: &[usize]) -> bool {
        before.iter().zip(after).all(|(before, after)| before == after || *after <= self.players_max)
            && difference(after.iter().copied()) <= self.difference_max.max(difference(before.iter().copied()))
    }
}

impl RunningMatch {
    /// A match without region and attributes, for tests of a matcher.
    pub fn new(server_id: ServerId, team_sizes: Vec<usize>, free_seats: usize, skill: f64) -> Self {
        let server_address = String::new();
        let attributes = Metadata::default();
        let region = None;
        let former_players = Vec::new();
        let room_key = None;
        Self { team_sizes, free_seats, skill, region, attributes, server_id, server_address, former_players, room_key }
    }

    /// Whether any player of `ticket` has been in this match before. A former player should not be sent back to the
    /// match. An anonymous player gets a new id with each search, but is still recognized, because the client lists its
    /// recent matches.
    pub fn has_had(&self, ticket: &Ticket) -> bool {
        ticket.players().iter().any(|player_id| self.former_players.contains(player_id))
            || self.room_key.is_some_and(|room_key| ticket.former_rooms().contains(&room_key))
    }
}

impl Pool {
    /// A pool without running matches, for tests of a matcher.
    pub fn new(teams: Teams, tickets: Vec<Ticket>) -> Self {
        Self { teams, tickets, running: Vec::new() }
    }

    /// Validates each match, and names the broken rule on failure. The team count, team sizes and size difference must
    /// fit the queue. All indexes must exist, and no ticket or running match may be used twice.
    pub fn check(&self, matches: &[Match]) -> Vec<Result<(), &'static str>> {
        let mut tickets = vec![false; self.tickets.len()];
        let mut running = vec![false; self.running.len()];
        let check = |found: &Match| {
            if !found.teams.iter().flatten().all(|index| claim(&mut tickets, *index)) {
                return Err("a ticket does not exist, or is used twice");
            }
            if !found.running.is_none_or(|index| claim(&mut running, index)) {
                return Err("a running match does not exist, or is filled twice");
            }
            self.check_sizes(found)
        };
        matches.iter().map(check).collect()
    }

    fn check_sizes(&self, found: &Match) -> Result<(), &'static str> {
        if found.teams.len() != self.teams.count {
            return Err("the number of teams is not that of the queue");
        }
        let size = |team: &Vec<usize>| team.iter().map(|index| self.tickets[*index].players().len()).sum::<usize>();
        let sizes = || found.teams.iter().map(size);
        let fits = match found.running.map(|index| &self.running[index]) {
            None => self.teams.may_start(sizes()),
            Some(running) => {
                let after: Vec<_> = sizes().zip(&running.team_sizes).map(|(more, size)| size + more).collect();
                (1..=running.free_seats).contains(&sizes().sum()) && self.teams.may_grow(&running.team_sizes, &after)
            }
        };
        if fits { Ok(()) } else { Err("a team has too few or too many players") }
    }
}

fn difference(sizes: impl Iterator<Item = usize> + Clone) -> usize {
    sizes.clone().max().unwrap_or(0) - sizes.min().unwrap_or(0)
}

/// Marks an index as used. Returns `false` if it is already used or out of range.
fn claim(used: &mut [bool], index: usize) -> bool {
    used.get_mut(index).is_some_and(|is_used| !std::mem::replace(is_used, true))
}
