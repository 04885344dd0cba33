//! `kill -9` of a room's server: the room goes on from its standby's copy. Only the lease is shorter than by default.

use test_support::{
    process::Cluster,
    redis::RedisServer,
    standby::{ARENA, a_kill_loses_no_copied_move, a_kill_spares_a_new_room},
};

use crate::nodes::started;

async fn fleet(size: usize, redis: &RedisServer) -> Cluster {
    started(size, &[redis.url()], &[&ARENA[..], &["--server-ttl-ms", "2000"]].concat()).await
}

/// With five servers, some that may claim the room are not connected to its standby.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn a_room_goes_on_from_its_last_move_when_its_server_is_killed() {
    let redis = RedisServer::start(&[]);
    a_kill_loses_no_copied_move(&mut fleet(5, &redis).await, 0, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn a_room_outlives_its_server_from_its_first_moment() {
    let redis = RedisServer::start(&[]);
    a_kill_spares_a_new_room(&mut fleet(2, &redis).await, 0, 1).await;
}
