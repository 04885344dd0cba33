//! Players are notified if, and only if, their room rolls back.

use nix::sys::signal::Signal;
use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    model::RoomId,
};
use serde_json::json;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    wait::{DEADLINE, until},
};
use tokio::time::timeout;

use crate::relay::{comes_back, saved, seated};

const ARENA: [&str; 4] = ["--room", "arena=relay,reconnect_grace_ms=60000", "--snapshot-interval-ms", "100"];

/// Joins a saved room on `node` with a `Client` that knows only this node's address.
async fn in_saved_room(node: &Node) -> (Client, Events, String) {
    let mut host = seated(node, 1).await;
    assert_eq!(node.runs(&host.1.room_id).await, Ok(true));
    saved(node, &mut host).await;
    let (client, events) = Client::connect([node.gateway.clone()], ClientConfig::default()).await.expect("connected");
    client.join(JoinOptions::room_id(RoomId::new(&host.1.room_id).expect("an id"))).await.expect("a seat");
    (client, events, host.1.room_id)
}

/// Counts the rollbacks that the client reports until it has reconnected and received a state.
async fn rollbacks_of_client(events: &mut Events) -> usize {
    let (mut rollbacks, mut is_back) = (0, false);
    loop {
        match timeout(DEADLINE, events.next()).await.expect("an event in time").expect("the client lives") {
            Event::Reconnected => is_back = true,
            Event::RolledBack => rollbacks += 1,
            Event::Message { message_type, .. } if is_back && message_type == "$state" => return rollbacks,
            Event::Closed { reason } => panic!("{reason}"),
            _ => {}
        }
    }
}

/// Counts the `$restored` messages before the next full state.
pub(crate) async fn rollbacks_of_player(player: &mut Player) -> usize {
    let mut rollbacks = 0;
    loop {
        let (name, data) = player.next_message().await.expect("its socket stays open");
        rollbacks += usize::from(name == "$restored");
        if data["whole"] == true {
            return rollbacks;
        }
    }
}

/// Waits until `node` sends players the addresses of both other nodes.
async fn until_others_are_known(node: &Node) {
    until("two other addresses", async || {
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        player.call("ReconnectRoom", json!({ "sessionToken": "", "addresses": true })).await.expect_err("no session");
        player.send_text(r#"[3, "RoomMessage", 0]"#).await.expect("a connection");
        let (_, data) = player.next_message().await.expect("the addresses, or else an error");
        if data["addresses"].as_array().is_some_and(|addresses| addresses.len() == 2) { Ok(()) } else { Err(data) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_is_reported_only_after_a_crash() {
    let mut cluster = Cluster::started(3, &ARENA).await;
    until_others_are_known(&cluster.nodes[0]).await;
    let (_client, mut events, room_id) = Box::pin(in_saved_room(&cluster.nodes[0])).await;
    let relayed = Player::connect(&cluster.nodes[1].gateway).await.expect("a connection");
    let (mut relayed, place) = relayed.join_with(json!({ "roomId": room_id })).await.expect("a seat");
    assert_eq!(rollbacks_of_player(&mut relayed).await, 0, "a join");

    cluster.nodes[0].kill();
    assert_eq!(rollbacks_of_client(&mut events).await, 1, "a crash");
    assert_eq!(rollbacks_of_player(&mut relayed).await, 1, "a crash");

    cluster.start().await;
    let mut relayed = comes_back(&cluster.nodes[0].gateway, &place).await;
    assert_eq!(rollbacks_of_player(&mut relayed).await, 0, "a reconnect");

    let owner = if cluster.nodes[1].runs(&room_id).await == Ok(true) { 1 } else { 2 };
    cluster.nodes[owner].signal(Signal::SIGTERM);
    assert_eq!(rollbacks_of_client(&mut events).await, 0, "a move");
    assert_eq!(rollbacks_of_player(&mut relayed).await, 0, "a move");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_rolls_back_only_after_a_crash() {
    let mut cluster = Cluster::started(1, &[&ARENA[..], &["--bootstrap-expect", "1"]].concat()).await;
    let (_client, mut events, _) = Box::pin(in_saved_room(&cluster.nodes[0])).await;
    cluster.nodes[0].signal(Signal::SIGTERM);
    cluster.nodes[0].exit().await;
    cluster.start().await;
    assert_eq!(rollbacks_of_client(&mut events).await, 0);
    cluster.nodes[0].kill();
    cluster.start().await;
    assert_eq!(rollbacks_of_client(&mut events).await, 1);
}
