//! A single room exists once, is created when first needed, and outlives its servers.

use std::sync::Arc;

use futures_util::future::join_all;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    model::{RoomId, RoomQuery, RoomState},
    prelude::*,
    room::ManagerOptions,
    server::Server,
};
use serde_json::json;
use test_support::{player::Player as Client, wait::until};

use crate::{
    backends::on_every_backend,
    cluster::{RELAY, address, builder, built, relay},
};

#[derive(Default, Serialize, Deserialize)]
struct Hall {
    visits: u32,
    news: Vec<Value>,
}

impl Room for Hall {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(8);

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.visits += 1;
        player.send("welcome", &json!([self.visits, self.news]));
        Ok(())
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, data: Value) {
        self.news.push(data);
        ctx.save();
    }
}

fn id(name: &str) -> RoomId {
    name.parse().expect("a valid id")
}

async fn start(adapter: Arc<dyn DistributedAdapter>, singles: &[&str]) -> Server {
    let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(ManagerOptions::default());
    let server = built(builder.relay(relay())).await;
    for name in singles {
        server.single::<Hall>(name).expect("a valid name");
    }
    server.start().await.expect("the backend is there");
    server
}

/// Joins a room. Returns the connection and the room's welcome message.
async fn visit(server: &Server, input: Value) -> Result<(Client, Value), String> {
    let client = Client::connect(&address(server)).await.expect("connected");
    let (mut client, _) = client.join_with(input).await.map_err(|error| error.code().to_owned())?;
    let welcome = client.heard("welcome").await.expect("the room greets");
    Ok((client, welcome))
}

async fn joins_and_messages_create_a_single_room_once([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) =
        tokio::join!(Box::pin(start(first, &["hall", "board", "own"])), Box::pin(start(second, &["hall", "board"])));
    let ways = [json!({ "roomType": "hall" }), json!({ "roomId": "hall" })];
    let crowd = join_all((0..8).map(|n| visit([&a, &b][n % 2], ways[n / 4].clone()))).await;
    let mut visits: Vec<u64> = crowd.iter().flatten().filter_map(|(_, welcome)| welcome[0].as_u64()).collect();
    visits.sort_unstable();
    assert_eq!(visits, [1, 2, 3, 4, 5, 6, 7, 8]);

    for input in [ways[0].clone(), json!({ "roomType": "hall$single", "private": true })] {
        assert_eq!(visit(&b, input).await.err().as_deref(), Some("NOT_FOUND"), "a full one gets no twin");
    }

    b.manager().send_to_remote_room(&id("board"), "news", json!("first"), None).await.expect("it is created");
    let adapter = b.manager().adapter();
    let saved = async || adapter.load_snapshot(&id("board")).await.expect("a backend").ok_or(Value::Null);
    until("the message", async || {
        saved()
            .await
            .and_then(|saved| if saved.state["state"]["news"] == json!(["first"]) { Ok(()) } else { Err(saved.state) })
    })
    .await;

    until("a server that does not define it", async || visit(&b, json!({ "roomType": "own" })).await).await;
    let rooms = a.manager().adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a backend");
    assert_eq!(rooms.len(), 3, "{rooms:?}");
    let mut lister = Client::connect(&address(&a)).await.expect("connected");
    assert_eq!(lister.call("ListRooms", json!({})).await.expect("a list")["rooms"], json!([]));
}
on_every_backend!(joins_and_messages_create_a_single_room_once);

#[tokio::test]
async fn single_room_survives_being_empty_and_a_hard_stop() {
    let memory = MemoryAdapter::default();
    let first = start(Arc::new(memory.sibling()), &["hall"]).await;
    let (mut ada, _) = visit(&first, json!({ "roomType": "hall" })).await.expect("a seat");
    ada.call("LeaveRoom", json!({})).await.expect("she leaves");
    first.stop(false).await.expect("it stops");

    let second = start(Arc::new(memory), &["hall"]).await;
    let (_ben, welcome) = visit(&second, json!({ "roomType": "hall" })).await.expect("a seat");
    assert_eq!(welcome[0], 2);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn single_room_never_expires_on_redis() {
    use std::time::Duration;

    use roomraft::redis::{RedisAdapter, RedisOptions};

    let redis = test_support::redis::RedisServer::start(&[]);
    let mut options = RedisOptions::new([redis.url()]);
    options.snapshots.ttl = Duration::from_millis(1);
    let adapter = Arc::new(RedisAdapter::new(options).accept_no_aof(true));
    let server = start(adapter.clone(), &["hall"]).await;
    let _ada = visit(&server, json!({ "roomType": "hall" })).await.expect("a seat");
    let (_ben, ordinary) = Client::join(&address(&server), RELAY).await.expect("a seat");
    server.stop(true).await.expect("it stops");

    let room = async |name| adapter.room(&id(name), Consistency::Linearizable).await.expect("Redis is there");
    until("the end of the ordinary room", async || room(&ordinary.room_id).await.map_or(Ok(()), Err)).await;
    assert_eq!(room("hall").await.map(|room| room.state), Some(RoomState::Parked));
}

#[tokio::test(start_paused = true)]
async fn single_room_never_expires_in_memory() {
    use std::time::Duration;

    use roomraft::{
        adapter::{MemoryOptions, SnapshotTerms},
        clock::Clock,
        game::hosted,
        room::DistributedRoomManager,
    };

    let (clock, minute) = (Clock::runtime(), Duration::from_mins(1));
    let options = MemoryOptions {
        clock: clock.clone(),
        ttl_check_interval: 60 * minute,
        server_ttl: minute,
        snapshots: SnapshotTerms { ttl: Duration::from_hours(24), ..SnapshotTerms::default() },
        ..MemoryOptions::default()
    };
    let memory = Arc::new(MemoryAdapter::new(options));
    let manager = DistributedRoomManager::new(memory.clone(), ManagerOptions { clock, ..ManagerOptions::default() });
    manager.define_single("hall", Hall::CONFIG, hosted::<Hall>).unwrap();
    manager.define("match", Hall::CONFIG, hosted::<Hall>).unwrap();
    manager.start().await.unwrap();
    manager.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    manager.send_to_remote_room(&id("hall"), "news", Value::Null, None).await.unwrap();
    until("its first save", async || memory.load_snapshot(&id("hall")).await.unwrap().ok_or("none")).await;
    manager.stop(true).await.unwrap();

    tokio::time::sleep(48 * 60 * minute).await;
    let rooms = memory.rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap();
    assert_eq!(
        rooms.iter().map(|room| (room.room_id.as_str(), room.state)).collect::<Vec<_>>(),
        [("hall", RoomState::Parked)]
    );
}

#[tokio::test]
async fn duplicate_or_overlong_name_is_rejected() {
    let server = built(builder(MemoryAdapter::default(), "a")).await;
    let problem = |name: &str| server.single::<Hall>(name).map_err(|error| error.problem).err().unwrap_or_default();
    assert!(problem(RELAY).contains("same name"));
    assert!(problem(&"x".repeat(114)).contains("113 bytes"));
    assert_eq!(problem(&"x".repeat(113)), "");
    assert!(server.room::<Hall>(&"x".repeat(113)).is_err());
}
