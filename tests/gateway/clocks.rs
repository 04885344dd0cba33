//! A server whose system clock is wrong follows the time of its cluster.

use std::{path::Path, sync::Arc};

use futures_util::future::join_all;
use roomraft::{
    adapter::{Consistency, RegistryBackend},
    clock::Clock,
    internals::{internal_registry, shifted},
    model::OrphanClaim,
    prelude::*,
    raft::{RaftAdapter, RaftConfig, RaftOptions},
    registry::Format,
};
use test_support::{
    ports::free_address,
    redis::RedisServer,
    wait::{DEADLINE, until},
};

use crate::{
    cluster::relay,
    sleep::{den, sleeps_with, start, tell},
};

const DAY_MS: i64 = 86_400_000;

async fn raft_nodes(folder: &Path, clocks: Vec<Clock>) -> Vec<Server> {
    let addresses: Vec<_> = clocks.iter().map(|_| free_address()).collect();
    let nodes = clocks.into_iter().zip(&addresses).map(async |(clock, listen)| {
        let name = format!("n{}", listen.port());
        let mut config = RaftConfig::new(name.parse().expect("a valid name"), folder.join(name), relay().security);
        (config.listen, config.lease) = (*listen, DEADLINE);
        config.peers = addresses.iter().filter(|_| addresses.len() > 1).map(ToString::to_string).collect();
        let adapter = RaftAdapter::new(RaftOptions { clock, call_max: DEADLINE, ..RaftOptions::new(config) });
        adapter.connect().await.expect("a cluster");
        let format = async || adapter.view(Consistency::Local).await.expect("a registry").format();
        until("the newest format", async || (format().await == Format::NEWEST).then_some(()).ok_or(())).await;
        Box::pin(start(Arc::new(adapter))).await
    });
    join_all(nodes).await
}

/// Checks that the time of the server's rooms is `days` ahead of the true time.
fn is_ahead(server: &Server, days: i64) -> Result<(), u64> {
    let expected_ms = Clock::system().wall_ms().saturating_add_signed(days * DAY_MS);
    let error_ms = server.manager().options().clock.wall_ms().abs_diff(expected_ms);
    if error_ms < 60_000 { Ok(()) } else { Err(error_ms) }
}

async fn until_reported(server: &Server, is_wrong: bool) {
    until("the clock's status", async || {
        let findings = json!(server.manager().health().await).to_string();
        if findings.contains("wrong_clock") == is_wrong { Ok(()) } else { Err(findings) }
    })
    .await;
}

/// Sets a timer of a day and a short one, and checks that only the short one fires.
async fn assert_timers_are_right(server: &Server, number: usize) {
    let (manager, long, short) = (server.manager(), den(2 * number), den(2 * number + 1));
    assert_eq!(is_ahead(server, 0), Ok(()));
    tell(manager, &long, "set", Some(DAY_MS.unsigned_abs())).await;
    tell(manager, &short, "set", Some(1_000)).await;
    sleeps_with(&**manager.adapter(), &short, &["set", "timer"]).await;
    sleeps_with(&**manager.adapter(), &long, &["set"]).await;
    let room_types = vec!["den$named$single$private".parse().expect("a type")];
    let claim = OrphanClaim { claimant: manager.server_epoch().expect("it is registered"), room_types, limit: 9 };
    assert_eq!(
        internal_registry(&**manager.adapter()).expect("built in").claim_due_rooms(&claim).await.expect("a backend"),
        []
    );
    assert_eq!(is_ahead(server, 0), Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_nodes_follow_the_clocks_of_the_majority() {
    let folder = tempfile::tempdir().unwrap();
    let (clocks, set_error_ms): (Vec<_>, Vec<_>) = (0..3).map(|_| shifted(Clock::system())).unzip();
    set_error_ms[0](40 * DAY_MS);
    let servers = raft_nodes(folder.path(), clocks).await;
    // One of the three leads.
    for (number, days) in [40, -40, 40].into_iter().enumerate() {
        set_error_ms[number](days * DAY_MS);
        assert_timers_are_right(&servers[number], number).await;
        until_reported(&servers[number], true).await;
        set_error_ms[number](0);
        until_reported(&servers[number], false).await;
    }
    for set in &set_error_ms {
        set(2 * DAY_MS);
    }
    until("the corrected time", async || servers.iter().try_for_each(|server| is_ahead(server, 2))).await;
    sleeps_with(&**servers[0].manager().adapter(), &den(0), &["set", "timer"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_start_from_the_earlier_clock_and_keep_that_time() {
    let (folder, (clock, set_error_ms)) = (tempfile::tempdir().unwrap(), shifted(Clock::system()));
    set_error_ms(40 * DAY_MS);
    let servers = raft_nodes(folder.path(), vec![clock, Clock::system()]).await;
    set_error_ms(-40 * DAY_MS);
    assert_timers_are_right(&servers[0], 0).await;
    assert_eq!(is_ahead(&servers[1], 0), Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_follows_its_own_clock() {
    let (folder, (clock, set_error_ms)) = (tempfile::tempdir().unwrap(), shifted(Clock::system()));
    let servers = raft_nodes(folder.path(), vec![clock]).await;
    set_error_ms(-DAY_MS);
    until("the corrected time", async || is_ahead(&servers[0], -1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn server_follows_the_clock_of_redis() {
    let (redis, (clock, set_error_ms)) = (RedisServer::start(&[]), shifted(Clock::system()));
    set_error_ms(-40 * DAY_MS);
    let adapter = RedisAdapter::new(RedisOptions { clock, ..RedisOptions::new([redis.url()]) }).accept_no_aof(true);
    let server = start(Arc::new(adapter)).await;
    assert_timers_are_right(&server, 0).await;
    set_error_ms(40 * DAY_MS);
    assert_timers_are_right(&server, 1).await;
    until_reported(&server, true).await;
    set_error_ms(0);
    until_reported(&server, false).await;
}
