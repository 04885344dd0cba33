//! `dev` with a script.

use std::time::SystemTime;

use serde_json::json;
use test_support::process::{Cluster, Node};

use crate::fixture::{Guest, PROBE, logged, new_room, nodes, write_script};

pub(crate) async fn dev() -> Cluster {
    dev_with(PROBE).await
}

pub(crate) async fn dev_with(script: &str) -> Cluster {
    let mut cluster = nodes(1, script, "", &[]);
    cluster.nodes[0] = Node::dev(cluster.folder.path()).with(&["--room", "game=game.js"]);
    cluster.nodes[0].run_in(cluster.folder.path());
    cluster.start().await;
    cluster
}

#[tokio::test]
async fn players_play_on_through_good_and_broken_edits() {
    let cluster = dev().await;
    let edit = |hooks: &str| {
        let script = PROBE.replace("view: (state) => state.shown,", hooks);
        write_script(cluster.folder.path(), &script, SystemTime::now());
    };
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.moves = 1").await;
    edit("view: (state) => ({ first: state.moves }),");
    ada.sees(&json!({ "first": 1 })).await;
    for (broken, line) in [
        ("view: (,", "the last good script keeps running: game.js:20:"),
        ("view() {}, onRestore: () => missing(),", "former script: onRestore has failed"),
        ("view: () => new Map(),", "former script: the new one has failed"),
    ] {
        edit(broken);
        logged(cluster.any(), line).await;
        let moves = ada.run("++state.moves").await;
        ada.sees(&json!({ "first": moves })).await;
    }
    edit(
        "settings: { tickRate: 5 }, onTick: (room) => (room.state.shown.ticks = room.state.moves), view: (s) => s.shown,",
    );
    ada.sees(&json!({ "ticks": 4 })).await;
}

#[tokio::test]
async fn the_terminal_shows_stacks_and_what_a_restore_would_change() {
    let cluster = dev().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.error_of("state.best = [NaN]; state.twice = state.hands; room.save(); missing()").await;
    for line in
        ["state.best[0] is NaN", "state.twice is an object that the state has twice", ":     at run (game.js:17:"]
    {
        logged(cluster.any(), line).await;
    }
}
