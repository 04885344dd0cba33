//! A state that a stop cannot save is kept as a file.

use std::{fs, path::PathBuf};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    command::run_in,
    player::Player,
    process::{Cluster, Node},
    redis::RedisServer,
    snapshots::until_saved,
    wait::until,
};

const ARENA: [&str; 2] = ["--room", "arena=relay"];

async fn write(player: &mut Player, text: &str) {
    player.say("$set", json!({ "key": "text", "value": text })).await.expect("a connection");
    while player.heard("$state").await.expect("the state")["text"] != text {}
}

/// Returns the exit code, and the files that the node has left.
async fn stop(node: &mut Node) -> (Option<i32>, Vec<PathBuf>) {
    node.signal(Signal::SIGTERM);
    let code = node.exit().await.code();
    let files = fs::read_dir(node.data_dir.join("lost-rooms")).into_iter().flatten();
    (code, files.map(|file| file.expect("a file").path()).collect())
}

async fn large_room_can_be_imported_after_a_stop(backend: &[&str]) {
    let mut cluster = Cluster::new(1, &[backend, &ARENA].concat());
    cluster.nodes[0].set_variable("ROOMRAFT_ROOM_SNAPSHOT_BYTES_MAX", "8000");
    cluster.start().await;
    let (mut player, place) = Player::join(&cluster.any().gateway, "arena").await.expect("a seat");
    let text = "x".repeat(20_000);
    write(&mut player, &text).await;
    let (code, files) = stop(&mut cluster.nodes[0]).await;
    let [file] = &files[..] else { panic!("{}", cluster.nodes[0].log()) };
    let file = file.to_str().expect("a path of text");
    assert!(code == Some(1) && cluster.nodes[0].log().contains(file), "{}", cluster.nodes[0].log());

    cluster.nodes[0].set_variable("ROOMRAFT_ROOM_SNAPSHOT_BYTES_MAX", "80000");
    cluster.start().await;
    until("the problem", async || {
        let status = cluster.any().status().await?.to_string();
        if status.contains("lost_rooms") { Ok(()) } else { Err(status) }
    })
    .await;
    let import = ["import", file, "--replace", "--secret-file", "secret", "--ops", &cluster.any().ops];
    let imported = run_in(cluster.folder.path(), &import);
    assert_eq!(imported.code, Some(0), "{}", imported.stderr);
    let state = until("the room", async || {
        let player = Player::connect(&cluster.any().gateway).await?;
        player.join_with(json!({ "roomId": place.room_id })).await?.0.heard("$state").await
    });
    assert_eq!(Box::pin(state).await["text"], text);
    fs::remove_file(file).expect("it is imported");
    assert_eq!(stop(&mut cluster.nodes[0]).await, (Some(0), Vec::new()));
}

#[tokio::test]
async fn large_room_can_be_imported_after_a_stop_on_raft() {
    large_room_can_be_imported_after_a_stop(&["--bootstrap-expect", "1"]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn large_room_can_be_imported_after_a_stop_on_redis() {
    let redis = RedisServer::start(&[]);
    large_room_can_be_imported_after_a_stop(&["--redis-url", &redis.url()]).await;
}

#[tokio::test]
async fn stop_without_a_majority_keeps_the_unsaved_state() {
    let mut cluster = Cluster::started(2, &[&ARENA[..], &["--snapshot-interval-ms", "86400000"]].concat()).await;
    let (mut player, place) = Player::join(&cluster.any().gateway, "arena").await.expect("a seat");
    until_saved(&cluster, &place.room_id, 1, |_| true).await;
    write(&mut player, "not saved yet").await;
    let owner = usize::from(cluster.nodes[1].runs(&place.room_id).await.expect("an answer"));
    cluster.nodes[1 - owner].kill();
    let (code, files) = stop(&mut cluster.nodes[owner]).await;
    let [file] = &files[..] else { panic!("{}", cluster.nodes[owner].log()) };
    assert!(code == Some(1) && fs::read_to_string(file).expect("text").contains("not saved yet"));
}
