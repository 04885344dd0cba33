//! Queue options, and validation of entering players.

use std::{fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use futures_util::{FutureExt, TryFutureExt, future::BoxFuture};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Matcher, SkillMatcher, Teams, team_size::TeamSize};
use crate::{
    manager::DistributedRoomManager,
    model::{Metadata, Place, PlayerId, RoomId, RoomType, RoundTrips},
    protocol::check_stored_size,
    room::AdmissionError,
};

/// Maximum number of players in a match. All player ids must fit into the room's options.
pub(crate) const SEATS_MAX: usize = 100;
/// Combined size limit of a ticket's attributes and round trips, in bytes of JSON.
const TICKET_BYTES_MAX: usize = 2048;
const PARTY_CODE_BYTES_MAX: usize = 128;
/// Limit on the magnitude of a skill, so that sums cannot overflow.
const SKILL_MAX: f64 = 1e9;
const SEAT_HOLDS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(10);
/// Allowed range of the fill timeout. When a match fails to fill, its players use their resume tokens to keep their
/// waiting time. The maximum is therefore shorter than a token's lifetime.
const FILL_TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(1);

type Check = Arc<dyn Fn(Entrant) -> BoxFuture<'static, Result<Entrant, AdmissionError>> + Send + Sync>;

/// A queue in which players wait for matches of one room type. Define it with the same options on every server.
#[derive(Clone)]
#[must_use = "a queue does nothing until it is given to a game or a server"]
pub struct Queue {
    pub(super) room_type: String,
    pub(super) teams: Teams,
    pub(super) matcher: Arc<dyn Matcher>,
    pub(super) check: Option<Check>,
    pub(super) capacity: usize,
    pub(super) seat_hold: Duration,
    pub(super) fill_timeout: Option<Duration>,
    pub(super) is_exclusive: bool,
}

/// A queue's definition on this server.
pub(super) struct DefinedQueue {
    pub(super) name: String,
    pub(super) options: Queue,
    /// The id of the single room whose owner runs this queue.
    pub(super) room_id: RoomId,
    pub(super) match_type: RoomType,
    pub(super) manager: DistributedRoomManager,
}

/// A player who wants to enter a queue. All fields except `player_id` and `profile` come from the client.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Entrant {
    /// The player's login id, or a random id. Changing it has no effect.
    pub player_id: PlayerId,
    /// The login's profile, such as the claims of a JWT; `None` without a login.
    pub profile: Option<Value>,
    /// The player's rating, from -10⁹ to 10⁹; 0 if the client sent none.
    pub skill: f64,
    /// The player's preferred region.
    pub region: Option<String>,
    /// Round-trip times to servers, as measured by the client.
    pub round_trips: RoundTrips,
    /// The game's attributes, such as a mode or a map.
    pub attributes: Metadata,
    /// The player's party, if any.
    pub party: Option<Party>,
}

/// Players who enter a queue separately, and play in the same team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Party {
    /// A secret of 1 to 128 bytes that the members share.
    pub code: String,
    /// The number of members. The party is matched only once all of them are waiting.
    pub size: usize,
}

/// Why a queue cannot be defined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("queue {name:?}: {problem}")]
pub struct InvalidQueue {
    pub(super) name: String,
    pub(super) problem: String,
}

impl Queue {
    /// Creates a queue whose matches run in rooms of `room_type`. A match has two players by default.
    pub fn new(room_type: &str) -> Self {
        Self {
            room_type: room_type.to_owned(),
            teams: Teams::new(1, 2),
            matcher: Arc::new(SkillMatcher::new()),
            check: None,
            capacity: 100_000,
            seat_hold: Duration::from_secs(10),
            fill_timeout: None,
            is_exclusive: false,
        }
    }

    /// Configures matches without teams, with a size such as `4` or `2..=8`. All players are in team 0.
    pub fn players(self, size: impl Into<TeamSize>) -> Self {
        self.teams(1, size)
    }

    /// Configures matches of `count` teams, each with a size such as `4` or `1..=4`. A match has at most 100 players.
    pub fn teams(self, count: usize, size: impl Into<TeamSize>) -> Self {
        Self { teams: Teams { difference_max: self.teams.difference_max, ..Teams::new(count, size) }, ..self }
    }

    /// Sets the maximum size difference between a match's largest and smallest team. Default: unlimited.
    pub fn team_difference_max(self, players: usize) -> Self {
        Self { teams: Teams { difference_max: players, ..self.teams }, ..self }
    }

    /// Replaces the default [`SkillMatcher`].
    pub fn matcher(self, matcher: impl Matcher) -> Self {
        Self { matcher: Arc::new(matcher), ..self }
    }

    /// Sets a callback that validates or modifies each [`Entrant`]. It runs on the player's gateway with a 5 s timeout.
    /// An error rejects the player and is sent to the client. Without a check, clients choose their own skill.
    pub fn check<F>(self, check: impl Fn(Entrant) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Entrant, String>> + Send + 'static,
    {
        Self { check: Some(Arc::new(move |entrant| check(entrant).map_err(AdmissionError::refused).boxed())), ..self }
    }

    /// Like [`check`](Self::check), for one that sets the skill. It gets only valid entrants, and an outage refuses nobody
    /// for good. Call it after [`teams`](Self::teams).
    #[cfg(feature = "cli")]
    pub(crate) fn rate(
        self,
        rate: impl Fn(Entrant) -> BoxFuture<'static, Result<Entrant, AdmissionError>> + Send + Sync + 'static,
    ) -> Self {
        let teams = self.teams;
        let check = move |entrant| {
            let entrant = Entrant { skill: 0.0, ..entrant };
            match entrant.validate(teams) {
                Ok(()) => rate(entrant),
                Err(problem) => std::future::ready(Err(AdmissionError::refused(problem))).boxed(),
            }
        };
        Self { check: Some(Arc::new(check)), ..self }
    }

    /// How many players may wait; further ones are refused. Default 100,000.
    pub fn capacity(self, players: usize) -> Self {
        Self { capacity: players, ..self }
    }

    /// How long a matched player's seat is held before it goes to another player; 1 s to 10 minutes. Default 10 s.
    pub fn seat_hold(self, hold: Duration) -> Self {
        Self { seat_hold: hold, ..self }
    }

    /// Sets how long a new match has to reach its minimum team sizes (1 s to 1 minute). On timeout the match ends,
    /// unless it is locked. Its players can search again and keep their waiting time. Default: no timeout.
    pub fn fill_timeout(self, timeout: Duration) -> Self {
        Self { fill_timeout: Some(timeout), ..self }
    }

    /// Makes the room type available only through queues. Rooms of this type cannot be created or joined by id, whether
    /// by a client or through a reservation. Reconnecting and spectating still work. By default the type is not
    /// exclusive.
    pub fn exclusive(self) -> Self {
        Self { is_exclusive: true, ..self }
    }

    /// Validates the options. `room_seats` is the room type's `max_players`, or `None` if the type is not defined here.
    pub(super) fn validate(&self, room_seats: Option<u32>) -> Result<(), String> {
        let Teams { count, players_min, players_max, .. } = self.teams;
        let seats = self.teams.seats();
        let room_type = &self.room_type;
        let room_seats = room_seats.ok_or_else(|| format!("room type {room_type:?} is not defined on this server"))?;
        if count == 0 || players_min == 0 || players_min > players_max {
            Err(format!("{count} teams of {players_min} to {players_max} players make no match"))
        } else if seats > SEATS_MAX {
            Err(format!("a match would have {seats} players, at most {SEATS_MAX} are allowed"))
        } else if u32::try_from(seats).is_ok_and(|seats| seats > room_seats) {
            Err(format!("a match has up to {seats} players, but max_players of {room_type:?} is {room_seats}"))
        } else if self.capacity < seats {
            Err(format!("a capacity of {} is less than a match of {seats} players", self.capacity))
        } else if !SEAT_HOLDS.contains(&self.seat_hold) {
            Err(format!("seat_hold is {:?}, it must be 1 s to 10 minutes", self.seat_hold))
        } else if let Some(timeout) = self.fill_timeout.filter(|timeout| !FILL_TIMEOUTS.contains(timeout)) {
            Err(format!("fill_timeout is {timeout:?}, it must be 1 s to 1 minute"))
        } else {
            Ok(())
        }
    }
}

impl Entrant {
    pub(super) fn validate(&self, teams: Teams) -> Result<(), String> {
        if !(-SKILL_MAX..=SKILL_MAX).contains(&self.skill) {
            return Err(format!("skill must be from -{SKILL_MAX} to {SKILL_MAX}"));
        }
        Place::new(self.region.clone(), None).map_err(|error| error.to_string())?;
        check_stored_size("attributes with roundTrips", &(&self.attributes, &self.round_trips), TICKET_BYTES_MAX)?;
        match &self.party {
            Some(Party { code, .. }) if !(1..=PARTY_CODE_BYTES_MAX).contains(&code.len()) => {
                Err(format!("a party's code has 1 to {PARTY_CODE_BYTES_MAX} bytes"))
            }
            Some(Party { size, .. }) if !(1..=teams.players_max).contains(size) => {
                Err(format!("a party in this queue has 1 to {} players, not {size}", teams.players_max))
            }
            _ => Ok(()),
        }
    }
}

impl Party {
    /// A party of `size` players who share `code`.
    pub fn new(code: impl Into<String>, size: usize) -> Self {
        Self { code: code.into(), size }
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue").field("room_type", &self.room_type).field("teams", &self.teams).finish_non_exhaustive()
    }
}
