//! A few short rounds of `bench/soak`: when the players have gone, what the servers use returns to its bounds.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

use std::time::Duration;

use test_support::soak::{Backend, Resource, Setting, Soak};

/// The first round has a kill.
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
async fn a_server_in_memory_keeps_nothing_of_players_who_have_gone() {
    two_rounds(Backend::Memory, Setting::Usual).await;
}

#[tokio::test]
async fn raft_nodes_keep_nothing_of_players_who_have_gone() {
    two_rounds(Backend::Raft, Setting::Usual).await;
}

#[tokio::test]
async fn raft_nodes_with_their_features_off_keep_nothing_either() {
    two_rounds(Backend::Raft, Setting::AllOff).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_and_its_servers_keep_nothing_of_players_who_have_gone() {
    two_rounds(Backend::Redis, Setting::Usual).await;
}
