//! Tests two nodes on Redis that have the same server id because a data directory was copied.

use std::fs;

use test_support::{redis::RedisServer, wait::until};

use crate::nodes::started;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn both_addresses_are_logged_when_two_nodes_share_a_server_id() {
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &["--server-ttl-ms", "2000"]).await;
    let (original, mut copy) = (&cluster.nodes[0], cluster.another("s1"));
    copy.data_dir = cluster.folder.path().join("copy");
    fs::create_dir(&copy.data_dir).unwrap();
    fs::copy(original.data_dir.join("redis-node-id"), copy.data_dir.join("redis-node-id")).unwrap();
    copy.start();
    let message = format!("the processes at {} and {} have the same server id", original.gateway, copy.gateway);
    until("both addresses in the log", async || original.log().find(&message).ok_or("missing")).await;
    assert!(original.http("/readyz").await.is_err());
    copy.kill();
    original.ready().await;
}
