//! Graceful stops that take the majority away.

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    snapshots::until_saved,
    wait::until,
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
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn stops_in_turn_lose_nothing() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    for place in 0..2 {
        game.earn().await;
        assert_eq!(stop(&mut cluster.nodes[place]).await, Some(0));
    }
    assert_eq!(stop(&mut cluster.nodes[2]).await, Some(0));
    cluster.start().await;
    game.assert_kept(cluster.any()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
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

/// The lease outlasts the test's patience.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn last_node_without_rooms_does_not_wait_for_the_majority() {
    let mut cluster = Cluster::started(3, &["--lease-ms", "60000"]).await;
    for node in &mut cluster.nodes {
        assert_eq!(stop(node).await, Some(0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn stop_that_keeps_the_majority_pauses_no_room() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    assert_eq!(stop(&mut cluster.nodes[0]).await, Some(0));
    game.earn().await;
    assert!(!cluster.nodes[2].log().contains("takes the majority away"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn paused_room_goes_on_when_the_majority_returns() {
    let mut cluster = Cluster::started(3, &ROOMS).await;
    let mut game = Game::on(&cluster, 2).await;
    for place in 0..2 {
        assert_eq!(stop(&mut cluster.nodes[place]).await, Some(0));
    }
    cluster.start().await;
    game.earn().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn stop_after_the_majority_has_crashed_reports_its_loss() {
    let mut cluster = Cluster::started(3, &[&ROOMS[..], &["--lease-ms", "5000"]].concat()).await;
    let mut game = Game::on(&cluster, 2).await;
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    game.earn().await;
    assert_eq!(stop(&mut cluster.nodes[2]).await, Some(1));
    assert!(cluster.nodes[2].log().contains("the last changes of 1 rooms were not saved"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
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
        assert!(!cluster.nodes[0].log().contains("sled is rebuilt"), "{}", cluster.nodes[0].log());
        for node in &mut cluster.nodes {
            assert_eq!(stop(node).await, Some(0));
        }
    }
}
