//! Runs the `shooter` example in a browser with a 120 ms round trip. `shooter.mjs` controls the player.
//!
//! `ROUNDS=20 cargo test --test sdk shooter::player_in_chromium -- --ignored --nocapture --test-threads 1` prints
//! measurements for twenty server kills, shots and key presses.

use roomraft::node::Game;
use serde_json::{Value, json};
use test_support::{
    process::{ARGUMENTS, Cluster},
    wait::until,
};

use crate::{
    chromium::{Browser, Page},
    csharp::game,
    in_chromium::server_of,
};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/shooter/main.rs"]
mod example;

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        example::with_room_and_page(Game::from_env().expect("valid settings")).run().expect("the game serves");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn player_in_chromium_is_not_rewound_by_failover_when_connected_directly() {
    Box::pin(kill_while_running(&["--fast-failover", "true"], false)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn player_in_chromium_is_not_rewound_by_failover_when_relayed() {
    Box::pin(kill_while_running(&["--redirect", "never"], true)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn player_in_chromium_hits_a_moving_target_with_aimed_shots() {
    let (cluster, browser) = (game(3, "shooter::serve", &[]).await, Browser::start());
    let mut page = open(&browser, &cluster).await;
    for round in 1..=rounds() {
        page.run("probe.takePositions()").await.expect("both are there");
        let shot = page.run("probe.shoot()").await.expect("a shot");
        println!("shot {round}: {shot}");
        assert_eq!(shot["hasHit"], true, "{shot}");
    }
    assert_eq!(page.run("probe.watch()").await, Ok(json!({ "report": [30], "me": null, "fighters": 2 })));
    println!(
        "from a key to the movement: {}",
        page.run(&format!("probe.timeKeys({})", rounds())).await.expect("times")
    );
}

async fn kill_while_running(flags: &[&str], is_relayed: bool) {
    let (mut cluster, browser) = (game(3, "shooter::serve", flags).await, Browser::start());
    let mut page = open(&browser, &cluster).await;
    for round in 1..=rounds() {
        cluster.start().await;
        if flags.contains(&"--fast-failover") {
            cluster.witnessed().await;
        }
        let owner = owner(&mut page, &cluster).await;
        if is_relayed && owner == server_of(&mut page, &cluster).await {
            // Reload through another gateway. The page keeps its seat and its input sequence numbers.
            let other = &cluster.nodes[(owner + 1) % 3].gateway;
            page.run(&format!("delete globalThis.me; location.search = 'bots=0&servers={other}'"))
                .await
                .expect("a page");
            add_probe(&mut page).await;
        }
        page.run("probe.rest()").await.expect("a room that is copied again");
        assert_eq!(owner != server_of(&mut page, &cluster).await, is_relayed);
        page.run("probe.run()").await.expect("it runs");
        cluster.nodes[owner].kill();
        let outcome = page.run("probe.recover()").await.expect("the room is back");
        println!("kill {round}: {outcome}");
        assert_eq!([&outcome["correctedPx"], &outcome["backwardsPx"]], [0, 0], "{outcome}");
    }
}

fn rounds() -> u32 {
    std::env::var("ROUNDS").map_or(2, |rounds| rounds.parse().expect("a number"))
}

async fn open(browser: &Browser, cluster: &Cluster) -> Page {
    let gateways = cluster.gateways();
    let mut page = browser.open(&format!("http://{}/?bots=0&servers={}", gateways[0], gateways.join(","))).await;
    add_probe(&mut page).await;
    page
}

async fn add_probe(page: &mut Page) {
    page.until("Boolean(globalThis.me)", "document.body.innerText").await;
    let probe = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/shooter.mjs"));
    let module = format!(
        "URL.createObjectURL(new Blob([{}], {{ type: 'text/javascript' }}))",
        Value::from(probe.expect("a file"))
    );
    page.run(&format!("import({module}).then((probe) => void (globalThis.probe = probe))")).await.expect("a module");
}

async fn owner(page: &mut Page, cluster: &Cluster) -> usize {
    let id = page.run("room.id").await.expect("a room");
    until("the room's server", async || {
        for (place, node) in cluster.nodes.iter().enumerate() {
            if node.runs(id.as_str().expect("text")).await? {
                return Ok(place);
            }
        }
        Err("none runs it".to_owned())
    })
    .await
}
