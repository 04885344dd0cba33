//! A cluster whose store is full says so, keeps running, and recovers.

use std::time::Duration;

use futures_util::future::join_all;
use nix::sys::signal::Signal;
use roomraft::prelude::*;
use test_support::{
    player::{CallError, Player as Client},
    process::{ARGUMENTS, Cluster, Node},
    wait::until,
    witnesses::metric,
};

use crate::{
    disk_space::size,
    recovery::{command, done},
};

/// Takes the size that a player asks for.
#[derive(Default, Serialize, Deserialize)]
struct Vault<const SLEEPS: bool> {
    text: String,
}

#[derive(Deserialize)]
enum Input {
    Resize(usize),
}

impl<const SLEEPS: bool> Room for Vault<SLEEPS> {
    type Input = Input;
    const SAVING: SaveConfig = {
        let saving = SaveConfig::new().copy_rate(0);
        if SLEEPS { saving.sleep_after(Duration::from_millis(500)) } else { saving }
    };

    fn on_input(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        Input::Resize(bytes): Input,
    ) -> Result<(), RoomError> {
        self.text = "x".repeat(bytes);
        player.send("outcome", "saved");
        ctx.save();
        Ok(())
    }

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        ctx.broadcast("outcome", &error.to_string(), None);
    }

    fn view(&self) -> impl Serialize {
        json!({ "bytes": self.text.len() })
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let game = Game::from_env().expect("valid settings");
        game.named::<Vault<true>>("guild").room::<Vault<false>>("duel").run().expect("the game serves");
    }
}

pub(crate) async fn started(count: usize, arguments: &[&str]) -> Cluster {
    let common = ["--store-quota-bytes", "1000000", "--snapshot-interval-ms", "200"];
    let mut cluster = Cluster::new(count, &[&common, arguments].concat());
    for node in &mut cluster.nodes {
        node.serve_by("quota::serve");
        node.set_flags_as_variables();
    }
    cluster.start().await;
    cluster
}

pub(crate) async fn join(node: &Node, key: &str) -> Result<Client, CallError> {
    Ok(Client::connect(&node.gateway).await?.join_with(json!({ "roomType": "guild", "roomKey": key })).await?.0)
}

pub(crate) async fn resize(player: &mut Client, bytes: usize) -> String {
    player.say("resize", json!(bytes)).await.expect("a connection");
    player.heard("outcome").await.expect("an outcome").as_str().expect("a text").to_owned()
}

async fn until_problems(node: &Node, kinds: &[&str]) {
    until("the problems", async || {
        let problems = node.status().await?["problems"].take();
        let found: Vec<_> =
            problems.as_array().into_iter().flatten().filter_map(|found| found["kind"].as_str()).collect();
        if found == kinds { Ok(()) } else { Err(problems.to_string()) }
    })
    .await;
}

async fn until_quota(node: &Node, is_right: impl Fn(u64) -> bool) {
    until("the quota", async || {
        let bytes = metric(node, "roomraft_store_quota_bytes").await?;
        if is_right(bytes) { Ok(()) } else { Err(bytes.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_store_refuses_growth_until_a_deletion() {
    let cluster = started(3, &[]).await;
    let node = &cluster.nodes[cluster.follower().await];
    let (mut old, mut young) = (join(node, "old").await.expect("a seat"), join(node, "young").await.expect("a seat"));
    assert_eq!(resize(&mut old, 820_000).await, "saved");
    until_problems(node, &["filling_store"]).await;
    until("the warning", async || node.log().find("the store is filling up").ok_or(())).await;
    assert_eq!(command(&cluster, &["status", "--check", "--ops", &node.ops]).await.code, Some(3));

    assert_eq!(resize(&mut old, 990_000).await, "saved");
    let Err(CallError::Refused { code, message }) = join(node, "late").await else { panic!("a new guild is refused") };
    assert!(code == "UNAVAILABLE" && message.contains("the store is full"), "{code}: {message}");
    assert!(resize(&mut young, 300_000).await.contains("the store is full"));
    until_problems(node, &["full_store", "unsaved_room"]).await;

    let (mut duelist, _) = Client::join(&node.gateway, "duel").await.expect("a match");
    assert_eq!(resize(&mut duelist, 50_000).await, "saved");
    let backup = cluster.folder.path().join("backup").display().to_string();
    done(command(&cluster, &["backup", "--output", &backup, "--ops", &node.ops]).await);
    done(command(&cluster, &["dispose", "guild:old", "--ops", &node.ops]).await);
    until_problems(node, &[]).await;
    assert!(metric(node, "roomraft_store_bytes").await.expect("a gauge") > 300_000, "the refused state is saved");
    join(node, "late").await.expect("a seat");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_saves_skip_the_log_and_survive_a_stop() {
    let mut cluster = started(1, &["--bootstrap-expect", "1"]).await;
    let node = &mut cluster.nodes[0];
    let mut player = join(node, "large").await.expect("a seat");
    assert!(resize(&mut player, 1_020_000).await.contains("the store is full"));
    let refusals = async || metric(node, "roomraft_store_refusals_total").await?.checked_sub(3).ok_or(String::new());
    until("repeated refusals", refusals).await;
    assert!(size(&node.data_dir.join("log")) < 1_000_000);
    node.signal(Signal::SIGTERM);
    assert!(node.exit().await.success());
    cluster.start().await;
    let state = until("the room", async || join(cluster.any(), "large").await?.heard("$state").await).await;
    assert!(state.to_string().contains("1020000"), "{state}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs user namespaces"]
async fn stalled_backups_do_not_fill_a_small_disk_in_user_namespace() {
    let arguments = ["--bootstrap-expect", "1", "--snapshot-log-bytes", "2000000"];
    let mut cluster = Cluster::new(1, &arguments);
    let node = &mut cluster.nodes[0];
    node.failpoints = "backup::patient=return".to_owned();
    node.serve_by("quota::serve");
    node.set_flags_as_variables();
    node.set_variable("ROOMRAFT_OPS_TOKEN", "a-token-for-this-test");
    node.set_disk_size(140_000_000);
    cluster.start().await;
    let (node, mut players, mut backups) = (cluster.any(), Vec::new(), Vec::new());
    for key in 0..26 {
        players.push(join(node, &key.to_string()).await.expect("a seat"));
    }
    // Each backup keeps the rooms that the next round replaces. Together they exceed the disk.
    for round in 0..9 {
        for player in &mut players {
            assert_eq!(resize(player, 900_000 - round).await, "saved");
        }
        let request = ureq::post(format!("http://{}/admin/backup", node.ops)).config().proxy(None).build();
        backups.extend(request.header("x-roomraft-token", "a-token-for-this-test").send_empty());
    }
    assert!(node.log().contains("the disk is too full to keep the rooms"), "{}", node.log_tail());
    // Giving up one backup can free enough space, and it need not be the oldest.
    let is_cut_off = |backup: ureq::Body| std::io::copy(&mut backup.into_reader(), &mut std::io::sink()).is_err();
    let mut bodies = backups.into_iter().map(ureq::http::Response::into_body);
    assert!(bodies.any(is_cut_off), "the reader learns that its backup was given up");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_new_member_states_the_quota_for_all() {
    let cluster = Cluster::started(3, &[]).await;
    let node = &cluster.nodes[cluster.follower().await];
    let free_bytes = metric(node, "roomraft_store_disk_free_bytes").await.expect("a gauge");
    let sharing = if cfg!(target_os = "linux") { 3 } else { 1 };
    until_quota(node, |bytes| (free_bytes / 50..free_bytes / sharing).contains(&bytes)).await;
    let mut added = cluster.another("s4").with(&["--store-quota-bytes", "7000000"]);
    added.start();
    until_quota(node, |bytes| bytes == 7_000_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs user namespaces"]
async fn one_small_disk_refuses_growth_only_before_it_fills_in_user_namespace() {
    // A relay drops messages if the last burst of saves stalls a busy machine for a second.
    let mut cluster = Cluster::new(3, &["--redirect", "always"]);
    for (node, megabytes) in cluster.nodes.iter_mut().zip([2000, 2000, 100]) {
        node.serve_by("quota::serve");
        node.set_flags_as_variables();
        node.set_disk_size(megabytes * 1_000_000);
    }
    cluster.start().await;
    let (node, mut players) = (&cluster.nodes[0], Vec::new());
    until_quota(node, |bytes| bytes < 100_000_000).await;
    while let Ok(mut player) = join(node, &players.len().to_string()).await {
        assert_eq!(resize(&mut player, 700_000).await, "saved");
        players.push(player);
        if players.len() == 20 {
            until_problems(node, &["small_disk"]).await;
        }
    }
    assert!((30..40).contains(&players.len()), "{} rooms", players.len());
    let outcomes = join_all(players.iter_mut().map(|player| resize(player, 699_999))).await;
    assert!(outcomes.iter().all(|outcome| outcome == "saved"), "{outcomes:?}");
    cluster.nodes[2].ready().await;
}
