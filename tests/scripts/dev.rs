//! `dev` with a script.

use std::time::SystemTime;

use serde_json::json;
use test_support::{
    process::{Cluster, Node},
    wait::until,
};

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

/// Waits until the status has a failed edit with this text, or else no problem.
async fn shows_failed_edit(node: &Node, text: Option<&str>) {
    until("the problems", async || {
        let problems = node.status().await?["problems"].take();
        let is_shown = text.map_or(problems == json!([]), |text| {
            problems[0]["kind"] == "failed_edit" && problems[0]["message"].to_string().contains(text)
        });
        if is_shown { Ok(()) } else { Err(problems.to_string()) }
    })
    .await;
}

/// Replaces the view of `probe.js` by these hooks.
fn edit(cluster: &Cluster, hooks: &str) {
    let script = PROBE.replace("view: (state) => state.shown,", hooks);
    write_script(cluster.folder.path(), &script, SystemTime::now());
}

#[tokio::test]
async fn players_play_on_through_good_and_broken_edits() {
    let cluster = dev().await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.moves = 1").await;
    edit(&cluster, "view: (state) => ({ first: state.moves }),");
    ada.sees(&json!({ "first": 1 })).await;
    for (broken, line) in [
        ("view: (,", "the last good script keeps running: game.js:20:"),
        ("view() {}, onRestore: () => missing(),", "former script: onRestore has failed"),
        ("view: () => new WeakMap(),", "former script: the new one has failed"),
    ] {
        edit(&cluster, broken);
        logged(cluster.any(), line).await;
        shows_failed_edit(cluster.any(), Some(line)).await;
        let moves = ada.run("++state.moves").await;
        ada.sees(&json!({ "first": moves })).await;
    }
    edit(
        &cluster,
        "settings: { tickRate: 5 }, onTick: (room) => (room.state.shown.ticks = room.state.moves), view: (s) => s.shown,",
    );
    ada.sees(&json!({ "ticks": 4 })).await;
    shows_failed_edit(cluster.any(), None).await;
}

#[tokio::test]
async fn edit_counts_as_a_restart_in_the_log() {
    let cluster = dev().await;
    let _ada = Guest::join(&cluster, "ada", new_room()).await;
    edit(&cluster, "view: () => ({}),");
    logged(cluster.any(), "restarted=1 parked=0").await;
}

#[tokio::test]
async fn failed_edit_of_a_room_ends_with_that_room() {
    let cluster = dev().await;
    let _ada = Guest::join(&cluster, "ada", new_room()).await;
    let script = PROBE.replace("view: (state) => state.shown,", "view() {}, onRestore: () => missing(),");
    write_script(cluster.folder.path(), &script, SystemTime::now());
    shows_failed_edit(cluster.any(), Some("onRestore has failed")).await;
    let rooms = cluster.any().rooms().await.expect("a list");
    let room_id = rooms[0]["roomId"].as_str().expect("an id");
    ureq::post(format!("http://{}/admin/dispose?id={room_id}", cluster.any().ops)).send_empty().expect("disposed of");
    shows_failed_edit(cluster.any(), None).await;
}

#[tokio::test]
async fn the_terminal_shows_stacks_and_what_a_restore_would_change() {
    let cluster = dev().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.error_of("missing()").await;
    ada.client.send("run", "state.gold = []; state.gold.ada = 5".into()).await.expect("sent");
    for line in ["state.gold.ada is a named key", ":     at run (game.js:17:"] {
        logged(cluster.any(), line).await;
    }
}

#[tokio::test]
async fn the_hook_that_makes_the_first_unlisted_instance_fails() {
    let cluster = dev_with(&PROBE.replace("spectators: 1,", "copyRate: 0, snapshotIntervalMs: 0,")).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.bats = new Set(); room.save()").await;
    ada.error_of("state.bats.add(new (class Bat {})()); 0").await;
    logged(cluster.any(), "inputs.run has failed: state.bats.values[0] is a Bat, which `classes` does not list").await;
}

#[tokio::test]
async fn edit_does_not_wait_for_the_trials_of_one_that_loops() {
    let cluster = dev().await;
    let mut guests = [Guest::join(&cluster, "ada", new_room()).await, Guest::join(&cluster, "bob", new_room()).await];
    edit(&cluster, "view() {}, onRestore() { console.log('it loops'); for (;;); },");
    logged(cluster.any(), "it loops").await;
    edit(&cluster, "view: () => ({ isMended: true }),");
    for guest in &mut guests {
        guest.sees(&json!({ "isMended": true })).await;
    }
    assert_eq!(cluster.any().log().matches("it loops").count(), 1);
}

#[tokio::test]
async fn edit_that_does_not_load_lets_the_one_before_reach_every_room() {
    let cluster = dev().await;
    let mut guests = [Guest::join(&cluster, "ada", new_room()).await, Guest::join(&cluster, "bob", new_room()).await];
    let slow_restore = "console.log('it is tried'); for (const end = Date.now() + 900; Date.now() < end; );";
    edit(&cluster, &format!("view: () => ({{ isEdited: true }}), onRestore() {{ {slow_restore} }},"));
    logged(cluster.any(), "it is tried").await;
    edit(&cluster, "view: (,");
    shows_failed_edit(cluster.any(), Some("the last good script keeps running")).await;
    for guest in &mut guests {
        guest.sees(&json!({ "isEdited": true })).await;
    }
}

#[tokio::test]
async fn bad_edit_does_not_reach_a_room_that_restarts_for_the_one_before() {
    let cluster = dev().await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let spin = "for (const end = Date.now() + 800; Date.now() < end; );";
    let restore = format!("console.log('the trial begins'); {spin} console.log('the trial ends')");
    edit(&cluster, &format!("view: () => ({{ isEdited: true }}), onRestore() {{ {restore} }},"));
    logged(cluster.any(), "the trial begins").await;
    // The room handles these before it restarts, which leaves time to load the next edit.
    for _ in 0..4 {
        ada.client.send("run", json!(spin)).await.expect("sent");
    }
    logged(cluster.any(), "the trial ends").await;
    edit(&cluster, "view() {}, onRestore: () => missing(),");
    ada.sees(&json!({ "isEdited": true })).await;
    shows_failed_edit(cluster.any(), Some("former script: onRestore has failed")).await;
    assert_eq!(ada.run("1 + 1").await, 2);
}

#[tokio::test]
async fn edits_reach_a_room_without_players() {
    let cluster = dev_with(&PROBE.replace("spectators: 1,", "autoDispose: false,")).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.client.leave().await.expect("it leaves");
    for version in 1..=2 {
        let hooks = format!(
            "settings: {{ autoDispose: false }}, view() {{}}, onRestore: () => console.log('version {version}'),"
        );
        edit(&cluster, &hooks);
        // The trial logs the first line, and the room the second.
        until("the restart", async || match cluster.any().log().matches(&format!("version {version}")).count() {
            2 => Ok(()),
            _ => Err(cluster.any().log_tail()),
        })
        .await;
    }
}
