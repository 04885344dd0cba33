//! Generated graphs come back exactly. `SEEDS` sets their number.

use std::fs;

use serde_json::json;
use test_support::command::number_variable;

use super::{NAMED, join, lasting_node, script};
use crate::{
    fixture::operate,
    generated::{restore_from_copy, state_text},
    releases::{exported, update},
};

const GRAPHS: &str = include_str!("graphs.js");

#[tokio::test]
async fn graphs_come_back_from_a_restart_and_from_an_import() {
    let mut cluster = lasting_node(GRAPHS).await;
    let mut rooms = Vec::new();
    for seed in 0..number_variable("SEEDS").unwrap_or(18) {
        let mut ada = join(&cluster, &seed.to_string()).await;
        ada.ask("fill", json!(seed)).await.expect("an answer");
        rooms.push((seed, state_text(&mut ada).await));
        ada.client.leave().await.expect("it leaves");
    }
    update(&mut cluster, 0, GRAPHS, NAMED, 0).await;
    for (seed, before) in rooms {
        assert_eq!(state_text(&mut join(&cluster, &seed.to_string()).await).await, before, "restart of {seed}");
        let file = exported(&cluster, &format!("game:{seed}"));
        fs::write(cluster.folder.path().join("room.json"), file.to_string()).expect("written");
        let ended = operate(&cluster, &["import", "room.json", "--as", &format!("game:copy{seed}")]);
        assert_eq!(ended.code, Some(0), "{seed}: {}", ended.stderr);
        assert_eq!(state_text(&mut join(&cluster, &format!("copy{seed}")).await).await, before, "import of {seed}");
    }
}

#[tokio::test]
async fn graph_comes_back_from_a_copy_in_words() {
    assert!(restore_from_copy(GRAPHS, None, 5).await);
}

#[tokio::test]
async fn notes_and_repeated_objects_do_not_outgrow_a_snapshot() {
    let game = script("", "");
    let mut cluster = lasting_node(&game).await;
    let votes = join(&cluster, "votes").await;
    votes
        .run("state.text = 'x'.repeat(950000); state.votes = Array.from(Array(9000), () => ({ choice: undefined })); 0")
        .await;
    let units = join(&cluster, "units").await;
    units.run("state.units = Array(2000).fill({ story: 'x'.repeat(2000) }); 0").await;
    update(&mut cluster, 0, &game, NAMED, 0).await;
    assert_eq!(votes.run("state.votes.filter((vote) => 'choice' in vote).length").await, 9000);
    assert_eq!(units.run("[state.units.length, new Set(state.units).size]").await, json!([2000, 1]));
}
