//! Nodes with a script, and players on the Rust client.

use std::{fs, path::Path, time::SystemTime};

use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions, Joined},
    model::{RoomId, RoomType},
};
use serde_json::{Value, json};
use test_support::{
    command::{Ended, ended, roomraft},
    player::Player,
    process::{Cluster, Node},
    standby::standby_bytes,
    tokens::{now_seconds, signed_with_secret},
    wait::{DEADLINE, until},
    web_backend::{BACKEND_KEY, persist},
    witnesses,
};
use tokio::time::timeout;

pub(crate) const PROBE: &str = include_str!("probe.js");
/// The input `run` of `probe.js`, for other scripts.
pub(crate) const RUN: &str = "run: (room, player, code) => globalThis.eval(code)";
pub(crate) const MEMORY: [&str; 2] = ["--adapter", "memory"];
pub(crate) const TOKEN: &str = "the-token-of-these-tests";
pub(crate) const LOGIN_KEY: &str = "a secret of these tests, and long enough";

/// Configures nodes whose type `game` runs `game.js`, with `settings` as `--room` takes them.
pub(crate) fn nodes(count: usize, script: &str, settings: &str, arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(count, arguments);
    write_script(cluster.folder.path(), script, SystemTime::now());
    for node in &mut cluster.nodes {
        node.run_in(cluster.folder.path());
        node.set_variable("ROOMRAFT_ROOM", &format!("game=game.js{settings}"));
        node.set_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    }
    cluster
}

pub(crate) async fn in_memory(script: &str, settings: &str) -> Cluster {
    let mut cluster = nodes(1, script, settings, &MEMORY);
    cluster.start().await;
    cluster
}

pub(crate) fn write_script(folder: &Path, script: &str, modified: SystemTime) {
    fs::write(folder.join("game.js"), script).expect("written");
    fs::File::open(folder.join("game.js")).and_then(|file| file.set_modified(modified)).expect("a new time");
}

/// Runs an operator's command.
pub(crate) fn operate(cluster: &Cluster, words: &[&str]) -> Ended {
    let variables = [("ROOMRAFT_OPS", cluster.any().ops.as_str()), ("ROOMRAFT_OPS_TOKEN", TOKEN)];
    ended(roomraft().args(words).envs(variables).current_dir(cluster.folder.path()).output().expect("it starts"))
}

/// Returns a room's answer to a request of the web backend.
pub(crate) async fn ask_room(cluster: &Cluster, room: &str, request_type: &str, data: Value) -> Value {
    let body = json!({ "roomId": room, "type": request_type, "data": data });
    let key = rand::random::<u64>().to_string();
    persist(std::slice::from_ref(&cluster.any().ops), "request", &key, &body).await["answer"].take()
}

/// Waits until so many requests to rooms wait, and so many have failed.
pub(crate) async fn until_backlog(cluster: &Cluster, waiting: u64, failed: u64) {
    until("the backlog", async || {
        let services = cluster.any().http("/services").await?;
        let counts =
            ["waiting", "failed"].map(|state| services["services"]["roomraft/rooms"][state].as_u64().unwrap_or(0));
        if counts == [waiting, failed] { Ok(()) } else { Err(services.to_string()) }
    })
    .await;
}

pub(crate) fn retry_requests(cluster: &Cluster) {
    let ended = operate(cluster, &["backlog", "roomraft/rooms", "--retry"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
}

/// Waits until the status has this kind of problem.
pub(crate) async fn until_problem(cluster: &Cluster, kind: &str) {
    until(kind, async || {
        let problems = cluster.any().status().await?["problems"].to_string();
        if problems.contains(kind) { Ok(()) } else { Err(problems) }
    })
    .await;
}

/// Makes the nodes accept the tokens of [`signed`].
pub(crate) fn require_logins(cluster: &mut Cluster) {
    fs::write(cluster.folder.path().join("key"), LOGIN_KEY).expect("written");
    for node in &mut cluster.nodes {
        node.set_variable("ROOMRAFT_JWT_SECRET_FILE", "key");
    }
}

pub(crate) fn signed(player_id: &str) -> String {
    let claims = json!({ "sub": player_id, "exp": now_seconds() + 600 });
    signed_with_secret(LOGIN_KEY, claims)
}

/// The error is the reason of the refusal.
pub(crate) async fn log_in(cluster: &Cluster, token: &str) -> Result<Player, String> {
    let mut player = Player::connect(&cluster.any().gateway).await.expect("a connection");
    let login = player.call("Authenticate", json!({ "token": token })).await.expect("a response");
    login["error"].as_str().map_or(Ok(player), |reason| Err(reason.to_owned()))
}

pub(crate) async fn logged(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log_tail()) }).await;
}

/// Returns the lines that the first node has logged for scripts at this level so far. `guest`'s room must have the
/// input `run` of `probe.js`.
pub(crate) async fn script_log(cluster: &Cluster, guest: &Guest, level: &str) -> Vec<String> {
    // The log keeps the order of lines, so all earlier ones are there once this one is.
    let mark = guest.run("const mark = `mark ${Math.random()}`; console.log(mark); mark").await;
    logged(cluster.any(), mark.as_str().expect("a text")).await;
    let log = cluster.any().log();
    log.lines().filter(|line| line.contains(&format!("{level} roomraft::script"))).map(str::to_owned).collect()
}

/// Returns the value of a series, which is given with its labels.
pub(crate) async fn metric(node: &Node, series: &str) -> Option<u64> {
    witnesses::metric(node, series).await.ok()
}

pub(crate) async fn copy_bytes_above(standby: &Node, least: usize) -> usize {
    until("the copy", async || {
        let bytes = standby_bytes(standby).await?;
        if bytes > least { Ok(bytes) } else { Err(bytes.to_string()) }
    })
    .await
}

pub(crate) async fn owner(cluster: &Cluster, room: &RoomId) -> usize {
    until("the room's server", async || {
        for (index, node) in cluster.nodes.iter().enumerate() {
            if node.runs(room.as_str()).await == Ok(true) {
                return Ok(index);
            }
        }
        Err("none")
    })
    .await
}

pub(crate) fn game() -> RoomType {
    RoomType::new("game").expect("a name")
}

pub(crate) fn new_room() -> JoinOptions {
    JoinOptions::room_type(game()).private()
}

pub(crate) struct Guest {
    pub(crate) client: Client,
    pub(crate) events: Events,
    pub(crate) seat: Joined,
}

impl Guest {
    pub(crate) async fn try_join(cluster: &Cluster, name: &str, options: JoinOptions) -> Result<Self, String> {
        Self::join_through(cluster.gateways(), name, options).await
    }

    /// Tries the gateways in this order.
    pub(crate) async fn join_through(gateways: Vec<String>, name: &str, options: JoinOptions) -> Result<Self, String> {
        // A restore's limit is in CPU time, of which a busy machine gives little.
        let config =
            ClientConfig { call_timeout: DEADLINE, reconnect_deadline: 5 * DEADLINE, ..ClientConfig::default() };
        let (client, events) = Client::connect(gateways, config).await.expect("a connection");
        let seat =
            client.join(options.player_data(json!({ "name": name }))).await.map_err(|error| error.to_string())?;
        Ok(Self { client, events, seat })
    }

    pub(crate) async fn join(cluster: &Cluster, name: &str, options: JoinOptions) -> Self {
        Self::try_join(cluster, name, options).await.expect("a seat")
    }

    pub(crate) fn room(&self) -> JoinOptions {
        JoinOptions::room_id(self.seat.room_id.clone())
    }

    pub(crate) async fn ask(&self, input: &str, data: Value) -> Result<Value, String> {
        self.client.request(input, data).await.map_err(|error| error.to_string())
    }

    /// Runs code in a room of `probe.js`, and returns its last value.
    pub(crate) async fn run(&self, code: &str) -> Value {
        self.ask("run", json!(code)).await.expect(code)
    }

    pub(crate) async fn error_of(&self, code: &str) -> String {
        self.ask("run", json!(code)).await.expect_err(code)
    }

    pub(crate) async fn until(&mut self, is_wanted: impl Fn(&Event) -> bool) -> Event {
        loop {
            let event = timeout(DEADLINE, self.events.next()).await.expect("an event in time").expect("an event");
            if is_wanted(&event) {
                return event;
            }
        }
    }

    /// Returns the data of the next message of this type.
    pub(crate) async fn heard(&mut self, name: &str) -> Value {
        let event = self.until(|event| matches!(event, Event::Message { message_type, .. } if message_type == name));
        let Event::Message { data, .. } = event.await else { unreachable!() };
        data
    }

    pub(crate) async fn sees(&mut self, state: &Value) {
        while self.heard("$state").await != *state {}
    }
}
