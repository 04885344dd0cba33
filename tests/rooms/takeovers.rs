//! The order and cost of restores, and the seats of players who wait for them.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use parking_lot::Mutex;
use roomraft::{
    adapter::DistributedAdapter,
    game::hosted,
    model::RoomState,
    prelude::*,
    room::{Hostable, JoinedRoom, RelayRoom, RoomHooks},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::fixtures::{
    cluster::{Guest, backend, bare, eventually, flaky_backend, joined, probe_type, record, say, seats},
    lab::Lab,
};

const LARGE: usize = 100_000;

/// A room with a state of `bytes`, whose restore takes `delay`.
#[derive(Clone, Default)]
struct Slow {
    bytes: usize,
    delay: Duration,
    begun: Arc<Mutex<Vec<RoomId>>>,
}

#[async_trait]
impl RoomHooks for Slow {
    fn save(&self) -> Option<Value> {
        Some("x".repeat(self.bytes).into())
    }

    async fn restore(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.begun.lock().push(ctx.id().clone());
        sleep(self.delay).await;
        Ok(())
    }
}

impl Slow {
    fn new(bytes: usize, seconds: u64) -> Self {
        Self { bytes, delay: Duration::from_secs(seconds), ..Self::default() }
    }

    async fn server(&self, backend: &Arc<dyn DistributedAdapter>) -> DistributedRoomManager {
        let room = self.clone();
        server(backend, move || room.clone()).await
    }

    /// Leaves parked rooms with one player each.
    async fn park(&self, backend: &Arc<dyn DistributedAdapter>, count: usize) -> Vec<JoinedRoom> {
        let (manager, mut players) = (self.server(backend).await, Vec::new());
        for guest in (0..count).map(|number| Guest::new(&format!("p{number}"))) {
            players.push((guest.enter(&manager).await, guest));
        }
        manager.stop(true).await.expect("connected");
        players.into_iter().map(|(session, _)| session).collect()
    }
}

async fn server<R: Hostable>(
    backend: &Arc<dyn DistributedAdapter>,
    factory: impl Fn() -> R + Send + Sync + 'static,
) -> DistributedRoomManager {
    let manager = bare(backend, "s1", |_| {});
    manager.define("probe", seats(1), factory).expect("a valid type");
    manager.start().await.expect("connected");
    manager
}

#[tokio::test(start_paused = true)]
async fn only_large_rooms_take_turns_and_slow_restores_give_way() {
    for (bytes, at_once) in [(10, 30), (LARGE, 5)] {
        let (backend, rooms) = (backend(), Slow::new(bytes, 25));
        rooms.park(&backend, 30).await;
        let _heir = rooms.server(&backend).await;
        eventually("restores begin", async || !rooms.begun.lock().is_empty()).await;
        sleep(Duration::from_millis(1)).await;
        assert_eq!(rooms.begun.lock().len(), at_once);
        sleep(Duration::from_millis(200)).await;
        assert_eq!(rooms.begun.lock().len(), 30);
    }
}

#[tokio::test(start_paused = true)]
async fn room_with_a_waiting_player_is_restored_first() {
    let ((backend, flaky), rooms) = (flaky_backend(), Slow::new(LARGE, 0));
    let last = rooms.park(&backend, 30).await.pop().expect("a player");
    let gate = flaky.load_gate.get_or_init(|| Semaphore::new(0));
    let heir = rooms.server(&(Arc::clone(&flaky) as _)).await;
    eventually("all are loaded", async || flaky.loaded.load(Ordering::SeqCst) == 30).await;
    let guest = Guest::new(last.player_id.as_str());
    let open = async {
        sleep(Duration::from_millis(10)).await;
        gate.add_permits(30);
    };
    joined(tokio::join!(guest.reconnect(&heir, &last.session_token), open).0);
    let position = rooms.begun.lock().iter().position(|room| *room == last.room_id);
    assert!(position <= Some(10), "{position:?}");
}

/// Rooms of which a server restores five every 10 ms.
fn large_rooms() -> Slow {
    Slow { bytes: LARGE, delay: Duration::from_millis(10), ..Slow::default() }
}

#[tokio::test(start_paused = true)]
async fn restored_rooms_wait_for_each_other_only_during_a_backlog() {
    for (count, waits) in [(3, false), (60, true)] {
        let (backend, rooms) = (backend(), large_rooms());
        rooms.park(&backend, count).await;
        let _heir = rooms.server(&backend).await;
        eventually("restores begin", async || !rooms.begun.lock().is_empty()).await;
        sleep(Duration::from_millis(35)).await;
        let begun = rooms.begun.lock().clone();
        // A claim counts as a failed attempt until the room is marked as live.
        let is_live = async |room: &RoomId| record(&backend, room).await.expect("a room").failure.is_none();
        assert_eq!(is_live(&begun[0]).await, !waits);
        sleep(Duration::from_millis(30)).await;
        for room in &begun {
            assert!(is_live(room).await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn room_with_a_waiting_player_waits_for_no_batch() {
    let (backend, rooms) = (backend(), large_rooms());
    let sessions = rooms.park(&backend, 60).await;
    let heir = rooms.server(&backend).await;
    eventually("restores begin", async || !rooms.begun.lock().is_empty()).await;
    let began = Instant::now();
    // The last room is in the backlog. When it runs, the first one is restored and waits for its batch.
    for session in [&sessions[59], &sessions[0]] {
        joined(Guest::new(session.player_id.as_str()).reconnect(&heir, &session.session_token).await);
    }
    assert!(began.elapsed() < Duration::from_millis(45), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn grace_starts_when_the_room_is_back() {
    let (lab, rooms) = (Lab::new().await, Slow::new(10, 20));
    let sessions = rooms.park(&lab.handle(), 2).await;
    lab.pass(300);
    let heir = rooms.server(&lab.handle()).await;
    sleep(rooms.delay + Duration::from_secs(13)).await;
    let guest = Guest::new("p0");
    joined(guest.reconnect(&heir, &sessions[0].session_token).await);
    sleep(Duration::from_secs(4)).await;
    assert!(Guest::new("p1").reconnect(&heir, &sessions[1].session_token).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn room_with_damaged_bytes_is_parked_and_retried() {
    let (lab, rooms) = (Lab::new().await, Slow::new(10, 0));
    let session = rooms.park(&lab.handle(), 1).await.remove(0);
    let flaky = lab.flaky();
    flaky.damaged.store(true, Ordering::SeqCst);
    let heir = rooms.server(&(Arc::clone(&flaky) as _)).await;
    let room = async || record(&lab.backend(), &session.room_id).await.expect("it is kept");
    eventually("the cause is named", async || room().await.failure.is_some_and(|it| it.reason.contains("a bad bit")))
        .await;
    assert_eq!((room().await.state, rooms.begun.lock().len()), (RoomState::Parked, 0));
    flaky.damaged.store(false, Ordering::SeqCst);
    lab.pass(4);
    eventually("it runs", async || room().await.failure.is_none()).await;
    joined(Guest::new("p0").reconnect(&heir, &session.session_token).await);
}

#[derive(Default, Serialize, Deserialize)]
struct Unit {
    y: f32,
    x: u32,
}

#[derive(Default, Serialize, Deserialize)]
struct World {
    units: Vec<Unit>,
    scores: HashMap<u32, u32>,
    seen: HashSet<u32>,
    total: u128,
}

impl Room for World {
    type Input = ();

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        match options.as_str() {
            Some("map") => self.scores = (0..50).zip(0..).collect(),
            Some("huge") => self.total = u128::MAX,
            _ => (self.units, self.seen) = ((0..UNITS).map(|_| Unit::default()).collect(), (0..50).collect()),
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {}
}

const UNITS: u64 = 4_000;

/// Counts the allocations for saving a large room and restoring it on another server.
fn allocations_of_a_restart<R: Hostable>(factory: fn() -> R) -> u64 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let (runtime, ann) = (runtime.expect("a runtime"), Guest::new("ann"));
    let (backend, first, session) = runtime.block_on(async {
        let backend = backend();
        let first = server(&backend, factory).await;
        let session = ann.enter(&first).await;
        let units: Value = (0..UNITS).map(|_| json!({ "x": 0 })).collect();
        say(&first, &ann, "$set", json!({ "key": "units", "value": units })).await;
        sleep(Duration::from_secs(1)).await;
        (backend, first, session)
    });
    let restart = async {
        first.stop(true).await.expect("connected");
        joined(ann.again().reconnect(&server(&backend, factory).await, &session.session_token).await);
    };
    allocation_counter::measure(|| runtime.block_on(restart)).count_total
}

#[test]
fn saves_and_restores_build_no_json_tree() {
    for allocations in [allocations_of_a_restart(hosted::<World>), allocations_of_a_restart(RelayRoom::default)] {
        assert!(allocations < UNITS, "{allocations}");
    }
}

#[tokio::test(start_paused = true)]
async fn restored_hash_map_is_saved_again_at_most_once() {
    let backend = backend();
    let first = server(&backend, hosted::<World>).await;
    let room = first.create(&probe_type(), json!("map")).await.expect("created");
    first.stop(true).await.expect("connected");
    let second = server(&backend, hosted::<World>).await;
    let room = second.restore_from_snapshot(room.id()).await.expect("restored");
    let version = room.save().await.expect("saved");
    assert!(version <= 2, "{version}");
    assert_eq!(room.save().await.expect("saved"), version);
}

#[tokio::test(start_paused = true)]
async fn integer_that_an_upgrade_could_not_read_is_not_saved() {
    let manager = server(&backend(), hosted::<World>).await;
    let room = manager.create(&probe_type(), json!("huge")).await.expect("created");
    let refused = room.save().await.expect_err("above 64 bits").to_string();
    assert!(refused.contains("total"), "{refused}");
}
