//! Exceeding a limit calls the room's `on_error` once and has no other effect.

use roomraft::prelude::*;

use crate::fixtures::{
    cluster::{Guest, record, say},
    sandbox::{
        Step::{Binary, BreakOwn, Broadcast, Grow, Hide, Lock, Metadata, Put, PutOwn, Remote, Save},
        Table, received,
    },
};

const MIB: usize = 1024 * 1024;

/// Checks that `on_error` was called once, with this cause. Returns the other messages.
async fn one_error(guest: &mut Guest, cause: &str) -> Value {
    let messages = received(guest).await;
    let (errors, others): (Vec<_>, Vec<_>) =
        messages.as_array().expect("a list").iter().partition(|message| message[0] == "error");
    assert!(matches!(errors[..], [error] if error.to_string().contains(cause)), "{errors:?}");
    json!(others)
}

fn nested(depth: usize) -> Value {
    (0..depth).fold(json!(1), |inner, _| Value::Array(vec![inner]))
}

#[tokio::test(start_paused = true)]
async fn message_too_large_to_relay_still_reaches_direct_players() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Binary(32 * MIB), Broadcast(json!(1))]).await;
    while table.ann.next().await != json!({ "binary": 32 * MIB }) {}
    assert_eq!(one_error(&mut table.ann, "cannot reach relayed players").await, json!([["event", 1]]));
}

#[tokio::test(start_paused = true)]
async fn message_larger_than_send_queue_arrives_in_order() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Broadcast(json!(1)), Binary(5 * MIB), Broadcast(json!(2))]).await;
    assert_eq!(table.ann.next_of("event").await, 1);
    assert_eq!(table.ann.next().await, json!({ "binary": 5 * MIB }));
    assert_eq!(table.ann.next_of("event").await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_state_larger_than_the_send_queue_arrives() {
    let mut table = Table::new(RoomConfig::new()).await;
    received(&mut table.ann).await;
    table.run([Grow(16 * MIB)]).await;
    assert_eq!(table.ann.next_of("$state").await["value"].as_str().map(str::len), Some(16 * MIB));
}

#[tokio::test(start_paused = true)]
async fn rejected_metadata_does_not_undo_other_changes() {
    let mut table = Table::new(RoomConfig::new()).await;
    for (name, cause) in [(json!("x".repeat(16 * 1024)), "at most 16384"), (nested(130), "levels deep")] {
        table.run([Metadata(json!("old")), Metadata(name.clone()), Metadata(name), Lock]).await;
        one_error(&mut table.ann, cause).await;
        let record = record(table.manager.adapter(), &table.room).await.expect("it runs");
        assert_eq!((record.is_locked, record.metadata.value("name")), (true, Some(&json!("old"))));
    }
}

#[test]
fn a_room_type_with_oversized_metadata_is_invalid() {
    let config = RoomConfig { metadata: [("name", "x".repeat(16 * 1024))].into_iter().collect(), ..RoomConfig::new() };
    assert!(config.problem().is_some_and(|problem| problem.contains("metadata")));
}

#[tokio::test(start_paused = true)]
async fn oversized_snapshot_is_reported_once_each_time_it_outgrows_the_limit() {
    let mut table = Table::new(RoomConfig::new()).await;
    for _ in 0..2 {
        table.run([Hide(MIB)]).await;
        one_error(&mut table.ann, "at most 1048576").await;
        table.run([Hide(1)]).await;
        assert_eq!(received(&mut table.ann).await, json!([]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_save_keeps_the_events_of_earlier_hooks() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Put(json!(1)), Broadcast(json!("moved"))]).await;
    table.run([Hide(MIB), Save, Broadcast(json!("bought"))]).await;
    table.run([Hide(1)]).await;
    let others = one_error(&mut table.ann, "at most 1048576").await;
    assert_eq!(others, json!([["$state", { "value": 1 }], ["event", "moved"]]));
}

#[tokio::test(start_paused = true)]
async fn unserializable_view_does_not_block_other_views() {
    let (table, mut ben) = (Table::new(RoomConfig::new().tick_rate(20)).await, Guest::new("ben"));
    ben.enter(&table.manager).await;
    ben.next_of("joined").await;
    table.run([BreakOwn]).await;
    say(&table.manager, &ben, "run", json!([PutOwn(json!(1))])).await;
    assert_eq!(one_error(&mut ben, "keys of a map").await, json!([["$own", { "Ok": 1 }]]));
}

#[tokio::test(start_paused = true)]
async fn dropped_messages_to_another_room_are_reported() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Remote(2, nested(130)), Remote(1, json!(1))]).await;
    assert_eq!(one_error(&mut table.ann, "levels deep").await, json!([["remote", 1]]));
    table.run([Remote(1010, Value::Null)]).await;
    one_error(&mut table.ann, "1000 wait").await;
}
