//! A flush erases the end marks. A run that was without a lease must not undo what has happened meanwhile.

use nix::sys::signal::Signal;
use roomraft::internals::{LostRoom, Recovery};
use serde_json::json;
use test_support::{player::Player, redis::RedisServer, snapshots::until_saved, wait::until};
use tokio::time::Instant;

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

async fn saved_run(side: &mut Side) -> LostRoom {
    side.play(0, &[Start, Save]).await;
    probe(&side.returned).await;
    side.last_run(0).lost()
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_without_a_lease_is_refused() {
    let mut side = Side::start().await;
    let run = saved_run(&mut side).await.with_lease_gap(Instant::now(), None);
    side.redis.cli(&["flushall"]);
    assert_eq!(recover(&side.returned, &run).await.unwrap(), Recovery::Refused);
    assert_eq!(side.stored(0).await, (None, None));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn renewal_counts_only_if_it_came_before_the_loss() {
    let mut side = Side::start().await;
    let (run, start) = (saved_run(&mut side).await, Instant::now());
    let renewed_before = side.last_run(0).lost().with_lease_gap(start, Some(Instant::now()));
    probe(&side.returned).await;
    side.redis.cli(&["flushall"]);
    let renewed_after = run.with_lease_gap(start, Some(Instant::now()));
    for _ in 0..2 {
        assert_eq!(recover(&side.returned, &renewed_after).await.unwrap(), Recovery::Refused);
        probe(&side.returned).await;
        side.redis.cli(&["flushall"]);
    }
    assert_eq!(recover(&side.returned, &renewed_before).await.unwrap(), Recovery::Stored);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_with_a_lease_is_stored_before_a_new_room() {
    let mut side = Side::start().await;
    let run = saved_run(&mut side).await;
    side.redis.cli(&["flushall"]);
    assert!(side.host.create(0).await.unwrap_err().to_string().contains("has just lost data"));
    let started_since = Host::start("b", options(&side.redis)).await;
    assert!(started_since.create(0).await.unwrap_err().to_string().contains("has just lost data"));
    assert_eq!(recover(&side.returned, &run).await.unwrap(), Recovery::Stored);
    until("a new room", async || started_since.create(1).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn paused_server_revives_no_room_although_its_successor_is_silent() {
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
    paused.signal(Signal::SIGSTOP);

    other.start();
    until("the takeover", async || other.runs(&place.room_id).await?.then_some(()).ok_or_else(String::new)).await;
    order(&other, &["dispose", &place.room_id]);
    until("the end", async || other.rooms().await?.is_empty().then_some(()).ok_or_else(String::new)).await;
    other.signal(Signal::SIGSTOP);
    redis.cli(&["flushall"]);
    paused.signal(Signal::SIGCONT);

    until("the report", async || paused.log().contains("is not stored again").then_some(()).ok_or(paused.log())).await;
    assert_eq!(redis.cli(&["keys", "*}:room:*"]).trim(), "");
}
