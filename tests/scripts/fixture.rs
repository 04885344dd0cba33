//! Nodes with a script, and players on the Rust client.

use std::{fs, path::Path, time::SystemTime};

use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions, Joined},
    model::{RoomId, RoomType},
};
use serde_json::{Value, json};
use test_support::{
    command::{Ended, ended, roomraft},
    process::{Cluster, Node},
    wait::{DEADLINE, until},
    web_backend::BACKEND_KEY,
    witnesses,
};
use tokio::time::timeout;

pub(crate) const PROBE: &str = include_str!("probe.js");
/// The input `run` of `probe.js`, for other scripts.
pub(crate) const RUN: &str = "run: (room, player, code) => globalThis.eval(code)";
pub(crate) const MEMORY: [&str; 2] = ["--adapter", "memory"];
pub(crate) const TOKEN: &str = "the-token-of-these-tests";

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
        let config = ClientConfig { call_timeout: DEADLINE, ..ClientConfig::default() };
        let (client, events) = Client::connect(cluster.gateways(), config).await.expect("a connection");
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
