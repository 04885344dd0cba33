//! Options that a manager accepts with a warning, or understands in another form.

use std::{sync::Arc, time::Duration};

use roomraft::{
    room::ManagerOptions,
    routing::{LoadBalancedRouter, Strategy},
};
use test_support::log::Captured;

use crate::fixtures::cluster::{backend, bare};

/// Returns the address of a started server, and how many of its log lines contain `words`.
async fn start(words: &str, change: impl FnOnce(&mut ManagerOptions)) -> (String, usize) {
    let log = Captured::start();
    let manager = bare(&backend(), "s1", change);
    manager.start().await.expect("a start");
    (manager.servers().await.expect("a list")[0].player_address(), log.lines(words))
}

#[tokio::test]
async fn public_address_may_have_a_port() {
    for (given, expected, warnings) in [
        ("play.example", "play.example:3000", 0),
        ("play.example:3000", "play.example:3000", 0),
        ("wss://play.example:443", "wss://play.example:443", 0),
        ("[::1]:81", "[::1]:81", 0),
        ("[::1]", "[::1]:3000", 0),
        ("2001:db8::81", "[2001:db8::81]:3000", 0),
        ("", "127.0.0.1:3000", 0),
        ("https://play.example", "https://play.example:3000", 1),
        ("play.example:99999", "play.example:99999:3000", 1),
    ] {
        let started = start("is not a host", |options| given.clone_into(&mut options.server_address)).await;
        assert_eq!(started, (expected.to_owned(), warnings));
    }
}

#[tokio::test]
async fn strategy_that_prefer_local_overrides_gets_a_warning() {
    let by_players = || LoadBalancedRouter::new(Strategy::LeastPlayers);
    for (router, warnings) in [
        (by_players(), 1),
        (by_players().prefer_local(false), 0),
        (by_players().local_preference_threshold(0.0), 0),
        (LoadBalancedRouter::new(Strategy::Geo), 0),
        (LoadBalancedRouter::default(), 0),
    ] {
        let started = start("prefer_local(false)", |options| options.router = Arc::new(router.clone())).await;
        assert_eq!(started.1, warnings, "{router:?}");
    }
}

#[tokio::test]
async fn migration_timeout_of_zero_gets_a_warning() {
    assert_eq!(start("no room can move", |options| options.migration_timeout = Duration::ZERO).await.1, 1);
}
