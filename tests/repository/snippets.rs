//! Starts clusters with the documented commands, and checks that they survive a crash as the README promises.

use std::{
    fmt::Write,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command},
    time::Duration,
};

use futures_util::FutureExt;
use nix::{
    sys::signal::{Signal, kill, killpg},
    unistd::Pid,
};
use roomraft::client::{Client, ClientConfig, Event, Events, JoinOptions};
use serde_json::json;
use test_support::{
    command::binary,
    manual::snippet,
    player::Player,
    ports::free_port,
    process::Node,
    redis::RedisServer,
    standby::standby_bytes,
    wait::{DEADLINE, until},
};
use tokio::time::interval;

#[tokio::test]
async fn cluster_started_as_in_the_readme_survives_a_killed_node() {
    survives_a_kill(&snippet("README.md", "Nodes with peers", "sh"), 0).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn nodes_on_redis_started_as_in_the_readme_survive_a_kill() {
    let redis = RedisServer::start(&[]);
    survives_a_kill(&with_redis_port(&snippet("README.md", "Redis", "sh"), "6379", redis.port), 0).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn readme_blocks_work_one_after_the_other_with_redis() {
    const STOP: &str = "kill $(jobs -p); wait";
    assert!(include_str!("../../README.md").contains(STOP));
    let (redis, folder) = (RedisServer::start(&[]), tempfile::tempdir().expect("a folder"));
    let raft = snippet("README.md", "Nodes with peers", "sh");
    let blocks = [raft.clone(), with_redis_port(&snippet("README.md", "Redis", "sh"), "6379", redis.port), raft];
    let check = "for n in 0 1 2; do until roomraft status --check --ops 127.0.0.1:940$n; do sleep 0.2; done; done";
    let nodes: Vec<_> = (0..3).map(|n| Node::new(folder.path(), &format!("s{n}"))).collect();
    let script = blocks.map(|block| format!("{block}{check}\n{STOP}\n")).concat();
    let _shell = Shell::run(&with_ports(&script, &nodes), folder.path());
    until("the end of the script", async || std::fs::metadata(folder.path().join("jobs"))).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn nodes_on_redis_started_as_in_the_guide_survive_a_kill() {
    let script = snippet("src/guide/redis.md", "Running on Redis", "sh");
    survives_a_kill(&with_redis_port(&script, "6380", free_port()), 1).await;
}

/// Runs a script that starts three nodes, numbered from `first`. A player is given the address of only one node. Kills
/// that node, and checks that the player reconnects with the room's state intact.
async fn survives_a_kill(script: &str, first: usize) {
    let folder = tempfile::tempdir().expect("a folder");
    // The script starts the processes, so the `Node` values serve only to provide addresses and make HTTP calls.
    let numbered: Vec<_> = (0..first + 3).map(|n| Node::new(folder.path(), &format!("s{n}"))).collect();
    let script = format!("export ROOMRAFT_OPS_TOKEN={}\n{}", numbered[0].token(), with_ports(script, &numbered));
    let (_shell, nodes) = (Shell::run(&script, folder.path()), &numbered[first..]);
    for node in nodes {
        node.ready().await;
    }
    until_addresses_are_announced(&nodes[0]).await;
    let (client, mut events) =
        Client::connect([nodes[0].gateway.clone()], ClientConfig::default()).await.expect("a node");
    let joined = client.join(JoinOptions::room_type("relay".parse().expect("a type"))).await.expect("a seat");
    assert_eq!(nodes[0].runs(&joined.room_id.as_str().replace('#', "%23")).await, Ok(true));
    let drawing = "x".repeat(10_000);
    let has_drawing = |event: &Event| matches!(event, Event::Message { data, .. } if data["drawing"] == drawing);
    let mut moves = interval(Duration::from_millis(200));
    until("the drawing on a standby", async || {
        // The player keeps playing: a server copies only changes made after it has chosen its standby.
        client.send("$set", json!({ "key": "drawing", "value": drawing })).await.expect("a connection");
        moves.tick().await;
        let bytes = standby_bytes(&nodes[1]).await?.max(standby_bytes(&nodes[2]).await?);
        if bytes > drawing.len() { Ok(()) } else { Err(format!("{bytes} bytes")) }
    })
    .await;

    let jobs = std::fs::read_to_string(folder.path().join("jobs")).expect("the process ids");
    let victim = jobs.lines().nth_back(2).and_then(|id| id.parse().ok()).expect("three nodes");
    kill(Pid::from_raw(victim), Signal::SIGKILL).expect("the node runs");
    receive(&mut events, |event| matches!(event, Event::Reconnected)).await;
    receive(&mut events, has_drawing).await;
}

/// A node reports that it is ready a moment before it has read the list of the other servers.
async fn until_addresses_are_announced(node: &Node) {
    until("the addresses of other servers", async || {
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        player.call("WatchRooms", json!({ "addresses": true })).await.expect("a list");
        // The addresses come before the response.
        player.message("$addresses").now_or_never().and_then(Result::ok).ok_or("none")
    })
    .await;
}

async fn receive(events: &mut Events, is_wanted: impl Fn(&Event) -> bool) {
    let search = async { while !is_wanted(&events.next().await.expect("the client is open")) {} };
    tokio::time::timeout(DEADLINE, search).await.expect("the player is back in its room");
}

fn with_redis_port(script: &str, documented: &str, port: u16) -> String {
    assert!(script.contains(documented), "the script would use a Redis that is not this test's");
    format!("redis_port={port}\n{}", script.replace(documented, "$redis_port"))
}

/// Rewrites `script` to use the test nodes' ports. Ports such as `:740$n` and `:7401` become shell array lookups.
fn with_ports(script: &str, nodes: &[Node]) -> String {
    let (mut arrays, mut script) = (String::new(), script.to_owned());
    for (n, node) in nodes.iter().enumerate() {
        let relay = free_port().to_string();
        for (stem, address) in [(740, &node.listen), (741, &relay), (300, &node.gateway), (940, &node.ops)] {
            writeln!(arrays, "p{stem}[{n}]={}", address.trim_start_matches("127.0.0.1:")).expect("a string");
            for index in ["$n", &n.to_string()] {
                script = script.replace(&format!(":{stem}{index}"), &format!(":${{p{stem}[{index}]}}"));
            }
        }
    }
    arrays + &script
}

/// A shell that writes the process ids of its background jobs to the file `jobs`. Dropping it kills shell and jobs.
struct Shell(Child, PathBuf);

impl Shell {
    fn run(script: &str, folder: &Path) -> Self {
        let script = format!(
            "PATH=$(dirname \"$0\"):$PATH\nunset ${{!ROOMRAFT_*}}\nexec >output 2>&1\n{script}jobs -p > jobs\nwait"
        );
        let shell =
            Command::new("bash").args(["-ec", &script]).arg(binary()).current_dir(folder).process_group(0).spawn();
        Self(shell.expect("bash starts"), folder.join("output"))
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = killpg(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGKILL);
        let _ = self.0.wait();
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(&self.1).unwrap_or_default());
        }
    }
}
