//! Decides which rooms leave an overloaded server, and where they go. Pure.
//!
//! Time is divided into rounds, which all servers begin together. In each, a target takes rooms from only one server,
//! and shows them in its measure before the next. Loads are shares of this server's CPU, unless they are named cores.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::meter::{FULL, RELIEVED};
use crate::{
    model::{Place, ServerEpoch, ServerId, ServerLoad, ServerRegistration},
    room::usage::RoomTime,
};

pub(super) const ROUND: Duration = Duration::from_secs(5);
/// How long a room stays where a move has put it.
pub(super) const ROOM_REST: Duration = Duration::from_mins(5);
/// A server gives rooms away until it expects this utilisation.
const GOAL: f64 = 0.75;
/// The most of its load that leaves in one round, unless one room is more.
const ROUND_SHARE: f64 = 0.25;
/// A room with less than this share of the mean brings no relief. It leaves only for its own sake, from a full server.
const LIGHT: f64 = 0.1;
/// How long the rooms that a target got count on top of its measure, which may be late.
const MEASURE_DELAY: Duration = Duration::from_secs(12);
/// How long a target gets no rooms after a move to it has failed, which may have paused that room for seconds. If
/// further rounds fail too, the rooms are the likely cause, so the later times apply to all servers that run by then.
const TARGET_RESTS: [Duration; 3] = [Duration::from_mins(2), Duration::from_mins(15), Duration::from_hours(1)];
/// A server that is busy with something else, such as relaying, would give away all its rooms in vain. So it stops for
/// a while if so many rounds and so much of its load have not lowered its demand by a tenth.
const VAIN_ROUNDS: u32 = 3;
const VAIN_SHARE: f64 = 1.0 / 3.0;
const VAIN_REST: Duration = Duration::from_mins(3);

#[derive(Debug, Clone, Copy)]
pub(super) struct RoomLoad {
    /// In the last round.
    pub(super) time: RoomTime,
    pub(super) can_move: bool,
    pub(super) moved_at: Option<Instant>,
}

pub(super) struct Round<'a> {
    pub(super) number: u64,
    pub(super) now: Instant,
    pub(super) own: &'a ServerId,
    pub(super) load: ServerLoad,
    pub(super) rooms: &'a [RoomLoad],
    /// All online servers.
    pub(super) servers: &'a [ServerRegistration],
}

/// The moves to each target, heavy rooms first.
pub(super) type Moves = BTreeMap<ServerId, Vec<Move>>;

#[derive(Debug, Clone, Copy)]
pub(super) struct Move {
    /// The room's index.
    pub(super) room: usize,
    /// The share of this server's demand that leaves.
    share: f64,
    /// What it adds to the target's utilisation.
    added: f64,
}

#[derive(Debug, Default)]
pub(super) struct Shedder {
    /// The utilisation that each recent target should have now, and since when.
    expected: BTreeMap<ServerId, (f64, Instant)>,
    /// Until when each of these servers gets no rooms.
    avoided: BTreeMap<ServerEpoch, Instant>,
    /// How many rounds in a row have had failures, and have moved no room.
    failed_rounds: usize,
    progress: Option<Progress>,
    rests_until: Option<Instant>,
}

/// What has left since the last relief.
#[derive(Debug, Clone, Copy)]
struct Progress {
    demand: f64,
    rounds: u32,
    share: f64,
}

struct Target<'a> {
    server: &'a ServerRegistration,
    cores: f64,
    utilisation: f64,
    /// What it gets in this round.
    given_cores: f64,
    given_rooms: u32,
}

impl Shedder {
    /// Call this in each round, also without an overload. `suits` says whether a server may run the room with an index.
    pub(super) fn plan(&mut self, round: &Round<'_>, suits: impl FnMut(usize, &ServerRegistration) -> bool) -> Moves {
        self.expected.retain(|_, (_, since)| round.now < *since + MEASURE_DELAY);
        self.avoided.retain(|_, end| round.now < *end);
        let Some(cores) = round.load.cores.filter(|_| round.load.is_overloaded) else {
            self.progress = None;
            return Moves::new();
        };
        let weights = weights(round);
        let demand = weights.iter().sum();
        if self.must_rest(demand, round.now) {
            return Moves::new();
        }
        let mut targets = self.targets(round);
        let moves = assign(round, &weights, cores, &mut targets, suits);
        for target in targets.iter().filter(|target| target.given_rooms > 0) {
            self.expected.insert(target.server.server_id.clone(), (target.utilisation, round.now));
        }
        if !moves.is_empty() {
            self.progress.get_or_insert(Progress { demand, rounds: 0, share: 0.0 });
        }
        moves
    }

    /// Records how the moves of a round have ended. It may have had time for only some of them.
    pub(super) fn finish(&mut self, moved: &Moves, failed: &[ServerId], servers: &[ServerRegistration], now: Instant) {
        let has_moved = !moved.is_empty();
        if has_moved {
            self.failed_rounds = 0;
            self.count(moved);
        }
        if failed.is_empty() {
            return;
        }
        let end = now + TARGET_RESTS[self.failed_rounds.min(TARGET_RESTS.len() - 1)];
        let resting = servers.iter().filter(|server| self.failed_rounds > 0 || failed.contains(&server.server_id));
        self.avoided.extend(resting.map(|server| (server.server_epoch(), end)));
        self.failed_rounds += usize::from(!has_moved);
    }

    fn count(&mut self, moved: &Moves) {
        for (target, moves) in moved {
            if let Some((utilisation, _)) = self.expected.get_mut(target) {
                *utilisation += moves.iter().map(|made| made.added).sum::<f64>();
            }
        }
        if let Some(progress) = &mut self.progress {
            progress.rounds += 1;
            progress.share += moved.values().flatten().map(|made| made.share).sum::<f64>();
        }
    }

    fn must_rest(&mut self, demand: f64, now: Instant) -> bool {
        self.progress.take_if(|progress| demand < 0.9 * progress.demand);
        if self.progress.take_if(|progress| progress.rounds >= VAIN_ROUNDS && progress.share >= VAIN_SHARE).is_some() {
            self.rests_until = Some(now + VAIN_REST);
        }
        self.rests_until.is_some_and(|end| now < end)
    }

    /// The servers of this region that move rooms and are not overloaded, and for which it is this server's turn.
    fn targets<'a>(&self, round: &Round<'a>) -> Vec<Target<'a>> {
        let Some(own) = round.servers.iter().find(|server| server.server_id == *round.own) else { return Vec::new() };
        let region = Place::of(&own.metadata).region;
        let near = round.servers.iter().filter(|server| Place::of(&server.metadata).region == region);
        let mut movers: Vec<_> =
            near.filter_map(|server| Some((server, server.load()?, server.load()?.cores?))).collect();
        movers.sort_by_key(|(server, ..)| &server.server_id);
        let (sources, others): (Vec<_>, Vec<_>) =
            movers.into_iter().partition(|(server, load, _)| load.is_overloaded || server.server_id == *round.own);
        let turns =
            sources.iter().cycle().skip(usize::try_from(round.number % sources.len().max(1) as u64).unwrap_or(0));
        let own_turn = others.into_iter().zip(turns).filter(|(_, (source, ..))| source.server_id == *round.own);
        let target = |((server, load, cores), _): ((&'a ServerRegistration, ServerLoad, f64), _)| {
            let expected = self.expected.get(&server.server_id).map_or(0.0, |(utilisation, _)| *utilisation);
            let utilisation = load.utilisation.max(FULL * server.cpu_share(server.room_count)).max(expected);
            Target { server, cores, utilisation, given_cores: 0.0, given_rooms: 0 }
        };
        own_turn.map(target).filter(|target| !self.avoided.contains_key(&target.server.server_epoch())).collect()
    }
}

impl Target<'_> {
    fn spare_cores(&self) -> f64 {
        (RELIEVED - self.utilisation) * self.cores
    }

    /// Weights are estimates, so several rooms get only half of the spare time.
    fn has_space_for(&self, cores: f64) -> bool {
        let space = if self.given_rooms == 0 { self.spare_cores() } else { self.spare_cores() / 2.0 };
        self.given_cores + cores < space && self.server.room_count + self.given_rooms < self.server.capacity
    }
}

/// What each room needs, with its part of the server's other work. Skipped ticks can make the sum exceed 1.
fn weights(round: &Round<'_>) -> Vec<f64> {
    let used = round.rooms.iter().map(|room| room.time.used).sum::<f64>().max(f64::MIN_POSITIVE);
    round.rooms.iter().map(|room| round.load.utilisation * room.time.needed / used).collect()
}

#[expect(clippy::cast_precision_loss, reason = "there are far fewer than 2^53 rooms")]
fn assign(
    round: &Round<'_>,
    weights: &[f64],
    cores: f64,
    targets: &mut [Target<'_>],
    mut suits: impl FnMut(usize, &ServerRegistration) -> bool,
) -> Moves {
    let demand: f64 = weights.iter().sum();
    let mean = demand / weights.len() as f64;
    let budget = (demand - GOAL).min(ROUND_SHARE * demand);
    let mut heavy_first: Vec<usize> = (0..weights.len()).collect();
    heavy_first.sort_by(|a, b| weights[*b].total_cmp(&weights[*a]));
    let mut moves = Moves::new();
    let mut relief = 0.0;
    // The heaviest room stays, so that one which overloads any server does not tour the cluster.
    for index in heavy_first.into_iter().skip(1).filter(|index| round.rooms[*index].may_move(round.now)) {
        let is_light = weights[index] < LIGHT * mean;
        if relief >= budget || (is_light && demand < 1.0) {
            break;
        }
        let needed = weights[index] * cores;
        let able = targets.iter_mut().filter(|target| target.has_space_for(needed) && suits(index, target.server));
        let left = |target: &Target<'_>| target.spare_cores() - target.given_cores;
        if let Some(target) = able.max_by(|a, b| left(a).total_cmp(&left(b))) {
            target.given_cores += needed;
            target.given_rooms += 1;
            let leaves = weights[index].max(mean);
            let planned = Move { room: index, share: leaves / demand, added: needed / target.cores };
            moves.entry(target.server.server_id.clone()).or_default().push(planned);
            relief += leaves;
        }
    }
    moves
}

impl RoomLoad {
    fn may_move(&self, now: Instant) -> bool {
        self.can_move && self.moved_at.is_none_or(|time| now >= time + ROOM_REST)
    }
}
