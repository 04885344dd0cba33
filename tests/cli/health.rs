//! Health checks and metrics while a cluster fails.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use test_support::{
    command::run,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
};

async fn until_check_gives(node: &Node, code: i32, reason: &str) {
    until(&format!("exit code {code}"), async || {
        let told = run(&["status", "--check", "--ops", &node.ops]);
        if told.code == Some(code) && told.stderr.contains(reason) { Ok(()) } else { Err(told.stderr) }
    })
    .await;
}

#[tokio::test]
async fn exit_code_of_the_status_check_reflects_cluster_health() {
    let mut cluster = Cluster::started(3, &[]).await;
    until_check_gives(&cluster.nodes[0], 0, "").await;
    let leader = cluster.leader().await;
    let mut stopped = cluster.nodes.remove(leader);
    stopped.kill();
    until_check_gives(&cluster.nodes[0], 3, &format!("{} does not answer", stopped.server_id)).await;

    let leader = cluster.leader().await;
    cluster.nodes.remove(leader).kill();
    let last = &cluster.nodes[0];
    until_check_gives(last, 1, "majority").await;
    assert!(last.status().await.expect("a status")["leader"].is_null());
    for command in ["status", "servers", "rooms"] {
        let told = run(&[command, "--ops", &last.ops]);
        assert!(told.code == Some(0) && told.stderr.contains("out of date"), "{command}: {}", told.stderr);
    }
    let secret = cluster.folder.path().join("secret").display().to_string();
    let told = run(&["drain", "--ops", &last.ops, "--secret-file", &secret]);
    assert!(told.code == Some(1) && told.stderr.contains("not confirmed"), "{}{}", told.stdout, told.stderr);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn a_scrape_succeeds_while_redis_hangs() {
    const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);
    let redis = RedisServer::start(&[]);
    let cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    redis.signal(Signal::SIGSTOP);
    let began = Instant::now();
    let metrics = cluster.any().http("/metrics").await.expect("metrics");
    assert!(began.elapsed() < SCRAPE_TIMEOUT, "{:?}", began.elapsed());
    assert!(metrics.as_str().is_some_and(|text| text.contains("\nroomraft_quorum 0\n")), "{metrics}");
    let told = run(&["servers", "--ops", &cluster.any().ops]);
    assert!(told.code == Some(1) && told.stderr.contains("cannot read the registry"), "{}", told.stderr);
}
