//! Lasting conditions that endanger data or failover are problems in the status.

use test_support::{
    command::{roomraft, run},
    ports::free_address,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
};

use crate::health::until_check_gives;

async fn until_listed(node: &Node, kind: &str, text: &str) {
    until(kind, async || {
        let problems = node.status().await?["problems"].as_array().cloned().unwrap_or_default();
        let found = problems.iter().any(|problem| problem["kind"] == kind && problem.to_string().contains(text));
        if found { Ok(()) } else { Err(format!("{problems:?}")) }
    })
    .await;
}

#[tokio::test]
async fn waiting_node_names_whom_it_waits_for() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.nodes[0].start();
    until_listed(&cluster.nodes[0], "waiting_server", &cluster.nodes[1].listen).await;
    cluster.start().await;
    until_check_gives(&cluster.nodes[0], 0, "").await;

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].start();
    until_listed(&cluster.nodes[0], "waiting_server", &format!("s2 at {}", cluster.nodes[1].listen)).await;
}

#[tokio::test]
async fn peers_that_have_formed_separate_clusters_fail_the_check() {
    let mut cluster = Cluster::new(2, &[]);
    let secret = cluster.folder.path().join("secret").display().to_string();
    for node in &cluster.nodes {
        let mut alone = Node::new(cluster.folder.path(), &node.server_id).with(&["--secret-file", &secret]);
        alone.listen.clone_from(&node.listen);
        alone.start();
        alone.ready().await;
    }
    cluster.start().await;
    until_listed(&cluster.nodes[0], "refused_peer", "cluster").await;
    until_check_gives(&cluster.nodes[0], 3, "").await;
}

#[tokio::test]
async fn first_node_on_a_new_disk_fails_the_check_until_it_has_peers() {
    let mut cluster = Cluster::started(3, &[]).await;
    let secret = cluster.folder.path().join("secret").display().to_string();
    let mut first = Node::new(cluster.folder.path(), "s1").with(&["--secret-file", &secret]);
    first.listen.clone_from(&cluster.nodes[0].listen);
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(&first.data_dir).expect("a new disk");
    first.start();
    until_check_gives(&first, 3, "this node is a cluster of one").await;
    first.ready().await;

    first.kill();
    let mut first = first.with(&["--peers", &cluster.nodes[1].listen]);
    first.start();
    // Now the larger cluster refuses this node too, and must not go on reporting that.
    until_listed(&first, "refused_peer", &cluster.nodes[1].listen).await;

    first.kill();
    std::fs::remove_dir_all(&first.data_dir).expect("an empty directory");
    first.start();
    for node in [&first, &cluster.nodes[1]] {
        until_check_gives(node, 0, "").await;
    }
}

#[tokio::test]
async fn log_names_a_dead_server_and_the_new_leader() {
    let mut cluster = Cluster::started(3, &[]).await;
    let dead = cluster.leader().await;
    cluster.nodes[dead].kill();
    let leader = &cluster.nodes[cluster.leader().await];
    let lines = [("a server is offline", &cluster.nodes[dead].server_id), ("has a new leader", &leader.server_id)];
    until("both lines", async || {
        let log = leader.log();
        let has = |(text, id): &(&str, &String)| log.lines().any(|line| line.contains(text) && line.contains(*id));
        if lines.iter().all(has) { Ok(()) } else { Err(log) }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_that_evicts_is_a_problem_until_it_is_corrected() {
    let redis = RedisServer::start(&["--maxmemory-policy", "allkeys-lru"]);
    // A new registry would be refused.
    redis.cli(&["set", "dist:{servers}:shards_per_type", "1"]);
    let cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    until_listed(cluster.any(), "unsafe_redis", "noeviction").await;
    redis.cli(&["config", "set", "maxmemory-policy", "noeviction"]);
    until_check_gives(cluster.any(), 0, "").await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn standby_out_of_reach_on_redis_is_a_problem() {
    let redis = RedisServer::start(&[]);
    let mut cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    let elsewhere = format!("127.0.0.2:{}", free_address().port());
    cluster.nodes.push(cluster.another("s2").with(&["--advertise", &elsewhere]));
    cluster.start().await;
    until_listed(&cluster.nodes[0], "no_standby", "s1 does not reach s2 at 127.0.0.2:").await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn node_on_redis_is_operated_with_the_flags_for_raft() {
    let redis = RedisServer::start(&[]);
    let cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url(), "--lease-ms", "900"]).await;
    let (node, secret) = (cluster.any(), cluster.folder.path().join("secret").display().to_string());
    assert!(node.log().contains("--lease-ms has no effect on the redis backend: set --server-ttl-ms"));
    test_support::player::Player::join(&node.gateway, "relay").await.expect("a seat");
    assert!(node.http("/metrics").await.expect("metrics").to_string().contains("roomraft_commit_seconds"));
    assert!(!run(&["status", "--ops", &node.ops]).stdout.contains("term"));
    let stranger =
        roomraft().args(["drain", "--ops", &node.ops]).env("ROOMRAFT_OPS_TOKEN", "not the derived token").output();
    assert_eq!(stranger.expect("the binary starts").status.code(), Some(1));
    assert_eq!(run(&["drain", "--ops", &node.ops, "--secret-file", &secret]).code, Some(0));
}
