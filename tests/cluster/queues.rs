//! Matchmaking when the queue's server is killed.

use test_support::{
    process::Cluster,
    queues::{EIGHT_SEATS, a_queue_outlives_its_server},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_survives_a_crash_of_its_owner() {
    a_queue_outlives_its_server(&mut Cluster::started(3, &EIGHT_SEATS).await).await;
}
