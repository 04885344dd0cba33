//! The game of `src/guide/html_game.md`, played by two pages in Chromium and by the Godot page's script.

use serde_json::json;
use test_support::{process::Cluster, redis::RedisServer};

use super::project::Project;
use crate::chromium::{Browser, Page};

const ADDRESS: &str = "127.0.0.1:3000";
const SHOWN: &str = "document.body.innerText + JSON.stringify(globalThis.room?.state)";
const BOB: &str = "<img src=x onerror=f()>";
const SCORE: &str = "(room.state.players[room.playerId].keys.score ?? 0)";
/// The seats outlast the wait for the host.
const ROOM: [&str; 2] = ["--room", "sync=sync,reconnect_grace_ms=120000"];
const SERVE: [&str; 2] = ["--serve", concat!(env!("CARGO_MANIFEST_DIR"), "/examples")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and godot"]
async fn coins_on_raft_outlive_their_host_and_their_server() {
    Box::pin(play(Cluster::new(3, &[ROOM, SERVE].concat()))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium, godot and redis-server"]
async fn coins_on_redis_outlive_their_host_and_their_server() {
    let redis = RedisServer::start(&[]);
    let cluster = Cluster::new(3, &[ROOM, SERVE, ["--redis-url", &redis.url()], ["--server-ttl-ms", "2000"]].concat());
    Box::pin(play(cluster)).await;
}

async fn play(mut cluster: Cluster) {
    let project = Project::new().await;
    cluster.start().await;
    let gateway = cluster.any().gateway.clone();
    project.write("guide/2.gd", &project.read("guide/2.gd").replace(ADDRESS, &gateway));
    let (browser, url) = (Browser::start(), format!("http://{gateway}/coins.html"));

    let mut ada = browser.open(&url).await;
    enter(&mut ada, "Ada", "").await;
    shows(&mut ada, "Ada: 0, host").await;
    let headline = ada.run("headline.textContent").await.expect("a headline");
    let code = headline.as_str().and_then(|text| text.strip_prefix("Code: ")).expect("a code").to_lowercase();

    // The new tab hides Ada's.
    let mut bob = browser.open(&url).await;
    enter(&mut bob, BOB, "nonsense").await;
    shows(&mut bob, "There is no room").await;
    enter(&mut bob, BOB, &code).await;
    shows(&mut bob, &format!("{BOB}: 0, host")).await;

    let arguments = ["coins", &code];
    let godot = async { project.run(&arguments, async |_, _| {}).await.unwrap_or_else(|output| panic!("{output}")) };
    let pages = async {
        let bobs_score = race(&mut ada, &mut bob).await;
        let room_id = ada.run("room.id").await.expect("an id");
        let mut owner = None;
        for (place, node) in cluster.nodes.iter().enumerate() {
            owner = owner.or((node.runs(room_id.as_str().expect("text")).await == Ok(true)).then_some(place));
        }
        // The host must vanish. A closing tab is hidden first, and might still hand over to Godot.
        bob.run("void Object.defineProperty(document, 'hidden', { value: false })").await.expect("a visible page");
        bob.close().await;
        cluster.nodes[owner.expect("an owner")].kill();
        ada.until("/Ada: \\d+, host/.test(document.body.innerText)", SHOWN).await;
        shows(&mut ada, &format!("{BOB}: {bobs_score}, away")).await;

        ada.run("room.request('set', { shared: { goal: 20 } })").await.expect("a goal");
        shows(&mut ada, "Godette: 20").await;
        let sum = "Object.values(room.state.players).reduce((sum, { keys }) => sum + keys.score, 0)";
        assert_eq!(ada.run(sum).await, ada.run("room.state.shared.coin").await);
        // Hides Ada's tab again, so that Godot becomes the host.
        browser.open("about:blank").await;
        shows(&mut ada, "Godette won").await;
    };
    tokio::join!(godot, pages);
}

/// Starts the match, and lets all three grab the same coins until each has five. Returns Bob's score.
async fn race(ada: &mut Page, bob: &mut Page) -> u64 {
    shows(bob, "Godette: 0").await;
    assert_eq!(bob.run("document.images.length").await, Ok(json!(0)));
    bob.click("Start").await;
    bob.until("room.state.locked && !field.hidden", SHOWN).await;
    bob.run("room.request('setTimer', { ms: 300_000 })").await.expect("time for a slow machine");
    let odd_key = r#"room.request("set", JSON.parse('{"shared": {"goal": 5, "__proto__": {"odd": 1}}}'))"#;
    bob.run(odd_key).await.expect("a key like any other");
    ada.until("Object.hasOwn(room.state.shared, '__proto__') && !room.state.shared.odd && !{}.odd", SHOWN).await;

    let grab = format!("{SCORE} >= 5 || (document.getElementById('coin').click(), false)");
    tokio::join!(ada.until(&grab, SHOWN), bob.until(&grab, SHOWN));
    shows(bob, "Godette: 5").await;
    // Requests are answered in order, so no grab is open after this one.
    bob.run("room.request('set', {})").await.expect("an answer");
    bob.run(SCORE).await.expect("a score").as_u64().expect("a number")
}

async fn enter(page: &mut Page, name: &str, code: &str) {
    page.run(&format!("nick.value = {}; code.value = {}", json!(name), json!(code))).await.expect("two fields");
    page.click("Play").await;
}

async fn shows(page: &mut Page, text: &str) {
    page.until(&format!("document.body.innerText.includes({})", json!(text)), SHOWN).await;
}
