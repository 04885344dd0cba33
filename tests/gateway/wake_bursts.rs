//! Messages and requests to more sleeping rooms than the cluster has places.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{
    adapter::{AdapterError, Consistency},
    game::{TestCluster, TestGame, hosted},
    internals::internal_registry,
    model::{RoomClaim, RoomType},
    prelude::*,
    registry::Rejection,
    room::{RequestError, RoomHandle},
};
use test_support::wait::{DEADLINE, until};
use tokio::time::{Instant, sleep};

use crate::backends::on_every_backend;

#[derive(Default, Serialize, Deserialize)]
struct Guild {
    coins: u32,
    errors: Vec<String>,
}

impl Room for Guild {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    /// If `data` is a number, sends a coin to that many guilds.
    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, data: Value) {
        self.coins += 1;
        (0..data.as_u64().unwrap_or(0)).for_each(|number| ctx.send_to_room(&guild(number), "coin", &()));
    }

    fn on_remote_request(&mut self, _: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        self.coins += 1;
        Ok(json!(self.coins))
    }

    fn on_error(&mut self, _: &mut RoomContext, error: &RoomError) {
        self.errors.push(error.to_string());
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Table;

impl Room for Table {
    type Input = ();
}

const SENDER: u64 = u64::MAX;

fn guild(number: u64) -> RoomId {
    RoomId::named("guild", &number.to_string()).expect("a valid key")
}

async fn tell(manager: &DistributedRoomManager, number: u64, data: Value) -> Result<(), AdapterError> {
    manager.send_to_remote_room(&guild(number), "coin", data, None).await
}

async fn saved(manager: &DistributedRoomManager, number: u64) -> Value {
    let snapshot = manager.adapter().load_snapshot(&guild(number)).await.expect("a backend");
    snapshot.map_or_default(|snapshot| snapshot.state)
}

async fn all_have(manager: &DistributedRoomManager, guilds: u64, coins: u32) {
    for number in 0..guilds {
        until("the coins", async || {
            let state = saved(manager, number).await;
            if state["state"]["coins"] == coins { Ok(()) } else { Err((number, state)) }
        })
        .await;
    }
}

/// Creates guilds with one coin each, and waits until they sleep.
async fn found(manager: &DistributedRoomManager, guilds: u64) {
    for sent in join_all((0..guilds).map(|number| tell(manager, number, Value::Null))).await {
        sent.expect("it gets a place");
    }
    until("sleep", async || {
        match internal_registry(&**manager.adapter()).expect("built in").sleeping_room_count().await {
            Ok(count) if count == guilds => Ok(()),
            other => Err(other),
        }
    })
    .await;
}

async fn cluster(servers: usize) -> TestCluster {
    TestGame::new().named::<Guild>("guild").room::<Table>("table").start(servers).await
}

async fn occupy(manager: &DistributedRoomManager, places: usize) -> Vec<RoomHandle> {
    let table = RoomType::new("table").expect("a valid type");
    join_all((0..places).map(async |_| manager.create(&table, Value::Null).await.expect("a place"))).await
}

async fn message_reaches_more_rooms_than_fit(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let managers = join_all(adapters.map(async |adapter| {
        let manager =
            DistributedRoomManager::new(adapter, ManagerOptions { capacity: 40, ..ManagerOptions::default() });
        manager.define_named("guild", Guild::CONFIG, hosted::<Guild>).expect("a valid type");
        manager.start().await.expect("the backend is there");
        manager
    }))
    .await;
    found(&managers[0], 100).await;
    tell(&managers[1], SENDER, json!(100)).await.expect("it gets a place");
    all_have(&managers[0], 100, 2).await;
}
on_every_backend!(message_reaches_more_rooms_than_fit);

/// `GUILDS=20000` tries a larger burst.
#[tokio::test(start_paused = true)]
async fn burst_leaves_places_and_lets_requests_pass() {
    let guilds = std::env::var("GUILDS").map_or(600, |count| count.parse().unwrap());
    let cluster = cluster(3).await;
    let manager = cluster.manager(0);
    found(&manager, guilds + 1).await;
    let began = Instant::now();
    let burst = async {
        let ask = async {
            sleep(Duration::from_millis(300)).await;
            manager.request::<u32>(guild(guilds), "coin", &(), Duration::from_millis(500)).await
        };
        let (_, answer) = tokio::join!(join_all((0..guilds).map(|number| tell(&manager, number, Value::Null))), ask);
        assert_eq!(answer, Ok(2));
    };
    let crowded = async {
        while (0..3).all(|server| cluster.manager(server).rooms().len() < 60) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        () = burst => assert!(began.elapsed() < Duration::from_millis(guilds * 6), "{:?}", began.elapsed()),
        () = crowded => panic!("the burst takes the players' places"),
    }
    all_have(&manager, guilds, 2).await;
}

#[tokio::test(start_paused = true)]
async fn repetition_after_sleep_is_handled_once_and_ids_expire() {
    let cluster = cluster(1).await;
    let manager = cluster.manager(0);
    found(&manager, 1).await;
    let request = json!({
        "request": { "client": "web", "id": 1, "oldest": 1, "target": guild(0), "type": "coin", "data": "null" },
        "address": { "server": "server-0", "ticket": 1 },
        "remainingMs": 10_000,
    });
    for _ in 0..4 {
        manager.restore_from_snapshot(&guild(0)).await.unwrap();
        manager.adapter().send_to_room(&guild(0), "$remoteRequest", request.clone(), None).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert!(manager.rooms().is_empty(), "the request keeps its room awake");
        assert_eq!(saved(&manager, 0).await["state"]["coins"], 2);
        sleep(Duration::from_secs(30)).await;
    }
    for has_ids in [true, true, false] {
        tell(&manager, 0, Value::Null).await.unwrap();
        sleep(Duration::from_secs(25)).await;
        assert_eq!(saved(&manager, 0).await["requests"].is_object(), has_ids);
    }
}

#[tokio::test(start_paused = true)]
async fn senders_learn_of_a_full_cluster() {
    let cluster = cluster(1).await;
    let manager = cluster.manager(0);
    found(&manager, 3).await;
    occupy(&manager, 99).await;
    tell(&manager, SENDER, json!(3)).await.expect("it gets the last place");
    let began = Instant::now();
    let (sent, answer) =
        tokio::join!(tell(&manager, 0, Value::Null), manager.request::<u32>(guild(1), "coin", &(), DEADLINE / 2));
    assert!(matches!(sent, Err(AdapterError::Rejected(Rejection::NoCapacity(_)))), "{sent:?}");
    assert!(matches!(answer, Err(RequestError::NotHandled(_))), "{answer:?}");
    assert_eq!(began.elapsed().as_secs(), 30);
    sleep(Duration::from_secs(2)).await;
    let errors = saved(&manager, SENDER).await["state"]["errors"].take();
    assert!(errors[0].to_string().contains("is not sent") && errors[1].is_null(), "{errors}");
}

#[tokio::test(start_paused = true)]
async fn failed_room_that_suits_only_a_full_server_delays_no_other() {
    let cluster = cluster(2).await;
    let manager = cluster.manager(0);
    found(&manager, 2).await;
    occupy(&cluster.manager(1), 100).await;
    let adapter = manager.adapter();
    let room = adapter.room(&guild(0), Consistency::Local).await.unwrap().unwrap().room_epoch();
    let claimed = adapter.claim_room(RoomClaim { claimant: manager.server_epoch().unwrap(), room }).await.unwrap();
    adapter.park_failed_room(&claimed.room_epoch(), "no database").await.unwrap();
    tokio::select! {
        biased;
        sent = tell(&manager, 0, Value::Null) => panic!("the failed room came first: {sent:?}"),
        sent = tell(&manager, 1, Value::Null) => sent.expect("it gets a place"),
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_messages_are_limited_in_size() {
    let cluster = cluster(1).await;
    let manager = cluster.manager(0);
    let tables = occupy(&manager, 100).await;
    // The type counts too, and is quicker to measure than data.
    let (large, manager) = (&"x".repeat(1_000_000), &manager);
    let send = |number| async move { manager.send_to_remote_room(&guild(number), large, Value::Null, None).await };
    let (outcomes, ()) = tokio::join!(join_all((0..70).map(send)), async {
        sleep(Duration::from_secs(20)).await;
        tables[0].dispose("over");
    });
    let errors: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
    assert!(errors.len() == 3 && matches!(errors[0], AdapterError::Unavailable(_)), "{errors:?}");
}
