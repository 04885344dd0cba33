//! Rotation of the cluster secret while players are connected.

use std::fs;

use serde_json::{Value, json};
use test_support::{
    command::run,
    process::{Cluster, Node},
    wait::until,
};

use crate::relay::{comes_back, seated};

const OLD: &str = "the secret that has leaked";
const NEW: &str = "a secret that nobody else knows";

/// Writes the secret file, and waits until every node's Raft and relay sockets use the new secret.
async fn change(cluster: &Cluster, secret: &str, times: usize) {
    fs::write(cluster.folder.path().join("secret"), secret).expect("written");
    for node in &cluster.nodes {
        until(&format!("{} to take up the change", node.server_id), || async {
            let taken = node.log().matches("new certificates are used").count();
            if taken == 2 * times { Ok(()) } else { Err(taken) }
        })
        .await;
    }
}

async fn registrations(cluster: &Cluster) -> Vec<Value> {
    let status = cluster.nodes[0].status().await.expect("a status");
    let servers = status["servers"].as_array().expect("a list");
    servers.iter().map(|server| json!([server["serverId"], server["epoch"]])).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_rotation_keeps_players_connected() {
    let mut cluster = Cluster::new(3, &["--lease-ms", "60000", "--room", "arena=relay,max_players=1"]);
    fs::write(cluster.folder.path().join("secret"), OLD).expect("written");
    cluster.start().await;
    let before = registrations(&cluster).await;
    let mut players = Vec::new();
    for (number, node) in cluster.nodes.iter().enumerate() {
        players.push(seated(node, number).await);
    }

    change(&cluster, &format!("{OLD}\n{NEW}"), 1).await;
    change(&cluster, &format!("{NEW}\n{OLD}"), 2).await;
    change(&cluster, NEW, 3).await;

    for (player, _) in &mut players {
        player.say("$set", json!({ "key": "after", "value": true })).await.expect("the same connection as before");
        while player.heard("$state").await.expect("an acknowledged write")["after"] != true {}
    }
    assert_eq!(registrations(&cluster).await, before, "no server had to register again");

    let folder = cluster.folder.path();
    let old = folder.join("old").display().to_string();
    fs::write(&old, OLD).expect("written");
    let refused = run(&["drain", "--secret-file", &old, "--ops", &cluster.nodes[0].ops]);
    assert!(refused.code == Some(1) && refused.stderr.contains("token"), "{}", refused.stderr);
    let peers: Vec<_> = cluster.nodes.iter().map(|node| node.listen.as_str()).collect();
    let mut thief = Node::new(folder, "s4").with(&["--secret-file", &old, "--peers", &peers.join(",")]);
    thief.start();
    assert_eq!(thief.exit().await.code(), Some(1), "{}", thief.log());

    cluster.nodes[0].kill();
    cluster.start().await;
    for (_, place) in &players {
        comes_back(&cluster.nodes[1].gateway, place).await;
    }
}
