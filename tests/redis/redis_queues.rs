//! Matchmaking when the queue's server is killed.

use test_support::{
    queues::{EIGHT_SEATS, a_queue_outlives_its_server},
    redis::RedisServer,
};

use crate::nodes::started;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn queued_players_are_matched_after_the_queue_server_crashes() {
    let redis = RedisServer::start(&[]);
    let arguments = [&EIGHT_SEATS[..], &["--server-ttl-ms", "2000"]].concat();
    a_queue_outlives_its_server(&mut started(3, &[redis.url()], &arguments).await).await;
}
