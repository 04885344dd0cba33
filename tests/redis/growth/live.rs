//! A Redis Cluster gets more shards and a fourth master while people play and rooms sleep.

use std::{cell::Cell, collections::BTreeMap, fs, path::Path, time::Duration};

use futures_util::future::join_all;
use roomraft::prelude::*;
use test_support::{
    command::run,
    player::Player as Client,
    process::{ARGUMENTS, Node},
    redis::RedisCluster,
    wait::until,
    web_backend::{BACKEND_KEY, persist},
};
use tokio::{task::spawn_blocking, time::sleep};

use super::guilds::{guild, keys};
use crate::nodes::nodes;

const GUILDS: usize = 16;
/// The variable with the folder in which the service creates a file for each request.
const RINGS: &str = "TEST_RINGS";

/// Sleeps between the rings of its timer, and reports each ring to a service.
#[derive(Default, Serialize, Deserialize)]
struct Guild {
    coins: u64,
    rings: u64,
}

impl Room for Guild {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        if request.data() == "with timer" {
            ctx.set_timer("bell", Duration::from_secs(4), &());
        }
        self.coins += 1;
        ctx.broadcast("coins", &self.coins, None);
        Ok(json!(self.coins))
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        self.rings += 1;
        ctx.set_timer("bell", Duration::from_secs(4), &());
        ctx.request("log", "rang", &self.rings, |_: &mut Self, _, _: Result<(), _>| {});
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let game = Game::from_env().unwrap().named::<Guild>("guild").room::<Guild>("match");
        let game = game.service("log", async |request| {
            let name = format!("{} {} {}", request.sender(), request.data(), request.id());
            Ok(fs::write(Path::new(&std::env::var(RINGS)?).join(name.replace('/', "_")), "")?)
        });
        game.run().unwrap();
    }
}

/// Returns the sorted numbers of each room's rings.
fn rings(folder: &Path) -> BTreeMap<String, Vec<usize>> {
    let mut rings = BTreeMap::<_, Vec<_>>::new();
    for file in fs::read_dir(folder).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        let words: Vec<&str> = name.split(' ').collect();
        let numbers = rings.entry(words[0].to_owned()).or_default();
        numbers.push(words[1].parse().expect(&name));
        numbers.sort_unstable();
    }
    rings
}

async fn assert_timers_go_on(folder: &Path) {
    let before = rings(folder);
    until("a further ring of each guild, and each earlier one once", async || {
        let now = rings(folder);
        let goes_on = |(room, numbers): (&String, &Vec<usize>)| {
            before.get(room) != Some(numbers) && numbers.iter().copied().eq(1..=numbers.len())
        };
        if now.len() == GUILDS && now.iter().all(goes_on) { Ok(()) } else { Err(now) }
    })
    .await;
}

/// Pays a room its coin with this number, under an idempotency key.
async fn pay(nodes: &[Node], room_id: &str, coin: u64, data: &str) {
    let servers: Vec<String> = nodes.iter().map(|node| node.ops.clone()).collect();
    let body = json!({ "roomId": room_id, "type": "pay", "data": data });
    assert_eq!(persist(&servers, "request", &format!("{room_id}-{coin}"), &body).await["answer"], coin, "{room_id}");
}

async fn pay_guilds(nodes: &[Node], coin: u64) {
    join_all((0..GUILDS).map(async |number| pay(nodes, guild(number).as_str(), coin, "with timer").await)).await;
}

async fn epochs(node: &Node) -> Vec<u64> {
    let status = node.status().await.unwrap();
    status["servers"].as_array().unwrap().iter().map(|server| server["epoch"].as_u64().unwrap()).collect()
}

async fn grow(mut redis: RedisCluster) -> RedisCluster {
    until("the move of all guilds but the one with a player", async || {
        let url = redis.servers[0].url();
        let ended = spawn_blocking(move || run(&["raise-shards", "8", "--json", "--redis-url", &url])).await.unwrap();
        let report: Value = serde_json::from_str(&ended.stdout).expect(&ended.stderr);
        if report["remaining"].as_u64() <= Some(1) { Ok(()) } else { Err(report) }
    })
    .await;
    let add = move || {
        redis.add_master();
        redis
    };
    spawn_blocking(add).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn growing_redis_cluster_loses_no_lease_room_or_timer() {
    let (redis, folder) = (RedisCluster::start(), tempfile::tempdir().unwrap());
    redis.never_fails_over();
    let mut cluster = nodes(2, &redis.urls(), &["--server-ttl-ms", "5000"]);
    for node in &mut cluster.nodes {
        node.serve_by("growth::live::serve");
        node.set_flags_as_variables();
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        node.set_variable(RINGS, folder.path().to_str().unwrap());
    }
    cluster.start().await;
    let (nodes, is_grown) = (&cluster.nodes[..], Cell::new(false));
    let mut players = Vec::new();
    for input in [json!({ "roomType": "match" }), json!({ "roomType": "guild", "roomKey": "busy" })] {
        players.push(Client::connect(&nodes[0].gateway).await.unwrap().join_with(input).await.unwrap());
    }
    pay_guilds(nodes, 1).await;
    let leases = epochs(&nodes[1]).await;
    let play = join_all(players.iter_mut().map(async |(player, place)| {
        for coin in (1..u64::MAX).take_while(|_| !is_grown.get()) {
            pay(nodes, &place.room_id, coin, "").await;
            assert_eq!(player.heard("coins").await.unwrap(), coin);
            sleep(Duration::from_millis(100)).await;
        }
    }));
    let growth = async {
        let redis = grow(redis).await;
        assert_timers_go_on(folder.path()).await;
        is_grown.set(true);
        redis
    };
    let (redis, _) = tokio::join!(growth, play);
    assert_eq!(epochs(&nodes[1]).await, leases);
    assert!(redis.servers.iter().all(|server| !keys(server, "*:snap:guild:*").is_empty()));
    // The first keys are still known.
    pay_guilds(nodes, 1).await;
    pay_guilds(nodes, 2).await;
}
