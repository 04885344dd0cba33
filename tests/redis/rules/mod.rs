//! Checks that the Redis scripts follow the registry's rules.
//!
//! The same random sequences of operations run on the memory backend and on Redis, with one manual clock. After each
//! operation, the results and all readable state must be equal, except for room ids and epochs. At the end, the events
//! of each room and server must be equal too.

mod backlog;
mod both;
mod expiry;
mod index;
mod lossy;
mod named;
pub mod side;
mod steps;
mod watched;

use proptest::{
    strategy::{Just, Strategy},
    test_runner::{Config, TestCaseError, TestRunner},
};
use test_support::redis::RedisServer;

use self::{
    both::Both,
    lossy::LossyProxy,
    steps::{
        Step, claim_of_given_up_rooms, late_takeover, sequence, sequence_of_crashes, sequence_of_expiry,
        sequence_of_failures, sequence_of_sleep,
    },
};

fn compare(cases: u32, sequence: impl Strategy<Value = Vec<Step>>, side: impl AsyncFn() -> Both) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(cases);
    let config = Config { cases, failure_persistence: None, max_shrink_iters: 400, ..Config::default() };
    let outcome = TestRunner::new(config).run(&sequence, |steps| {
        runtime.block_on(async {
            let mut both = side().await;
            let ended = both.run(&steps).await;
            both.stop().await;
            ended.map_err(TestCaseError::fail)
        })
    });
    if let Err(failure) = outcome {
        panic!("{failure}");
    }
}

#[test]
#[ignore = "needs redis-server"]
fn random_operations_give_the_same_results_on_redis_and_in_memory() {
    let server = RedisServer::start(&[]);
    compare(100, sequence(), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn rooms_sleep_and_wake_on_redis_as_in_the_registry() {
    let server = RedisServer::start(&[]);
    compare(12, sequence_of_sleep(), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn sleeping_rooms_expire_on_redis_as_in_the_registry() {
    let server = RedisServer::start(&[]);
    compare(20, sequence_of_expiry(), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn probation_on_redis_follows_the_registry() {
    let server = RedisServer::start(&[]);
    compare(12, sequence_of_crashes(), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn redis_treats_failed_rooms_as_the_registry_does() {
    let server = RedisServer::start(&[]);
    compare(20, sequence_of_failures(), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn server_with_a_newer_game_version_claims_all_failed_rooms_on_redis() {
    let server = RedisServer::start(&[]);
    compare(1, Just(claim_of_given_up_rooms()), async || Both::start(&server.url(), None).await);
}

#[test]
#[ignore = "needs redis-server"]
fn seats_wait_for_their_room_on_redis_as_in_the_registry() {
    let server = RedisServer::start(&[]);
    compare(1, Just(late_takeover()), async || Both::start(&server.url(), None).await);
}

/// A script is resent after a lost reply. The retry must return the same result and change nothing.
#[test]
#[ignore = "needs redis-server"]
fn lost_redis_replies_do_not_change_results() {
    let server = RedisServer::start(&[]);
    compare(4, sequence(), async || Both::start(&server.url(), Some(LossyProxy::to(server.port).await)).await);
}
