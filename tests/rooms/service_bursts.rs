//! Bursts of requests to services: those that a snapshot has no space for, and those that a limit refuses.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    game::{TestCluster, TestGame, TestRoom, hosted},
    model::NewServer,
    prelude::*,
};
use tokio::time::sleep;

use crate::fixtures::{cluster::bare, flaky::Flaky};

const SECOND: Duration = Duration::from_secs(1);
const SNAPSHOT_MAX: usize = 1 << 20;

#[derive(Default, Serialize, Deserialize)]
struct Guild {
    chronicle: String,
    answers: usize,
    errors: Vec<String>,
    writes_in_on_error: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Action {
    /// Saves a state that leaves about so many bytes of the snapshot free.
    Leave(usize),
    /// So many writes of a kilobyte to this service.
    Write(String, usize),
    /// The same with answers.
    Ask(String, usize),
    WriteInOnError,
    End,
}

#[derive(Deserialize)]
enum Input {
    Act(Vec<Action>),
}

impl Guild {
    fn act(&mut self, ctx: &RoomContext, actions: Vec<Action>) -> Value {
        let row = "x".repeat(1_000);
        for action in actions {
            match action {
                Action::Leave(bytes) => {
                    self.chronicle = "x".repeat(SNAPSHOT_MAX - bytes);
                    ctx.save();
                }
                Action::Write(service, count) => (0..count).for_each(|_| ctx.send_to_service(&service, "row", &row)),
                Action::Ask(service, count) => (0..count).for_each(|_| {
                    ctx.request(&service, "row", &row, |room: &mut Self, _, answer: Result<(), _>| {
                        room.answers += usize::from(answer.is_ok());
                        room.errors
                            .extend(matches!(answer, Err(RequestError::NotHandled(_))).then(|| "refused".to_owned()));
                        room.errors
                            .extend(matches!(answer, Err(RequestError::TimedOut(_))).then(|| "timeout".to_owned()));
                    });
                }),
                Action::WriteInOnError => self.writes_in_on_error = true,
                Action::End => ctx.dispose("over"),
            }
        }
        json!({ "answers": self.answers, "errors": self.errors })
    }
}

impl Room for Guild {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().snapshot_interval(Duration::from_hours(10_000));

    fn view(&self) -> impl Serialize {}

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        self.on_request(ctx, player, input).map(drop)
    }

    fn on_request(
        &mut self,
        ctx: &mut RoomContext,
        _: &Player,
        Input::Act(actions): Input,
    ) -> Result<Value, RoomError> {
        Ok(self.act(ctx, actions))
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        Ok(self.act(ctx, Vec::deserialize(request.data())?))
    }

    fn on_restored_answer(&mut self, _: &mut RoomContext, _: RoomRequest, answer: Result<Value, RequestError>) {
        self.answers += usize::from(answer.is_ok());
        self.errors.extend(matches!(answer, Err(RequestError::NotHandled(_))).then(|| "refused before".to_owned()));
    }

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        self.errors.push(match error {
            RoomError::Request(RequestError::NotHandled(_)) => "lost".to_owned(),
            RoomError::Request(RequestError::TimedOut(_)) => "unknown".to_owned(),
            other => other.to_string(),
        });
        if self.writes_in_on_error {
            ctx.send_to_service("gold", "error", &"x".repeat(10_000));
        }
    }
}

/// The ids of the requests that services have handled.
type Rows = Arc<Mutex<BTreeSet<String>>>;

async fn store(rows: Rows, delay: Duration, request: ServiceRequest) -> Result<(), ServiceError> {
    sleep(delay).await;
    rows.lock().insert(request.id().to_owned());
    Ok(())
}

async fn start(servers: usize) -> (TestCluster, Rows) {
    let (rows, mut game) = (Rows::default(), TestGame::new().room::<Guild>("guild"));
    for (name, delay) in [("gold", Duration::ZERO), ("statistics", Duration::ZERO), ("slow", SECOND * 10)] {
        let rows = Arc::clone(&rows);
        game = game.service(name, move |request| store(rows, delay, request));
    }
    (game.start(servers).await, rows)
}

async fn problems(manager: &DistributedRoomManager) -> String {
    manager.health().await.into_iter().map(|finding| finding.message).collect()
}

#[tokio::test(start_paused = true)]
async fn only_writes_without_space_are_refused_and_the_room_stays_savable() {
    // The second state shrinks in the hook that writes.
    for (before, after, stored) in [(500_000, 1_500, 0..=1), (1_500, 500_000, 300..=300), (300_000, 300_000, 230..=260)]
    {
        let (mut cluster, rows) = start(2).await;
        let mut ada = cluster.join("ada").await;
        ada.request("act", json!([{ "leave": before }])).await.unwrap();
        let burst = json!([{ "write": ["gold", 150] }, { "write": ["statistics", 150] }, { "leave": after }]);
        ada.request("act", burst).await.unwrap();
        sleep(SECOND).await;
        let errors = ada.request("act", json!([{ "leave": after - 1 }])).await.unwrap()["errors"].clone();
        cluster.kill(ada.server()).await;
        sleep(SECOND * 15).await;
        let count = rows.lock().len();
        assert!(stored.contains(&count), "{count} rows with {after} free bytes");
        assert_eq!(errors, if count == 300 { json!([]) } else { json!(["lost"]) });
    }
}

#[tokio::test(start_paused = true)]
async fn request_without_space_is_refused_and_never_called() {
    let (cluster, rows) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("act", json!([{ "leave": 14_000 }, { "ask": ["gold", 20] }])).await.unwrap();
    sleep(SECOND * 15).await;
    let called = rows.lock().len();
    assert!((9..=12).contains(&called), "{called}");
    let expected = json!({ "answers": called, "errors": vec!["refused"; 20 - called] });
    assert_eq!(ada.request("act", json!([])).await, Ok(expected));
}

#[tokio::test(start_paused = true)]
async fn state_can_grow_while_requests_wait_for_their_answers() {
    let (cluster, rows) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("act", json!([{ "ask": ["slow", 20] }, { "write": ["slow", 10] }])).await.unwrap();
    ada.request("act", json!([{ "leave": 2_000 }])).await.unwrap();
    sleep(SECOND * 15).await;
    assert_eq!(ada.request("act", json!([])).await, Ok(json!({ "answers": 20, "errors": [] })));
    assert_eq!(rows.lock().len(), 30);
    assert_eq!(problems(&cluster.manager(0)).await, "");
}

#[tokio::test(start_paused = true)]
async fn growing_state_displaces_stored_writes_before_awaited_answers() {
    let (mut cluster, _) = start(2).await;
    let mut ada = cluster.join("ada").await;
    ada.request("act", json!([{ "write": ["slow", 20] }, { "ask": ["slow", 2] }])).await.unwrap();
    ada.request("act", json!([{ "leave": 9_000 }])).await.unwrap();
    cluster.kill(ada.server()).await;
    ada.request("act", json!([])).await.unwrap();
    sleep(SECOND * 25).await;
    assert_eq!(ada.request("act", json!([])).await, Ok(json!({ "answers": 2, "errors": [] })));
}

#[tokio::test(start_paused = true)]
async fn graceful_stop_gives_an_outcome_to_requests_without_space() {
    for (free, answers, timeouts) in [(2_000, 0, 20), (30_000, 20, 0)] {
        let (cluster, rows) = start(2).await;
        let mut ada = cluster.join("ada").await;
        ada.request("act", json!([{ "ask": ["slow", 20] }])).await.unwrap();
        ada.request("act", json!([{ "leave": free }])).await.unwrap();
        cluster.manager(ada.server()).stop(true).await.unwrap();
        ada.request("act", json!([])).await.unwrap();
        sleep(SECOND * 25).await;
        assert_eq!(rows.lock().len(), 20);
        let expected = json!({ "answers": answers, "errors": vec!["timeout"; timeouts] });
        assert_eq!(ada.request("act", json!([])).await, Ok(expected));
    }
}

/// Stops a server between the snapshot of these actions and the backlog. Returns another server, and the room.
async fn crash_before_the_backlog(actions: Value, rows: &Rows) -> (DistributedRoomManager, RoomId) {
    let memory = Arc::new(MemoryAdapter::default());
    let flaky = Arc::new(Flaky::new(&memory));
    let (owner, heir) = (bare(&(Arc::clone(&flaky) as _), "a", |_| {}), bare(&(Arc::clone(&memory) as _), "b", |_| {}));
    for manager in [&owner, &heir] {
        let rows = Arc::clone(rows);
        manager.define("guild", Guild::CONFIG, hosted::<Guild>).expect("a type");
        manager.define_service("gold", move |request| store(rows, Duration::ZERO, request)).expect("a service");
        manager.start().await.expect("a start");
    }
    let room = owner.create(&"guild".parse().expect("a name"), Value::Null).await.expect("a room").id().clone();
    sleep(SECOND * 2).await;
    flaky.fails_after_save.store(true, Ordering::SeqCst);
    owner.request::<Value>(&room, "act", &actions, SECOND).await.expect_err("nothing is acknowledged");
    memory.register_server(NewServer::new(owner.options().server_id.clone(), "a", 1)).await.expect("a new epoch");
    sleep(SECOND * 10).await;
    (heir, room)
}

#[tokio::test(start_paused = true)]
async fn crash_before_the_backlog_loses_only_writes_without_space_and_says_so() {
    for (free, stored, errors) in [(28_000, 20..=20, json!([])), (14_000, 9..=11, json!(["unknown"]))] {
        let rows = Rows::default();
        let (heir, room) = crash_before_the_backlog(json!([{ "leave": free }, { "write": ["gold", 20] }]), &rows).await;
        assert!(stored.contains(&rows.lock().len()), "with {free} free bytes: {rows:?}");
        assert_eq!(heir.request::<Value>(&room, "act", &json!([]), SECOND).await.unwrap()["errors"], errors);
        assert_eq!(problems(&heir).await.contains("may be lost"), errors != json!([]));
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_reaches_its_room_after_a_crash() {
    let rows = Rows::default();
    let (heir, room) = crash_before_the_backlog(json!([{ "ask": ["gold", 250] }]), &rows).await;
    let called = rows.lock().len();
    assert!(called < 250);
    let errors = heir.request::<Value>(&room, "act", &json!([]), SECOND).await.unwrap()["errors"].take();
    assert_eq!(errors, json!(vec!["refused before"; 250 - called]));
}

#[tokio::test(start_paused = true)]
async fn refusal_that_has_arrived_is_not_repeated_after_a_crash() {
    let (mut cluster, rows) = start(2).await;
    let mut ada = cluster.join("ada").await;
    ada.request("act", json!([{ "ask": ["gold", 250] }])).await.unwrap();
    sleep(SECOND * 5).await;
    let before = ada.request("act", json!([{ "leave": 500_000 }])).await.unwrap();
    assert_eq!(before["errors"], json!(vec!["refused"; 250 - rows.lock().len()]));
    cluster.kill(ada.server()).await;
    sleep(SECOND * 15).await;
    assert_eq!(ada.request("act", json!([])).await, Ok(before));
}

#[tokio::test(start_paused = true)]
async fn refusals_take_no_space_from_the_state_or_from_accepted_requests() {
    let mut called = Vec::new();
    for free in [900_000, 300_000] {
        let (cluster, rows) = start(1).await;
        let mut ada = cluster.join("ada").await;
        ada.request("act", json!([{ "leave": free }, { "ask": ["gold", 1000] }])).await.unwrap();
        sleep(SECOND * 15).await;
        let count = rows.lock().len();
        assert_eq!(ada.request("act", json!([])).await.unwrap()["errors"], json!(vec!["refused"; 1000 - count]));
        called.push(count);
    }
    assert_eq!(called[0], called[1]);
}

#[tokio::test(start_paused = true)]
async fn refusal_reaches_its_room_after_a_failed_save() {
    let (cluster, _) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.say("act", json!([{ "leave": 0 }, { "ask": ["gold", 250] }])).await;
    sleep(SECOND * 5).await;
    let errors = ada.request("act", json!([{ "leave": 900_000 }])).await.unwrap()["errors"].take();
    assert!(errors.as_array().unwrap().contains(&json!("refused")), "{errors}");
}

#[tokio::test(start_paused = true)]
async fn burst_of_an_ending_room_needs_no_space_in_its_snapshot() {
    let (cluster, rows) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.say("act", json!([{ "leave": 2_000 }, { "write": ["gold", 100] }, "end"])).await;
    sleep(SECOND * 5).await;
    assert_eq!(rows.lock().len(), 100);
}

#[tokio::test(start_paused = true)]
async fn on_error_hears_of_lost_writes_once_for_each_hook_and_not_of_its_own() {
    let (cluster, rows) = start(1).await;
    let mut ada = cluster.join("ada").await;
    for (hooks, service) in [(1, "gold"), (2, "gold"), (3, "missing")] {
        ada.request("act", json!(["writeInOnError", { "write": [service, 250] }])).await.unwrap();
        sleep(SECOND * 5).await;
        assert_eq!(ada.request("act", json!([])).await.unwrap()["errors"], json!(vec!["lost"; hooks]));
    }
    assert!(rows.lock().len() > 400, "the writes within the limit are stored");
}

#[tokio::test(start_paused = true)]
async fn status_shows_lost_writes_for_ten_minutes_after_their_room_has_ended() {
    let (cluster, _) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("act", json!([{ "ask": ["gold", 250] }])).await.unwrap();
    assert_eq!(problems(&cluster.manager(0)).await, "", "the closure of a request gets its refusal");
    ada.say("act", json!([{ "write": ["gold", 250] }, "end"])).await;
    sleep(Duration::from_mins(9)).await;
    assert!(problems(&cluster.manager(0)).await.contains("writes to service gold are lost"));
    sleep(Duration::from_mins(2)).await;
    assert_eq!(problems(&cluster.manager(0)).await, "");
}

#[test]
fn test_room_reports_lost_writes_but_needs_no_service() {
    let mut room = TestRoom::<Guild>::builder().service("gold", async |_| Ok(())).create(Value::Null);
    let ada = room.join("ada");
    for service in ["gold", "gold", "missing"] {
        room.say(&ada, Input::Act(vec![Action::WriteInOnError, Action::Write(service.to_owned(), 250)]));
    }
    assert_eq!(room.errors, ["lost", "lost"]);
}

#[test]
fn one_hook_pays_800_players_singly_or_8000_in_batches() {
    for (players, batch) in [(800, 1), (8_000, 200)] {
        let mut room = TestRoom::<Guild>::builder().service("gold", async |_| Ok(())).create(Value::Null);
        for gains in vec![("x".repeat(20), 1_000); players].chunks(batch) {
            room.context().send_to_service("gold", "paid", gains);
        }
        room.advance(Duration::ZERO);
        assert!(room.errors.is_empty(), "{players} players");
    }
}
