//! A changed script is a release, and a room outlives its server.

use std::{
    fs,
    process::Command,
    time::{Duration, SystemTime},
};

use nix::sys::signal::Signal;
use roomraft::client::JoinOptions;
use serde_json::{Value, json};
use test_support::{process::Cluster, redis::RedisServer, standby::standby_bytes, wait::until};

use crate::fixture::{Guest, PROBE, game, in_memory, logged, new_room, nodes, operate, owner, write_script};

const UPGRADE: &str = "upgrade: (version, state) => ({ ...state, upgrades: [...(state.upgrades ?? []), version] }),";

/// `probe.js` with a further field in its state, and with `hooks`.
fn with_bonus(hooks: &str) -> String {
    PROBE.replace("calls: [],", "calls: [], bonus: 5,").replace("inputs: {", &format!("{hooks} inputs: {{"))
}

/// Restarts a node with a script that is `days` newer than the binary.
pub(crate) async fn update(cluster: &mut Cluster, node: usize, script: &str, settings: &str, days: u64) {
    write_script(cluster.folder.path(), script, SystemTime::now() + Duration::from_hours(24 * days));
    cluster.nodes[node].signal(Signal::SIGTERM);
    cluster.nodes[node].exit().await;
    cluster.nodes[node].set_variable("ROOMRAFT_ROOM", &format!("game=game.js{settings}"));
    cluster.start().await;
}

pub(crate) fn exported(cluster: &Cluster, room: &str) -> Value {
    serde_json::from_str(&operate(cluster, &["export", room]).stdout).expect("JSON")
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn nodes_are_updated_in_turn_under_a_match() {
    let redis = RedisServer::start(&[]);
    let mut cluster = nodes(3, PROBE, "", &["--redis-url", &redis.url(), "--server-ttl-ms", "2000"]);
    cluster.nodes[2].set_variable("ROOMRAFT_ROOM", "relay=relay");
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.names = { zoe: 1, bob: 2, amy: 3 }; delete state.shown").await;
    let (room, first) = (ada.seat.room_id.as_str(), owner(&cluster, &ada.seat.room_id).await);
    let ids: Vec<_> = cluster.nodes.iter().map(|node| node.server_id.clone()).collect();
    let moves = |cluster: &Cluster, to: usize| operate(cluster, &["move", room, &ids[to]]).code == Some(0);
    let read = "[Object.keys(state.names).join(), state.upgrades, state.bonus, 'shown' in state]";
    let upgraded = json!(["zoe,bob,amy", [1], 5, false]);

    update(&mut cluster, first, &with_bonus(UPGRADE), ",state_version=2", 1).await;
    assert!(moves(&cluster, first));
    assert!(!moves(&cluster, 1 - first), "to the older script");
    assert!(!moves(&cluster, 2), "to the node without it");
    assert_eq!(ada.run(read).await, upgraded);
    update(&mut cluster, 1 - first, &with_bonus(UPGRADE), ",state_version=2", 1).await;
    cluster.nodes[first].kill();
    assert_eq!(ada.run(read).await, upgraded);
}

#[tokio::test]
async fn neither_an_older_script_nor_a_failing_one_damages_a_room() {
    let mut cluster = nodes(1, "", ",named=true", &["--bootstrap-expect", "1"]);
    write_script(cluster.folder.path(), &with_bonus(""), SystemTime::now() + Duration::from_hours(24));
    cluster.start().await;
    let run = async |cluster: &Cluster, code| {
        let ada = Guest::join(cluster, "ada", JoinOptions::named(game(), "club")).await;
        (ada.run(code).await, ada.client.leave().await).0
    };
    run(&cluster, "delete state.bonus; state.gold = 1").await;
    update(&mut cluster, 0, PROBE, ",named=true", 0).await;
    run(&cluster, "state.gold++").await;
    for (day, hook) in [(2, "upgrade"), (3, "onRestore")] {
        let failing = with_bonus(&format!("{hook}(room) {{ room.state.gold = 0; room.save(); missing() }},"));
        update(&mut cluster, 0, &failing, ",named=true,state_version=2", day).await;
        logged(cluster.any(), &format!("{hook} has failed")).await;
        until("a parked room", async || {
            let room = cluster.any().http("/rooms/game:club").await?.to_string();
            if room.contains(&format!("{hook} has failed")) { Ok(()) } else { Err(room) }
        })
        .await;
    }
    update(&mut cluster, 0, &with_bonus(UPGRADE), ",named=true,state_version=2", 4).await;
    assert_eq!(run(&cluster, "[state.gold, state.upgrades, 'bonus' in state]").await, json!([2, [1], false]));
}

/// Starts three nodes and a match on the first, which has this state version. The second has version 1 in the newest
/// file, and the third is only the first one's standby.
async fn beside_a_stale_script(version: u32) -> (Cluster, Guest) {
    let mut cluster = nodes(3, PROBE, ",snapshot_interval_ms=0", &[]);
    cluster.nodes[0]
        .set_variable("ROOMRAFT_ROOM", &format!("game=game.js,snapshot_interval_ms=0,state_version={version}"));
    cluster.nodes[1].set_variable("ROOMRAFT_GAME_RELEASE", "99999999999");
    cluster.nodes[2].set_variable("ROOMRAFT_ROOM", "relay=relay");
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.moves = 1; room.save()").await;
    move_to_first(&cluster, &ada).await;
    (cluster, ada)
}

async fn move_to_first(cluster: &Cluster, guest: &Guest) {
    if owner(cluster, &guest.seat.room_id).await != 0 {
        let moved = operate(cluster, &["move", guest.seat.room_id.as_str(), &cluster.nodes[0].server_id]);
        assert_eq!(moved.code, Some(0), "{}", moved.stderr);
    }
}

async fn kill_after_a_copied_move(cluster: &mut Cluster, guest: &Guest) {
    guest.run("state.moves++; state.drawing = 'x'.repeat(50000); 0").await;
    until("a copy", async || match standby_bytes(&cluster.nodes[2]).await? {
        50_000.. => Ok(()),
        bytes => Err(bytes.to_string()),
    })
    .await;
    cluster.nodes[0].kill();
}

#[tokio::test]
async fn a_stale_script_keeps_the_copy_that_it_cannot_read() {
    let (mut cluster, ada) = beside_a_stale_script(2).await;
    ada.run("room.save()").await;
    kill_after_a_copied_move(&mut cluster, &ada).await;
    logged(&cluster.nodes[1], "it is kept, parked").await;
    cluster.start().await;
    operate(&cluster, &["retry", "--all"]);
    assert_eq!(ada.run("state.moves").await, 2);
}

#[tokio::test]
async fn a_rollback_finds_the_snapshot_that_it_can_read() {
    let (mut cluster, ada) = beside_a_stale_script(1).await;
    update(&mut cluster, 0, PROBE, ",snapshot_interval_ms=0,state_version=2", 0).await;
    move_to_first(&cluster, &ada).await;
    kill_after_a_copied_move(&mut cluster, &ada).await;
    assert_eq!(ada.run("state.moves").await, 1);
}

#[tokio::test]
async fn an_export_can_be_edited_and_a_broken_one_is_refused() {
    let cluster = in_memory(PROBE, ",named=true").await;
    let ada = Guest::join(&cluster, "ada", JoinOptions::named(game(), "club")).await;
    ada.run("state.names = { zoe: 1, bob: 2, amy: 3 }; room.save()").await;
    let import = |name: &str| {
        let file = exported(&cluster, "game:club").to_string().replace("bob", name);
        fs::write(cluster.folder.path().join("room.json"), file).expect("written");
        operate(&cluster, &["import", "room.json", "--as", "game:copy"])
    };
    assert!(import(r#"b\"b"#).stderr.contains("not JSON"));
    assert!(import(&format!(r#"a\":{}{},\"b"#, "[".repeat(64), "]".repeat(64))).stderr.contains("64 levels"));
    assert_eq!(import("cy").code, Some(0));
    let bob = Guest::join(&cluster, "bob", JoinOptions::named(game(), "copy")).await;
    assert_eq!(bob.run("Object.keys(state.names).join()").await, "zoe,cy,amy");
}

#[tokio::test]
async fn an_import_warns_only_if_one_name_is_missing_and_another_is_new() {
    let cluster = in_memory("export default { state: () => ({ rating: 1000 }) }", ",named=true").await;
    let _ada = Guest::join(&cluster, "ada", JoinOptions::named(game(), "ada")).await;
    let import = |state: &str| {
        let mut file = exported(&cluster, "game:ada");
        file["saved"]["state"]["json"] = json!(state);
        fs::write(cluster.folder.path().join("room.json"), file.to_string()).expect("written");
        let ended = operate(&cluster, &["import", "room.json", "--as", "game:copy", "--replace"]);
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        ended.stderr
    };
    for intended in [r#"{"rating":1050}"#, r#"{"rating":1050,"title":"master"}"#, "{}"] {
        assert!(!import(intended).contains("misspelled"), "{intended}");
    }
    let misspelled = r#"{"Rating":1050}"#;
    assert!(import(misspelled).contains(r#"warning: the script's state lacks "rating", but has "Rating""#));
    assert_eq!(exported(&cluster, "game:copy")["saved"]["state"]["json"], misspelled);
}

#[tokio::test]
#[ignore = "needs npm"]
async fn a_game_with_chess_js_reaches_mate_through_a_kill() {
    let mut cluster = nodes(3, "", "", &[]);
    let bundled = Command::new("esbuild")
        .args(["tests/scripts/chess.js", "--bundle", "--format=esm", "--sourcemap", "--log-level=warning"])
        .arg(format!("--outfile={}/game.js", cluster.folder.path().display()))
        .status();
    assert!(bundled.expect("esbuild").success());
    cluster.start().await;
    let mut white = Guest::join(&cluster, "ada", new_room()).await;
    let black = Guest::join(&cluster, "bob", white.room()).await;
    let first = owner(&cluster, &white.seat.room_id).await;
    assert!(white.ask("move", json!(null)).await.is_err_and(|error| error.contains("Expected string")));
    assert!(white.ask("move", json!("Ke5")).await.is_err());
    logged(&cluster.nodes[first], "tests/scripts/chess.js:17:").await;
    for (number, san) in ["e4", "e5", "Bc4", "Nc6", "Qh5", "Nf6", "Qxf7"].into_iter().enumerate() {
        if number == 4 {
            cluster.nodes[first].kill();
        }
        [&white, &black][number % 2].ask("move", json!(san)).await.expect(san);
    }
    while white.heard("$state").await["isMate"] != true {}
}
