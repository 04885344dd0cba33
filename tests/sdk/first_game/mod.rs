//! Tests the server program and the web page from the manual's first-game tutorial.

use nix::sys::signal::Signal;
use test_support::{manual::snippet, process::ARGUMENTS, snapshots::until_saved};

use crate::{chromium::Browser, csharp::game};

const PAGE: &str = "src/guide/first_game.md";

mod program {
    include!("game.rs");

    /// Replaces the prelude's `Game`, which would try to parse the test harness's command-line arguments.
    struct Game;

    impl Game {
        fn from_args() -> roomraft::node::Game {
            roomraft::node::Game::from_env().expect("valid settings")
        }
    }

    #[test]
    #[ignore = "a child process of other tests"]
    fn serve() {
        if std::env::var_os(super::ARGUMENTS).is_some() {
            main().expect("the game serves");
        }
    }
}

#[test]
fn the_tested_program_is_the_one_in_the_manual() {
    assert_eq!(include_str!("game.rs"), snippet(PAGE, "A game in Rust", "rust,no_run"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn game_in_chromium_continues_after_a_server_is_killed() {
    let (mut cluster, browser) = (game(3, "first_game::program::serve", &[]).await, Browser::start());
    let file = cluster.folder.path().join("page.html");
    let html = snippet(PAGE, "Run it", "html").replace("127.0.0.1:3000", &cluster.nodes[0].gateway);
    std::fs::write(&file, html).expect("a writable folder");
    let mut page = browser.open(&format!("file://{}", file.display())).await;
    let steers = |key, dx| format!("onkeydown({{ key: '{key}' }}), text.textContent.includes('\"dx\": {dx}')");
    page.until(&steers("ArrowRight", 1), "text.textContent").await;
    let rooms = cluster.nodes[0].rooms().await.expect("a list");
    until_saved(&cluster, rooms[0]["roomId"].as_str().expect("an id"), 1, |_| true).await;

    // The server never reads this key, so the page must repeat it.
    cluster.nodes[0].signal(Signal::SIGSTOP);
    page.run("onkeydown({ key: 'ArrowLeft' })").await.expect("it steers");
    cluster.nodes[0].kill();
    page.until("text.textContent.includes('\"dx\": -1')", "text.textContent").await;
}
