//! Plays a counter and the scripts of the reference. `csharp` and `godot` play them too.

use std::{fs, os::unix::fs::symlink, path::Path};

use roomraft::client::{JoinOptions, Lobby, Seat, SeatEvent};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{process::Node, wait::until};

use crate::{archives::succeed, chromium::Browser};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/gateway/web");
const COUNTER: &str =
    "export default { state: () => ({ clicks: 0 }), inputs: { click(room) { room.state.clicks++ } } }";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn shared_movement_in_chromium_needs_no_correction() {
    let (_folder, server) = serve_samples().await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", server.gateway)).await;
    let play =
        "import('/page.js').then((page) => (Object.assign(globalThis, page), setInterval(() => me.value(), 16)))";
    page.run(play).await.expect("a seat");
    page.until("room.state.runners[room.playerId].x > 100", "room.state").await;
    assert_eq!(page.run("me.correctedBy").await, Ok(json!(0)));
}

#[tokio::test]
#[ignore = "needs npm"]
async fn rust_client_plays_a_script() {
    let (_folder, server) = serve_samples().await;
    let lobby = Lobby::new([server.gateway.as_str()]).expect("an address");
    let mut seat: Seat<Value> = lobby.join(JoinOptions::room_type("counter".parse().expect("a type")));
    until("a click", async || {
        for event in seat.update() {
            if matches!(event, SeatEvent::Joined) {
                seat.send(&"click").expect("a seat");
            }
        }
        (seat.state() == Some(&json!({ "clicks": 1 }))).then_some(()).ok_or("none")
    })
    .await;
}

/// Starts a server with the types `counter`, `race` and `scores`, and with the page of `race`.
pub(crate) async fn serve_samples() -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let path = folder.path();
    write_samples(path);
    fs::create_dir(path.join("node_modules")).expect("a new folder");
    symlink(PACKAGE, path.join("node_modules/roomraft")).expect("a link");
    let bundle = ["race.ts", "scores.ts", "web/page=page.ts", "--bundle", "--format=esm", "--outdir=."];
    succeed(path, "esbuild", &bundle);
    fs::write(path.join("web/index.html"), "<!doctype html>").expect("written");
    fs::write(path.join("counter.js"), COUNTER).expect("written");

    let rooms = "counter=counter.js;race=race.js;scores=scores.js";
    let mut server = Node::new(path, "s1").with(&["--adapter", "memory", "--room", rooms, "--serve", "web"]);
    server.run_in(path);
    server.start();
    server.ready().await;
    (folder, server)
}

/// The first line of each TypeScript sample of these pages names its file.
pub(crate) fn write_samples(folder: &Path) {
    let pages = ["rooms", "views", "saving", "messages", "action", "live_game"]
        .map(|page| fs::read_to_string(format!("{ROOT}/src/guide/{page}.md")).expect("a page"))
        .concat();
    for block in pages.split("```").filter_map(|block| block.strip_prefix("ts\n// ")) {
        let (name, code) = block.split_once('\n').expect("a name");
        fs::write(folder.join(name), code).expect("written");
    }
}
