//! Tests that a room resumes from its standby's copy after `kill -9` of its server. Only the lease length differs from
//! the default timings.

use test_support::{
    process::Cluster,
    redis::RedisServer,
    standby::{ARENA, a_kill_loses_no_copied_move, a_kill_spares_a_new_room},
};

use crate::nodes::started;

async fn fleet(size: usize, redis: &RedisServer) -> Cluster {
    started(size, &[redis.url()], &[&ARENA[..], &["--server-ttl-ms", "2000"]].concat()).await
}

/// Uses five servers, so that the room's new owner may have no connection to the standby.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn standby_preserves_the_last_move_after_a_kill() {
    let redis = RedisServer::start(&[]);
    a_kill_loses_no_copied_move(&mut fleet(5, &redis).await, 0, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn new_room_survives_an_immediate_server_kill() {
    let redis = RedisServer::start(&[]);
    a_kill_spares_a_new_room(&mut fleet(2, &redis).await, 0, 1).await;
}
