//! Failover from a standby's copy. Two servers share the memory backend and are partners over loopback.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use roomraft::{
    adapter::Consistency,
    game::{define, hosted},
    internals::{Attribute, Endpoint, Identity, Partners, RoomImport, import_room},
    model::{NewServer, NodeId, RoomSnapshot, RoomTypeSpec},
    prelude::*,
    room::{Connection, JoinRequest, JoinTarget},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::fixtures::flaky::Flaky;

/// A score that makes restoring the room fail.
const CURSED: u64 = 13;

/// A room that is saved only at creation, after a join and on request.
#[derive(Default, Serialize, Deserialize)]
struct Board<const COPY_RATE: u32> {
    score: u64,
    /// Enough to be copied in words.
    squares: [[bool; 20]; 20],
}

impl<const COPY_RATE: u32> Room for Board<COPY_RATE> {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().copy_rate(COPY_RATE).snapshot_interval(Duration::from_hours(10_000));

    fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.score = 1;
        Ok(())
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, what: &str, score: Value) {
        assert_ne!(what, "panic");
        self.score = score.as_u64().expect("a score");
        if what == "save" {
            ctx.save();
        }
    }

    fn on_remote_request(&mut self, _: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        self.score = request.data().as_u64().expect("a score");
        Ok(Value::Null)
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        if self.score == CURSED { Err("cursed".into()) } else { Ok(()) }
    }
}

struct Server {
    manager: DistributedRoomManager,
    partners: Partners,
    backend: Arc<Flaky>,
}

impl Server {
    async fn start(name: &str, backend: &Arc<MemoryAdapter>) -> Self {
        Self::start_with::<Board<100>>(name, backend, ManagerOptions::default()).await
    }

    async fn start_with<R: Room>(name: &str, backend: &Arc<MemoryAdapter>, options: ManagerOptions) -> Self {
        let server_id = ServerId::new(name).expect("a name");
        let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests").expect("a secret"));
        let identity = Identity::new(NodeId(rand::random()), server_id.clone(), None);
        let endpoint = Endpoint::bind(([127, 0, 0, 1], 0).into(), identity, &security).expect("a free port");
        let metadata = Attribute::publish(&endpoint.local_addr().expect("bound").to_string(), None, &Metadata::EMPTY);
        // Each room type overrides this interval.
        let snapshot_interval = Duration::from_millis(1);
        let options = ManagerOptions { server_id, metadata, snapshot_interval, ..options };
        let backend = Arc::new(Flaky::new(backend));
        let manager = DistributedRoomManager::new(Arc::clone(&backend) as _, options);
        manager.define("copied", RoomConfig::new(), hosted::<R>).expect("a type");
        manager.define("uncopied", RoomConfig::new(), hosted::<Board<0>>).expect("a type");
        define::<Viewed>(&manager, "viewed").expect("a type");
        let partners = Partners::start(endpoint.clone(), manager.clone()).expect("an attribute");
        endpoint.serve(Arc::new(partners.clone()));
        manager.start().await.expect("a start");
        Self { manager, partners, backend }
    }
}

struct Pair {
    backend: Arc<MemoryAdapter>,
    owner: Server,
    standby: Server,
}

impl Pair {
    async fn start() -> Self {
        let backend = Arc::new(MemoryAdapter::default());
        let (owner, standby) = (Server::start("owner", &backend).await, Server::start("standby", &backend).await);
        until(async || !owner.partners.chosen().borrow().is_empty()).await;
        Self { backend, owner, standby }
    }

    /// Stops the standby, and waits until the owner knows that it is alone.
    async fn stop_standby(&self) {
        self.standby.manager.stop(true).await.expect("a stop");
        self.standby.partners.close();
        until(async || self.owner.partners.chosen().borrow().is_empty()).await;
    }

    /// Returns once the room has the new score, which it does not save.
    async fn set(&self, room: &RoomId, score: u64) {
        self.owner.manager.request::<()>(room, "set", &score, Duration::from_secs(30)).await.expect("an answer");
    }

    async fn create(&self, room_type: &str) -> RoomId {
        let room = self.owner.manager.create(&room_type.parse().expect("a name"), Value::Null).await;
        room.expect("a room").id().clone()
    }

    /// Joins `player` to `room`, and keeps the connection open for the rest of the test.
    async fn join(&self, room: &RoomId, player: &str) {
        let (connection, mut inbox) = Connection::new(64);
        tokio::spawn(async move { while inbox.recv().await.is_some() {} });
        let request = JoinRequest::new(JoinTarget::Room(room.clone()), player.parse().expect("an id"), connection);
        self.owner.manager.join(request).await.expect("a seat");
    }

    /// Creates a room with score 1 and waits for the snapshot triggered by the join. No automatic snapshots follow.
    async fn settled(&self, room_type: &str) -> RoomId {
        let room = self.create(room_type).await;
        self.join(&room, room.as_str()).await;
        until(async || self.stored(&room).await.is_some_and(|stored| stored.state["state"]["score"] == 1)).await;
        room
    }

    async fn tell(&self, room: &RoomId, what: &str, score: u64) {
        self.owner.manager.send_to_remote_room(room, what, json!(score), None).await.expect("sent");
    }

    async fn stored(&self, room: &RoomId) -> Option<RoomSnapshot> {
        self.backend.load_snapshot(room).await.expect("a read")
    }

    fn copied(&self, room: &RoomId) -> Option<u64> {
        let (_, copy) = self.standby.partners.copied_states().into_iter().find(|(id, _)| id == room)?;
        copy["state"]["score"].as_u64()
    }

    async fn set_and_copy(&self, room: &RoomId, score: u64) {
        self.tell(room, "set", score).await;
        until(async || self.copied(room) == Some(score)).await;
    }

    /// Simulates a crash: cuts the owner off and ends its registration.
    async fn kill_owner(&self) {
        self.owner.partners.close();
        self.owner.backend.unavailable.store(true, Ordering::SeqCst);
        let restarted = NewServer::new(self.owner.manager.options().server_id.clone(), "owner", 1);
        self.backend.register_server(restarted).await.expect("a registration");
    }

    /// Waits until the standby runs the room, and returns a fresh snapshot.
    async fn taken_over(&self, room: &RoomId) -> RoomSnapshot {
        until(async || self.standby.manager.save_snapshot(room).await.is_ok()).await;
        self.stored(room).await.expect("a snapshot")
    }

    async fn score_after_takeover(&self, room: &RoomId) -> Value {
        self.taken_over(room).await.state["state"]["score"].clone()
    }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !holds().await {
        assert!(Instant::now() < deadline, "it did not come true");
        sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn new_room_fails_over_with_state_and_players() {
    let pair = Pair::start().await;
    let room = pair.create("copied").await;
    assert!(pair.stored(&room).await.is_some(), "the registry keeps an orphan only with a snapshot");
    pair.owner.backend.save_gate.set(Semaphore::new(0)).expect("the first gate");
    pair.join(&room, "ada").await;
    pair.set_and_copy(&room, 7).await;
    pair.kill_owner().await;
    let restored = pair.taken_over(&room).await;
    assert_eq!((&restored.state["state"]["score"], restored.players[0].id.as_str()), (&json!(7), "ada"));
}

#[tokio::test]
async fn changes_made_without_a_standby_reach_each_one_that_arrives() {
    let mut pair = Pair::start().await;
    pair.stop_standby().await;
    // More rooms than are copied at one moment.
    let rooms = futures_util::future::join_all((0..70).map(|_| pair.settled("copied"))).await;
    for (name, score) in [("first", 5), ("first", 6), ("second", 7)] {
        for room in &rooms {
            pair.set(room, score).await;
        }
        pair.standby = Server::start(name, &pair.backend).await;
        until(async || rooms.iter().all(|room| pair.copied(room) == Some(score))).await;
        pair.stop_standby().await;
    }
}

#[tokio::test]
async fn unchanged_copy_reaches_a_standby_that_restarts_after_a_crash() {
    let mut pair = Pair::start().await;
    let room = pair.settled("copied").await;
    pair.set_and_copy(&room, 7).await;
    pair.standby.partners.close();
    pair.standby.backend.unavailable.store(true, Ordering::SeqCst);
    pair.standby = Server::start("standby", &pair.backend).await;
    until(async || pair.copied(&room) == Some(7)).await;
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 7);
}

#[tokio::test]
async fn room_without_a_standby_copy_rolls_back_to_its_snapshot() {
    let pair = Pair::start().await;
    let (uncopied, copied) = tokio::join!(pair.settled("uncopied"), pair.settled("copied"));
    pair.tell(&uncopied, "set", 7).await;
    pair.set_and_copy(&copied, 6).await;
    pair.set_and_copy(&copied, 7).await;
    pair.kill_owner().await;
    assert_eq!([pair.score_after_takeover(&uncopied).await, pair.score_after_takeover(&copied).await], [1, 7]);
}

#[tokio::test]
async fn explicit_save_supersedes_the_standby_copy_even_if_state_is_unchanged() {
    let pair = Pair::start().await;
    let room = pair.settled("copied").await;
    let version = pair.stored(&room).await.expect("a snapshot").version;
    pair.set_and_copy(&room, 7).await;
    pair.owner.partners.close();
    pair.tell(&room, "save", 1).await;
    until(async || pair.stored(&room).await.is_some_and(|stored| stored.version > version)).await;
    assert_eq!(pair.copied(&room), Some(7));
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 1);
}

/// Counts its views, each of which starts the pause between patches.
#[derive(Default, Serialize, Deserialize)]
struct Viewed {
    score: u64,
}

static VIEWS: AtomicU64 = AtomicU64::new(0);

impl Room for Viewed {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().patch_rate(1000);
    const SAVING: SaveConfig = Board::<100>::SAVING;

    fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.score = 1;
        Ok(())
    }

    fn on_remote_message(&mut self, _: &mut RoomContext, _: &str, score: Value) {
        self.score = score.as_u64().expect("a score");
    }

    fn view(&self) -> impl Serialize {
        VIEWS.fetch_add(1, Ordering::SeqCst);
        self
    }
}

#[tokio::test]
async fn copy_causes_no_patch() {
    let pair = Pair::start().await;
    let room = pair.settled("viewed").await;
    pair.set_and_copy(&room, 2).await;
    let before = VIEWS.load(Ordering::SeqCst);
    for score in 10..20 {
        pair.set_and_copy(&room, score).await;
    }
    // The patch of the move before these may still have been due.
    let views = VIEWS.load(Ordering::SeqCst) - before;
    assert!((1..=11).contains(&views), "{views} views for ten moves");
}

#[tokio::test]
async fn copying_pauses_during_an_explicit_save() {
    let pair = Pair::start().await;
    let (room, other) = tokio::join!(pair.settled("copied"), pair.settled("copied"));
    pair.set_and_copy(&room, 2).await;
    pair.owner.backend.save_gate.set(Semaphore::new(0)).expect("the first gate");
    pair.tell(&room, "save", 3).await;
    pair.tell(&room, "set", 4).await;
    pair.set_and_copy(&other, 5).await;
    pair.set_and_copy(&other, 6).await;
    assert_eq!(pair.copied(&room), Some(2));
    pair.owner.backend.save_gate.get().expect("the gate").add_permits(1);
    until(async || pair.copied(&room) == Some(4)).await;
}

#[tokio::test]
async fn copy_from_before_a_panic_is_not_restored() {
    let pair = Pair::start().await;
    let room = pair.settled("copied").await;
    pair.set_and_copy(&room, 7).await;
    pair.owner.partners.close();
    let running = pair.owner.manager.room(&room).expect("it runs");
    pair.tell(&room, "panic", 0).await;
    running.wait_until_ended().await;
    assert_eq!(pair.copied(&room), Some(7));
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 1);
}

#[tokio::test]
async fn crash_during_the_pause_after_a_panic_finds_the_latest_copy() {
    let backend = Arc::new(MemoryAdapter::default());
    let owner = Server::start_with::<Board<1>>("owner", &backend, ManagerOptions::default()).await;
    let pair = Pair { owner, standby: Server::start("standby", &backend).await, backend };
    until(async || !pair.owner.partners.chosen().borrow().is_empty()).await;
    let room = pair.settled("copied").await;
    let running = pair.owner.manager.room(&room).expect("it runs");
    pair.tell(&room, "panic", 0).await;
    running.wait_until_ended().await;
    pair.set(&room, 7).await;
    until(async || pair.copied(&room) == Some(7)).await;
    // The second sender's panic delays the restart, and comes before the next copy for the standby.
    pair.set(&room, 8).await;
    pair.owner.manager.request::<()>(&room, "set", &"no score", Duration::from_secs(30)).await.expect_err("a panic");
    until(async || pair.copied(&room) == Some(8)).await;
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 8);
}

#[tokio::test]
async fn snapshot_is_used_if_the_standby_copy_cannot_be_restored() {
    let pair = Pair::start().await;
    let room = pair.settled("copied").await;
    pair.set_and_copy(&room, CURSED).await;
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 1);
    let record = pair.backend.room(&room, Consistency::Linearizable).await.expect("a read");
    assert_eq!(record.expect("a room").failure, None);
}

#[tokio::test]
async fn copy_is_deleted_when_its_room_ends() {
    let pair = Pair::start().await;
    let room = pair.settled("copied").await;
    pair.set_and_copy(&room, 7).await;
    pair.owner.manager.stop(false).await.expect("a stop");
    until(async || pair.copied(&room).is_none()).await;
}

#[tokio::test]
async fn import_supersedes_the_owner_and_its_copy() {
    let pair = Pair::start().await;
    let room = pair.settled("copied").await;
    pair.set_and_copy(&room, 7).await;
    pair.owner.partners.close();
    let running = pair.owner.manager.room(&room).expect("it runs");
    let mut snapshot = pair.stored(&room).await.expect("a snapshot");
    (snapshot.version, snapshot.state["state"]["score"]) = (snapshot.version + 1, json!(42));
    let import = RoomImport {
        server: pair.standby.manager.server_epoch().expect("registered"),
        room_id: room.clone(),
        room_type: snapshot.room_type.clone(),
        spec: RoomTypeSpec::default(),
        is_locked: false,
        may_replace: true,
    };
    import_room(&*pair.backend, import, &snapshot).await.expect("an import");
    assert!(running.save().await.is_err());
    pair.kill_owner().await;
    assert_eq!(pair.score_after_takeover(&room).await, 42);
}

/// A later release of [`Board`], with one more field.
#[derive(Default, Serialize, Deserialize)]
struct BoardWithBest<const VERSION: u32> {
    score: u64,
    squares: [[bool; 20]; 20],
    best: u64,
}

impl<const VERSION: u32> Room for BoardWithBest<VERSION> {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().state_version(VERSION);
    const SAVING: SaveConfig = Board::<100>::SAVING;

    fn on_remote_message(&mut self, _: &mut RoomContext, _: &str, score: Value) {
        self.score = score.as_u64().expect("a score");
    }
}

fn newer_release() -> ManagerOptions {
    let options = ManagerOptions::default();
    ManagerOptions { release: options.release + 1, enable_failover: false, ..options }
}

#[tokio::test]
async fn copy_keeps_a_field_that_its_release_does_not_know() {
    let pair = Pair::start().await;
    let newer = DistributedRoomManager::new(Arc::clone(&pair.backend) as _, newer_release());
    newer.define("copied", RoomConfig::new(), hosted::<BoardWithBest<1>>).unwrap();
    newer.start().await.unwrap();
    let room = newer.create(&"copied".parse().unwrap(), Value::Null).await.unwrap().id().clone();
    newer.drain().await;
    pair.owner.backend.save_gate.set(Semaphore::new(0)).unwrap();
    pair.set_and_copy(&room, 7).await;
    pair.kill_owner().await;
    assert_eq!(
        pair.taken_over(&room).await.state["state"],
        json!(BoardWithBest::<1> { score: 7, ..Default::default() })
    );
}

#[tokio::test]
async fn older_server_passes_a_copy_on_and_players_learn_of_the_failover() {
    let backend = Arc::new(MemoryAdapter::default());
    let owner = Server::start_with::<BoardWithBest<2>>("owner", &backend, newer_release()).await;
    let pair = Pair { standby: Server::start("standby", &backend).await, owner, backend };
    until(async || !pair.owner.partners.chosen().borrow().is_empty()).await;
    let newer = DistributedRoomManager::new(Arc::clone(&pair.backend) as _, newer_release());
    newer.define("copied", RoomConfig::new(), hosted::<BoardWithBest<2>>).unwrap();
    newer.start().await.unwrap();
    let room = pair.create("copied").await;
    pair.owner.backend.save_gate.set(Semaphore::new(0)).unwrap();
    pair.join(&room, "ada").await;
    let token = pair.owner.manager.room(&room).unwrap().players()[0].session_token().unwrap();
    pair.set_and_copy(&room, 7).await;
    pair.kill_owner().await;
    until(async || newer.save_snapshot(&room).await.is_ok()).await;
    assert_eq!(pair.stored(&room).await.unwrap().state["state"]["score"], 7);
    let (connection, mut inbox) = Connection::new(64);
    newer.reconnect(&token, connection, Box::new(|_| None)).await.unwrap();
    assert!(format!("{:?}", inbox.recv().await).contains("$restored"));
}

/// A room that JSON cannot hold while it has walls.
#[derive(Default, Serialize, Deserialize)]
struct Maze<const SNAPSHOT_HOURS: u64> {
    score: u64,
    walls: BTreeMap<(u8, u8), bool>,
}

impl<const SNAPSHOT_HOURS: u64> Room for Maze<SNAPSHOT_HOURS> {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().copy_rate(100).snapshot_interval(Duration::from_hours(SNAPSHOT_HOURS));

    fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.score = 1;
        Ok(())
    }

    fn on_remote_request(&mut self, _: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        self.score = request.data().as_u64().expect("a score");
        self.walls = (self.score == CURSED).then_some(((1, 1), true)).into_iter().collect();
        Ok(Value::Null)
    }

    fn view(&self) -> impl Serialize {}
}

/// Changes the room for longer than an early snapshot may take to begin. Each answer shows that no output is discarded.
async fn keep_setting(pair: &Pair, room: &RoomId, score: u64) {
    for _ in 0..30 {
        pair.set(room, score).await;
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn failed_copy_causes_one_early_snapshot_until_a_copy_succeeds() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let have_failed = |count| recorder.handle().render().contains(&format!("unsavable_states_total {count}\n"));
    let pair = Pair::start().await;
    define::<Maze<10_000>>(&pair.owner.manager, "maze").expect("a type");
    let room = pair.settled("maze").await;
    for count in [1, 2] {
        pair.set(&room, CURSED).await;
        until(async || have_failed(count)).await;
        assert!(pair.owner.manager.health().await.iter().any(|problem| problem.message.contains("cannot be saved")));
        keep_setting(&pair, &room, CURSED).await;
        assert!(have_failed(count));
        pair.set(&room, 100 + count).await;
        until(async || pair.copied(&room) == Some(100 + count)).await;
    }
}

#[tokio::test]
async fn failed_copy_causes_no_snapshot_in_a_room_without_periodic_ones() {
    let pair = Pair::start().await;
    define::<Maze<0>>(&pair.owner.manager, "maze").expect("a type");
    let room = pair.create("maze").await;
    pair.join(&room, "ada").await;
    pair.owner.manager.save_snapshot(&room).await.expect("a save");
    pair.set(&room, 7).await;
    until(async || pair.copied(&room) == Some(7)).await;
    keep_setting(&pair, &room, CURSED).await;
    assert!(!pair.owner.manager.health().await.iter().any(|problem| problem.message.contains("cannot be saved")));
}
