//! A new node founds no cluster while there may be one already.

use test_support::{
    ports::free_address,
    process::{Cluster, Node},
    wait::until,
};

/// A node without peers that other machines could reach at the port of `address`.
fn without_peers(cluster: &Cluster, address: &str) -> Node {
    let secret = cluster.folder.path().join("secret").display().to_string();
    let mut node = Node::new(cluster.folder.path(), "s1").with(&["--secret-file", &secret, "--advertise", address]);
    node.listen = address.replace("127.0.0.1", "0.0.0.0");
    node
}

async fn member_count(node: &Node) -> usize {
    node.status().await.expect("a status")["members"].as_array().expect("a list").len()
}

#[tokio::test]
async fn node_without_peers_founds_a_reachable_cluster_only_when_told_to() {
    let (cluster, address) = (Cluster::new(0, &[]), free_address().to_string());
    let secret = cluster.folder.path().join("secret").display().to_string();
    let mut first = without_peers(&cluster, &address);
    first.start();
    assert!(!first.exit().await.success() && first.log().contains("give --peers"), "{}", first.log());

    let mut first = first.with(&["--bootstrap-expect", "1"]);
    first.start();
    first.ready().await;
    first.kill();
    first.remove_flag("--bootstrap-expect");
    let mut second = Node::new(cluster.folder.path(), "s2").with(&["--secret-file", &secret, "--peers", &address]);
    first.start();
    second.start();
    second.ready().await;
    assert_eq!(member_count(&second).await, 2);
}

#[tokio::test]
#[ignore = "needs --all-features for its failpoint"]
async fn name_of_several_nodes_founds_nothing_without_a_stated_number() {
    let mut cluster = Cluster::new(2, &[]);
    let listed = cluster.nodes.iter().map(|node| node.listen.as_str()).collect::<Vec<_>>().join(",");
    for node in &mut cluster.nodes {
        node.remove_flag("--peers");
        node.set_variable("ROOMRAFT_PEERS", "nodes.invalid:1");
        node.failpoints = format!("name::look_up=return({listed})");
        node.start();
    }
    for node in &mut cluster.nodes {
        until("the advice", async || node.log().find("set --bootstrap-expect").ok_or(node.log())).await;
    }
    for node in &mut cluster.nodes {
        assert!(!node.log().contains("founding the cluster"), "{}", node.log());
        node.kill();
        node.set_variable("ROOMRAFT_BOOTSTRAP_EXPECT", "2");
    }
    cluster.start().await;
}
