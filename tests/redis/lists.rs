//! Tests how many records Redis reads for a list or a server's update, and lists beside the last release.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    internals::{Sleep, internal_registry},
    model::{
        NewRoom, NewServer, RoomId, RoomQuery, RoomRegistration, RoomState, RoomType, RoomTypeSpec, SeatId,
        SeatRequest, SeatTarget, ServerEpoch, ServerStatus, ServerUpdate, TokenHash,
    },
    redis::{RedisAdapter, RedisOptions},
    room::{DistributedRoomManager, GroupRequest, ManagerOptions, RoomConfig, RoomHooks},
};
use serde_json::{Value, json};
use test_support::{
    player::Player,
    process::Node,
    redis::{RedisCluster, RedisServer},
    releases::Release,
    wait::until,
};

use crate::{
    handles::connected,
    nodes::{nodes, started},
    redis_update::order,
    rules::side::snapshot,
};

/// The rooms that a list must not read. They fill more than two steps of a rebuild.
const CROWD: usize = 600;
/// Leaves room for the records of servers that periodic work reads meanwhile.
const FEW_READS: f64 = 150.0;

/// A server that only has records, so that nothing else reads them.
struct Lobby {
    redis: RedisServer,
    handle: RedisAdapter,
    server: ServerEpoch,
}

fn table() -> RoomType {
    RoomType::new("table").unwrap()
}

fn with_space() -> RoomQuery {
    RoomQuery { room_type: Some(table()), has_space: Some(true), is_private: Some(false), ..RoomQuery::default() }
}

async fn listed(handle: &RedisAdapter, query: &RoomQuery) -> Vec<RoomId> {
    handle.rooms(query, Consistency::Local).await.unwrap().into_iter().map(|room| room.room_id).collect()
}

impl Lobby {
    async fn start() -> Self {
        let redis = RedisServer::start(&[]);
        let long = std::time::Duration::from_mins(10);
        let handle =
            connected(RedisOptions { server_ttl: long, call_max: long, ..RedisOptions::new([redis.url()]) }).await;
        let server = NewServer::new("records".parse().unwrap(), "127.0.0.1", 1);
        let server = NewServer { capacity: 100_000, room_types: [(table(), RoomTypeSpec::default())].into(), ..server };
        let epoch = handle.register_server(server.clone()).await.unwrap();
        Self { redis, handle, server: ServerEpoch { server_id: server.server_id, epoch } }
    }

    /// Creates a room with one seat.
    async fn create(&self, map: &str, room_id: Option<RoomId>) -> RoomRegistration {
        let metadata = [("map", map)].into_iter().collect();
        let spec = RoomTypeSpec { max_players: 1, metadata, ..RoomTypeSpec::default() };
        let room = NewRoom { room_id, state: RoomState::Live, ..NewRoom::new(table(), spec) };
        self.handle.register_room(&self.server, room).await.unwrap()
    }

    async fn add_full_rooms(&self) {
        let add = |_| async {
            let request = SeatRequest {
                seat_id: SeatId::random(),
                player_id: "ada".parse().unwrap(),
                target: SeatTarget::Room(self.create("ice", None).await.room_id),
                caller: self.server.clone(),
                token: TokenHash([0; 32]),
                hold_ms: 1_000,
                address_hash: 0,
            };
            self.handle.reserve_seat(request).await.unwrap();
        };
        stream::iter(0..CROWD).for_each_concurrent(32, add).await;
    }

    async fn create_saved(&self, room_id: RoomId) -> RoomRegistration {
        let room = self.create("ice", Some(room_id)).await;
        self.handle.save_snapshot(room.epoch, &snapshot(&room.room_id, 1)).await.unwrap();
        room
    }

    /// Adds `guild:0` and so on.
    async fn add_sleeping_rooms(&self) {
        let add = |number: usize| async move {
            let room = self.create_saved(RoomId::named("guild", &number.to_string()).unwrap()).await.room_epoch();
            internal_registry(&self.handle).unwrap().put_to_sleep(&room, 1, Sleep::new(None, None)).await.unwrap();
        };
        stream::iter(0..CROWD).for_each_concurrent(32, add).await;
    }

    async fn add_open_rooms(&self) {
        stream::iter(0..CROWD).for_each_concurrent(32, |_| async { drop(self.create("ice", None).await) }).await;
    }

    async fn set_status(&self, status: ServerStatus) {
        let update = ServerUpdate { status: Some(status), ..ServerUpdate::default() };
        self.handle.update_server(&self.server, update).await.unwrap();
    }

    fn open_rooms(&self) -> usize {
        self.redis.cli(&["zcard", "dist:{table#0}:open"]).trim().parse().unwrap()
    }

    /// Returns the result of `work`, and how many records Redis has read meanwhile.
    async fn reads<T>(&self, work: impl Future<Output = T>) -> (T, f64) {
        let before = self.redis.statistic("cmdstat_hgetall");
        let outcome = work.await;
        (outcome, self.redis.statistic("cmdstat_hgetall") - before)
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn list_of_rooms_with_space_reads_no_full_ones() {
    let lobby = Lobby::start().await;
    let first = lobby.create("ice", None).await.room_id;
    lobby.add_full_rooms().await;
    let (sand, last) = (lobby.create("sand", None).await.room_id, lobby.create("ice", None).await.room_id);
    for (query, expected) in [
        (RoomQuery { not_locked: Some(true), ..with_space() }, vec![first.clone(), sand.clone(), last.clone()]),
        (RoomQuery { metadata: [("map", "ice")].into_iter().collect(), ..with_space() }, vec![first.clone(), last]),
        (RoomQuery { offset: Some(1), limit: Some(1), ..with_space() }, vec![sand]),
        (RoomQuery { limit: Some(1), ..RoomQuery::default() }, vec![first]),
    ] {
        let (found, reads) = lobby.reads(listed(&lobby.handle, &query)).await;
        assert_eq!(found, expected, "{query:?}");
        assert!(reads < FEW_READS, "{reads} reads for {query:?}");
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn list_has_all_rooms_with_space_however_many_lack_an_owner() {
    let lobby = Lobby::start().await;
    let mut expected = Vec::new();
    // The first list has several chunks, and the second more rooms without an owner than a chunk may read.
    for count in [CROWD, 2 * CROWD] {
        let rooms: Vec<_> = stream::iter(expected.len()..count)
            .then(|number| lobby.create_saved(RoomId::new(format!("room{number}")).unwrap()))
            .collect()
            .await;
        expected.extend(rooms.iter().map(|room| room.room_id.clone()));
        for room in rooms.iter().rev().step_by(2).chain(rooms.iter().step_by(2).skip(10)) {
            lobby.handle.park_failed_room(&room.room_epoch(), "cursed").await.unwrap();
        }
        assert_eq!(listed(&lobby.handle, &with_space()).await, expected);
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn index_of_rooms_with_space_is_rebuilt_if_lost_and_deleted_once_empty() {
    let lobby = Lobby::start().await;
    lobby.add_full_rooms().await;
    let open = [lobby.create("ice", None).await.room_id];
    let index = "dist:{table#0}:space";
    for _ in 0..2 {
        assert_eq!(lobby.redis.cli(&["del", index]).trim(), "1");
        until("a list that reads few rooms", async || {
            let (found, reads) = lobby.reads(listed(&lobby.handle, &with_space())).await;
            assert_eq!(found, open);
            if reads < FEW_READS { Ok(()) } else { Err(reads) }
        })
        .await;
    }
    lobby.handle.unregister_server(&lobby.server).await.unwrap();
    assert_eq!(lobby.redis.cli(&["keys", "*space*"]).trim(), "");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn index_of_rooms_with_space_is_used_again_after_a_record_was_evicted() {
    let lobby = Lobby::start().await;
    lobby.add_full_rooms().await;
    let evicted = lobby.create("ice", None).await.room_id;
    assert_eq!(lobby.redis.cli(&["del", &format!("dist:{{table#0}}:room:{evicted}")]).trim(), "1");
    // The first list finds the record missing.
    for _ in 0..2 {
        until("a list that reads few rooms", async || {
            let (found, reads) = lobby.reads(listed(&lobby.handle, &with_space())).await;
            assert!(found.is_empty(), "{found:?}");
            if reads < FEW_READS { Ok(()) } else { Err(reads) }
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn update_of_a_server_reads_its_rooms_only_for_a_new_status() {
    let lobby = Lobby::start().await;
    lobby.add_open_rooms().await;
    for (status, open) in [(ServerStatus::Draining, 0), (ServerStatus::Online, CROWD), (ServerStatus::Draining, 0)] {
        lobby.set_status(status).await;
        assert_eq!(lobby.open_rooms(), open, "{status:?}");
        let metadata = Some([("load", "high")].into_iter().collect());
        let report = ServerUpdate { metadata, capacity: Some(50_000), ..ServerUpdate::default() };
        let (updated, reads) = lobby.reads(lobby.handle.update_server(&lobby.server, report)).await;
        updated.unwrap();
        assert!(reads < FEW_READS, "{reads} reads while {status:?}");
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn rooms_follow_a_status_that_an_interrupted_update_has_stored() {
    let lobby = Lobby::start().await;
    lobby.add_open_rooms().await;
    // A server of 0.1.11 stores a copy without a cursor.
    let copy = "dist:{table#0}:server:records";
    lobby.redis.cli(&["hset", copy, "status", "draining"]);
    lobby.redis.cli(&["hdel", copy, "relisted"]);
    lobby.set_status(ServerStatus::Draining).await;
    assert_eq!(lobby.open_rooms(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn two_live_lists_read_no_full_rooms() {
    let lobby = Lobby::start().await;
    lobby.add_full_rooms().await;
    let cluster = started(1, &[lobby.redis.url()], &["--room", "table=relay"]).await;
    let mut watchers = Vec::new();
    for map in ["ice", "sand"] {
        let mut watcher = Player::connect(&cluster.any().gateway).await.unwrap();
        let query = json!({ "roomType": "table", "hasSpace": true, "metadata": { "map": map } });
        watcher.call("WatchRooms", query).await.unwrap();
        assert_eq!(watcher.message("$rooms").await.unwrap()["rooms"], json!([]));
        watchers.push((map, watcher));
    }
    for (map, watcher) in &mut watchers {
        let (room, reads) = lobby.reads(lobby.create(map, None)).await;
        let (update, more_reads) = lobby.reads(watcher.message("$rooms")).await;
        assert_eq!(ids(&update.unwrap()), [room.room_id.as_str()]);
        assert!(reads + more_reads < FEW_READS, "{reads} and {more_reads} reads");
    }
}

fn ids(answer: &Value) -> Vec<&str> {
    answer["rooms"].as_array().expect("a list").iter().map(|room| room["roomId"].as_str().expect("an id")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn operators_read_only_the_rooms_that_they_ask_for() {
    let lobby = Lobby::start().await;
    lobby.add_sleeping_rooms().await;
    let failed = lobby.create_saved(RoomId::named("guild", "Füchse").unwrap()).await;
    lobby.handle.give_up_room(&failed.room_epoch(), "cursed").await.unwrap();
    let cluster = started(1, &[lobby.redis.url()], &["--room", "other=relay"]).await;
    let assert_found = async |query: &str, expected: &[&str]| {
        let (answer, reads) = lobby.reads(cluster.any().http(&format!("/rooms?{query}"))).await;
        let answer = answer.unwrap();
        let mut found = ids(&answer);
        found.sort_unstable();
        assert_eq!(found, expected, "{query}");
        assert!(reads < FEW_READS, "{reads} reads for {query}");
    };
    let failed = [failed.room_id.as_str()];
    assert_found("asleep=false", &failed).await;
    lobby.add_full_rooms().await;
    for query in ["failed=true", "search=guild:F%C3%BCchse", "search=%C3%9CCH", "search=uild&asleep=false"] {
        assert_found(query, &failed).await;
    }
    // A whole id does not find `guild:50`.
    assert_found("search=guild:5", &["guild:5"]).await;
    assert_found("search=D:599", &["guild:599"]).await;
    assert_found("ids=guild:1%0Aguild:gone%0Aguild:2", &["guild:1", "guild:2"]).await;
    for query in ["ids=", "search=nothing", "search=guild:5&failed=true"] {
        assert_found(query, &[]).await;
    }
    for ids in ["a%7Bb".to_owned(), "a%0A".repeat(201)] {
        let refusal = cluster.any().http(&format!("/rooms?ids={ids}")).await.unwrap_err();
        assert!(refusal.contains("400"), "{refusal}");
    }
    let (output, reads) = lobby.reads(async { order(cluster.any(), &["retry", "--all"]) }).await;
    assert!(output.trim().ends_with(": 1") && reads < FEW_READS, "{reads} reads: {output}");
}

/// Opens a room with two seats, and takes one.
async fn open_table(node: &Node, number: usize) -> (Player, RoomId) {
    let input = json!({ "roomType": "table", "metadata": { "number": number } });
    let (player, place) = Player::connect(&node.gateway).await.unwrap().join_with(input).await.unwrap();
    (player, RoomId::new(place.room_id).unwrap())
}

/// Only the last release changes rooms. This one rebuilds its indexes between the changes, as after each rollback.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn list_stays_right_while_the_last_release_changes_rooms() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let arguments = ["--room", "table=relay,max_players=2", "--redis-shards", "4", "--server-ttl-ms", "60000"];
    let mut cluster = nodes(1, &redis.urls(), &arguments);
    cluster.nodes[0].program = Some(Release::Last.program());
    cluster.start().await;
    let old = cluster.any();
    let (_ada, first) = open_table(old, 1).await;
    let handle = connected(RedisOptions::new(redis.urls())).await;
    let base = format!("dist:{{table#{}}}:", &first.as_str()["table__".len()..][..1]);
    let master = &redis.servers[redis.owner(&base)];
    let is_indexed = || {
        let answer = master.cli(&["mget", &format!("{base}clock"), &format!("{base}space_indexing")]);
        if answer.starts_with("0000") && answer.split_whitespace().count() == 1 { Ok(()) } else { Err(answer) }
    };
    let assert_listed = async |query: RoomQuery, expected: &[&RoomId]| {
        assert_eq!(listed(&handle, &query).await.iter().collect::<Vec<_>>(), expected, "before the rebuild");
        until("the rebuild", async || is_indexed()).await;
        assert_eq!(listed(&handle, &query).await.iter().collect::<Vec<_>>(), expected, "after the rebuild");
    };
    let until_stored = async |query: RoomQuery| {
        until("the change", async || if listed(&handle, &query).await.is_empty() { Ok(()) } else { Err("a room") })
            .await;
    };
    assert_listed(with_space(), &[&first]).await;
    let (mut bob, _) = open_table(old, 1).await;
    assert_listed(with_space(), &[]).await;
    let (_cy, second) = open_table(old, 2).await;
    assert_listed(with_space(), &[&second]).await;
    bob.call("LeaveRoom", json!({})).await.unwrap();
    until_stored(RoomQuery { has_space: Some(false), ..with_space() }).await;
    assert_listed(with_space(), &[&first, &second]).await;
    let unlocked = || RoomQuery { not_locked: Some(true), ..with_space() };
    order(old, &["lock", first.as_str()]);
    assert_listed(unlocked(), &[&second]).await;
    order(old, &["unlock", first.as_str()]);
    assert_listed(unlocked(), &[&first, &second]).await;
}

/// The list is so quick that groups would take each other's new rooms, until one has used up its attempts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn group_leaves_a_new_room_to_its_creator() {
    struct Table;
    impl RoomHooks for Table {}

    let lobby = Lobby::start().await;
    let new = lobby.handle.register_room(&lobby.server, NewRoom::new(table(), RoomTypeSpec::default())).await.unwrap();
    let adapter = Arc::new(RedisAdapter::new(RedisOptions::new([lobby.redis.url()])));
    let manager = DistributedRoomManager::new(adapter, ManagerOptions::default());
    manager.define("table", RoomConfig::new(), || Table).unwrap();
    manager.start().await.unwrap();
    let seats = manager.reserve(GroupRequest::new(table(), vec!["ada".parse().unwrap()])).await.unwrap();
    assert_ne!(seats.room_id, new.room_id);
    assert_eq!(lobby.handle.room(&new.room_id, Consistency::Local).await.unwrap().unwrap().seat_count, 0);
}
