//! Fast failover on Raft. The leases outlast the tests, so only witnesses can detect that a server has died.

use std::{net::SocketAddr, time::Duration};

use nix::sys::signal::Signal;
use socket2::SockRef;
use test_support::{
    player::Player,
    ports::free_address,
    process::{Cluster, Node},
    releases::Release,
    wait::until,
    witnesses::{ARGUMENTS, kill_and_play_on, metric, record, until_metric, until_watched},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpSocket},
    sync::watch,
};

async fn until_logged(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log()) }).await;
}

/// The kind of middlebox between a node and its witnesses.
#[derive(Clone, Copy, PartialEq)]
enum Forwarder {
    /// Rewrites addresses but preserves the handshake's TCP segment size (MSS).
    Nat,
    Proxy,
}

/// Returns the node's advertised relay address. [`Cluster::far_apart`] forwards only UDP there.
async fn advertised(node: &Node) -> SocketAddr {
    let record = until("its record", || record(node, &node.server_id)).await;
    record["metadata"]["relay"]["address"].as_str().expect("an address").parse().expect("an address")
}

/// Forwards TCP to the same port of 127.0.0.1. Each change of `resets` closes all connections.
async fn forward(listener: TcpListener, kind: Forwarder, resets: watch::Sender<()>) {
    let port = listener.local_addr().expect("an address").port();
    while let Ok((mut client, _)) = listener.accept().await {
        let mut reset = resets.subscribe();
        tokio::spawn(async move {
            let socket = TcpSocket::new_v4()?;
            if kind == Forwarder::Nat {
                SockRef::from(&socket).set_tcp_mss(SockRef::from(&client).tcp_mss()?)?;
            }
            let mut server = socket.connect(([127, 0, 0, 1], port).into()).await?;
            tokio::select! {
                copied = copy_bidirectional(&mut client, &mut server) => copied.map(drop),
                _ = reset.changed() => Ok(()),
            }
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_follower_fails_over_before_lease_expiry() {
    let mut cluster = Cluster::started(3, &ARGUMENTS).await;
    let follower = cluster.follower().await;
    kill_and_play_on(&mut cluster, follower).await;
    until_logged(cluster.any(), "fast failover needs two other servers").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fast_failover_works_again_after_leader_restart() {
    let mut cluster = Cluster::started(3, &ARGUMENTS).await;
    let leader = cluster.leader().await;
    kill_and_play_on(&mut cluster, leader).await;
    cluster.start().await;
    kill_and_play_on(&mut cluster, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_stop_is_not_reported_as_a_death() {
    let mut cluster = Cluster::started(3, &ARGUMENTS).await;
    until_watched(&cluster.nodes[0]).await;
    cluster.nodes[0].signal(Signal::SIGTERM);
    assert!(cluster.nodes[0].exit().await.success());
    for node in &cluster.nodes[1..] {
        until_metric(node, "roomraft_witnesses", 1).await;
        assert_eq!(metric(node, "roomraft_deaths_reported_total").await, Ok(0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_or_resetting_connections_does_not_trigger_a_failover() {
    let (mut cluster, _network) = Cluster::far_apart(3, Duration::ZERO, &ARGUMENTS).await;
    cluster.start().await;
    let place = cluster.follower().await;
    let node = &cluster.nodes[place];
    until_logged(node, "cannot connect to TCP").await;
    let before = until("its record", || record(node, &node.server_id)).await;
    let listener = TcpListener::bind(advertised(node).await).await.expect("a free port");
    let resets = watch::Sender::new(());
    tokio::spawn(forward(listener, Forwarder::Nat, resets.clone()));
    until_watched(node).await;
    assert_eq!(node.log().matches("cannot connect to TCP").count(), 1);

    node.signal(Signal::SIGSTOP);
    resets.send_replace(());
    for witness in [1, 2].map(|step| &cluster.nodes[(place + step) % 3]) {
        until_metric(witness, "roomraft_witness_false_alarms_total", 1).await;
        assert_eq!(metric(witness, "roomraft_deaths_reported_total").await, Ok(0));
    }
    node.signal(Signal::SIGCONT);
    until_logged(node, "its rooms pause until its lease is confirmed").await;
    until_watched(node).await;
    node.ready().await;
    assert_eq!(until("its record", || record(node, &node.server_id)).await["epoch"], before["epoch"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_has_no_witnesses_while_behind_a_proxy() {
    let (mut cluster, _network) = Cluster::far_apart(3, Duration::ZERO, &ARGUMENTS).await;
    cluster.start().await;
    let node = &cluster.nodes[0];
    let (address, resets) = (advertised(node).await, watch::Sender::new(()));
    let listener = TcpListener::bind(address).await.expect("a free port");
    let proxy = tokio::spawn(forward(listener, Forwarder::Proxy, resets.clone()));
    until_logged(node, "through a proxy").await;
    assert_eq!(metric(node, "roomraft_witnesses").await, Ok(0));

    proxy.abort();
    proxy.await.expect_err("it was aborted");
    resets.send_replace(());
    tokio::spawn(forward(TcpListener::bind(address).await.expect("a free port"), Forwarder::Nat, resets));
    until_watched(node).await;
    assert_eq!(node.log().matches("through a proxy").count(), 1);
    assert_eq!(metric(node, "roomraft_witness_pauses_total").await, Ok(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failure_to_bind_the_witness_port_is_logged_but_not_fatal() {
    let address = free_address();
    let _taken = TcpListener::bind(address).await.expect("a free port");
    let arguments = ["--fast-failover", "--relay", &address.to_string(), "--bootstrap-expect", "1"];
    let cluster = Cluster::started(1, &arguments).await;
    until_logged(cluster.any(), &format!("fast failover cannot listen on TCP {address}")).await;
    Player::join(&cluster.any().gateway, "relay").await.expect("a seat");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn fast_failover_is_compatible_with_last_release() {
    // In each round, only one node runs the current build. In the first round, that node is killed. In the second
    // round, that node is a witness of the killed node.
    for older in [[1, 2], [0, 1]] {
        let mut cluster = Cluster::new(3, &ARGUMENTS);
        for place in older {
            cluster.nodes[place].program = Some(Release::Last.program());
        }
        cluster.start().await;
        kill_and_play_on(&mut cluster, 0).await;
    }
}
