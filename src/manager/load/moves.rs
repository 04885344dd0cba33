//! Moves rooms away from this server while it is overloaded.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::shedding::{Move, Moves, ROUND, RoomLoad, Round, Shedder};
use crate::{
    adapter::{Freshness, ServerList},
    clock::millis,
    manager::{hosting::Hosting, placement::Placement},
    model::{PlayerId, RoomKind, RoomType, RoutingRequest, ServerId, ServerLoad, ServerRegistration},
    room::{MigrationError, RoomHandle},
    routing::Plan,
    util::task::join_all,
};

/// For how long a round begins moves. In the rest of it, the targets measure what they have got.
const MOVING_TIME: Duration = Duration::from_secs(2);
/// How many rooms move to one target at once.
const PARALLEL: usize = 4;

struct Mover {
    hosting: Arc<Hosting>,
    placement: Arc<Placement>,
    shedder: Shedder,
    /// When the rooms' times were last taken.
    measured_at: Instant,
    /// The servers whose other code the log has named during this overload.
    named: BTreeSet<ServerId>,
}

/// What one target has got in a round.
struct Sent {
    moves: Vec<Move>,
    failure: Option<MigrationError>,
}

pub(super) async fn run(hosting: Arc<Hosting>, placement: Arc<Placement>) {
    let mut mover =
        Mover { hosting, placement, shedder: Shedder::default(), measured_at: Instant::now(), named: BTreeSet::new() };
    loop {
        let now_ms = mover.hosting.local.env.host.clock.wall_ms();
        // At least half a round ahead, or the rooms' times would say too little.
        let number = (now_ms + millis(ROUND) / 2) / millis(ROUND) + 1;
        sleep(Duration::from_millis(number * millis(ROUND) - now_ms)).await;
        mover.play_round(number).await;
    }
}

impl Mover {
    async fn play_round(&mut self, number: u64) {
        let local = Arc::clone(&self.hosting.local);
        let Some(load) = *local.load.borrow() else { return };
        let rooms = self.hosting.table.rooms();
        let loads: Vec<_> = rooms.iter().map(load_of).collect();
        let used: f64 = loads.iter().map(|room| room.time.used).sum();
        let available = std::mem::replace(&mut self.measured_at, Instant::now()).elapsed().as_secs_f64();
        local.env.host.tick_pacing.update(load.is_overloaded, load.cores.map_or(0.0, |cores| used / available / cores));
        let mut servers = ServerList::default();
        if load.is_overloaded && load.cores.is_some() && local.is_serving() {
            servers = local.server_list(Freshness::Current).await.unwrap_or_default();
        }
        let planned = self.plan(number, load, &rooms, &loads, &servers);
        let sends = planned.iter().map(|(target, moves)| self.send(target, moves, &rooms, &servers));
        let mut moved = Moves::new();
        let mut failed = Vec::new();
        for (target, Sent { moves, failure }) in planned.keys().zip(join_all(sends).await) {
            if !moves.is_empty() {
                tracing::info!(rooms = moves.len(), %target, "moved rooms away, because this server is overloaded");
                moved.insert(target.clone(), moves);
            }
            if let Some(error) = failure {
                failed.push(target.clone());
                tracing::warn!(%target, %error, "a room could not be moved away from this overloaded server");
            }
        }
        self.shedder.finish(&moved, &failed, &servers, Instant::now());
    }

    fn plan(
        &mut self,
        number: u64,
        load: ServerLoad,
        rooms: &[RoomHandle],
        loads: &[RoomLoad],
        servers: &[ServerRegistration],
    ) -> Moves {
        let Self { hosting, placement, shedder, named, .. } = self;
        if !load.is_overloaded {
            named.clear();
        }
        let mut judge = |room_type: &RoomType, target: &ServerRegistration| {
            let is_suited = is_suited(hosting, placement, room_type, target, servers);
            let is_same = hosting.local.shares_code_with(target, room_type);
            if is_suited && !is_same && named.insert(target.server_id.clone()) {
                tracing::warn!(
                    target = %target.server_id, %room_type,
                    "a server has spare CPU, but gets no rooms, because it runs another script or executable: give \
                     separate builds of one release the same --game-release"
                );
            }
            is_suited && is_same
        };
        let mut verdicts = BTreeMap::new();
        let suits = |index: usize, target: &ServerRegistration| {
            let room_type = &rooms[index].core().saved_type;
            *verdicts.entry((room_type, target.server_id.clone())).or_insert_with(|| judge(room_type, target))
        };
        let own = &hosting.local.options.server_id;
        shedder.plan(&Round { number, now: Instant::now(), own, load, rooms: loads, servers }, suits)
    }

    /// Moves rooms to one target, for a while or until the first failure.
    async fn send(
        &self,
        target: &ServerId,
        moves: &[Move],
        rooms: &[RoomHandle],
        servers: &[ServerRegistration],
    ) -> Sent {
        let mut sent = Sent { moves: Vec::new(), failure: None };
        // A move does not use the relay, but its players may.
        if let Some(server) = servers.iter().find(|server| server.server_id == *target)
            && !self.hosting.local.reaches_relay_of(server).await
        {
            return sent;
        }
        let deadline = Instant::now() + MOVING_TIME;
        // The first room goes alone, so that a target which cannot restore them pauses only one.
        for batch in moves.get(..1).into_iter().chain(moves.get(1..).unwrap_or_default().chunks(PARALLEL)) {
            if Instant::now() >= deadline || sent.failure.is_some() || !self.hosting.local.is_serving() {
                break;
            }
            let results = join_all(batch.iter().map(|planned| self.move_room(&rooms[planned.room], target))).await;
            for (planned, result) in batch.iter().zip(results) {
                match result {
                    Ok(()) => sent.moves.push(*planned),
                    // These say nothing about the target, and have paused the room for a save at most.
                    Err(
                        MigrationError::NotHere(_)
                        | MigrationError::NothingToSave(_)
                        | MigrationError::Save(_)
                        | MigrationError::Refused(_),
                    ) => {}
                    Err(error) => sent.failure = Some(error),
                }
            }
        }
        sent
    }

    async fn move_room(&self, room: &RoomHandle, target: &ServerId) -> Result<(), MigrationError> {
        *room.core().usage.moved_at.lock() = Some(Instant::now());
        self.hosting.move_room(room, target).await.map(drop)
    }
}

fn load_of(room: &RoomHandle) -> RoomLoad {
    let core = room.core();
    let can_move = room.is_staying() && core.saved_type.kind() != RoomKind::Queue;
    RoomLoad { time: core.usage.take(), can_move, moved_at: *core.usage.moved_at.lock() }
}

/// Whether this server reaches the target, and its router would place such a room there as readily as here.
fn is_suited(
    hosting: &Hosting,
    placement: &Placement,
    room_type: &RoomType,
    target: &ServerRegistration,
    servers: &[ServerRegistration],
) -> bool {
    let local = &hosting.local;
    let is_failing = local.failing_links.borrow().is_failing(&target.server_id);
    let own = servers.iter().find(|server| server.server_id == local.options.server_id);
    let Some((own, nobody)) = own.zip(PlayerId::new("overload").ok()) else { return false };
    // With a free place, this server shows which others are as near.
    let pair = [ServerRegistration { capacity: u32::MAX, ..own.clone() }, target.clone()];
    let request = RoutingRequest { room_type: Some(room_type.clone()), ..RoutingRequest::new(nobody) };
    let nearest = match placement.plan(request, &pair) {
        Plan::Anywhere(candidates) => candidates,
        Plan::Nearest(tiers) => tiers.into_iter().next().unwrap_or_default(),
    };
    !is_failing && target.room_types.contains_key(room_type) && nearest.contains(&target.server_id)
}
