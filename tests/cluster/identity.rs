//! Data directories that were rolled back, copied or moved.

use std::{fs, path::Path, process::Command};

use nix::sys::signal::Signal;
use serde_json::Value;
use test_support::{
    ports::free_address,
    process::{Cluster, Node},
    wait::until,
};

use crate::relay::seated;

const ROOM: [&str; 2] = ["--room", "arena=relay,max_players=2"];
/// Long timeouts keep the leader stable on an overloaded machine.
const STEADY: [&str; 6] = ["--election-min-ms", "1400", "--election-max-ms", "1500", "--lease-ms", "3000"];

/// Copies the data directory of a running node, as a volume snapshot does.
fn snapshot(node: &Node, to: &Path) {
    node.signal(Signal::SIGSTOP);
    assert!(Command::new("cp").arg("-a").arg(&node.data_dir).arg(to).status().expect("cp runs").success());
    node.signal(Signal::SIGCONT);
}

fn node_id(data_dir: &Path) -> u64 {
    let text = fs::read(data_dir.join("identity.json")).expect("an identity");
    serde_json::from_slice::<Value>(&text).expect("JSON")["nodeId"].as_u64().expect("a number")
}

fn roll_back(node: &mut Node, copy: &Path) {
    node.kill();
    fs::remove_dir_all(&node.data_dir).expect("removed");
    fs::rename(copy, &node.data_dir).expect("renamed");
    node.start();
}

async fn rejoins(cluster: &Cluster, place: usize, former: u64, cause: &str) {
    let node = &cluster.nodes[place];
    node.ready().await;
    assert!(node.log().contains("is outdated") && node.log().contains(cause), "{}", node.log());
    assert_ne!(node_id(&node.data_dir), former);
    assert_eq!(node_id(&node.data_dir.join(format!("outdated-{former:016x}"))), former);
    for node in &cluster.nodes {
        until("three reachable voters", || async {
            let status = node.status().await?;
            let members = status["members"].as_array().expect("members");
            let is_fit = |member: &Value| member["voter"] == true && member["reachable"] == true;
            (members.len() == 3 && members.iter().all(is_fit)).then_some(()).ok_or_else(|| status.to_string())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_an_outdated_data_directory_rejoins_as_a_new_member() {
    let mut cluster = Cluster::started(3, &ROOM).await;
    let (place, copy) = (cluster.follower().await, cluster.folder.path().join("copy"));
    let node = &mut cluster.nodes[place];
    let former = node_id(&node.data_dir);
    snapshot(node, &copy);
    node.kill();
    node.start();
    node.ready().await;
    assert_eq!(node_id(&node.data_dir), former, "a quick restart keeps the identity");
    roll_back(node, &copy);
    rejoins(&cluster, place, former, "already seen start 2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_lost_log_entries_rejoins_as_a_new_member() {
    let mut cluster = Cluster::started(3, &[&ROOM[..], &STEADY].concat()).await;
    let (place, copy) = (cluster.follower().await, cluster.folder.path().join("copy"));
    let node = &mut cluster.nodes[place];
    let former = node_id(&node.data_dir);
    snapshot(node, &copy);
    let _players = (seated(node, 1).await, seated(node, 2).await);
    roll_back(node, &copy);
    rejoins(&cluster, place, former, "its log lacks entry").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cloned_node_is_rejected_but_moved_node_is_not() {
    let mut cluster = Cluster::started(3, &ROOM).await;
    let mut copy = cluster.another("s3");
    copy.data_dir = cluster.folder.path().join("copy");
    let original = &mut cluster.nodes[2];
    snapshot(original, &copy.data_dir);
    let refusal = format!("the processes at {} and {} have the same node id", original.listen, copy.listen);
    copy.start();
    assert_eq!(copy.exit().await.code(), Some(1));
    assert!(copy.log().contains(&refusal), "{}", copy.log());
    seated(original, 1).await;

    original.kill();
    copy.start();
    assert_eq!(copy.exit().await.code(), Some(1));
    assert!(copy.log().lines().last().is_some_and(|line| line.contains(&refusal)), "{}", copy.log());

    original.listen = free_address().to_string();
    original.start();
    original.ready().await;
    assert_eq!(node_id(&original.data_dir), node_id(&copy.data_dir));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_a_single_node_is_refused() {
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    let (original, secret) = (&cluster.nodes[0], cluster.folder.path().join("secret").display().to_string());
    let mut copy =
        Node::new(cluster.folder.path(), "s2").with(&["--peers", &original.listen, "--secret-file", &secret]);
    snapshot(original, &copy.data_dir);
    copy.start();
    assert_eq!(copy.exit().await.code(), Some(1));
    assert!(copy.log().contains(&format!("at {} and {}", original.listen, copy.listen)), "{}", copy.log());
}
