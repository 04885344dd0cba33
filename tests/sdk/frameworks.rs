//! Pages in React and Vue, bundled as a user's would be, served by `--serve`, and played in Chromium.

use std::{fs, path::Path, process::Command};

use serde_json::json;
use test_support::{
    manual::snippet,
    process::{Cluster, Node},
};

use crate::chromium::{Browser, Page};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const MANUAL: &str = "src/guide/browser.md";
const IN_DETAIL: &str = "src/sdk/js/README.md";
const ROOM: &str = "sync=sync,reconnect_grace_ms=120000";
const TEXT: &str = "document.body.innerText";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn react_page_and_vue_page_play_through_a_reload_and_a_kill() {
    let web = tempfile::tempdir().expect("a throwaway folder");
    bundle(web.path(), "react", &snippet(MANUAL, "React", "jsx"));
    bundle(web.path(), "vue", &format!("{}export {{ room, state }}", snippet(MANUAL, "Vue", "js")));
    let mut cluster = Cluster::started(3, &["--room", ROOM, "--serve", web.path().to_str().expect("text")]).await;
    let (browser, gateway) = (Browser::start(), cluster.any().gateway.clone());
    let mut react = browser.open(&format!("http://{gateway}/react.html")).await;
    react.click("0 clicks").await;
    let mut vue = browser.open(&format!("http://{gateway}/vue.html")).await;
    vue.click("1 clicks").await;
    let players = "Object.entries(room.state.players).map(([id, { connected }]) => connected && id).join()";
    let seated = vue.run(players).await.expect("the players");
    assert_eq!(seated.as_str().map(|ids| ids.split(',').count()), Some(2), "StrictMode takes one seat");

    react.reload().await;
    react.click("2 clicks").await;
    vue.reload().await;
    vue.click("3 clicks").await;
    vue.run("room.request('set', { save: true })").await.expect("a save");

    let room_id = vue.run("room.onRollback(() => (globalThis.isRolledBack = true)), room.id").await.expect("an id");
    kill_owner(&mut cluster, room_id.as_str().expect("text")).await;
    vue.until(&format!("globalThis.isRolledBack && {players} === {seated}"), "room.state").await;
    react.click("4 clicks").await;
    vue.click("5 clicks").await;
    react.until(&format!("{TEXT} === '6 clicks'"), TEXT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn router_recipe_plays_through_a_reload_back_and_a_kill() {
    let web = tempfile::tempdir().expect("a throwaway folder");
    bundle(web.path(), "react", &snippet(IN_DETAIL, "React with a router", "jsx"));
    fs::rename(web.path().join("react.html"), web.path().join("200.html")).expect("a page");
    fs::write(web.path().join("rules.html"), "Rules").expect("written");
    let mut cluster = Cluster::started(3, &["--room", ROOM, "--serve", web.path().to_str().expect("text")]).await;
    let (browser, home) = (Browser::start(), format!("http://{}/", cluster.any().gateway));
    let mut ada = browser.open(&home).await;
    let first = create(&mut ada, "New room").await;
    // The seat of that room is kept for the next page.
    ada.run("location = '/'").await.expect("a link");
    let link = create(&mut ada, "New room").await;
    assert_ne!(link, first);

    ada.click("0 clicks").await;
    let mut bob = browser.open(&link).await;
    bob.click("1 clicks").await;
    bob.reload().await;
    shows(&mut bob, 2, 2).await;
    bob.run("globalThis.isCached = true; location = '/rules'").await.expect("a link");
    bob.until(&format!("{TEXT} === 'Rules'"), TEXT).await;
    ada.click("2 clicks").await;
    bob.back().await;
    shows(&mut bob, 2, 3).await;
    assert_eq!(bob.run("isCached").await, Ok(json!(true)));

    bob.click("Leave").await;
    shows(&mut ada, 1, 3).await;
    bob.back().await;
    shows(&mut ada, 2, 3).await;
    assert_ne!(create(&mut bob, "Play again").await, link);
    shows(&mut ada, 1, 3).await;
    bob.back().await;
    shows(&mut bob, 2, 3).await;

    play_through_a_kill(&mut cluster, &format!("sync-{}", &link[link.len() - 8..]), &mut ada, &mut bob).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn hooks_follow_their_room_and_leave_only_with_their_component() {
    let (folder, web) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    bundle(web.path(), "hooks", "");
    let flags = ["--adapter", "memory", "--room", ROOM, "--serve", web.path().to_str().expect("text")];
    let mut node = Node::new(folder.path(), "s1").with(&flags);
    node.start();
    node.ready().await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/hooks.html", node.gateway)).await;
    let first = play(&mut page).await;

    // Fast Refresh.
    step(&mut page, "globalThis.before = room; edit(1)", "edits === 1").await;
    step(&mut page, "room.send('emit', { type: 'word', data: 'c', to: 'all' })", "heard === 'abc'").await;
    assert_eq!(page.run("room === before && room.status").await, Ok(json!("playing")));

    // Other `deps`, and a client that changes its state in place.
    step(&mut page, "render({}); render({ client: 'plain' })", &format!("player && player !== {first}")).await;
    assert_eq!(page.run("before.status").await, Ok(json!("left")));
    step(&mut page, "room.send('set', { shared: { round: 1 } })", "round === 1").await;
    step(&mut page, "room.send('set', { shared: { round: 2 } })", "round === 2").await;

    step(&mut page, "render({ code: 'nonsense' })", "error === 'NOT_FOUND' && !player").await;
    step(&mut page, "render({ isOff: true })", "!error && !player").await;
    let invite = "clients.plain.joinOrCreate('sync').then((it) => render({ code: (globalThis.host = it).id }))";
    step(&mut page, invite, "status === 'playing'").await;
    step(&mut page, "host.send('kick', { player: room.playerId })", "error === 'REMOVED' && !player").await;

    step(&mut page, "render({})", "status === 'playing'").await;
    page.run("before = room; render(null)").await.expect("an empty page");
    page.until("before.status === 'left'", "before.status").await;
    assert_eq!(page.run("errors").await, Ok(json!([])), "React warns of nothing");
}

/// Follows a link of the router's recipe to a new room, and returns that room's address.
async fn create(page: &mut Page, link: &str) -> String {
    page.click(link).await;
    page.until(&format!("/[A-Z2-9]{{8}}$/.test(location) && {TEXT}.includes('0 clicks')"), TEXT).await;
    shows(page, 1, 0).await;
    page.run("location.href").await.expect("an address").as_str().expect("text").to_owned()
}

async fn play_through_a_kill(cluster: &mut Cluster, room_id: &str, ada: &mut Page, bob: &mut Page) {
    // A third player saves the room, and sees it restored.
    let join = format!(
        "import('/roomraft.js').then(async ({{ Client }}) => {{
            const room = await new Client(location.host).join('{room_id}')
            room.onRollback(() => (globalThis.restored = room))
            await room.request('set', {{ save: true }})
        }})"
    );
    bob.run(&join).await.expect("a save");
    kill_owner(cluster, room_id).await;
    let are_back = "globalThis.restored && Object.values(restored.state.players).every(({ connected }) => connected)";
    bob.until(are_back, TEXT).await;
    // The crash can undo a click.
    for (page, clicks) in [(&mut *ada, 4), (bob, 8)] {
        let click = "document.querySelector('button').click()";
        let shown = "parseInt(document.querySelector('button').textContent)";
        page.until(&format!("{shown} >= {clicks} || ({click}, false)"), TEXT).await;
    }
    ada.until(&format!("{TEXT}.includes('Players: 3')"), TEXT).await;
}

async fn shows(page: &mut Page, players: u8, clicks: u8) {
    page.until(&format!(r"/Players: {players}\s+{clicks} clicks/.test({TEXT})"), TEXT).await;
}

async fn kill_owner(cluster: &mut Cluster, room_id: &str) {
    for node in &mut cluster.nodes {
        if node.runs(room_id).await == Ok(true) {
            node.kill();
            return;
        }
    }
    panic!("no node runs {room_id}");
}

/// Sees each hook render a change, and returns the player's id.
async fn play(page: &mut Page) -> serde_json::Value {
    step(page, "", "status === 'playing'").await;
    step(page, "room.send('set', { shared: { round: 7 } })", "round === 7").await;
    step(page, "room.send('set', { secret: { card: 'ace' } })", "card === 'ace'").await;
    step(page, "room.send('emit', { type: 'word', data: 'a', to: 'all' })", "heard === 'a'").await;
    step(page, "room.send('emit', { type: 'word', data: 'b', to: 'all' })", "heard === 'ab'").await;
    step(page, "room.send('setTimer', { ms: 600_000 })", "seconds > 0 && seconds < 600").await;
    page.run("shown().player").await.expect("an id")
}

/// Runs `script`, and waits until `holds` is true of the fields that the page has rendered.
async fn step(page: &mut Page, script: &str, holds: &str) {
    page.run(script).await.expect("no exception");
    let fields = "{ edits, player, status, round, card, heard, seconds, error }";
    page.until(&format!("(({fields}) => Boolean({holds}))(shown())"), "[shown(), errors]").await;
}

/// Makes `NAME.html` and its script from `frameworks/NAME.js`, which may import `manual`.
fn bundle(web: &Path, name: &str, manual: &str) {
    let sample = web.join(format!(".{name}.jsx"));
    fs::write(&sample, manual.replace(r#""127.0.0.1:3000""#, "location.host")).expect("written");
    let built = Command::new("esbuild")
        .arg(format!("{ROOT}/tests/sdk/frameworks/{name}.js"))
        .args(["--bundle", "--format=esm", "--jsx=automatic", r#"--define:process.env.NODE_ENV="development""#])
        .arg(format!("--alias:manual={}", sample.display()))
        .arg(format!("--alias:roomraft={ROOT}/src/gateway/web/roomraft.js"))
        .arg(format!("--alias:roomraft/react={ROOT}/src/gateway/web/roomraft-react.js"))
        .arg(format!("--outdir={}", web.display()))
        .output()
        .expect("esbuild");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let html = format!("<!doctype html><main></main><script type=module src=/{name}.js></script>");
    fs::write(web.join(format!("{name}.html")), html).expect("written");
}
