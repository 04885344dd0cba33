//! Graceful stops that take the majority away.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    snapshots::until_saved,
    wait::{until, until_promptly},
};

const ROOMS: [&str; 4] = ["--room", "world=relay,auto_dispose=false", "--redirect", "never"];

struct Game {
    player: Player,
    room_id: String,
    gold: u32,
}

impl Game {
    async fn on(cluster: &Cluster, place: usize) -> Self {
        let node = &cluster.nodes[place];
        let player = Player::connect(&node.gateway).await.expect("a connection");
        let (player, place) = player.join_with(json!({ "roomType": "world", "private": true })).await.expect("a room");
        assert_eq!(node.runs(&place.room_id).await, Ok(true));
        // The next snapshot is then 30 s away.
        until_saved(cluster, &place.room_id, 1, |_| true).await;
        Self { player, room_id: place.room_id, gold: 0 }
    }

    async fn earn(&mut self) {
        self.gold += 1;
        self.player.say("$set", json!({ "key": "gold", "value": self.gold })).await.expect("a connection");
        while self.player.heard("$state").await.expect("the change")["gold"] != self.gold {}
    }

    async fn assert_kept(&self, node: &Node) {
        let room = until("the room", async || {
            let told = test_support::command::roomraft()
                .args(["export", &self.room_id, "--saved", "--ops", &node.ops, "--secret-file"])
                .arg(node.data_dir.with_file_name("secret"))
                .output();
            serde_json::from_slice::<serde_json::Value>(&told.expect("the binary starts").stdout)
        })
        .await;
        assert!(room.to_string().contains(&format!(r#""gold":{}"#, self.gold)), "{} in {room}", self.gold);
    }
}

async fn stop(node: &mut Node) -> Option<i32> {
    node.signal(Signal::SIGINT);
    node.exit().await.code()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stops_in_turn_lose_nothing() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    for node in &mut cluster.nodes[..2] {
        game.earn().await;
        assert_eq!(stop(node).await, Some(0));
    }
    assert_eq!(stop(&mut cluster.nodes[2]).await, Some(0));
    cluster.start().await;
    game.assert_kept(cluster.any()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_of_all_at_once_loses_nothing() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut games = Vec::new();
    for place in 0..3 {
        games.push(Game::on(&cluster, place).await);
    }
    for game in &mut games {
        game.earn().await;
    }
    cluster.nodes.iter().for_each(|node| node.signal(Signal::SIGINT));
    for node in &mut cluster.nodes {
        assert_eq!(node.exit().await.code(), Some(0));
    }
    cluster.start().await;
    for game in &games {
        game.assert_kept(cluster.any()).await;
    }
}

/// Stops the first node, and begins the stop of the second, which has a player that answers no ping. Returns that player
/// once the third node has been asked to save.
async fn stop_beside_a_silent_player(cluster: &mut Cluster) -> Player {
    assert_eq!(stop(&mut cluster.nodes[0]).await, Some(0));
    let mut silent = Player::connect(&cluster.nodes[1].gateway).await.expect("a connection");
    silent.call("ListRooms", json!({ "roomType": "world" })).await.expect("a response");
    silent.stop_reading();
    cluster.nodes[1].signal(Signal::SIGTERM);
    until_promptly("the request to save", async || {
        cluster.nodes[2].log().contains("takes the majority away").then_some(()).ok_or("")
    })
    .await;
    silent
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_during_the_wait_for_a_silent_player_loses_no_move_that_was_shown() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    game.earn().await;
    let _silent = stop_beside_a_silent_player(&mut cluster).await;
    // One request pauses a room for only 2 s.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(!cluster.nodes[1].has_exited(), "the others were asked only after the wait");
    let shown = tokio::time::timeout(Duration::from_millis(500), game.earn()).await;
    assert!(shown.is_err(), "the room goes on, although no further change is saved");
    game.gold -= 1;
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    cluster.start().await;
    game.assert_kept(cluster.any()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_go_on_if_the_majority_returns_during_the_wait_for_a_silent_player() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    let _silent = stop_beside_a_silent_player(&mut cluster).await;
    cluster.nodes[0].start();
    game.earn().await;
    assert_eq!(cluster.nodes[1].exit().await.code(), Some(0));
}

/// The lease outlasts the test's patience.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_node_without_rooms_does_not_wait_for_the_majority() {
    let mut cluster = Cluster::started(3, &["--lease-ms", "60000"]).await;
    for node in &mut cluster.nodes {
        assert_eq!(stop(node).await, Some(0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_that_keeps_the_majority_pauses_no_room() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    assert_eq!(stop(&mut cluster.nodes[0]).await, Some(0));
    game.earn().await;
    assert!(!cluster.nodes[2].log().contains("takes the majority away"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_room_goes_on_when_the_majority_returns() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    for node in &mut cluster.nodes[..2] {
        assert_eq!(stop(node).await, Some(0));
    }
    cluster.start().await;
    game.earn().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_after_the_majority_has_crashed_reports_its_loss() {
    let mut cluster = Cluster::started(3, &[&ROOMS[..], &["--lease-ms", "5000"]].concat()).await;
    let mut game = Game::on(&cluster, 2).await;
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    game.earn().await;
    assert_eq!(stop(&mut cluster.nodes[2]).await, Some(1));
    assert!(cluster.nodes[2].log().contains("the last changes of 1 rooms were not saved"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_while_waiting_for_peers_is_clean() {
    let mut cluster = Cluster::new(3, &[]);
    // First as a new node, then as a member.
    for _ in 0..2 {
        let node = &mut cluster.nodes[0];
        node.start();
        until("an open data directory", async || {
            node.status().await?["node_id"].as_str().map(drop).ok_or(String::new())
        })
        .await;
        assert_eq!(stop(node).await, Some(0));
        cluster.start().await;
        for node in &mut cluster.nodes {
            assert_eq!(stop(node).await, Some(0));
        }
    }
}
