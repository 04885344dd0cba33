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
    for node in &mut cluster.nodes {
        if node.runs(room_id.as_str().expect("text")).await == Ok(true) {
            node.kill();
            break;
        }
    }
    vue.until(&format!("globalThis.isRolledBack && {players} === {seated}"), "room.state").await;
    react.click("4 clicks").await;
    vue.click("5 clicks").await;
    react.until(&format!("{TEXT} === '6 clicks'"), TEXT).await;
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
    let html = format!("<!doctype html><main></main><script type=module src={name}.js></script>");
    fs::write(web.join(format!("{name}.html")), html).expect("written");
}
