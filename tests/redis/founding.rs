//! Founding a named room takes six round trips to Redis, and what saves the others costs no guarantee.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{
    adapter::{AdapterError, DistributedAdapter},
    quic::{ClusterSecret, ClusterSecurity},
    redis::{RedisAdapter, RedisOptions},
    registry::Rejection,
    relay::RelayOptions,
    room::{ManagerOptions, RelayRoom, RoomConfig},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{player::Player, redis::RedisServer, wait::until};

use crate::{
    growth::guilds::{Host, guild, keys, options, raise},
    proxies::counting,
};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Founder {
    LocalPlayer,
    RelayedPlayer,
    Message,
}

async fn server(name: &str, redis: RedisOptions, capacity: u32) -> Server {
    let options = ManagerOptions { server_id: name.parse().unwrap(), capacity, ..ManagerOptions::default() };
    let secret = ClusterSecret::parse("a secret of these tests").unwrap();
    let relay = RelayOptions::new(([127, 0, 0, 1], 0).into(), ClusterSecurity::Secret(secret));
    let builder = Server::builder().bind_address([127, 0, 0, 1].into()).port(0).relay(relay);
    let server = builder
        .adapter(Arc::new(RedisAdapter::new(redis).accept_no_aof(true)))
        .distributed(options)
        .build()
        .await
        .unwrap();
    server.manager().define_named("guild", RoomConfig::new(), RelayRoom::default).unwrap();
    // Its rooms count towards the capacity in other shards.
    server.define("arena", RoomConfig::new(), RelayRoom::default).unwrap();
    server.start().await.unwrap();
    server
}

async fn connect(server: &Server) -> Player {
    Player::connect(&server.address().to_string()).await.unwrap()
}

/// Periodic work and expired caches add to some counts, so each kind of founding must be within the limits once.
async fn assert_round_trips(shards: u32, capacity: u32, round_trips_max: usize) {
    let redis = RedisServer::start(&[]);
    let (url, traffic) = counting(&redis).await;
    let options = || RedisOptions { shards, ..RedisOptions::new([url.clone()]) };
    let (gateway, _other) =
        tokio::join!(Box::pin(server("a", options(), capacity)), Box::pin(server("b", options(), capacity)));
    // Besides the six, the room's first save and first use, and a look into each further shard.
    let commands_max = 8 + shards as usize - 1;
    let mut rooms = (1_000..).map(guild);
    for founder in [Founder::LocalPlayer, Founder::RelayedPlayer, Founder::Message] {
        until(&format!("a founding by a {founder:?} in {round_trips_max} round trips"), async || {
            let (room_id, player) = (rooms.next().unwrap(), connect(&gateway).await);
            let before = traffic.lock().round_trips;
            if founder == Founder::Message {
                gateway.manager().send_to_remote_room(&room_id, "hello", Value::Null, None).await.unwrap();
            } else {
                player.join_with(json!({ "roomId": room_id })).await.unwrap();
            }
            let (traffic, is_local) = (traffic.lock(), gateway.manager().room(&room_id).is_some());
            let round_trips = traffic.round_trips - before;
            let commands = traffic.commands.iter().filter(|command| command.contains(room_id.as_str())).count();
            let is_wanted = founder == Founder::Message || is_local == (founder == Founder::LocalPlayer);
            let is_within = round_trips <= round_trips_max && commands <= commands_max;
            (is_wanted && is_within).then_some(()).ok_or(format!("{round_trips} round trips, {commands} commands"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn founding_takes_six_round_trips() {
    Box::pin(assert_round_trips(1, 5_000, 6)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn more_shards_cost_no_round_trip() {
    Box::pin(assert_round_trips(4, 5_000, 6)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn scarce_places_cost_one_round_trip() {
    Box::pin(assert_round_trips(1, 400, 7)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn burst_of_foundings_spreads_over_the_servers() {
    let redis = RedisServer::start(&[]);
    let start = |name| Box::pin(server(name, RedisOptions::new([redis.url()]), 100));
    let servers = join_all(["a", "b"].map(start)).await;
    let players = join_all((0..20).map(|_| connect(&servers[0]))).await;
    let joins = players.into_iter().enumerate().map(|(n, player)| player.join_with(json!({ "roomId": guild(n) })));
    let seats = join_all(joins).await;
    assert!(seats.iter().all(Result::is_ok));
    for server in &servers {
        let rooms = (0..20).filter(|n| server.manager().room(&guild(*n)).is_some()).count();
        assert!(rooms >= 5, "{rooms} of 20 rooms");
    }
}

async fn miss(host: &Host, number: usize) {
    let sent = host.adapter.send_to_room(&guild(number), "hello", Value::Null, None).await;
    assert!(matches!(sent, Err(AdapterError::Rejected(Rejection::RoomUnknown(_)))), "{sent:?}");
}

fn lose_the_probes(redis: &RedisServer) {
    for key in keys(redis, "*:probe:*") {
        redis.cli(&["del", &key]);
    }
}

async fn assert_waits_for_recoveries(host: &Host, number: usize) {
    assert!(host.create(number).await.unwrap_err().to_string().contains("has just lost data"));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn miss_after_a_loss_founds_no_room() {
    let redis = RedisServer::start(&[]);
    let noticing = Host::start("a", options(&redis)).await;
    let warned = Host::start("b", options(&redis)).await;
    miss(&noticing, 0).await;
    lose_the_probes(&redis);
    for host in [&noticing, &warned] {
        miss(host, 0).await;
        assert_waits_for_recoveries(host, 0).await;
    }
    assert_eq!(keys(&redis, "*{name:*"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn late_founding_looks_for_a_loss_again() {
    let redis = RedisServer::start(&[]);
    let host = Host::start("a", options(&redis)).await;
    miss(&host, 0).await;
    lose_the_probes(&redis);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(30)).await;
    tokio::time::resume();
    assert_waits_for_recoveries(&host, 0).await;
}

/// An older dump can bring a room back to a former home after all rooms have moved.
#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_without_a_name_key_in_a_former_home_is_not_founded_again() {
    let redis = RedisServer::start(&[]);
    let first = Host::start("a", options(&redis)).await;
    for number in 0..8 {
        first.create(number).await.unwrap();
    }
    assert_ne!(raise(&options(&redis), 4).await.unwrap().remaining, 0);
    for key in [keys(&redis, "*{name:*"), keys(&redis, "*:settled_shards")].concat() {
        redis.cli(&["del", &key]);
    }
    let host = Host::start("b", options(&redis)).await;
    for number in 0..8 {
        host.adapter.send_to_room(&guild(number), "hello", Value::Null, None).await.unwrap();
        assert!(matches!(host.create(number).await, Err(AdapterError::Rejected(Rejection::RoomExists(_)))));
    }
}
