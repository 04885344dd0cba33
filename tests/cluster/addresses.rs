//! Peers addressed by host name or over a different IP version.

use std::net::UdpSocket;

use test_support::{
    ports::free_address,
    process::{Cluster, Node},
    wait::until,
};

/// Creates unstarted nodes with only a secret and `arguments`.
fn cluster_with(listen: &[String], arguments: impl Fn(usize) -> String) -> Cluster {
    let mut cluster = Cluster::new(0, &[]);
    let secret = cluster.folder.path().join("secret").display().to_string();
    for (at, listen) in listen.iter().enumerate() {
        let mut node = Node::new(cluster.folder.path(), &format!("s{at}")).with(&["--secret-file", &secret]);
        node.listen.clone_from(listen);
        cluster.nodes.push(node.with(&arguments(at).split(' ').collect::<Vec<_>>()));
    }
    cluster
}

fn addresses<const N: usize>() -> [String; N] {
    std::array::from_fn(|_| free_address().to_string())
}

fn resolve_names_to(node: &mut Node, addresses: &[String]) {
    node.failpoints = format!("name::look_up=return({})", addresses.join(","));
}

async fn logs(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log()) }).await;
}

#[tokio::test]
async fn dual_stack_node_tries_each_address_of_a_peer() {
    let [one, two, dead] = addresses();
    let all = if UdpSocket::bind("[::1]:0").is_ok() { "[::]" } else { "0.0.0.0" };
    let listen = [format!("{all}:{}", one.rsplit_once(':').expect("a port").1), two.clone()];
    let advertised = [&one, "two.invalid:1"];
    let mut cluster = cluster_with(&listen, |at| format!("--peers {one},{two} --advertise {}", advertised[at]));
    for node in &mut cluster.nodes {
        resolve_names_to(node, &[dead.clone(), two.clone()]);
    }
    cluster.nodes[0].start();
    logs(&cluster.nodes[0], &format!("no response from {two}")).await;
    cluster.start().await;
    cluster.nodes[1].kill();
    logs(&cluster.nodes[0], "cannot reach two.invalid:1: no response from").await;
}

#[tokio::test]
async fn nodes_recognise_their_own_name_in_the_peer_list() {
    let listen = addresses::<2>();
    let peers = listen.join(",").replace("127.0.0.1", "LocalHost");
    assert!(peers.starts_with("LocalHost"), "only the resolver may know this spelling");
    let mut cluster = cluster_with(&listen, |_| format!("--peers {peers}"));
    cluster.start().await;
    cluster.leader().await;
}

#[tokio::test]
async fn cluster_behind_one_dns_name_survives_ip_changes() {
    let listed = addresses::<4>();
    let mut cluster = cluster_with(&listed[..3], |_| "--peers nodes.invalid:1 --bootstrap-expect 2".to_owned());
    cluster.nodes.iter_mut().for_each(|node| resolve_names_to(node, &listed));
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    logs(&cluster.nodes[0], "2 of 3 fresh nodes").await;
    cluster.start().await;
    cluster.leader().await;

    let moved = addresses::<3>();
    for (node, address) in cluster.nodes.iter_mut().zip(&moved) {
        node.kill();
        node.listen.clone_from(address);
        resolve_names_to(node, &moved);
    }
    cluster.start().await;
}
