//! Matchmaking when the queue's server is killed, and while Redis is away.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use roomraft::client::{Lobby, MatchOptions, Seat};
use serde_json::{Value, json};
use test_support::{
    queues::{EIGHT_SEATS, Seeker, a_queue_outlives_its_server},
    redis::RedisServer,
    wait::{DEADLINE, until},
};

use crate::nodes::started;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn queued_players_are_matched_after_the_queue_server_crashes() {
    let redis = RedisServer::start(&[]);
    let arguments = [&EIGHT_SEATS[..], &["--server-ttl-ms", "2000"]].concat();
    a_queue_outlives_its_server(&mut started(3, &[redis.url()], &arguments).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn new_search_outlasts_an_outage_that_is_longer_than_the_timeout_of_its_client() {
    const TIMEOUT: Duration = Duration::from_secs(3);
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &["--room", "solo=sync,match_size=1", "--server-ttl-ms", "2000"]).await;
    let node = cluster.any();
    redis.signal(Signal::SIGSTOP);
    until("the end of the lease", async || node.http("/readyz").await.err().ok_or("ready")).await;

    let lobby = Lobby::new(cluster.gateways()).expect("an address").timeout(TIMEOUT);
    let mut seat: Seat<Value> = lobby.find_match(MatchOptions::queue("solo"));
    let began = Instant::now();
    while began.elapsed() < TIMEOUT * 2 {
        let entered = Instant::now();
        let mut other = Seeker::enter(&node.gateway, None, json!({ "queue": "solo" })).await.expect("an answer");
        assert!(other.player.ended(DEADLINE).await);
        assert!(entered.elapsed() > Duration::from_millis(500), "clients would return in a tight loop");
        seat.update();
    }

    redis.signal(Signal::SIGCONT);
    until("a match", async || {
        seat.update();
        assert!(seat.error().is_none(), "{:?}", seat.error());
        seat.joined().map(drop).ok_or(seat.status())
    })
    .await;
}
