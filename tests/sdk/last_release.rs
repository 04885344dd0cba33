//! Tests that clients and servers of this release work with those of the last release.

use std::path::PathBuf;

use serde_json::json;
use test_support::{
    process::{Cluster, Node},
    releases::Release,
};

use crate::{
    chromium::Browser,
    in_chromium::{ARENA, join, page_with_client, plays, saved, server_of},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and the program of the last release"]
async fn old_client_in_chromium_plays_on_new_servers() {
    Box::pin(play_through_a_kill(Some(Release::Last.program()), None)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and the program of the last release"]
async fn new_client_in_chromium_plays_on_old_servers() {
    Box::pin(play_through_a_kill(None, Some(Release::Last.program()))).await;
}

/// Checks that a browser game continues after a server is killed. `client` is the binary that serves `/roomraft.js`,
/// and `servers` is the binary that runs the cluster. `None` selects the current build.
async fn play_through_a_kill(client: Option<PathBuf>, servers: Option<PathBuf>) {
    let browser = Browser::start();
    let mut cluster = Cluster::new(3, ARENA);
    for node in &mut cluster.nodes {
        node.program.clone_from(&servers);
    }
    let mut source = Node::new(cluster.folder.path(), "source").with(&["--adapter", "memory"]);
    source.program = client;
    source.start();
    cluster.start().await;
    source.ready().await;

    let mut page = page_with_client(&browser, &cluster, &source.gateway).await;
    join(&mut page, "joinOrCreate('arena')").await;
    let player_id = page.run("room.playerId").await;
    plays(&mut page, 1).await;
    saved(&cluster).await;
    let victim = server_of(&mut page, &cluster).await;
    cluster.nodes[victim].kill();
    page.until("told.at(-1) === 'playing'", "told").await;
    plays(&mut page, 2).await;
    assert_eq!(page.run("room.playerId").await, player_id);
    assert_eq!(page.run("room.state").await, Ok(json!({ "round": 2 })));

    // This message is large enough that the server announces its size first.
    let exchange = "client.join(room.id).then((friend) => new Promise((resolve) => {
        room.onMessage('drawing', ({ data }) => resolve(data.length))
        friend.send('drawing', 'x'.repeat(100000))
    }))";
    assert_eq!(page.run(exchange).await, Ok(json!(100_000)));
}
