//! Generated states reach players and standbys unchanged, also beside the last release.

use std::future::ready;

use futures_util::StreamExt;
use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::{player::Player, releases::Release, snapshots::until_saved, wait::DEADLINE};
use tokio::time::timeout;

use crate::fixture::{Guest, MEMORY, copy_bytes_above, metric, new_room, nodes, operate};

const GENERATED: &str = include_str!("generated.js");

// The hash of the server ids makes the third node the standby of the first.
const OWNER: usize = 0;
const TAKER: usize = 1;
const STANDBY: usize = 2;

/// Returns for each turn the JSON patch and its length, the state that compact patches lead to, and the input's answer.
async fn views(release: Option<Release>, settings: &str, first_turn: u32) -> Vec<(Value, usize, Value, Value)> {
    let mut cluster = nodes(1, GENERATED, &format!(",patch_rate=100{settings}"), &MEMORY);
    cluster.nodes[0].program = release.map(Release::program);
    cluster.start().await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.heard("$state").await;
    let bob = Player::connect(&cluster.any().gateway).await.expect("a connection");
    let (mut bob, _) = bob.join_with(json!({ "roomId": ada.seat.room_id })).await.expect("a seat");
    bob.heard("$state").await.expect("the first state");
    let mut patches = bob
        .into_socket()
        .map(|frame| frame.expect("a frame").to_string())
        .filter(|text| ready(text.contains("$state")));
    let mut views = Vec::new();
    for turn in first_turn..first_turn + 30 {
        let answer = ada.ask("change", json!(turn)).await.expect("an answer");
        let text = timeout(DEADLINE, patches.next()).await.expect("in time").expect("a patch");
        // A view's keys have no order.
        let mut patch: Value = serde_json::from_str(&text).expect("JSON");
        if let Some(Value::Array(paths)) = patch[2].get_mut("nulls") {
            paths.sort_by_key(Value::to_string);
        }
        views.push((patch, text.len(), ada.heard("$state").await, answer));
    }
    views
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn views_and_answers_are_those_of_the_last_release() {
    for (settings, turn) in [("", 100), (",decimals=0", 200), (",decimals=1", 300), (",decimals=2", 400)] {
        let (now, before) = tokio::join!(views(None, settings, turn), views(Some(Release::Last), settings, turn));
        for (now, before) in now.iter().zip(&before) {
            assert_eq!(now, before, "{settings}");
        }
    }
}

/// Kills a room's server once its standby has a state that no snapshot has. The `older` node runs the last release.
/// Returns whether that copy was in words.
pub(crate) async fn restore_from_copy(script: &str, older: Option<usize>, seed: u32) -> bool {
    let mut cluster = nodes(3, script, ",snapshot_interval_ms=86400000", &[]);
    cluster.nodes[STANDBY].set_variable("ROOMRAFT_ENABLE_FAILOVER", "false");
    if let Some(older) = older {
        cluster.nodes[older].program = Some(Release::Last.program());
    }
    cluster.start().await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    // The snapshot that follows a join must not come later, with the state that only the copy should have.
    until_saved(&cluster, ada.seat.room_id.as_str(), 1, |_| true).await;
    assert_eq!(operate(&cluster, &["move", ada.seat.room_id.as_str(), &cluster.nodes[OWNER].server_id]).code, Some(0));
    state_text(&mut ada).await;
    copy_bytes_above(&cluster.nodes[STANDBY], 0).await;
    ada.ask("fill", json!(seed)).await.expect("an answer");
    let before = state_text(&mut ada).await;
    // The floats alone take 48,000 bytes in words, and 100,000 as JSON.
    let is_in_words = copy_bytes_above(&cluster.nodes[STANDBY], 48_000).await < 100_000;

    cluster.nodes[OWNER].kill();
    ada.until(|event| *event == Event::RolledBack).await;
    assert_eq!(state_text(&mut ada).await, before);
    assert_eq!(metric(&cluster.nodes[TAKER], "roomraft_rooms_restored_from_copy_total").await, Some(1));
    is_in_words
}

/// It comes as a message, because a room keeps its answers, and words hold no long one.
pub(crate) async fn state_text(guest: &mut Guest) -> Value {
    guest.ask("show", Value::Null).await.expect("an answer");
    guest.heard("text").await
}

#[tokio::test]
async fn copy_in_words_restores_the_state_with_the_order_of_its_keys() {
    assert!(restore_from_copy(GENERATED, None, 10).await);
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn copy_is_restored_whichever_server_runs_the_last_release() {
    tokio::join!(
        restore_from_copy(GENERATED, Some(OWNER), 20),
        restore_from_copy(GENERATED, Some(STANDBY), 30),
        async {
            assert!(restore_from_copy(GENERATED, Some(TAKER), 40).await);
        }
    );
}
