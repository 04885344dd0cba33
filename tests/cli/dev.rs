//! The `dev` command, for editing and restarting a game locally.

use std::{
    ffi::OsString,
    net::Ipv4Addr,
    path::Path,
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use roomraft::{
    internals::game_from,
    prelude::{Deserialize, Room, RoomContext, RoomError, Serialize, Value, json},
};
use tempfile::TempDir;
use test_support::{
    command::run_in,
    player::{CallError, Place, Player},
    ports::free_address,
    process::{ARGUMENTS, Node},
    wait::until,
};
use tokio_tungstenite::{connect_async, tungstenite::ClientRequestBuilder};

use crate::{configuration::assert_refused, secrets::started};

/// Environment variable that selects the game's build: `first`, `doubling` or `incompatible`.
const BUILD: &str = "GAME_BUILD";

#[derive(Deserialize)]
enum Input {
    Add(u32),
}

#[derive(Default, Serialize, Deserialize)]
struct Counter<const FACTOR: u32> {
    count: u32,
}

impl<const FACTOR: u32> Room for Counter<FACTOR> {
    type Input = Input;

    fn on_input(
        &mut self,
        _: &mut RoomContext,
        player: &roomraft::room::Player,
        Input::Add(number): Input,
    ) -> Result<(), RoomError> {
        self.count = self.count.checked_add(FACTOR * number).expect("the count fits");
        player.send("count", &self.count);
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
struct WithNewField {
    count: u32,
    highest: u32,
}

impl Room for WithNewField {
    type Input = ();
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game", "dev"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    // `dev` must ignore this bind address.
    let game = game_from(&words).server(|server| server.bind_address(Ipv4Addr::new(127, 0, 0, 2).into()));
    let game = match std::env::var(BUILD).as_deref() {
        Ok("doubling") => game.room::<Counter<2>>("counter"),
        Ok("incompatible") => game.room::<WithNewField>("counter"),
        _ => game.room::<Counter<1>>("counter"),
    };
    game.run().expect("the game serves");
}

async fn game(flags: &[&str]) -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a folder");
    let mut node = Node::dev(folder.path()).with(flags);
    node.serve_by("dev::serve");
    (folder, started(node).await)
}

async fn restart_as(node: &mut Node, build: &str, signal: Signal) {
    node.signal(signal);
    node.exit().await;
    node.set_variable(BUILD, build);
    node.start();
}

async fn add(player: &mut Player, number: u32) -> Value {
    player.say("add", json!(number)).await.expect("sent");
    player.heard("count").await.expect("an answer")
}

/// Reconnects to a seat, retrying transient errors as a client would.
async fn come_back(node: &Node, place: &Place) -> Result<Player, CallError> {
    until("a final answer", async || {
        let mut player = Player::connect(&node.gateway).await?;
        match player.call("ReconnectRoom", json!({ "sessionToken": place.session_token, "reservations": true })).await {
            Err(error) if matches!(error.code(), "GONE" | "UNAVAILABLE") => Err(error),
            answer => Ok(answer.map(|_| player)),
        }
    })
    .await
}

/// Posts to the ops listener and returns the response's status and body.
async fn post(node: &Node, path: &str, headers: &[(&str, &str)]) -> (u16, Value) {
    let request = ureq::post(format!("http://{}{path}", node.ops)).config().http_status_as_error(false).build();
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let send = move || {
        let mut response = request.send_empty().expect("an answer");
        (response.status().as_u16(), response.body_mut().read_json().expect("JSON"))
    };
    tokio::task::spawn_blocking(send).await.expect("no panic")
}

async fn until_saved(node: &Node, place: &Place, count: u32) {
    until("the snapshot", async || {
        let (_, saved) = post(node, &format!("/admin/state?id={}", place.room_id), &[]).await;
        if saved["state"]["state"]["count"] == count { Ok(()) } else { Err(saved) }
    })
    .await;
}

#[tokio::test]
async fn match_continues_with_new_code_after_restart() {
    let (_folder, mut node) = game(&[]).await;
    let (mut player, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    assert_eq!(add(&mut player, 1).await, 1);
    restart_as(&mut node, "doubling", Signal::SIGINT).await;
    let mut player = come_back(&node, &place).await.expect("its seat after Ctrl-C");
    assert_eq!(add(&mut player, 10).await, 21);

    until_saved(&node, &place, 21).await;
    restart_as(&mut node, "first", Signal::SIGKILL).await;
    let mut player = come_back(&node, &place).await.expect("its seat after a kill");
    assert_eq!(add(&mut player, 100).await, 121);
    assert!(!node.log().contains("ERROR"), "{}", node.log());
}

#[tokio::test]
async fn incompatible_snapshot_is_dropped_and_reported() {
    let (_folder, mut node) = game(&[]).await;
    let (_player, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    restart_as(&mut node, "incompatible", Signal::SIGINT).await;
    let refused = come_back(&node, &place).await.err().expect("no seat");
    assert!(refused.code() == "NOT_FOUND" && format!("{refused:?}").contains("`highest`"), "{refused:?}");
    let log = node.log();
    assert!(log.contains("missing field `highest`") && !log.contains("ERROR"), "{log}");
    assert_eq!(node.rooms().await, Ok(Vec::new()));
    Player::join(&node.gateway, "counter").await.expect("a new room");
}

#[tokio::test]
async fn each_simulated_crash_restores_the_snapshot() {
    let (_folder, node) = game(&["--snapshot-interval-ms", "3600000"]).await;
    let (mut player, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    until("a snapshot with the player", async || {
        let (_, saved) = post(&node, &format!("/admin/state?id={}", place.room_id), &[]).await;
        if saved["players"][0]["id"] == place.player_id.as_str() { Ok(()) } else { Err(saved) }
    })
    .await;
    for _ in 0..5 {
        assert_eq!(add(&mut player, 7).await, 7);
        let room = node.http(&format!("/room?id={}", place.room_id)).await.expect("the room");
        assert_eq!(room["live"]["state"]["state"], json!({ "count": 7 }), "{room}");
        assert_eq!(post(&node, &format!("/admin/crash?id={}", place.room_id), &[]).await.0, 200);
        player.message("$restored").await.expect("it is told of the rollback");
    }
    assert_eq!(post(&node, "/admin/crash?id=unheard-of", &[]).await.0, 404);
}

#[tokio::test]
async fn cross_origin_admin_requests_are_rejected() {
    let folder = tempfile::tempdir().expect("a folder");
    let node = started(Node::dev(folder.path()).with(&["--ops-hosts", "other.example"])).await;
    let (_player, place) = Player::join(&node.gateway, "relay").await.expect("a seat");
    let (own, game) = (format!("http://{}", node.ops), format!("http://{}", node.gateway));
    let lock = format!("/admin/lock?id={}", place.room_id);
    for (headers, status) in [
        (&[("origin", "http://other.example")][..], 403),
        (&[("origin", "null")], 403),
        (&[("origin", game.as_str()), ("x-roomraft-token", "any")], 403),
        (&[("sec-fetch-site", "cross-site")], 403),
        (&[("host", "other.example"), ("origin", "http://other.example"), ("sec-fetch-site", "same-origin")], 421),
    ] {
        for path in [lock.as_str(), "/roomraft/reserve"] {
            assert_eq!(post(&node, path, headers).await.0, status, "{path} {headers:?}");
        }
    }
    assert_eq!(node.rooms().await.expect("a list")[0]["isLocked"], false);
    assert_eq!(post(&node, &lock, &[("origin", own.as_str()), ("sec-fetch-site", "same-origin")]).await.0, 200);
}

#[tokio::test]
async fn only_dev_mode_exposes_live_state_and_the_crash_endpoint() {
    let folder = tempfile::tempdir().expect("a folder");
    let node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]);
    let node = started(node.with_variable("ROOMRAFT_OPS_TOKEN", "sesame")).await;
    let (_player, place) = Player::join(&node.gateway, "relay").await.expect("a seat");
    let room = node.http(&format!("/room?id={}", place.room_id)).await.expect("the room");
    assert!(room["runsHere"] == true && room.get("live").is_none(), "{room}");
    let crash = format!("/admin/crash?id={}", place.room_id);
    assert_eq!(post(&node, &crash, &[]).await.0, 401);
    assert_eq!(post(&node, &crash, &[("authorization", "Bearer sesame")]).await.0, 409);
}

#[tokio::test]
async fn simulated_latency_delays_but_loses_no_messages() {
    let (_folder, mut node) = game(&["--latency-ms", "300", "--jitter-ms", "50"]).await;
    assert!(node.log().contains(&format!("ready server=dev gateway={} ", node.gateway)), "{}", node.log());
    let (mut player, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    let began = Instant::now();
    assert_eq!(add(&mut player, 1).await, 1);
    assert!(began.elapsed() >= Duration::from_millis(300), "{:?}", began.elapsed());
    restart_as(&mut node, "first", Signal::SIGINT).await;
    player.message("$saved").await.expect("what was on its way at the stop");
    assert_eq!(add(&mut come_back(&node, &place).await.expect("its seat"), 1).await, 2);
}

#[tokio::test]
async fn dev_uses_loopback_and_ignores_cluster_settings() {
    let (folder, node) = game(&[]).await;
    assert!(node.log().contains(&format!("gateway={} ", node.gateway)), "whatever the game binds: {}", node.log());
    for flag in ["--gateway", "--ops"] {
        assert_refused(flag, &run_in(folder.path(), &["dev", flag, "0.0.0.0:0"]), &[flag, "loopback"]);
    }
    assert_refused("latency", &run_in(folder.path(), &["dev", "--latency-ms", "9999"]), &["--latency-ms"]);

    let folder = tempfile::tempdir().expect("a folder");
    let (config, real_data) = (folder.path().join("node.toml"), folder.path().join("real"));
    std::fs::write(&config, format!("data-dir = '{}'\ncapacity = 7", real_data.display())).expect("written");
    let node = Node::dev(folder.path())
        .with_variable("ROOMRAFT_CONFIG", config.to_str().expect("UTF-8"))
        .with_variable("ROOMRAFT_PEERS", &free_address().to_string())
        .with_variable("ROOMRAFT_REDIS_URL", &format!("redis://{}", free_address()));
    let node = started(node).await;
    assert!(node.log().contains("ignores --data-dir, --peers, --redis-url"), "{}", node.log());
    let status = node.status().await.expect("a status");
    assert_eq!((&status["adapter"], &status["servers"][0]["capacity"]), (&json!("raft"), &json!(7)));
    assert!(!real_data.exists());
}

#[tokio::test]
async fn default_data_directory_is_inside_the_cargo_target_directory() {
    let folder = tempfile::tempdir().expect("a folder");
    let (debug, real_data) = (folder.path().join("target/debug"), folder.path().join("real"));
    std::fs::create_dir_all(&debug).expect("a folder");
    std::fs::write(debug.join(".cargo-lock"), "").expect("written");
    let (built, program) = (Path::new(env!("CARGO_BIN_EXE_roomraft")), debug.join("arena"));
    // Copy with `cp`. If this process opened the file for writing, another test's child process could inherit the
    // descriptor. Executing the file would then fail, because it would still be open for writing.
    assert!(std::process::Command::new("cp").args([built, &program]).status().expect("cp").success());
    let mut node = Node::dev(folder.path()).with_variable("ROOMRAFT_DATA_DIR", real_data.to_str().expect("UTF-8"));
    (node.program, node.data_dir) = (Some(program), "".into());
    let _node = started(node).await;
    assert!(folder.path().join("target/roomraft-dev/arena/identity.json").exists() && !real_data.exists());
}

async fn log_line(node: &Node, text: &str) -> String {
    until(text, async || node.log().lines().find(|line| line.contains(text)).map(str::to_owned).ok_or("no line")).await
}

#[tokio::test]
async fn only_pages_of_this_machine_connect() {
    let (_folder, node) = game(&[]).await;
    let connects = async |origin: &str| {
        let request = ClientRequestBuilder::new(format!("ws://{}/", node.gateway).parse().expect("a URL"));
        connect_async(request.with_header("Origin", origin)).await.is_ok()
    };
    for origin in ["http://localhost:5173", "http://127.0.0.1", "http://[::1]:80", "http://game.localhost"] {
        assert!(connects(origin).await, "{origin}");
    }
    for origin in ["https://localhost.example", "null", "http://192.0.2.1"] {
        assert!(!connects(origin).await, "{origin}");
    }
    assert!(log_line(&node, "https://localhost.example").await.contains("--origins"));
}

#[tokio::test]
async fn log_names_the_player_and_the_report_has_its_data() {
    let (_folder, node) = game(&[]).await;
    let (gone, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    gone.cut();
    assert!(log_line(&node, &place.player_id).await.contains("cause=Broken"));

    let (mut player, place) = Player::join(&node.gateway, "counter").await.expect("a seat");
    let path = format!("/admin/panic?id={}", place.room_id);
    assert_eq!(post(&node, &path, &[]).await.0, 404);
    add(&mut player, 7).await;
    player.say("add", json!(u32::MAX)).await.expect("sent");
    let line = log_line(&node, "a hook has panicked").await;
    assert!(line.contains(&place.player_id) && line.contains("message_type=\"add\""), "{line}");
    let report = until("the report", async || match post(&node, &path, &[]).await {
        (200, report) => Ok(report),
        other => Err(other),
    })
    .await;
    assert!(report["state"]["state"]["count"] == 7 && report["panic"]["input"]["message"] == u32::MAX, "{report}");
    assert!(!node.log().contains(&u32::MAX.to_string()));
}

#[tokio::test]
async fn start_ends_with_both_addresses() {
    let web = tempfile::tempdir().expect("a folder");
    let with_page = ["--serve", web.path().to_str().expect("UTF-8"), "--latency-ms", "1"];
    for (flags, scheme) in [(&with_page[..], "http"), (&[], "ws")] {
        let folder = tempfile::tempdir().expect("a folder");
        let node = started(Node::dev(folder.path()).with(flags)).await;
        log_line(&node, "the game is on").await;
        let log = node.log();
        let after_ready = log.lines().skip_while(|line| !line.starts_with("ready server=")).skip(1);
        // Raft's own tasks, such as that of the quota, log at any time.
        let last = after_ready.filter(|line| !line.contains(" roomraft::raft::"));
        let addresses: Vec<_> = last.filter_map(|line| line.split(' ').next_back()).collect();
        assert_eq!(addresses, [format!("http://{}/", node.ops), format!("{scheme}://{}/", node.gateway)], "{log}");
    }
}

#[tokio::test]
async fn gateway_without_a_page_says_how_to_serve_one() {
    let (_folder, node) = game(&[]).await;
    let answer = |header: &str| {
        let request = ureq::get(format!("http://{}/", node.gateway)).header(header, "any");
        let mut response = request.config().http_status_as_error(false).build().call().expect("an answer");
        assert_eq!(response.status(), 426);
        response.body_mut().read_to_string().expect("text")
    };
    let to_browser = answer("accept");
    assert!(to_browser.contains("--serve web") && !to_browser.contains("proxy"), "{to_browser}");
    let to_player = answer("sec-websocket-key");
    assert!(to_player.contains("A proxy must"), "{to_player}");
}
