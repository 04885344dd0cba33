//! Offers the rooms of a drain to other servers, a few at a time.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep, timeout},
};

use super::{
    Drain, Pass, drained_room,
    first_restores::{FirstRestores, TypeOnTarget},
};
use crate::{
    adapter::Consistency,
    host::migration::{RoomToMove, spread},
    model::{RoomId, ServerId, ServerRegistration},
    room::{DrainedRoom, MigrationError, RoomFate, RoomHandle, RoomMoved, actor::MoveProgress},
    util::log_limit::log_limited,
};

/// Lower and upper bound on concurrent migrations. Other rooms keep running meanwhile. Lower concurrency shortens each
/// room's pause.
const PARALLEL: (usize, usize) = (2, 8);
/// A drain runs one concurrent migration per this many rooms, clamped to `PARALLEL`, so that a full server drains in
/// time.
const ROOMS_FOR_ONE_MORE: usize = 64;
/// How long a room waits for a migration permit before it moves without one. The rooms that hold the permits may be
/// stuck on a hook or on an unresponsive server.
const TURN_MAX: Duration = Duration::from_secs(1);
/// Limit of unfinished migrations, including those that wait for background work.
const STARTED_MAX: usize = 1_024;
/// Maximum number of servers that a room is offered to before it is parked.
const OFFERS_MAX: usize = 3;
/// How long after the last move a drain waits for places. A target whose memory limits it estimates anew after each.
const ESTIMATE_WAIT: Duration = Duration::from_secs(1);
const ESTIMATE_POLL: Duration = Duration::from_millis(100);

type Turn<'a> = [Option<SemaphorePermit<'a>>; 2];

/// The permits of concurrent migrations.
struct MovePermits<'a> {
    required: Semaphore,
    /// Awaited for `TURN_MAX` at most.
    preferred: Semaphore,
    /// Outlives a plan, since a target's later restores are short if they loop.
    first_restores: &'a FirstRestores,
}

impl<'a> MovePermits<'a> {
    fn for_rooms(count: usize, first_restores: &'a FirstRestores) -> Self {
        Self {
            required: Semaphore::new(PARALLEL.1),
            preferred: Semaphore::new((count / ROOMS_FOR_ONE_MORE).clamp(PARALLEL.0, PARALLEL.1)),
            first_restores,
        }
    }

    /// A room that waits for a first restore holds no permit, so that rooms for other targets move meanwhile.
    async fn wait_for_turn(&self, key: &TypeOnTarget) -> Turn<'_> {
        loop {
            self.first_restores.wait_while_running(key).await;
            let required = self.required.acquire().await.ok();
            let preferred = timeout(TURN_MAX, self.preferred.acquire()).await.ok().and_then(Result::ok);
            if !self.first_restores.is_running(key) {
                return [required, preferred];
            }
        }
    }
}

struct PlannedMove {
    room: RoomHandle,
    target: ServerId,
    /// The target was known to fail this type, but no other server can take the room.
    is_last_resort: bool,
}

/// The servers that have not taken each room.
type Excluded = HashMap<RoomId, BTreeSet<ServerId>>;

impl Drain {
    /// Moves the rooms that other servers can take.
    pub(super) async fn move_rooms(&self, pass: &Pass<'_>, drained: &mut BTreeMap<RoomId, DrainedRoom>) {
        let mut excluded = Excluded::new();
        let mut given_up = HashSet::new();
        let first_restores = FirstRestores::default();
        let mut moved_at: Option<Instant> = None;
        loop {
            let mut rooms = pass.rooms(&self.hosting);
            rooms.retain(|room| !room.has_ended() && !given_up.contains(room.id()));
            let servers = match self.local.adapter.servers(Consistency::Linearizable).await {
                Ok(servers) => servers,
                Err(error) => return tracing::warn!(%error, "no room was moved: the servers could not be listed"),
            };
            let may_get_places = !rooms.is_empty()
                && moved_at.is_some_and(|time| time.elapsed() < ESTIMATE_WAIT)
                && servers.iter().any(|server| server.capacity < server.chosen_capacity());
            let plan = self.plan(rooms, servers, &excluded, pass);
            match (plan.is_empty(), may_get_places) {
                (true, true) => sleep(ESTIMATE_POLL).await,
                (true, false) => return,
                (false, _) => {}
            }
            let permits = &MovePermits::for_rooms(plan.len(), &first_restores);
            let mut outcomes = stream::iter(plan)
                .map(|planned| async move { (self.move_in_turn(&planned, permits, pass).await, planned) })
                .buffer_unordered(STARTED_MAX);
            while let Some((outcome, PlannedMove { room, target, .. })) = outcomes.next().await {
                match outcome {
                    Some(Ok(moved)) => {
                        moved_at = Some(Instant::now());
                        let fate = RoomFate::Moved { to: moved.to, frozen: moved.frozen };
                        let entry = DrainedRoom { players: moved.players, fate, ..drained_room(&room) };
                        drained.insert(moved.room_id, entry);
                    }
                    Some(Err(error)) => {
                        log_limited!(info, room = %room.id(), %target, %error, "a room was not moved");
                        let excluded = excluded.entry(room.id().clone()).or_default();
                        excluded.insert(target);
                        if excluded.len() == OFFERS_MAX || !may_move_elsewhere(&error) {
                            given_up.insert(room.id().clone());
                        }
                    }
                    None => {}
                }
            }
        }
    }

    fn plan(
        &self,
        rooms: Vec<RoomHandle>,
        mut servers: Vec<ServerRegistration>,
        excluded: &Excluded,
        pass: &Pass<'_>,
    ) -> Vec<PlannedMove> {
        let targets = pass.targets.lock();
        servers.retain(|server| !targets.silent().contains(&server.server_id));
        let to_move = |room: &RoomHandle| RoomToMove {
            room_type: room.core().saved_type.clone(),
            excluded: excluded.get(room.id()).cloned().unwrap_or_default(),
            avoided: targets.failing(room.room_type()),
        };
        let rooms_to_move: Vec<RoomToMove> = rooms.iter().map(to_move).collect();
        let chosen = spread(&rooms_to_move, &servers, &self.local.options.server_id);
        let planned = rooms.into_iter().zip(rooms_to_move).zip(chosen).filter_map(|((room, to_move), target)| {
            target.map(|target| PlannedMove { room, is_last_resort: to_move.avoided.contains(&target), target })
        });
        planned.collect()
    }

    /// Moves a room. Returns `None` if it needs a new plan, because its target has begun to fail its type.
    async fn move_in_turn(
        &self,
        planned: &PlannedMove,
        permits: &MovePermits<'_>,
        pass: &Pass<'_>,
    ) -> Option<Result<RoomMoved, MigrationError>> {
        let PlannedMove { room, target, is_last_resort } = planned;
        let turn = permits.wait_for_turn(&(room.room_type().clone(), target.clone())).await;
        if !is_last_resort && pass.targets.lock().failing(room.room_type()).contains(target) {
            return None;
        }
        Some(self.move_now(room, target, turn, permits.first_restores, pass).await)
    }

    /// A room that waits for its background work, or is skipped, leaves its turn to the next room.
    async fn move_now(
        &self,
        room: &RoomHandle,
        target: &ServerId,
        turn: Turn<'_>,
        first_restores: &FirstRestores,
        pass: &Pass<'_>,
    ) -> Result<RoomMoved, MigrationError> {
        let adapter = &self.local.env.host.adapter;
        if pass.skips_stalled && adapter.is_room_stalled(room.id()).await {
            pass.skip(room);
            let reason = "its shard of Redis is stalled".to_owned();
            return Err(MigrationError::NotTaken { target: target.clone(), reason });
        }
        if pass.targets.lock().silent().contains(target) {
            let reason = "it has not answered an earlier offer".to_owned();
            return Err(MigrationError::NotTaken { target: target.clone(), reason });
        }
        let progress = Arc::<MoveProgress>::default();
        let mut moving = pin!(async {
            let moving = self.hosting.order_move(room, target, Arc::clone(&progress));
            // A restore in Rust may wait without computing, and then delays no other.
            if self.local.env.host.script_types.get(room.room_type()).is_none() {
                return moving.await;
            }
            let deadline = Instant::now() + self.local.options.migration_timeout;
            let key = (room.room_type().clone(), target.clone());
            let outcome = first_restores.follow(key, &progress.restoring, moving).await;
            // After its deadline, a room counts as moved although its restore has not ended.
            let has_succeeded = outcome.is_ok() && Instant::now() < deadline;
            if has_succeeded || progress.restoring.is_cancelled() {
                pass.targets.lock().restore_ended(room.room_type(), target, has_succeeded);
            }
            outcome
        });
        let mut in_turn = None;
        let moves = async { in_turn = progress.awaits_work.run_until_cancelled(&mut moving).await };
        if !pass.skips_stalled {
            moves.await;
        } else if adapter.unless_stalled(room.id(), pin!(moves)).await.is_none() {
            pass.skip(room);
        }
        let outcome = if let Some(outcome) = in_turn {
            outcome
        } else {
            drop(turn);
            moving.await
        };
        if outcome.is_ok() {
            pass.targets.lock().room_taken(target, Instant::now());
        } else if let Some(unclaimed) = progress.unclaimed.lock().take() {
            pass.targets.lock().offer_failed(target, unclaimed, self.local.options.migration_timeout);
        }
        outcome
    }
}

/// Whether another server may still take the room.
fn may_move_elsewhere(error: &MigrationError) -> bool {
    matches!(error, MigrationError::Refused(_) | MigrationError::NotTaken { .. })
}
