//! Runs the `arena` example in a browser.

use roomraft::node::Game;
use serde_json::json;
use test_support::process::{ARGUMENTS, Cluster};

use crate::{chromium::Browser, in_chromium::server_of};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/arena.rs"]
mod game;

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        game::with_room_and_page(Game::from_env().expect("valid settings")).run().expect("the arena serves");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn arena_game_in_chromium_survives_five_server_crashes() {
    let mut cluster = Cluster::new(3, &["--fast-failover", "true"]);
    for node in &mut cluster.nodes {
        node.serve_by("arena::serve");
        node.set_flags_as_variables();
    }
    cluster.start().await;
    cluster.witnessed().await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", cluster.nodes[0].gateway)).await;
    let shown = "({ status: room.status, address: room.address, rollbacks, watched, fighter: fighter() })";
    page.until("Boolean(globalThis.room)", "document.body.innerText").await;
    let watch = "
        globalThis.rollbacks = globalThis.watched = 0
        globalThis.fighter = () => room.state.fighters[room.playerId]
        room.onRollback(() => rollbacks++)
        import('/roomraft.js').then(async ({ Client }) => {
            const spectator = await new Client(location.host).watch(room.id)
            spectator.onRollback(() => watched++)
            return [room.id, room.playerId, room.state.coins.length]
        })
    ";
    let seat = page.run(watch).await.expect("a seat");
    for (kills, (key, dx)) in (1..=5).zip([("ArrowLeft", -1), ("ArrowRight", 1)].into_iter().cycle()) {
        let victim = server_of(&mut page, &cluster).await;
        cluster.nodes[victim].kill();
        page.until(&format!("rollbacks === {kills} && watched === {kills} && room.status === 'playing'"), shown).await;
        page.run(&format!("onblur(); onkeydown({{ code: '{key}' }})")).await.expect("it steers");
        page.until(&format!("fighter().dx === {dx}"), shown).await;
        if kills < 5 {
            cluster.start().await;
            cluster.witnessed().await;
        }
    }
    page.run("onblur(); onkeydown({ key: 's', code: 'KeyS' })").await.expect("it steers");
    page.until("fighter().dy === 1", shown).await;
    page.run("onkeyup({ key: 'S', code: 'KeyS' })").await.expect("the key is released with Shift");
    page.until("fighter().dy === 0", shown).await;
    assert_eq!(page.run("[room.id, room.playerId, room.state.coins.length]").await, Ok(seat));
    assert_eq!(page.run("Object.keys(room.state.fighters).length").await, Ok(json!(1)));
}
