//! `WatchRooms` sends a list of rooms, and then its changes.

use std::{collections::BTreeMap, sync::Arc};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    model::{RoomQuery, RoomRegistration},
    room::ManagerOptions,
    server::Server,
};
use serde_json::{Value, json};
use test_support::{player::Player, wait::until};

use crate::{
    backends::on_every_backend,
    cluster::{RELAY, address, alone, builder, relay, run},
};

/// A client that watches the room list, with its current view: the player count by room id.
struct Watcher(Player, BTreeMap<String, u64>);

impl Watcher {
    async fn start(server: &Server, filter: Value) -> Self {
        let mut player = Player::connect(&address(server)).await.expect("connected");
        player.call("WatchRooms", filter).await.expect("a known type");
        Self(player, BTreeMap::new())
    }

    /// Applies updates until the list equals `expected`.
    async fn sees(&mut self, expected: &[(&str, u64)]) {
        let expected: BTreeMap<String, u64> = expected.iter().map(|(id, count)| ((*id).to_owned(), *count)).collect();
        let text = |value: &Value| value.as_str().expect("an id").to_owned();
        loop {
            let update = self.0.message("$rooms").await;
            let update = update.unwrap_or_else(|error| panic!("{:?} is not {expected:?}: {error:?}", self.1));
            if update["whole"] == true {
                self.1.clear();
            }
            for id in update["removed"].as_array().into_iter().flatten() {
                self.1.remove(&text(id));
            }
            for room in update["rooms"].as_array().expect("a list") {
                self.1.insert(text(&room["roomId"]), room["playerCount"].as_u64().expect("a count"));
            }
            if self.1 == expected {
                return;
            }
        }
    }
}

async fn join(server: &Server, input: Value) -> (Player, String) {
    let player = Player::connect(&address(server)).await.expect("connected");
    let (player, place) = player.join_with(input).await.expect("a seat");
    (player, place.room_id)
}

async fn filtered_lists_track_rooms_on_other_servers([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let start = |adapter| {
        let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).relay(relay());
        Box::pin(run(builder.distributed(ManagerOptions::default())))
    };
    let (a, b) = tokio::join!(start(first), start(second));
    let on_map = |map| json!({ "roomType": RELAY, "metadata": { "map": map } });
    let mut icy = Watcher::start(&b, on_map("ice")).await;
    icy.sees(&[]).await;

    let _hidden = join(&a, json!({ "roomType": RELAY, "private": true, "metadata": { "map": "ice" } })).await;
    let ((mut ada, ice), (_ben, sand)) = (join(&a, on_map("ice")).await, join(&a, on_map("sand")).await);
    icy.sees(&[(&ice, 1)]).await;
    let mut all = Watcher::start(&b, json!({ "type": RELAY })).await;
    all.sees(&[(&ice, 1), (&sand, 1)]).await;

    let _cy = join(&b, json!({ "roomId": sand })).await;
    ada.call("LeaveRoom", json!({})).await.expect("she leaves");
    icy.sees(&[]).await;
    all.sees(&[(&sand, 2)]).await;
}
on_every_backend!(filtered_lists_track_rooms_on_other_servers);

#[tokio::test]
async fn registry_read_count_is_independent_of_watchers_and_filters() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    // The test is single-threaded, so a thread-local recorder sees all of the server's metrics.
    let _recording = metrics::set_default_local_recorder(&recorder);
    let server = alone().await;
    let began = std::time::Instant::now();
    let start = async |_| {
        let mut watcher = Watcher::start(&server, json!({ "type": RELAY })).await;
        watcher.sees(&[]).await;
        watcher
    };
    let mut watchers = futures_util::future::join_all((0..100).map(start)).await;
    let (_ada, room) = join(&server, json!({ "roomType": RELAY })).await;
    for watcher in &mut watchers {
        watcher.sees(&[(&room, 1)]).await;
    }
    for number in 0..50 {
        watchers[0].0.call("WatchRooms", json!({ "type": RELAY, "metadata": { "n": number } })).await.expect("a list");
    }
    let page = recorder.handle().render();
    let reads = page.lines().find_map(|line| line.strip_prefix("roomraft_gateway_list_reads_total "));
    let reads: u128 = reads.expect("the metric").parse().unwrap();
    assert!(reads <= 1 + began.elapsed().as_millis() / 250, "{reads} reads in {:?}", began.elapsed());
}

#[tokio::test]
async fn room_is_listed_only_once_on_create_has_run() {
    use roomraft::room::{RoomContext, RoomError};
    use tokio::sync::Semaphore;

    struct Slow(Arc<Semaphore>);
    #[async_trait::async_trait]
    impl roomraft::room::RoomHooks for Slow {
        async fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
            drop(self.0.acquire().await);
            Ok(())
        }
    }
    let (server, gate) = (alone().await, Arc::new(Semaphore::new(0)));
    let of_rooms = Arc::clone(&gate);
    server
        .define("slow", roomraft::room::RoomConfig::new(), move || Slow(Arc::clone(&of_rooms)))
        .expect("a valid type");
    let mut visitor = Player::connect(&address(&server)).await.expect("connected");
    let mut listed = async || visitor.call("ListRooms", json!({})).await.expect("a list")["rooms"].take();
    let (_creator, ()) = tokio::join!(join(&server, json!({ "roomType": "slow" })), async {
        until("the room", async || server.manager().rooms().pop().ok_or("none")).await;
        assert_eq!(listed().await, json!([]));
        gate.close();
    });
    assert_eq!(listed().await[0]["roomType"], "slow");
}

#[tokio::test]
async fn backend_outage_marks_lists_as_stale() {
    let server = alone().await;
    let mut watcher = Watcher::start(&server, json!({})).await;
    watcher.sees(&[]).await;
    server.manager().adapter().disconnect().await.expect("memory");
    assert_eq!(watcher.0.message("$rooms").await, Ok(json!({ "stale": true })));
}

#[tokio::test]
async fn unknown_room_type_or_field_is_reported() {
    let server = alone().await;
    let mut player = Player::connect(&address(&server)).await.expect("connected");
    let refused = player.call("WatchRooms", json!({ "type": "realy" })).await.expect_err("no such type");
    assert!(refused.code() == "NOT_FOUND" && format!("{refused:?}").contains("realy"), "{refused:?}");
    assert_eq!(player.call("WatchRooms", json!({ "limit": 5 })).await, Ok(json!({ "unknownFields": ["limit"] })));
}

async fn watched_room_list_eventually_equals_the_queried_list(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let [a, b] = adapters.map(|adapter| {
        let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).relay(relay());
        Box::pin(run(builder.distributed(ManagerOptions::default())))
    });
    let (a, b) = tokio::join!(a, b);
    let filter = json!({ "type": RELAY, "hasSpace": true, "notLocked": true, "metadata": { "map": 0 } });
    let (mut watcher, mut lister) = (Watcher::start(&b, filter.clone()).await, Watcher::start(&b, json!({})).await.0);
    watcher.sees(&[]).await;
    let (mut chance, mut players) = (StdRng::seed_from_u64(7), Vec::<Player>::new());
    for _ in 0..24 {
        for _ in 0..2 {
            let (rooms, map) = (a.manager().rooms(), chance.random_range(0..2));
            match chance.random_range(0..5) {
                0 if !players.is_empty() => {
                    let mut leaving = players.swap_remove(chance.random_range(0..players.len()));
                    leaving.call("LeaveRoom", json!({})).await.expect("it leaves");
                }
                1 if !rooms.is_empty() => rooms[chance.random_range(0..rooms.len())].set_locked(chance.random()),
                _ => players.push(join(&a, json!({ "roomType": RELAY, "metadata": { "map": map } })).await.0),
            }
        }
        until("the registry to have all changes", async || {
            let records = b.manager().adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await;
            let is_current = |record: &RoomRegistration| {
                let room = a.manager().room(&record.room_id).or_else(|| b.manager().room(&record.room_id));
                room.is_some_and(|room| {
                    let players = u32::try_from(room.player_count()).expect("few");
                    players > 0 && (record.seat_count, record.is_locked) == (players, room.is_locked())
                })
            };
            records.expect("a backend").iter().all(is_current).then_some(()).ok_or("not yet")
        })
        .await;
        let page = lister.call("ListRooms", filter.clone()).await.expect("a list");
        let rooms = page["rooms"].as_array().expect("rooms").iter();
        let expected: Vec<_> =
            rooms.filter_map(|room| room["roomId"].as_str().zip(room["playerCount"].as_u64())).collect();
        if watcher.1.len() != expected.len() || expected.iter().any(|(id, count)| watcher.1.get(*id) != Some(count)) {
            watcher.sees(&expected).await;
        }
    }
}
on_every_backend!(watched_room_list_eventually_equals_the_queried_list);
