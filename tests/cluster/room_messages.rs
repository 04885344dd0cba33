//! Messages to rooms pass between releases. Operators' orders stand in for them, since the built-in room sends none.

use futures_util::future::join_all;
use nix::sys::signal::Signal;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    releases::Release,
    snapshots::operators_token,
};

const ARENA: [&str; 4] = ["--room", "arena=relay,max_players=1,reconnect_grace_ms=600000", "--lease-ms", "60000"];
/// So many rooms keep the links busy, on which an updated cluster sends conditional messages.
const ROOMS_OF_EACH: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn messages_reach_rooms_beside_the_last_release_and_after_its_update() {
    let mut cluster = Cluster::new(3, &ARENA);
    cluster.nodes[0].program = Some(Release::Last.program());
    cluster.start().await;
    let (token, mut rooms) = (operators_token(&cluster), Vec::new());
    for node in &cluster.nodes {
        for _ in 0..ROOMS_OF_EACH {
            let room = Player::join(&node.gateway, "arena").await.expect("a seat").1.room_id;
            order(node, &token, "move", &room, &format!("&to={}", node.server_id)).await;
            rooms.push(room);
        }
    }
    lock_and_unlock(&cluster, &token, &rooms).await;

    cluster.nodes[0].signal(Signal::SIGTERM);
    assert!(cluster.nodes[0].exit().await.success());
    cluster.nodes[0].program = None;
    cluster.start().await;
    lock_and_unlock(&cluster, &token, &rooms).await;
}

/// Has each node in turn send an order to all rooms at once.
async fn lock_and_unlock(cluster: &Cluster, token: &str, rooms: &[String]) {
    for node in &cluster.nodes {
        for action in ["lock", "unlock"] {
            join_all(rooms.iter().map(|room| order(node, token, action, room, ""))).await;
        }
    }
}

/// An order is sent once, and succeeds only if the registry shows its result.
async fn order(node: &Node, token: &str, action: &str, room: &str, further: &str) {
    let url = format!("http://{}/admin/{action}?id={}{further}", node.ops, room.replace('#', "%23"));
    let request = ureq::post(&url).header("authorization", format!("Bearer {token}"));
    let answer = tokio::task::spawn_blocking(move || request.send_empty()).await.expect("the request does not panic");
    assert!(answer.is_ok(), "{url}: {answer:?}");
}
