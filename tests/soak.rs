//! Short runs of `bench/soak`: after all players leave, the servers' resource use must be within its bounds.

use std::time::Duration;

use test_support::soak::{Backend, Resource, Setting, Soak};

/// Runs two rounds of player load. If failover is enabled, a server is killed in the first round.
async fn two_rounds(backend: Backend, setting: Setting) {
    let mut soak = Soak::start(backend, setting, env!("CARGO_BIN_EXE_roomraft").as_ref()).await.expect("servers");
    for _ in 0..2 {
        let round = soak.round(Duration::from_secs(2)).await.expect("a round");
        round.at_rest.check_bounds(backend).expect("the servers let go");
        assert!(round.at_rest.of(Resource::Tasks) > 0, "tasks are counted");
    }
    println!("{}", soak.finish().await.expect("nothing rises"));
}

#[tokio::test]
#[ignore = "slow: add -- --ignored"]
async fn memory_backend_leaks_no_resources() {
    two_rounds(Backend::Memory, Setting::Usual).await;
}

#[tokio::test]
#[ignore = "slow: add -- --ignored"]
async fn raft_backend_leaks_no_resources() {
    two_rounds(Backend::Raft, Setting::Usual).await;
}

#[tokio::test]
#[ignore = "slow: add -- --ignored"]
async fn raft_with_features_off_leaks_no_resources() {
    two_rounds(Backend::Raft, Setting::AllOff).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_backend_leaks_no_resources() {
    two_rounds(Backend::Redis, Setting::Usual).await;
}
