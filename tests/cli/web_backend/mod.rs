//! The routes under `/roomraft/`, and room types that are closed to clients.

mod keys;
mod openapi;
mod routes;

use std::{sync::Once, time::Duration};

use roomraft::{prelude::*, room::SaveConfig};
use test_support::{
    player::Player,
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
    web_backend::{BACKEND_KEY, call},
};

const UNRESTORABLE_PRIZE: u64 = 13_013;
/// The first save of this prize takes so long that its creator asks again.
const SLOW_PRIZE: u64 = 97;

#[derive(Deserialize)]
enum Order {
    Add(u64),
    Disband,
}

/// Never calls `ctx.save()`, and has no standby.
#[derive(Default, Serialize, Deserialize)]
struct Match<const SLEEPS: bool> {
    #[serde(serialize_with = "write_prize")]
    prize: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn write_prize<S: serde::Serializer>(prize: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    static DELAY: Once = Once::new();
    if *prize == SLOW_PRIZE {
        DELAY.call_once(|| std::thread::sleep(Duration::from_secs(2)));
    }
    serializer.serialize_u64(*prize)
}

impl<const SLEEPS: bool> Room for Match<SLEEPS> {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(3);
    const SAVING: SaveConfig =
        if SLEEPS { SaveConfig::new().sleep_after(Duration::from_millis(300)) } else { SaveConfig::new().copy_rate(0) };
    const CLIENTS_MAY_CREATE: bool = false;

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.prize = options["prize"].as_u64().unwrap_or(0);
        if self.prize > 100 { Err("too rich".into()) } else { Ok(()) }
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        match request.read()? {
            Order::Add(amount) => self.prize += amount,
            Order::Disband => {
                println!("disbanding {}.", ctx.id());
                ctx.dispose("disbanded");
            }
        }
        Ok(json!(self.prize))
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        if self.prize == UNRESTORABLE_PRIZE { Err("bad prize".into()) } else { Ok(()) }
    }

    fn on_dispose(&mut self, _: &mut RoomContext) {
        println!("disposed of with {}", self.prize);
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        Game::from_env().unwrap().room::<Match<false>>("match").named::<Match<true>>("guild").run().unwrap();
    }
}

fn game(count: usize, arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(count, arguments);
    for node in &mut cluster.nodes {
        node.serve_by("web_backend::serve");
        node.set_flags_as_variables();
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        node.set_variable("ROOMRAFT_OPS_TOKEN", "a-token-for-these-tests");
    }
    cluster
}

fn game_on(redis: &RedisServer) -> Cluster {
    game(3, &["--redis-url", &redis.url(), "--server-ttl-ms", "3000"])
}

/// Starts the nodes, and waits until each takes idempotency keys.
async fn start(cluster: &mut Cluster) {
    cluster.start().await;
    for node in &cluster.nodes {
        let probe = async || call(&node.ops, "end", Some("probe"), &json!({ "roomId": "none" })).await;
        until("the newest format", async || Some(probe().await).filter(|(status, _)| *status == 404).ok_or(())).await;
    }
}

async fn expect(node: &Node, route: &str, key: Option<&str>, body: &Value, status: u16) -> Value {
    let response = call(&node.ops, route, key, body).await;
    assert_eq!(response.0, status, "{route} {body}: {}", response.1);
    response.1
}

fn private_match(server: &str, prize: u64) -> Value {
    let preferences = json!([{ "preferredServerId": server }]);
    json!({ "roomType": "match", "private": true, "options": { "prize": prize }, "preferences": preferences })
}

fn with_players(mut body: Value, players: &[&str]) -> Value {
    body["players"] = json!(players);
    body
}

fn add(room: &Value, amount: u64) -> Value {
    json!({ "roomId": room["roomId"], "type": "add", "data": amount })
}

async fn take_seat(node: &Node, token: &Value) -> Player {
    let mut player = Box::pin(Player::connect(&node.gateway)).await.expect("connected");
    player.call("ReconnectRoom", json!({ "sessionToken": token })).await.expect("the seat");
    player
}
