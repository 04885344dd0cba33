//! Requests sent by players, by rooms and through the manager.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::future::join_all;
use roomraft::{
    game::{TestCluster, TestRoom, hosted},
    prelude::*,
};
use test_support::shop::{Bank, Order, Shop};
use tokio::{sync::Semaphore, time::sleep};

use crate::fixtures::{
    cluster::{Guest, backend, bare, eventually, flaky_backend, joined, record, say},
    flaky::Flaky,
};

const MINUTE: Duration = Duration::from_mins(1);

/// Starts a server that hosts `Shop` rooms, and also the `Bank` room if `has_bank` is set.
async fn serving(backend: &Arc<dyn DistributedAdapter>, name: &str, has_bank: bool) -> DistributedRoomManager {
    let manager = bare(backend, name, |_| {});
    manager.define("probe", Shop::CONFIG, hosted::<Shop>).expect("a valid type");
    if has_bank {
        manager.define_single("bank", Bank::CONFIG, hosted::<Bank>).expect("a valid name");
    }
    manager.start().await.expect("the backend is there");
    manager
}

/// Returns a backend, and a second handle of it whose saves each wait for a permit.
fn gated() -> (Arc<dyn DistributedAdapter>, Arc<dyn DistributedAdapter>, Arc<Flaky>) {
    let (backend, flaky) = flaky_backend();
    flaky.save_gate.get_or_init(|| Semaphore::new(0));
    (backend, Arc::clone(&flaky) as Arc<dyn DistributedAdapter>, flaky)
}

fn open_gate(flaky: &Flaky) {
    flaky.save_gate.get().expect("a gate").add_permits(1_000);
}

async fn ask(manager: &DistributedRoomManager, guest: &Guest, id: u64, request_type: &str, thing: &str) {
    let request = json!({ "client": "c", "id": id, "type": request_type, "data": { "id": thing } });
    say(manager, guest, "$request", request).await;
}

async fn accounts(manager: &DistributedRoomManager) -> Vec<String> {
    manager.request("bank", "accounts", &(), MINUTE).await.expect("an answer")
}

/// Migrates the guest's room and reconnects the guest to the new owner.
async fn follow(guest: &Guest, from: &DistributedRoomManager, to: &DistributedRoomManager) -> Guest {
    let room = from.player_room(&guest.id).expect("it is in a room");
    let token = room.player(&guest.id).and_then(|player| player.session_token()).expect("a session");
    from.migrate_room(room.id(), &to.options().server_id).await.expect("moved");
    let back = guest.again();
    joined(back.reconnect(to, &token).await);
    back
}

#[tokio::test(start_paused = true)]
async fn retry_gets_the_cached_answer_after_migration() {
    let backend = backend();
    let (first, second) = (serving(&backend, "s1", false).await, serving(&backend, "s2", false).await);
    let mut ann = Guest::new("ann");
    let room = ann.enter(&first).await.room_id;
    first.save_snapshot(&room).await.expect("saved");
    let saved = backend.load_snapshot(&room).await.expect("connected").expect("a snapshot").state;
    assert_eq!(saved.get("requests"), None, "a room without requests saves none");
    ask(&first, &ann, 1, "buy", "hat").await;
    assert_eq!(ann.next_of("$response").await, json!({ "client": "c", "id": 1, "data": 1 }));

    let mut ann = follow(&ann, &first, &second).await;
    ask(&second, &ann, 1, "buy", "hat").await;
    ask(&second, &ann, 2, "buy", "hat").await;
    assert_eq!(ann.next_of("$response").await["data"], 1);
    assert_eq!(ann.next_of("$response").await["data"], 2);
}

#[tokio::test(start_paused = true)]
async fn original_and_cached_answers_wait_for_the_save() {
    let (_, backend, flaky) = gated();
    let manager = serving(&backend, "s1", false).await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    ann.next_of("$state").await;
    ask(&manager, &ann, 1, "buy", "hat").await;
    ask(&manager, &ann, 1, "buy", "hat").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(ann.waiting(), 0);
    open_gate(&flaky);
    for _ in 0..2 {
        assert_eq!(ann.next_of("$response").await["data"], 1);
    }
}

#[tokio::test]
async fn answer_is_not_replayed_if_its_save_failed() {
    let manager = serving(&backend(), "s1", false).await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    ann.next_of("$state").await;
    ask(&manager, &ann, 1, "buy", &"x".repeat(1 << 20)).await;
    // The room resends the full state after the failed save.
    ann.next_of("$state").await;
    ask(&manager, &ann, 1, "buy", "").await;
    assert_eq!(ann.next_of("$response").await["error"]["code"], "TIMEOUT");
}

#[tokio::test(start_paused = true)]
async fn a_request_that_causes_a_panic_gets_a_final_error() {
    let manager = serving(&backend(), "s1", false).await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    ask(&manager, &ann, 1, "panic", "").await;
    assert_eq!(ann.next_of("$response").await["error"]["code"], "TIMEOUT");
}

#[tokio::test(start_paused = true)]
async fn pending_request_is_resent_after_migration() {
    let (backend, slow, flaky) = gated();
    let (first, second) = (serving(&backend, "s1", false).await, serving(&backend, "s2", false).await);
    let mut ann = Guest::new("ann");
    ann.enter(&first).await;
    serving(&slow, "s3", true).await;
    ask(&first, &ann, 1, "pay", "hat").await;
    eventually("the bank saves", async || flaky.saving.load(Ordering::SeqCst) > 0).await;
    ann = follow(&ann, &first, &second).await;
    open_gate(&flaky);
    assert_eq!(ann.next_of("$response").await["data"], 1);
    assert_eq!(accounts(&first).await, ["hat"]);
}

#[tokio::test(start_paused = true)]
async fn outgoing_request_waits_for_the_save() {
    let (backend, slow, flaky) = gated();
    let shops = serving(&slow, "s1", false).await;
    let mut ann = Guest::new("ann");
    ann.enter(&shops).await;
    let banks = serving(&backend, "s2", true).await;
    ask(&shops, &ann, 1, "pay", "hat").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(accounts(&banks).await, [""; 0]);
    open_gate(&flaky);
    assert_eq!(ann.next_of("$response").await["data"], 1);
}

/// A room that sends a request to the `Bank` room from `on_create`.
#[derive(Default, Serialize, Deserialize)]
struct Founder {}

impl Room for Founder {
    type Input = ();

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        ctx.request("bank", "book", "founded", |_: &mut Self, _, _: Result<Value, _>| {});
        ctx.save();
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn request_sent_by_the_create_hook_waits_for_the_save() {
    let (backend, slow, flaky) = gated();
    let (founders, banks) = (bare(&slow, "s1", |_| {}), serving(&backend, "s2", true).await);
    founders.define("founder", Founder::CONFIG, hosted::<Founder>).expect("a valid type");
    founders.start().await.expect("the backend is there");
    founders.create(&"founder".parse().expect("a type"), Value::Null).await.expect("capacity");
    sleep(Duration::from_secs(1)).await;
    assert_eq!(accounts(&banks).await, [""; 0]);
    open_gate(&flaky);
    eventually("the bank has it", async || accounts(&banks).await == ["founded"]).await;
}

#[tokio::test(start_paused = true)]
async fn request_of_a_test_player_is_retried_after_a_crash() {
    let mut cluster = TestCluster::start::<Shop>("shop", 2).await;
    let mut ada = cluster.join("ada").await;
    assert_eq!(ada.request("buy", json!({ "id": "hat" })).await, Ok(json!(1)));
    let server = ada.server();
    let (answer, ()) = tokio::join!(biased; ada.request("buy", json!({ "id": "cap" })), cluster.kill(server));
    assert_eq!(answer, Ok(json!(2)));
    assert_eq!(ada.request("buy", json!({ "id": "boot" })).await, Ok(json!(3)));
    assert_ne!(ada.server(), server);
}

#[tokio::test(start_paused = true)]
async fn requests_from_empty_or_disposed_rooms_complete() {
    let (backend, slow, flaky) = gated();
    let shops = serving(&backend, "s1", false).await;
    let ann = Guest::new("ann");
    let room = ann.enter(&shops).await.room_id;
    let banks = serving(&slow, "s2", true).await;
    ask(&shops, &ann, 1, "pay", "hat").await;
    shops.leave(&ann.id, "left").await;
    sleep(Duration::from_secs(10)).await;
    assert!(record(&backend, &room).await.is_some());
    open_gate(&flaky);
    eventually("the shop ends", async || record(&backend, &room).await.is_none()).await;

    let mut ben = Guest::new("ben");
    let room = shops.create(&"probe".parse().expect("a type"), Value::Null).await.expect("capacity");
    joined(ben.join_room(&shops, room.id(), None).await);
    ask(&shops, &ben, 1, "close", "").await;
    assert_eq!(ben.next_of("$response").await["data"], 0);
    eventually("the bank has both", async || accounts(&banks).await == ["hat", "closed"]).await;
}

#[tokio::test(start_paused = true)]
async fn requests_sent_by_a_manager_run_once_despite_migrations() {
    let backend = backend();
    let servers = [serving(&backend, "s1", true).await, serving(&backend, "s2", true).await];
    let (program, bank) = (serving(&backend, "s3", false).await, RoomId::new("bank").expect("an id"));
    let book = async |number: u64| {
        sleep(Duration::from_millis(number / 10)).await;
        program.request::<usize>(&bank, "book", &number.to_string(), MINUTE).await.expect("an answer")
    };
    let mut moves = 0;
    let keep_moving = async {
        loop {
            for (from, to) in [(&servers[0], &servers[1]), (&servers[1], &servers[0])] {
                // The migration fails if `from` does not currently own the bank room.
                moves += usize::from(from.migrate_room(&bank, &to.options().server_id).await.is_ok());
                sleep(Duration::from_millis(3)).await;
            }
        }
    };
    let places = tokio::select! {
        places = join_all((0..1_000).map(book)) => places,
        () = keep_moving => unreachable!(),
    };
    let booked = accounts(&program).await;
    assert_eq!(booked.len(), 1_000);
    assert!(places.iter().enumerate().all(|(number, place)| booked[place - 1] == number.to_string()));
    assert!(moves >= 10, "the room has moved {moves} times while it was asked");
}

#[tokio::test(start_paused = true)]
async fn error_shows_whether_the_failed_request_was_handled() {
    let (_, backend, flaky) = gated();
    let manager = serving(&backend, "s1", true).await;
    manager.define_single("old", RoomConfig::new(), RelayRoom::default).expect("a valid name");
    let failure = async |room: &str, request_type: &str, data: Value| {
        let failed = manager.request::<u32>(room, request_type, &data, MINUTE).await;
        format!("{:?}", failed.expect_err("no answer"))
    };
    let large = "x".repeat(70_000);
    let cases = [
        (failure("nowhere", "book", Value::Null).await, "NotHandled", "nowhere"),
        (failure("", "book", Value::Null).await, "NotHandled", "empty"),
        (failure("bank", "book", json!(large)).await, "NotHandled", "65536"),
        (failure("bank", "rob", Value::Null).await, "Refused", "only book, accounts"),
        (failure("bank", "accounts", Value::Null).await, "BadAnswer", "u32"),
        (failure("bank", "statement", json!(300_000)).await, "BadAnswer", "262144"),
        (failure("bank", "book", json!("hat")).await, "TimedOut", "60s"),
        (failure("old", "book", Value::Null).await, "Refused", "game::Room"),
    ];
    for (failure, kind, cause) in cases {
        assert!(failure.starts_with(kind) && failure.contains(cause), "{failure} is not {kind} for {cause}");
    }
    open_gate(&flaky);
    assert_eq!(accounts(&manager).await, ["hat"]);
}

#[tokio::test(start_paused = true)]
async fn remote_requests_cannot_be_forged() {
    let manager = serving(&backend(), "s1", true).await;
    let (mut eve, bank) = (Guest::new("eve"), RoomId::new("bank").expect("an id"));
    joined(eve.join_room(&manager, &bank, None).await);
    say(&manager, &eve, "$request", json!({ "id": 1, "type": "book", "data": "gold" })).await;
    assert_eq!(eve.next_of("$response").await["error"]["code"], "REFUSED");
    say(&manager, &eve, "$remoteRequest", Value::Null).await;
    eve.next_of("$error").await;
    manager.send_to_remote_room(&bank, "$remoteRequest", Value::Null, None).await.expect_err("reserved");
    assert_eq!(accounts(&manager).await, [""; 0]);
}

#[test]
fn requests_and_timeouts_can_be_simulated_in_a_test_room() {
    let mut shop = TestRoom::<Shop>::new();
    let ada = shop.join("ada");
    assert_eq!(shop.request(&ada, Order::Buy { id: "hat".into() }), Ok(json!(1)));
    assert_eq!(shop.request(&ada, Order::Refuse), Err(RequestError::Refused("not for sale".into())));
    assert!(matches!(shop.remote_request("book", "hat"), Err(RequestError::Refused(_))));
    for id in ["cap", "boot"] {
        assert!(matches!(shop.request(&ada, Order::Pay { id: id.into() }), Err(RequestError::TimedOut(_))));
    }
    shop.advance(MINUTE / 2);
    shop.restart();
    let open = shop.open_requests();
    assert_eq!((open.len(), open[0].target().as_str(), open[0].data()), (2, "bank", &json!("cap")));
    shop.answer("book", Ok(json!(7)));
    assert_eq!(shop.late_answers(), [Ok(json!(7))]);
    shop.advance(MINUTE / 2);
    assert!(matches!(shop.late_answers()[..], [Err(RequestError::TimedOut(_))]));
    assert_eq!(shop.heard(&ada), []);
}

#[test]
fn request_above_the_pending_limit_fails_at_once() {
    let mut shop = TestRoom::<Shop>::new();
    let ada = shop.join("ada");
    for _ in 0..256 {
        shop.request(&ada, Order::Accounts).expect_err("the bank has not answered");
    }
    let last = shop.request(&ada, Order::Accounts);
    assert!(matches!(&last, Err(RequestError::Refused(cause)) if cause.contains("256 unanswered")), "{last:?}");
    assert_eq!(shop.open_requests().len(), 256);
}
