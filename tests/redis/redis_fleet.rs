//! Large fleets on one registry: join cost, event delivery and room takeover.

use std::{collections::BTreeMap, hint::black_box, ops::Range, sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use roomraft::{
    adapter::{Consistency, EventFilter, EventItem, EventStream},
    model::{
        EventKind, EventPayload, Revision, RoomQuery, RoutingRequest, RoutingResult, ServerId, ServerRegistration,
    },
    redis::RedisOptions,
    room::{DistributedRoomManager, ManagerOptions},
    routing::{Draw, LoadBalancedRouter, Router},
};
use serde_json::{Value, json};
use test_support::{
    managers::{join, saved_room, start_manager},
    redis::{RedisCluster, RedisServer},
    wait::{DEADLINE, until},
};

async fn fleet(
    count: usize,
    urls: &[String],
    lease: Duration,
    options: &ManagerOptions,
) -> Vec<DistributedRoomManager> {
    let redis = || RedisOptions { server_ttl: lease, ..RedisOptions::new(urls) };
    let fleet = join_all((0..count).map(|number| start_manager(number, redis(), options.clone(), &["arena"]))).await;
    for manager in &fleet {
        // Send a heartbeat, so that the server learns the number of servers from the reply.
        manager.adapter().heartbeat(&manager.server_epoch().unwrap()).await.unwrap();
    }
    fleet
}

/// Joins players through the servers in turn.
async fn join_players(fleet: &[DistributedRoomManager], players: Range<usize>) {
    for manager in fleet.iter().cycle().take(players.end).skip(players.start) {
        if let Some(held) = join(manager, "arena", None).await.unwrap() {
            assert!(join(&fleet[held.server], "arena", Some(held)).await.unwrap().is_none());
        }
    }
}

async fn next(events: &mut EventStream) -> EventItem {
    tokio::time::timeout(DEADLINE, events.next()).await.expect("an event in time").unwrap()
}

/// Measures the cost of one join, as [bytes sent by Redis, commands run by Redis].
async fn cost_of_a_join(servers: usize, router: LoadBalancedRouter) -> [f64; 2] {
    let redis = RedisServer::start(&[]);
    let options = ManagerOptions { router: Arc::new(router), ..ManagerOptions::default() };
    let fleet = fleet(servers, &[redis.url()], DEADLINE, &options).await;
    join_players(&fleet, 0..60).await;
    // Take the median of several short rounds, to exclude heartbeats and other periodic work on slow machines.
    let mut rounds = [Vec::new(), Vec::new()];
    for first in (0..108).step_by(12) {
        redis.cli(&["config", "resetstat"]);
        join_players(&fleet, first..first + 12).await;
        for (costs, name) in rounds.iter_mut().zip(["total_net_output_bytes", "total_commands_processed"]) {
            costs.push(redis.statistic(name) / 12.0);
        }
    }
    let cost = rounds.map(|mut costs| *costs.select_nth_unstable_by(4, f64::total_cmp).1);
    join_all(fleet.iter().map(|manager| manager.stop(false))).await;
    cost
}

/// On one thread, where servers measure no load: these share a process, and would all publish its changes together.
#[tokio::test]
#[ignore = "needs redis-server"]
async fn join_cost_grows_little_with_fleet_size() {
    // Without `prefer_local`, a join costs more: the router reads all server loads and has eight candidates, not three.
    for (prefers_local, factor) in [(true, 2.0), (false, 3.5)] {
        let router = LoadBalancedRouter::default().prefer_local(prefers_local);
        let (few, many) = (cost_of_a_join(3, router.clone()).await, cost_of_a_join(60, router).await);
        println!("bytes and commands: {few:?} with 3 servers, {many:?} with 60");
        assert!(many[0] < few[0] * factor && many[1] < few[1] * factor);
    }
}

/// Whether the second of two published loads could have waited.
fn differs_little(old: &Value, new: &Value) -> bool {
    let change = |field: &str| Some((new[field].as_f64()? - old[field].as_f64()?).abs());
    old != new
        && old["isOverloaded"] == new["isOverloaded"]
        && change("utilisation").is_some_and(|share| share < 0.1)
        && change("memoryBytes").is_some_and(|bytes| bytes < 40e6)
}

/// Every server reads each record that has changed, so these writes would raise the cost of a join.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn large_fleet_rarely_writes_small_changes_of_its_load() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(60, &[redis.url()], DEADLINE, &ManagerOptions::default()).await;
    let mut memory = Vec::new();
    let mut loads = BTreeMap::new();
    let mut writes = 0;
    let mut looks = tokio::time::interval(Duration::from_millis(250));
    for look in 0..24 {
        looks.tick().await;
        if look % 4 == 0 {
            memory.push(black_box(vec![1_u8; 20 << 20]));
        }
        for server in fleet[0].servers().await.unwrap() {
            let load = json!(server.metadata)["$load"].take();
            let before = loads.insert(server.server_id, load.clone());
            writes += usize::from(before.is_some_and(|before| differs_little(&before, &load)));
        }
    }
    assert!(loads.values().all(|load| load["memoryBytes"].is_u64()), "{loads:?}");
    // A server may have written its first load before the others had registered.
    assert!(writes <= fleet.len(), "{writes} small changes were written");
    join_all(fleet.iter().map(|manager| manager.stop(false))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn orphaned_rooms_are_spread_over_survivors() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(30, &[redis.url()], Duration::from_secs(5), &ManagerOptions::default()).await;
    join_all(fleet.iter().cycle().take(120).map(|manager| saved_room(manager, "arena"))).await;
    let (dead, survivors) = fleet.split_at(10);
    let epochs = || survivors.iter().map(DistributedRoomManager::server_epoch).collect::<Vec<_>>();
    let before = epochs();
    join_all(dead.iter().map(|manager| manager.adapter().disconnect())).await;
    let running = until("all rooms on the survivors", async || {
        let running: Vec<usize> = survivors.iter().map(|manager| manager.rooms().len()).collect();
        if running.iter().sum::<usize>() == 120 { Ok(running) } else { Err(running) }
    })
    .await;
    assert!(running.iter().all(|rooms| *rooms < 44), "one server has taken all: {running:?}");
    assert_eq!(epochs(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn joins_via_one_server_can_fill_the_whole_fleet() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(20, &[redis.url()], DEADLINE, &ManagerOptions { capacity: 1, ..ManagerOptions::default() }).await;
    for _ in 0..80 {
        join(&fleet[0], "arena", None).await.expect("a server has capacity, whatever the cached counts say");
    }
    assert!(join(&fleet[0], "arena", None).await.unwrap_err().to_string().contains("capacity"));
    assert!(join(&fleet[0], "chess", None).await.unwrap_err().to_string().contains("not served"));
}

/// A router that records the last server list passed to it.
#[derive(Debug, Default)]
struct Recording(Mutex<Vec<ServerRegistration>>);

impl Router for Recording {
    fn candidates(&self, _: &RoutingRequest, all: &[ServerRegistration], local: &ServerId, _: Draw) -> Vec<ServerId> {
        *self.0.lock() = all.to_vec();
        vec![local.clone()]
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn route_tells_an_undefined_type_from_a_full_fleet() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(1, &[redis.url()], DEADLINE, &ManagerOptions { capacity: 0, ..ManagerOptions::default() }).await;
    for (room_type, cause) in [("arena", "no server has capacity"), ("other", "defines the room type other")] {
        let request = RoutingRequest::new("ada".parse().unwrap());
        let route = fleet[0].route(&RoutingRequest { room_type: room_type.parse().ok(), ..request }).await.unwrap();
        assert!(matches!(&route, RoutingResult::Unavailable { reason } if reason.contains(cause)), "{route:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn custom_router_sees_current_servers_and_loads() {
    let (redis, router) = (RedisServer::start(&[]), Arc::new(Recording::default()));
    let options = ManagerOptions { router: router.clone(), ..ManagerOptions::default() };
    let fleet = fleet(5, &[redis.url()], DEADLINE, &options).await;
    let request = RoutingRequest { room_type: "arena".parse().ok(), ..RoutingRequest::new("ada".parse().unwrap()) };
    let sees = async |count: usize| {
        until("the registry's servers in the router", async || {
            fleet[0].route(&request).await.unwrap();
            let stored = fleet[0].servers().await.unwrap();
            let mut lists = [stored, router.0.lock().clone()];
            lists.iter_mut().flatten().for_each(|server| server.last_heartbeat = 0);
            if lists[0] == lists[1] && lists[0].len() == count { Ok(()) } else { Err(lists) }
        })
        .await;
    };
    join_players(&fleet, 0..18).await;
    sees(5).await;
    fleet[1].drain().await;
    fleet[2].stop(false).await.unwrap();
    sees(3).await;
    let again = start_manager(2, RedisOptions::new([redis.url()]), options.clone(), &["arena", "lobby"]).await;
    join(&again, "lobby", None).await.unwrap();
    sees(4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn subscribing_from_a_missed_revision_yields_a_lagged_event() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(2, &[redis.url()], DEADLINE, &ManagerOptions::default()).await;
    saved_room(&fleet[0], "arena").await;
    let mut events = fleet[1].adapter().subscribe(EventFilter::All, Some(Revision::default())).await.unwrap();
    assert_eq!(next(&mut events).await, EventItem::Lagged);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn redis_cluster_publishes_join_events_only_if_there_is_a_subscriber() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let fleet = fleet(3, &redis.urls(), DEADLINE, &ManagerOptions::default()).await;
    let master = &redis.servers[redis.owner("{arena#0}")];
    until("a shard that knows of no subscriber", async || {
        let audience = master.cli(&["get", "dist:{arena#0}:audience"]);
        if audience.trim() == "none" { Ok(()) } else { Err(audience) }
    })
    .await;
    master.cli(&["config", "resetstat"]);
    join_players(&fleet, 0..12).await;
    assert!(master.statistic("cmdstat_publish") < 1.0 && master.statistic("cmdstat_spublish") >= 3.0);
    let mut events = fleet[2].adapter().subscribe(EventFilter::Kind(EventKind::PlayerJoined), None).await.unwrap();
    join_players(&fleet, 0..1).await;
    assert!(matches!(next(&mut events).await, EventItem::Event(_)));
    assert_eq!(fleet[1].adapter().rooms(&RoomQuery::default(), Consistency::Local).await.unwrap().len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn room_messages_are_not_lost_or_duplicated_after_shard_failover() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let fleet = fleet(2, &redis.urls(), DEADLINE, &ManagerOptions::default()).await;
    let room_id = saved_room(&fleet[0], "arena").await;
    let old = format!("master_port:{}", redis.servers[redis.owner("{arena#0}")].port);
    let new = until("a replica in sync", async || {
        let is_replica = |info: String| info.contains(&old) && info.contains("master_link_status:up");
        redis.servers.iter().find(|server| is_replica(server.cli(&["info", "replication"]))).ok_or("none")
    })
    .await;
    assert_eq!(new.cli(&["cluster", "failover"]).trim(), "OK");
    until("a subscription at the new master", async || {
        let channels = new.cli(&["pubsub", "shardchannels"]);
        if channels.matches("{arena#0}").count() == 2 { Ok(()) } else { Err(channels) }
    })
    .await;
    let mut events = fleet[0].adapter().subscribe(EventFilter::Kind(EventKind::RoomMessage), None).await.unwrap();
    for number in 0..5 {
        fleet[1].adapter().send_to_room(&room_id, "count", json!(number), None).await.unwrap();
        let EventItem::Event(event) = next(&mut events).await else { panic!("events were missed") };
        assert!(matches!(&event.payload, EventPayload::Message { data, .. } if *data == number), "{event:?}");
    }
}
