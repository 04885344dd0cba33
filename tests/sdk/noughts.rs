//! Runs the `noughts` example in a browser.

use roomraft::node::Game;
use serde_json::Value;
use test_support::{
    process::{ARGUMENTS, Cluster},
    wait::until,
};

use crate::chromium::Browser;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/noughts.rs"]
mod game;

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        game::with_room_and_page(Game::from_env().expect("valid settings")).run().expect("the game serves");
    }
}

/// Waits until the room is asleep with a snapshot newer than `version`, and returns the new version.
async fn asleep_after(cluster: &Cluster, version: u64) -> u64 {
    until("the game's sleep", async || {
        let answer: Value = cluster.nodes[0].http("/rooms?asleep=true").await?;
        answer["rooms"][0]["snapshotVersion"].as_u64().filter(|found| *found > version).ok_or(answer.to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn game_in_chromium_keeps_its_turn_timer_across_sleep_and_a_server_crash() {
    const SHOWN: &str = "document.body.innerText";
    let mut cluster = Cluster::new(3, &[]);
    for node in &mut cluster.nodes {
        node.serve_by("noughts::serve");
        node.set_flags_as_variables();
        node.set_variable("MOVE_SECONDS", "20");
    }
    cluster.start().await;
    let browser = Browser::start();
    // The browser stores one player secret per origin, so each gateway's URL acts as a different player.
    let links: Vec<String> = cluster.gateways().iter().map(|gateway| format!("http://{gateway}/#ours")).collect();
    for (cell, (own, other)) in [("X", "O"), ("O", "X")].into_iter().enumerate() {
        let mut page = browser.open(&links[cell]).await;
        page.until(&format!("{SHOWN}.includes('{own} is to move')"), SHOWN).await;
        page.run(&format!("document.querySelectorAll('button')[{cell}].click()")).await.expect("a move");
        page.until(&format!("{SHOWN}.includes('{other} is to move within 00:00:1')"), SHOWN).await;
        page.until(&format!("{SHOWN}.includes('You play {own}')"), SHOWN).await;
        page.run("room.leave()").await.expect("it leaves");
    }
    let version = asleep_after(&cluster, 0).await;
    let mut operators_page = crate::operators_page::open(&browser, &cluster.nodes[0]).await;
    operators_page.until(&format!("/noughts \\(named room\\)\\s+asleep/.test({SHOWN})"), SHOWN).await;
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start().await;
    asleep_after(&cluster, version).await;
    browser.open(&links[2]).await.until(&format!("{SHOWN}.includes('X was late')"), SHOWN).await;
}
