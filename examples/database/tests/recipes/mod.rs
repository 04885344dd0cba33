//! The recipes, through a second tab, an outage of the database and kills.

use std::process::Command;

use roomraft::serde_json::{self, Value, json};
use test_support::{player::Player, process::Cluster, redis::RedisServer, wait::until, web_backend::persist};

use super::{backlog_empties, start};

#[tokio::test]
async fn gold_and_items_add_up_on_raft() {
    gold_and_items_add_up(&[]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn gold_and_items_add_up_on_redis() {
    let redis = RedisServer::start(&[]);
    gold_and_items_add_up(&["--redis-url", &redis.url(), "--server-ttl-ms", "2000"]).await;
}

async fn gold_and_items_add_up(arguments: &[&str]) {
    let (mut cluster, database, _) = start(&[arguments, &["--redirect", "never"]].concat()).await;
    let mine = json!({ "roomType": "mine", "private": true });
    let mut first = Tab::open(&cluster, &mine).await;
    first.repeat("dig", &Value::Null, 4).await;
    backlog_empties(&cluster).await;

    database.execute_batch("BEGIN EXCLUSIVE").expect("an outage");
    first.repeat("dig", &Value::Null, 3).await;
    let mut second = Tab::open(&cluster, &mine).await;
    second.repeat("dig", &Value::Null, 3).await;
    second.kill_its_server(&mut cluster).await;
    database.execute_batch("COMMIT").expect("its end");
    backlog_empties(&cluster).await;
    let gold = || database.query_row("SELECT sum(gold) FROM bookings", [], |row| row.get::<_, i64>(0));
    assert_eq!(gold(), Ok(10));

    // Ten gold pay for three of five orders.
    let inventory = json!({ "roomType": "inventory", "roomId": "inventory:ada" });
    database.execute_batch("BEGIN EXCLUSIVE").expect("an outage");
    let mut first = Tab::open(&cluster, &inventory).await;
    first.repeat("buy", &json!("hat"), 2).await;
    first.kill_its_server(&mut cluster).await;
    first.repeat("buy", &json!("hat"), 1).await;
    first.player.call("LeaveRoom", json!({})).await.expect("a leave");
    // This join asks for each open order a second time.
    let mut second = Tab::open(&cluster, &inventory).await;
    second.repeat("buy", &json!("hat"), 2).await;
    database.execute_batch("COMMIT").expect("its end");
    backlog_empties(&cluster).await;
    second.kill_its_server(&mut cluster).await;
    let state = until("no open order", async || {
        let state = saved_state(&cluster, &second.room_id)?;
        if state["open_orders"] == json!({}) { Ok(state) } else { Err(state.to_string()) }
    })
    .await;
    assert_eq!((&state["items"], gold()), (&json!(["hat", "hat", "hat"]), Ok(1)));
}

fn saved_state(cluster: &Cluster, room_id: &str) -> Result<Value, String> {
    let mut export = Command::new(env!("CARGO_BIN_EXE_database"));
    export.args(["export", room_id, "--saved", "--ops", &cluster.any().ops, "--secret-file", "secret"]);
    let output = export.current_dir(cluster.folder.path()).output().expect("the game starts");
    let mut file: Value = serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))?;
    Ok(file["saved"]["state"].take())
}

/// One of the player's connections.
struct Tab {
    player: Player,
    token: Value,
    client: String,
    requests: u64,
    room_id: String,
}

impl Tab {
    async fn open(cluster: &Cluster, room: &Value) -> Self {
        let mut body = room.clone();
        let servers = cluster.nodes.iter().map(|node| node.ops.clone()).collect::<Vec<_>>();
        body["players"] = json!(["ada"]);
        let client = std::time::UNIX_EPOCH.elapsed().expect("a time").as_nanos().to_string();
        let seats = persist(&servers, "reserve", &client, &body).await;
        let token = seats["players"]["ada"].clone();
        let room_id = seats["roomId"].as_str().expect("an id").to_owned();
        Self { player: take_seat(cluster, &token).await, token, client, requests: 0, room_id }
    }

    async fn repeat(&mut self, name: &str, data: &Value, count: usize) {
        for _ in 0..count {
            self.requests += 1;
            let request = json!({ "type": name, "data": data, "client": self.client, "id": self.requests, "oldest": self.requests });
            self.player.say("$request", request).await.expect("a connection");
            let response = self.player.heard("$response").await.expect("an answer");
            assert!(response["error"].is_null(), "{response}");
        }
    }

    async fn kill_its_server(&mut self, cluster: &mut Cluster) {
        let owner = until("the room's server", async || {
            for (place, node) in cluster.nodes.iter().enumerate() {
                if node.runs(&self.room_id.replace('#', "%23")).await == Ok(true) {
                    return Ok(place);
                }
            }
            Err("none")
        })
        .await;
        cluster.nodes[owner].kill();
        cluster.start().await;
        self.player = take_seat(cluster, &self.token).await;
    }
}

async fn take_seat(cluster: &Cluster, token: &Value) -> Player {
    let reconnect = async || {
        let mut player = Player::connect(&cluster.any().gateway).await?;
        player.call("ReconnectRoom", json!({ "sessionToken": token })).await.map(|_| player)
    };
    Box::pin(until("the seat", reconnect)).await
}
