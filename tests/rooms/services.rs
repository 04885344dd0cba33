//! Requests to a game's services.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    adapter::carry_over,
    game::{TestCluster, TestGame, TestPlayer, TestRoom, hosted},
    internals::{BacklogSummary, CallChange, CallContent, ServiceCall, StoredCall, internal_registry},
    prelude::*,
    room::RoomOrder,
};
use tokio::time::{Instant, sleep};

use crate::fixtures::{
    cluster::{Guest, backend, bare, record},
    flaky::Flaky,
};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Database {
    is_down: bool,
    calls: Vec<ServiceRequest>,
    rows: Vec<String>,
}

type Shared = Arc<Mutex<Database>>;

async fn write(database: &Shared, request: ServiceRequest) -> Result<usize, ServiceError> {
    database.lock().calls.push(request.clone());
    let row = request.data().as_str().ok_or("not a text")?;
    match (row, request.attempt()) {
        ("panic", 1) => panic!("a bug"),
        ("hang", 1) | ("crash", ..=4) => std::future::pending().await,
        ("invalid", 1) => return Err(ServiceError::permanent("no such table")),
        ("slow", _) => sleep(SECOND * 25).await,
        ("brief", _) => sleep(SECOND).await,
        _ => {}
    }
    let mut database = database.lock();
    if database.is_down {
        return Err("the database is down".into());
    }
    database.rows.push(row.to_owned());
    Ok(database.rows.len())
}

#[derive(Default, Serialize, Deserialize)]
struct Match {
    answers: Vec<Value>,
    last_rows: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty", default)]
    ballast: String,
}

#[derive(Deserialize)]
enum Input {
    Write(String, usize),
    WriteAtEnd(String, usize),
    Panic,
    Ballast(usize),
}

impl Match {
    fn send(ctx: &RoomContext, row: &str) {
        ctx.request("results", "row", row, |room: &mut Self, _, answer| room.note(answer));
    }

    fn note(&mut self, answer: Result<Value, RequestError>) {
        self.answers.push(answer.unwrap_or_else(|error| json!(error)["code"].take()));
    }

    fn act(&mut self, ctx: &RoomContext, input: Input) {
        match input {
            Input::Write(row, count) => (0..count).for_each(|_| Self::send(ctx, &row)),
            Input::WriteAtEnd(row, count) => self.last_rows = vec![row; count],
            Input::Ballast(bytes) => self.ballast = "x".repeat(bytes),
            Input::Panic => {
                Self::send(ctx, "undone");
                panic!("a bug");
            }
        }
    }
}

impl Room for Match {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().snapshot_interval(Duration::from_secs(30));

    fn view(&self) -> impl Serialize {
        json!({ "answers": self.answers })
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        self.act(ctx, input);
        Ok(())
    }

    fn on_restored_answer(&mut self, _: &mut RoomContext, _: RoomRequest, answer: Result<Value, RequestError>) {
        self.note(answer);
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, _: &str) {
        match player.id().as_str() {
            "bug" => panic!("a bug"),
            "writer" => Self::send(ctx, "profile"),
            _ => {}
        }
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        for row in &self.last_rows {
            Self::send(ctx, row);
        }
    }
}

fn game(database: &Shared) -> TestGame {
    let database = Arc::clone(database);
    TestGame::new().room::<Match>("match").service("results", async move |request| write(&database, request).await)
}

async fn start(servers: usize, is_down: bool) -> (TestCluster, Shared) {
    let database = Arc::new(Mutex::new(Database { is_down, ..Database::default() }));
    (game(&database).start(servers).await, database)
}

fn results() -> RoomId {
    RoomId::new("results").expect("a name")
}

async fn summary(adapter: &Arc<dyn DistributedAdapter>) -> BacklogSummary {
    let backlogs = internal_registry(&**adapter).expect("built in").backlogs().await;
    backlogs.expect("connected").remove(&results()).unwrap_or_default()
}

async fn wait_for_rows(database: &Shared, count: usize) {
    let deadline = Instant::now() + SECOND * 90;
    while database.lock().rows.len() < count {
        assert!(Instant::now() < deadline, "only {} of {count} rows", database.lock().rows.len());
        sleep(SECOND / 10).await;
    }
}

fn ids(database: &Shared) -> BTreeSet<String> {
    database.lock().calls.iter().map(|call| call.id().to_owned()).collect()
}

async fn problems(cluster: &TestCluster) -> String {
    cluster.manager(0).health().await.into_iter().map(|finding| finding.message).collect()
}

async fn dispose(manager: &DistributedRoomManager, room: &RoomId) {
    manager.order(room, &RoomOrder::Dispose { reason: "over".to_owned() }).await.expect("removed");
}

#[tokio::test(start_paused = true)]
async fn service_is_called_once_and_without_delay() {
    let (cluster, database) = start(3, false).await;
    let (mut ada, began) = (cluster.join("ada").await, Instant::now());
    ada.say("write", ("row", 1)).await;
    ada.sees(|state| state["answers"] == json!([1])).await;
    assert!(began.elapsed() < SECOND / 5);
    ada.say("write", ("slow", 1)).await;
    sleep(SECOND * 90).await;
    assert_eq!(database.lock().calls.len(), 2, "a slow call keeps its claim");
    assert_eq!(summary(cluster.manager(0).adapter()).await, BacklogSummary::default());
}

#[tokio::test(start_paused = true)]
async fn answer_arrives_after_a_kill_and_an_outage_of_an_hour() {
    let (mut cluster, database) = start(2, true).await;
    let mut ada = cluster.join("ada").await;
    ada.request("write", ("row", 1)).await.unwrap();
    cluster.kill(ada.server()).await;
    ada.request("ballast", 0).await.unwrap();
    sleep(Duration::from_mins(61)).await;
    database.lock().is_down = false;
    wait_for_rows(&database, 1).await;
    ada.sees(|state| state["answers"] == json!([1])).await;
    assert_eq!(ids(&database).len(), 1);
    assert!((70..100).contains(&database.lock().calls.len()));
}

#[tokio::test(start_paused = true)]
async fn requests_outlive_an_empty_room_and_its_server() {
    let (mut cluster, database) = start(2, true).await;
    let mut ada = cluster.join("ada").await;
    ada.request("write", ("row", 1)).await.unwrap();
    ada.request("writeAtEnd", ("last", 2_000)).await.unwrap();
    let owner = cluster.manager(ada.server());
    owner.leave(ada.id(), "left").await;
    sleep(SECOND * 15).await;
    assert_eq!(record(owner.adapter(), ada.room_id()).await, None);
    assert_eq!(summary(owner.adapter()).await.waiting, 2_001);
    assert!(database.lock().calls.len() < 2 * 32 * 15, "an outage limits the attempts");
    cluster.kill(ada.server()).await;
    database.lock().is_down = false;
    wait_for_rows(&database, 2_001).await;
    assert_eq!(ids(&database).len(), 2_001);
}

/// Returns a player who has entered an empty room 8 s into its wait for an answer.
async fn enter_waiting_room(cluster: &TestCluster) -> TestPlayer {
    let mut ada = cluster.join("ada").await;
    ada.request("write", ("row", 1)).await.expect("an answer");
    cluster.manager(0).leave(ada.id(), "left").await;
    sleep(SECOND * 8).await;
    cluster.join_room("bob", ada.room_id(), Value::Null).await
}

#[tokio::test(start_paused = true)]
async fn entry_cancels_the_idle_wait() {
    let (cluster, database) = start(1, true).await;
    let mut bob = enter_waiting_room(&cluster).await;
    sleep(SECOND * 60).await;
    database.lock().is_down = false;
    wait_for_rows(&database, 1).await;
    bob.sees(|state| state["answers"] == json!([1])).await;
}

#[tokio::test(start_paused = true)]
async fn idle_wait_starts_again_after_a_visit() {
    let (cluster, _) = start(1, true).await;
    let bob = enter_waiting_room(&cluster).await;
    let owner = cluster.manager(0);
    owner.leave(bob.id(), "left").await;
    sleep(SECOND * 9).await;
    assert!(record(owner.adapter(), bob.room_id()).await.is_some());
    sleep(SECOND * 6).await;
    assert_eq!(record(owner.adapter(), bob.room_id()).await, None);
}

#[tokio::test(start_paused = true)]
async fn busy_room_stays_below_its_limit_during_an_outage() {
    let (cluster, database) = start(1, true).await;
    let mut ada = cluster.join("ada").await;
    for _ in 0..12 {
        ada.request("write", ("x".repeat(10_000), 5)).await.unwrap();
        sleep(SECOND).await;
    }
    ada.sees(|state| state["answers"][0] == "TIMEOUT").await;
    database.lock().is_down = false;
    wait_for_rows(&database, 60).await;
}

#[tokio::test(start_paused = true)]
async fn panicking_and_hanging_services_are_called_again() {
    let (cluster, database) = start(1, false).await;
    let mut ada = cluster.join("ada").await;
    ada.request("write", ("panic", 1)).await.unwrap();
    wait_for_rows(&database, 1).await;
    ada.request("write", ("hang", 40)).await.unwrap();
    sleep(SECOND * 20).await;
    assert_eq!(database.lock().calls.len(), 2 + 32, "the limit of concurrent calls");
    sleep(SECOND * 12).await;
    assert!(problems(&cluster).await.contains("service results keeps failing"));
    wait_for_rows(&database, 41).await;
}

#[tokio::test(start_paused = true)]
async fn request_that_crashes_servers_gets_growing_pauses() {
    let (mut cluster, database) = start(1, false).await;
    cluster.join("ada").await.request("write", ("crash", 1)).await.unwrap();
    for (deaths, seconds) in (1..).zip([3..7, 8..22, 298..602, 3_598..7_202]) {
        sleep(SECOND / 2).await;
        // The server dies before the call returns.
        let began = Instant::now();
        cluster.kill(0).await;
        cluster.deploy_game(0, &game(&database)).await;
        assert_eq!(problems(&cluster).await.contains("servers have repeatedly ended"), deaths > 2);
        while database.lock().calls.len() == deaths && seconds.end > began.elapsed().as_secs() {
            sleep(SECOND / 2).await;
        }
        assert!(seconds.contains(&began.elapsed().as_secs()), "death {deaths}: {:?}", began.elapsed());
    }
    wait_for_rows(&database, 1).await;
    assert_eq!(ids(&database).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn backlog_of_a_removed_service_is_a_problem() {
    let (mut cluster, database) = start(1, true).await;
    cluster.join("ada").await.request("write", ("row", 1)).await.unwrap();
    cluster.deploy_game(0, &TestGame::new().room::<Match>("match")).await;
    sleep(SECOND * 90).await;
    assert!(problems(&cluster).await.contains("service results has overdue requests"));
    database.lock().is_down = false;
    cluster.deploy_game(0, &game(&database)).await;
    wait_for_rows(&database, 1).await;
    assert_eq!(problems(&cluster).await, "");
}

#[tokio::test(start_paused = true)]
async fn permanent_failure_is_kept_until_an_operator_retries_it() {
    let (cluster, database) = start(1, false).await;
    let (mut ada, manager) = (cluster.join("ada").await, cluster.manager(0));
    ada.say("write", ("invalid", 1)).await;
    ada.sees(|state| state["answers"] == json!(["REFUSED"])).await;
    sleep(SECOND * 90).await;
    let registry = internal_registry(&**manager.adapter()).unwrap();
    let failed = registry.list_calls(&results(), true, 9).await.unwrap().remove(0);
    assert_eq!((failed.attempts, failed.error.as_str()), (1, "no such table"));
    registry.update_calls(&results(), vec![failed.update(CallChange::Postpone(0, String::new()))]).await.unwrap();
    wait_for_rows(&database, 1).await;
}

#[tokio::test(start_paused = true)]
async fn request_of_a_panicking_hook_is_not_sent() {
    // Without a snapshot, the panic removes the room.
    for wait in [Duration::ZERO, SECOND * 2] {
        let (cluster, database) = start(1, false).await;
        let mut ada = cluster.join("ada").await;
        sleep(wait).await;
        ada.say("panic", ()).await;
        sleep(SECOND * 90).await;
        assert!(database.lock().calls.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn room_that_a_panic_ends_sends_the_requests_of_on_dispose() {
    let (cluster, database) = start(1, false).await;
    let mut ada = cluster.join("ada").await;
    ada.say("ballast", 1 << 20).await;
    ada.say("writeAtEnd", ("last", 1)).await;
    ada.say("panic", ()).await;
    wait_for_rows(&database, 1).await;
}

#[tokio::test(start_paused = true)]
async fn panic_in_a_last_on_leave_skips_no_other_player() {
    let (cluster, database) = start(1, false).await;
    let (first, _second) = (cluster.join("bug").await, cluster.join("writer").await);
    dispose(&cluster.manager(0), first.room_id()).await;
    wait_for_rows(&database, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn service_that_blocks_its_thread_keeps_its_claim() {
    let (manager, (_unblock_on_drop, blocked)) = (bare(&backend(), "a", |_| {}), std::sync::mpsc::channel::<()>());
    let blocked = Arc::new(Mutex::new(blocked));
    manager.define_service("results", async move |_| Ok(blocked.lock().recv().is_ok())).unwrap();
    manager.start().await.unwrap();
    let content = CallContent::Request(String::new(), "0".into());
    let call = ServiceCall { id: "1".into(), service: results(), sender: results(), created_ms: 0, content };
    let registry = internal_registry(&**manager.adapter()).unwrap();
    registry.add_calls(vec![StoredCall::new(call, None)]).await.unwrap();
    let mut last_ms = 0;
    test_support::wait::until("a longer claim", async || {
        let claim_ms = summary(manager.adapter()).await.postponed_ms;
        let before_ms = std::mem::replace(&mut last_ms, claim_ms);
        (1..claim_ms).contains(&before_ms).then_some(()).ok_or(claim_ms)
    })
    .await;
    assert_eq!(registry.list_calls(&results(), false, 1).await.unwrap()[0].attempts, 1);
}

#[tokio::test(start_paused = true)]
async fn request_of_an_unsavable_room_waits_for_a_save_or_the_end() {
    let (cluster, database) = start(1, false).await;
    let mut ada = cluster.join("ada").await;
    for (rows, ends) in [(0, false), (1, true)] {
        ada.say("ballast", 1 << 20).await;
        ada.say("write", ("row", 1)).await;
        sleep(SECOND / 4).await;
        assert_eq!(database.lock().calls.len(), rows);
        if ends {
            cluster.manager(0).leave(ada.id(), "left").await;
        } else {
            ada.say("ballast", 0).await;
        }
        wait_for_rows(&database, rows + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn service_is_not_called_before_the_save() {
    let (flaky, database) = (Arc::<Flaky>::default(), Shared::default());
    let (manager, shared) = (bare(&(Arc::clone(&flaky) as _), "a", |_| {}), Arc::clone(&database));
    manager.define("match", Match::CONFIG, hosted::<Match>).unwrap();
    manager.define_service("results", async move |request| write(&shared, request).await).unwrap();
    assert!(manager.define_single("results", Match::CONFIG, hosted::<Match>).is_err());
    manager.start().await.unwrap();
    assert!(manager.define_service("late", async |_| Ok(())).is_err());
    let guest = Guest::new("ada");
    let room = manager.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    guest.join_room(&manager, room.id(), None).await.unwrap();
    flaky.unavailable.store(true, Ordering::SeqCst);
    manager.handle_message(&guest.id, "write", json!(["row", 1])).await.unwrap();
    sleep(SECOND * 2).await;
    assert!(database.lock().calls.is_empty());
    flaky.unavailable.store(false, Ordering::SeqCst);
    wait_for_rows(&database, 1).await;
}

#[tokio::test(start_paused = true)]
async fn room_on_a_server_without_the_service_gets_its_answer() {
    let (mut cluster, database) = start(2, true).await;
    let mut ada = cluster.join("ada").await;
    ada.request("write", ("row", 1)).await.unwrap();
    let first = ada.server();
    cluster.deploy_game(1 - first, &TestGame::new().room::<Match>("match")).await;
    cluster.deploy_game(first, &game(&database)).await;
    database.lock().is_down = false;
    ada.sees(|state| state["answers"] == json!([1])).await;
    assert_ne!(ada.server(), first);
}

#[tokio::test(start_paused = true)]
async fn stopping_server_finishes_the_calls_of_its_last_hooks() {
    let (cluster, database) = start(1, false).await;
    let mut ada = cluster.join("ada").await;
    ada.request("writeAtEnd", ("brief", 40)).await.unwrap();
    cluster.manager(0).stop(false).await.unwrap();
    assert_eq!(database.lock().rows.len(), 40);
}

#[tokio::test(start_paused = true)]
async fn full_backlog_refuses_new_requests() {
    let (cluster, _) = start(1, false).await;
    let (mut ada, manager) = (cluster.join("ada").await, cluster.manager(0));
    let content = CallContent::Request(String::new(), "0".repeat(1 << 20).into());
    let call = ServiceCall { id: "".into(), service: results(), sender: results(), created_ms: 0, content };
    let failed = |id: u32| StoredCall {
        has_failed: true,
        ..StoredCall::new(ServiceCall { id: id.to_string().into(), ..call.clone() }, None)
    };
    let registry = internal_registry(&**manager.adapter()).unwrap();
    registry.add_calls((0..256).map(failed).collect()).await.unwrap();
    sleep(SECOND * 2).await;
    ada.say("write", ("row", 1)).await;
    ada.sees(|state| state["answers"] == json!(["INVALID_REQUEST"])).await;
    registry.update_calls(&results(), vec![failed(0).update(CallChange::Remove)]).await.unwrap();
    sleep(SECOND * 2).await;
    ada.say("write", ("row", 1)).await;
    ada.sees(|state| state["answers"][1] == 1).await;
}

#[tokio::test(start_paused = true)]
async fn backlog_is_carried_to_another_backend() {
    let (cluster, _) = start(1, true).await;
    let (mut ada, manager) = (cluster.join("ada").await, cluster.manager(0));
    ada.request("write", ("invalid", 1)).await.unwrap();
    ada.request("writeAtEnd", ("last", 70)).await.unwrap();
    dispose(&manager, ada.room_id()).await;
    let other = backend();
    other.connect().await.unwrap();
    manager.drain().await;
    carry_over(&**manager.adapter(), &*other).await.unwrap();
    let carried = summary(&other).await;
    assert_eq!((carried.waiting, carried.failed), (70, 1));
}

#[test]
fn test_room_retries_a_service_across_a_restart() {
    let database = Arc::new(Mutex::new(Database { is_down: true, ..Database::default() }));
    let shared = Arc::clone(&database);
    let builder = TestRoom::<Match>::builder().service("results", async move |request| write(&shared, request).await);
    let mut room = builder.create(Value::Null).strict();
    let ada = room.join("ada");
    room.say(&ada, Input::Write("row".to_owned(), 1));
    room.restart();
    room.advance(SECOND * 7);
    assert_eq!((database.lock().calls.len(), room.open_requests().len()), (4, 1));
    database.lock().is_down = false;
    room.advance(SECOND * 8);
    assert_eq!((&room.answers[..], ids(&database).len()), (&[json!(1)][..], 1));
    room.say(&ada, Input::Write("x".repeat(60_000), 5));
    assert_eq!(room.answers[1], "INVALID_REQUEST", "the room's limit");
    room.say(&ada, Input::WriteAtEnd("last".to_owned(), 1));
    room.context().dispose("over");
    room.advance(Duration::ZERO);
    assert_eq!(database.lock().rows.last().unwrap(), "last");
}

#[test]
fn test_room_has_shared_values_in_its_first_hook() {
    #[derive(Default, Serialize, Deserialize)]
    struct Arena {
        score: u32,
    }
    impl Room for Arena {
        type Input = ();
        fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
            self.on_restore(ctx)
        }
        fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
            self.score += *ctx.shared::<u32>();
            Ok(())
        }
    }
    let room = TestRoom::<Arena>::builder().share(7_u32).create(Value::Null);
    assert_eq!(TestRoom::<Arena>::builder().share(1_u32).restore(room.saved()).score, 8);
}
