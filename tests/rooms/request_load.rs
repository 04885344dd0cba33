//! Requests under heavy load.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::future::join_all;
use roomraft::{game::hosted, prelude::*};
use test_support::shop::{Bank, Shop};
use tokio::{sync::Semaphore, time::sleep};

use crate::fixtures::{
    cluster::{Guest, bare, eventually, joined, say},
    flaky::Flaky,
};

const MINUTE: Duration = Duration::from_mins(1);

/// A room that counts the `add` requests it receives.
#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u64,
}

impl Room for Counter {
    type Input = ();

    fn on_remote_request(&mut self, _: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        self.count += u64::from(request.request_type() == "add");
        Ok(json!(self.count))
    }
}

/// A room that sends `add` requests to `Counter`. If the creation option is a number, the room sends that many
/// requests. If the option is a string, the room sends one request, and the string selects when the room ends.
#[derive(Default, Serialize, Deserialize)]
struct Reporter {
    left: u64,
    answered: u64,
}

impl Reporter {
    fn report(ctx: &RoomContext, ends: bool) {
        ctx.request("counter", "add", &(), move |room: &mut Self, ctx, answer: Result<Value, _>| {
            room.answered += u64::from(answer.is_ok());
            if ends {
                ctx.dispose("reported");
            }
        });
    }
}

impl Room for Reporter {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(10).auto_dispose(false);

    fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.left = options.as_u64().unwrap_or(0);
        if options.is_string() {
            Self::report(ctx, options == "end after the answer");
        }
        if options == "end at once" {
            ctx.save();
            ctx.dispose("reported");
        }
        Ok(())
    }

    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        for _ in 0..self.left.min(20) {
            self.left -= 1;
            Self::report(ctx, false);
        }
    }
}

async fn server() -> (DistributedRoomManager, Arc<Flaky>) {
    let flaky = Arc::<Flaky>::default();
    let adapter = Arc::clone(&flaky) as Arc<dyn DistributedAdapter>;
    let manager = bare(&adapter, "s1", |options| options.snapshot_interval = Duration::from_secs(5));
    manager.define("reporter", Reporter::CONFIG, hosted::<Reporter>).expect("a valid type");
    manager.define("probe", Shop::CONFIG, hosted::<Shop>).expect("a valid type");
    manager.define_single("counter", Counter::CONFIG, hosted::<Counter>).expect("a valid name");
    manager.define_single("bank", Bank::CONFIG, hosted::<Bank>).expect("a valid name");
    manager.start().await.expect("the backend is there");
    (manager, flaky)
}

async fn count(manager: &DistributedRoomManager) -> u64 {
    manager.request("counter", "count", &(), MINUTE).await.expect("an answer")
}

async fn saved(manager: &DistributedRoomManager, room: &RoomId) -> Value {
    manager.save_snapshot(room).await.expect("saved");
    manager.adapter().load_snapshot(room).await.expect("connected").expect("a snapshot").state
}

#[tokio::test(start_paused = true)]
async fn long_delayed_requests_are_still_handled() {
    let (manager, flaky) = server().await;
    count(&manager).await;
    // Drop the first twenty requests and their retries, but deliver all others.
    flaky.drops_requests_below.store(21, Ordering::SeqCst);
    let room = manager.create(&"reporter".parse().expect("a type"), json!(2_000)).await.expect("capacity");
    sleep(Duration::from_secs(11)).await;
    flaky.drops_requests_below.store(0, Ordering::SeqCst);
    eventually("all are answered", async || saved(&manager, room.id()).await["state"]["answered"] == 2_000).await;
    assert_eq!(count(&manager).await, 2_000);
}

#[tokio::test(start_paused = true)]
async fn dedup_entries_are_freed_once_senders_finish() {
    for life in ["end at once", "end after the answer", "go on"] {
        let (manager, _) = server().await;
        for _ in 0..20 {
            // `create` fails if the room disposes of itself in `on_create`.
            let _ = manager.create(&"reporter".parse().expect("a type"), json!(life)).await;
        }
        eventually("all have reported", async || count(&manager).await == 20).await;
        let counter = "counter".parse().expect("an id");
        let senders = async || saved(&manager, &counter).await["requests"]["handled"].as_array().map(Vec::len);
        eventually(life, async || senders().await == Some(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn dedup_entry_is_kept_while_the_sender_may_retry() {
    let (manager, flaky) = server().await;
    count(&manager).await;
    flaky.unregister_gate.get_or_init(|| Semaphore::new(0));
    manager.create(&"reporter".parse().expect("a type"), json!("end after the answer")).await.expect("capacity");
    sleep(Duration::from_secs(20)).await;
    let counter = saved(&manager, &"counter".parse().expect("an id")).await;
    assert_eq!(counter["requests"]["handled"].as_array().map(Vec::len), Some(2));
}

#[tokio::test(start_paused = true)]
async fn retries_back_off_with_many_pending_requests() {
    let (manager, flaky) = server().await;
    flaky.drops_messages.store(true, Ordering::SeqCst);
    join_all((0..1_000).map(|_| manager.request::<u64>("counter", "add", &(), Duration::from_secs(20)))).await;
    let sendings = flaky.dropped.load(Ordering::SeqCst);
    assert!((2_000..6_000).contains(&sendings), "{sendings}");
}

#[tokio::test(start_paused = true)]
async fn one_player_cannot_exhaust_the_request_limit() {
    let (manager, flaky) = server().await;
    let (eve, mut ann) = (Guest::new("eve"), Guest::new("ann"));
    let room = ann.enter(&manager).await.room_id;
    joined(eve.join_room(&manager, &room, None).await);
    flaky.drops_messages.store(true, Ordering::SeqCst);
    for id in 1..=300 {
        say(&manager, &eve, "$request", json!({ "id": id, "oldest": 1, "type": "accounts" })).await;
    }
    say(&manager, &ann, "$request", json!({ "id": 1, "type": "accounts" })).await;
    eventually("they are sent", async || flaky.dropped.load(Ordering::SeqCst) >= 256).await;
    flaky.drops_messages.store(false, Ordering::SeqCst);
    assert_eq!(ann.next_of("$response").await["data"], json!([]));
}
