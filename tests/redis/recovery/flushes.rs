//! A flush erases the end marks. A run that was without a lease must not undo what has happened meanwhile.

use std::time::Duration;

use nix::sys::signal::Signal;
use roomraft::adapter::{LostRoom, Recovery};
use serde_json::json;
use test_support::{player::Player, redis::RedisServer, snapshots::until_saved, wait::until};
use tokio::time::{Instant, sleep_until};

use super::sides::{
    Side,
    Step::{Save, Start},
    probe, recover,
};
use crate::{
    growth::guilds::{Host, options},
    handles::until_probed,
    nodes::{nodes, write},
    redis_update::order,
};

const LEASE: Duration = Duration::from_secs(1);

/// Returns the run of a server that has made its last probe, and when its lease expires.
async fn silent_run(side: &mut Side) -> (LostRoom, Instant) {
    side.play(0, &[Start, Save]).await;
    probe(&side.returned).await;
    let expiry = Instant::now() + LEASE;
    (side.last_run(0).lost().with_times(None, Some(expiry)), expiry)
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_whose_lease_ended_before_the_flush_is_refused() {
    let mut side = Side::start().await;
    let (run, expiry) = silent_run(&mut side).await;
    sleep_until(expiry + Duration::from_millis(10)).await;
    probe(&side.host.adapter).await;
    side.redis.cli(&["flushall"]);
    assert!(recover(&side.returned, &run).await.unwrap_err().to_string().contains("not have reported"));
    probe(&side.host.adapter).await;
    assert_eq!(recover(&side.returned, &run).await.unwrap(), Recovery::Refused);
    assert_eq!(side.stored(0).await, (None, None));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_whose_lease_ended_after_the_flush_is_stored_before_a_new_room() {
    let mut side = Side::start().await;
    let (run, _) = silent_run(&mut side).await;
    side.redis.cli(&["flushall"]);
    assert!(side.host.create(0).await.unwrap_err().to_string().contains("has just lost data"));
    let started_since = Host::start("b", options(&side.redis)).await;
    assert!(started_since.create(0).await.unwrap_err().to_string().contains("has just lost data"));
    assert_eq!(until("the recovery", async || recover(&side.returned, &run).await).await, Recovery::Stored);
    until("a new room", async || started_since.create(1).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn second_loss_during_a_recovery_costs_no_room() {
    let mut side = Side::start().await;
    let (run, expiry) = silent_run(&mut side).await;
    sleep_until(expiry + Duration::from_millis(10)).await;
    for _ in 0..2 {
        side.redis.cli(&["flushall"]);
        probe(&side.returned).await;
    }
    assert_eq!(until("the recovery", async || recover(&side.returned, &run).await).await, Recovery::Stored);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn paused_server_revives_no_room_after_a_flush() {
    let redis = RedisServer::start(&[]);
    let flags = ["--room", "arena=relay", "--server-ttl-ms", "2000", "--snapshot-interval-ms", "100"];
    let mut cluster = nodes(2, &[redis.url()], &flags);
    let mut other = cluster.nodes.pop().unwrap();
    cluster.start().await;
    let paused = &cluster.nodes[0];
    let (mut player, place) = Player::join(&paused.gateway, "arena").await.expect("a seat");
    write(&mut player, "gold", &json!(7)).await.expect("an acknowledged write");
    until_saved(&cluster, &place.room_id, 1, |state| state["gold"] == 7).await;
    until_probed(&redis).await;
    let silent = redis.cli(&["keys", "*:probe:*"]);
    paused.signal(Signal::SIGSTOP);

    other.start();
    until("the takeover", async || other.runs(&place.room_id).await?.then_some(()).ok_or_else(String::new)).await;
    order(&other, &["dispose", &place.room_id]);
    until("the end", async || other.rooms().await?.is_empty().then_some(()).ok_or_else(String::new)).await;
    redis.cli(&["del", silent.trim()]);
    until_probed(&redis).await;
    redis.cli(&["flushall"]);
    redis.wait_for(&["keys", "*lost_history"], "lost_history");
    paused.signal(Signal::SIGCONT);

    until("the report", async || paused.log().contains("is not stored again").then_some(()).ok_or(paused.log())).await;
    assert_eq!(redis.cli(&["keys", "*}:room:*"]).trim(), "");
}
