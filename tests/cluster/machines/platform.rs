//! Imitates a hosting platform: each container is a machine, with the variables of the image and of the manual.
//!
//! The platform reaches only port 3000. It starts a new container beside the old one, and sends it all new connections.

use std::{fs, path::Path};

use serde_json::json;
use tempfile::TempDir;
use test_support::{command::binary, manual::snippet, player::Player, process::http, wait::until};

use super::{Kind, going_public::curl, is_inside, machines, shell};

const PAGE: &str = "src/guide/containers.md";
const IMAGE: &str = include_str!("../../../examples/deploy/Containerfile");
const ON_LOOPBACK: &str = "the relay stays on loopback";

/// Gives the machines public addresses, and starts a Redis on another.
const PUBLIC_REDIS: &str = r"
ip addr add 203.0.113.9/24 dev lan
for n in 1 2 3; do ip -n 10.0.0.$n addr add 203.0.113.$n/24 dev eth0; done
redis-server --bind 203.0.113.9 --protected-mode no --save '' > public.log &
";

/// A worker answers the players' pings while a shell blocks the test.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs curl, redis-server, ip and user namespaces"]
async fn players_join_a_running_match_during_an_overlapping_deploy() {
    if !is_inside("platform::players_join_a_running_match_during_an_overlapping_deploy") {
        return;
    }
    let folder = platform();
    let folder = folder.path();
    start(folder, 1, "");
    until_ready(folder, 1).await;
    let (mut ada, place) = Player::join("10.0.0.1:3000", "world").await.expect("a seat");
    Kind::Sync.write(&mut ada, "turn", json!(1)).await;
    while Kind::Sync.next_turn(&mut ada).await != 1 {}

    // A release that does not reach Redis gets no players, and the public learns no reason.
    start(folder, 3, "ROOMRAFT_REDIS_URL=redis://10.0.0.9:1");
    let check = async || curl(folder, &["--write-out", "%{http_code}", "http://10.0.0.3:3000/readyz"]);
    assert_eq!(until("an answer", check).await, r#"{"ready":false}503"#);

    start(folder, 2, "");
    until_ready(folder, 2).await;
    let mut others = Vec::new();
    for wanted in [json!({ "roomType": "world" }), json!({ "roomId": place.room_id, "reservations": true })] {
        let player = Player::connect("10.0.0.2:3000").await.expect("a connection");
        let (player, seat) = player.join_with(wanted).await.expect("a seat");
        assert_eq!((&seat.room_id, player.redirects), (&place.room_id, 0));
        others.push(player);
    }
    Kind::Sync.write(&mut ada, "turn", json!(2)).await;
    while Kind::Sync.next_turn(&mut ada).await != 2 {}

    shell(folder, "stop 1");
    let mut ada = Player::connect("10.0.0.2:3000").await.expect("a connection");
    ada.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("her seat");
    assert_eq!(Kind::Sync.next_turn(&mut ada).await, 2);
    Kind::Sync.write(&mut ada, "turn", json!(3)).await;
    for player in &mut others {
        while Kind::Sync.next_turn(player).await != 3 {}
    }
    assert!(!log(folder, 1).contains(ON_LOOPBACK), "{}", log(folder, 1));
}

#[tokio::test]
#[ignore = "needs redis-server, ip and user namespaces"]
async fn relay_that_stays_on_loopback_warns_once_and_advertise_mends_it() {
    if !is_inside("platform::relay_that_stays_on_loopback_warns_once_and_advertise_mends_it") {
        return;
    }
    let folder = platform();
    let folder = folder.path();
    shell(folder, PUBLIC_REDIS);
    let public = "ROOMRAFT_REDIS_URL=redis://203.0.113.9";
    for n in [1, 2] {
        start(folder, n, &format!("{public} ROOMRAFT_ADVERTISE=10.0.0.{n}:7400"));
    }
    start(folder, 3, &format!("{public} ROOMRAFT_REDIS_PREFIX=alone:"));
    for n in [1, 2, 3] {
        until_ready(folder, n).await;
    }
    assert_eq!([1, 2, 3].map(|n| warnings(folder, n)), [0, 0, 1], "{}", log(folder, 3));
    let (_ada, place) = Player::join("10.0.0.1:3000", "world").await.expect("a seat");
    let (_bob, other) = Player::join("10.0.0.2:3000", "world").await.expect("a seat");
    assert_eq!(place.room_id, other.room_id);
}

#[tokio::test]
#[ignore = "needs redis-server, ip and user namespaces"]
async fn redis_on_loopback_causes_a_warning_only_with_a_wildcard() {
    if !is_inside("platform::redis_on_loopback_causes_a_warning_only_with_a_wildcard") {
        return;
    }
    let folder = platform();
    let folder = folder.path();
    shell(folder, "for n in 1 2; do ssh 10.0.0.$n 'redis-server --bind 127.0.0.1 > redis.log' & done");
    start(folder, 1, "ROOMRAFT_REDIS_URL=redis://127.0.0.1");
    start(folder, 2, "ROOMRAFT_REDIS_URL=redis://127.0.0.1 env -u ROOMRAFT_LISTEN");
    for n in [1, 2] {
        until_ready(folder, n).await;
    }
    assert_eq!([1, 2].map(|n| warnings(folder, n)), [1, 0], "{}", log(folder, 1));
}

fn platform() -> TempDir {
    let folder = machines(&format!(r#"exec "{}" "$@""#, binary().display()));
    shell(folder.path(), "roomraft cert secret > secret");
    folder
}

/// Starts a container on machine `n`. `own` are further arguments of `env`.
fn start(folder: &Path, n: u8, own: &str) {
    let image = IMAGE.split_once("\nENV ").expect("variables").1.split_whitespace();
    let image: Vec<_> = image.filter(|word| word.starts_with("ROOMRAFT_")).collect();
    let manual = snippet(PAGE, "A platform with Redis", "text")
        .replace("=REDIS_URL", "=redis://10.0.0.9")
        .replace("=SECRET", "=$(cat ../secret)")
        .replace('\n', " ");
    let game = "ROOMRAFT_DATA_DIR=data ROOMRAFT_ROOM=world=sync,reconnect_grace_ms=60000";
    let node = format!("env {} {manual} {game} {own} roomraft node", image.join(" "));
    let container = format!(r#"unshare --uts sh -c "hostname web-{n}; exec {node}""#);
    shell(folder, &format!("ssh 10.0.0.{n} '{container} > node.log 2>&1 & echo $! > node.pid'"));
}

async fn until_ready(folder: &Path, n: u8) {
    let gateway = format!("10.0.0.{n}:3000");
    until("readiness", async || http(&gateway, "/readyz").await.map_err(|error| (error, log(folder, n)))).await;
    // A thread writes the log, so its lines may come later.
    until("the log of the start", async || log(folder, n).contains("registered").then_some(()).ok_or("none")).await;
}

fn warnings(folder: &Path, n: u8) -> usize {
    log(folder, n).lines().filter(|line| line.contains(ON_LOOPBACK) && line.contains("--advertise")).count()
}

fn log(folder: &Path, n: u8) -> String {
    fs::read_to_string(folder.join(format!("10.0.0.{n}/node.log"))).unwrap_or_default()
}
