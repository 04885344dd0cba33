//! The trouble of one service, request or release stays where it is.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use roomraft::{
    game::{TestCluster, TestGame, hosted},
    internals::{CallContent, CallPlaces, ServiceCall, StoredCall, internal_registry},
    prelude::*,
};
use tokio::time::{Instant, sleep};

use crate::fixtures::cluster::{backend, bare};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Database {
    is_down: bool,
    attempts: usize,
    rows: Vec<Value>,
}

type Shared = Arc<Mutex<Database>>;

async fn write(database: Shared, request: ServiceRequest) -> Result<(), ServiceError> {
    database.lock().attempts += 1;
    match request.request_type() {
        "hang" => std::future::pending().await,
        "slow" => sleep(SECOND * 10).await,
        "fail" => return Err("a bad request".into()),
        "failOnce" if request.attempt() == 1 => return Err("bad luck".into()),
        _ if database.lock().is_down => return Err("the database is down".into()),
        _ => {}
    }
    database.lock().rows.push(request.request_type().into());
    Ok(())
}

#[derive(Deserialize)]
enum Input {
    /// A service, a type, a count and a size.
    Send(String, String, usize, usize),
    Ask(String),
    /// Fills the room's limit for each of these services.
    Flood(Vec<String>),
}

#[derive(Default, Serialize, Deserialize)]
struct Match {
    answers: Vec<bool>,
}

impl Room for Match {
    type Input = Input;

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Send(service, kind, count, bytes) => {
                (0..count).for_each(|_| ctx.send_to_service(&service, &kind, &"x".repeat(bytes)));
            }
            Input::Flood(services) => {
                for service in services {
                    (0..4).for_each(|_| ctx.send_to_service(&service, "hang", &"x".repeat(60_000)));
                }
            }
            Input::Ask(kind) => {
                ctx.request("shop", &kind, &"x".repeat(5_000), |room: &mut Self, _, answer: Result<(), _>| {
                    room.answers.push(answer.is_ok());
                });
            }
        }
        Ok(())
    }

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<Value, RoomError> {
        self.on_input(ctx, player, input).map(|()| json!(self.answers))
    }

    fn on_restored_answer(&mut self, _: &mut RoomContext, _: RoomRequest, answer: Result<Value, RequestError>) {
        self.answers.push(answer.is_ok());
    }
}

fn game(database: &Shared) -> TestGame {
    let [shop, log] = [(); 2].map(|()| Arc::clone(database));
    let game = TestGame::new().room::<Match>("match").service("shop", move |request| write(shop, request));
    game.service("log", move |request| write(log, request))
}

async fn start(servers: usize) -> (TestCluster, Shared) {
    let database = Shared::default();
    (game(&database).start(servers).await, database)
}

async fn time_until_rows(database: &Shared, count: usize) -> Duration {
    let began = Instant::now();
    while database.lock().rows.len() < count {
        assert!(began.elapsed() < SECOND * 200, "{} of {count} rows", database.lock().rows.len());
        sleep(SECOND / 10).await;
    }
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn hanging_service_takes_no_bytes_and_no_time_from_another_in_a_room() {
    let (cluster, _) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.say("send", ("log", "hang", 60, 5_000)).await;
    ada.say("ask", "slow").await;
    let state = ada.sees(|state| state["answers"] != json!([])).await;
    assert_eq!(state["answers"], json!([true]));
}

#[tokio::test(start_paused = true)]
async fn bursts_to_many_services_leave_a_room_savable() {
    let (database, services) = (Shared::default(), ["a", "b", "c", "d", "e"]);
    let hang = |_| std::future::pending::<Result<(), ServiceError>>();
    let cluster = services.iter().fold(game(&database), |game, name| game.service(name, hang)).start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.say("flood", services).await;
    ada.say("send", ("shop", "buy", 1, 0)).await;
    sleep(SECOND).await;
    assert_eq!(database.lock().rows, ["buy"]);
}

#[tokio::test(start_paused = true)]
async fn hanging_retries_leave_places_for_first_attempts() {
    let (cluster, database) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("send", ("shop", "hang", 64, 0)).await.unwrap();
    sleep(SECOND * 70).await;
    for rows in 1..=5 {
        ada.request("send", ("shop", "buy", 1, 0)).await.unwrap();
        assert!(time_until_rows(&database, rows).await < SECOND);
        sleep(SECOND * 7).await;
    }
}

#[tokio::test(start_paused = true)]
async fn busy_service_still_retries() {
    let (cluster, database) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("send", ("shop", "failOnce", 1, 0)).await.unwrap();
    for _ in 0..6 {
        ada.request("send", ("shop", "slow", 64, 0)).await.unwrap();
        sleep(SECOND * 10).await;
    }
    assert!(database.lock().rows.contains(&json!("failOnce")));
}

#[tokio::test(start_paused = true)]
async fn backlog_does_not_idle_once_its_service_succeeds() {
    let (cluster, database) = start(1).await;
    let mut ada = cluster.join("ada").await;
    database.lock().is_down = true;
    ada.request("send", ("shop", "buy", 100, 0)).await.unwrap();
    sleep(SECOND * 300).await;
    database.lock().is_down = false;
    time_until_rows(&database, 1).await;
    assert!(time_until_rows(&database, 100).await < SECOND * 3);
}

#[tokio::test(start_paused = true)]
async fn successes_beside_bad_requests_add_few_attempts() {
    let (cluster, database) = start(1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("send", ("shop", "fail", 50, 0)).await.unwrap();
    sleep(SECOND * 120).await;
    let before = database.lock().attempts;
    for _ in 0..120 {
        ada.request("send", ("shop", "buy", 1, 0)).await.unwrap();
        sleep(SECOND).await;
    }
    // Each of 50 pauses for 30 s at least.
    assert!(database.lock().attempts - before - 120 < 50 * 4);
}

#[tokio::test(start_paused = true)]
async fn graceful_restarts_do_not_count_as_crashes() {
    let (mut cluster, database) = start(1).await;
    cluster.join("ada").await.request("send", ("shop", "hang", 1, 0)).await.unwrap();
    for attempts in 2..=5 {
        cluster.deploy_game(0, &game(&database)).await;
        sleep(SECOND * 2).await;
        assert_eq!(database.lock().attempts, attempts);
    }
}

#[tokio::test(start_paused = true)]
async fn write_without_an_answer_reaches_no_hook_after_a_restore() {
    let (mut cluster, database) = start(2).await;
    let mut ada = cluster.join("ada").await;
    database.lock().is_down = true;
    ada.request("send", ("shop", "buy", 1, 0)).await.unwrap();
    cluster.kill(ada.server()).await;
    database.lock().is_down = false;
    time_until_rows(&database, 1).await;
    sleep(SECOND * 5).await;
    assert_eq!(ada.request("ask", "buy").await, Ok(json!([])));
}

#[derive(Deserialize)]
enum Write<T> {
    Finished(T),
}

#[derive(Serialize, Deserialize)]
struct Old {
    score: u32,
}

#[derive(Serialize, Deserialize)]
struct New {
    score: u32,
    xp: u32,
}

/// Starts a server whose service `shop` stores the number of the attempt and what it has read.
async fn release<T: Serialize + serde::de::DeserializeOwned>(
    adapter: &Arc<dyn DistributedAdapter>,
    number: u64,
    database: Option<&Shared>,
) -> DistributedRoomManager {
    let manager = bare(adapter, &format!("s{number}"), |options| options.release = number);
    manager.define("match", Match::CONFIG, hosted::<Match>).expect("a type");
    if let Some(database) = database.cloned() {
        let store = async move |request: ServiceRequest| {
            // This swallows the error, which must not end the request.
            let Ok(Write::<T>::Finished(result)) = request.read() else { return Ok(()) };
            database.lock().rows.push(json!([request.attempt(), result]));
            Ok(())
        };
        manager.define_service("shop", store).expect("a service");
    }
    manager.start().await.expect("a start");
    manager
}

async fn add_results(manager: &DistributedRoomManager, count: usize) {
    let (service, content) =
        (RoomId::new("shop").expect("a name"), CallContent::Request("finished".into(), r#"{"score":1,"xp":2}"#.into()));
    let call = |id: usize| ServiceCall {
        id: id.to_string().into(),
        service: service.clone(),
        sender: service.clone(),
        created_ms: 0,
        content: content.clone(),
    };
    let calls = (0..count).map(|id| StoredCall::new(call(id), None)).collect();
    internal_registry(&**manager.adapter()).expect("built in").add_calls(calls).await.expect("connected");
}

#[tokio::test(start_paused = true)]
async fn request_with_a_new_field_is_left_to_the_newer_release() {
    let (adapter, database) = (backend(), Shared::default());
    let old = release::<Old>(&adapter, 1, Some(&database)).await;
    let _newer = (release::<New>(&adapter, 2, Some(&database)).await, release::<New>(&adapter, 3, None).await);
    add_results(&old, 200).await;
    assert!(time_until_rows(&database, 200).await < SECOND * 3);
    assert_eq!(database.lock().rows, vec![json!([1, { "score": 1, "xp": 2 }]); 200]);
}

#[tokio::test(start_paused = true)]
async fn request_goes_on_if_no_newer_server_has_the_service() {
    let (adapter, database) = (backend(), Shared::default());
    let (old, _newer) = (release::<Old>(&adapter, 1, Some(&database)).await, release::<New>(&adapter, 2, None).await);
    add_results(&old, 1).await;
    assert!(time_until_rows(&database, 1).await < SECOND * 2);
    assert_eq!(database.lock().rows, [json!([1, { "score": 1 }])]);
}

#[tokio::test(start_paused = true)]
async fn stop_claims_no_call_that_it_has_given_up() {
    let manager = bare(&backend(), "s1", |_| {});
    manager.define_service("shop", |_| std::future::pending::<Result<(), ServiceError>>()).expect("a service");
    manager.start().await.expect("a start");
    add_results(&manager, 40).await;
    manager.stop(true).await.expect("a stop");
    let (backlog, shop) = (internal_registry(&**manager.adapter()).expect("built in"), RoomId::new("shop").unwrap());
    let calls = backlog.claim_calls(&shop, CallPlaces::in_order(40)).await.expect("connected");
    assert_eq!(calls.len(), 40);
    assert_eq!(calls.iter().map(|call| call.attempts).max(), Some(2), "one attempt, and this claim");
}
