//! Other players see no trace of a refused join.

use roomraft::{game::TestRoom, prelude::*};

use crate::fixtures::{
    cluster::Guest,
    sandbox::{
        Sandbox,
        Step::{Broadcast, Put},
        Table, received, server,
    },
};

#[tokio::test(start_paused = true)]
async fn only_the_messages_of_the_refused_join_are_dropped() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Put(json!(1)), Broadcast(json!(1))]).await;
    let mut ghost = Guest::new("ghost");
    let refusal = ghost.join_room(&table.manager, &table.room, None).await.expect_err("refused");
    assert_eq!(refusal.to_string(), "you are not invited");
    assert_eq!(received(&mut table.ann).await, json!([["$state", { "value": 1 }], ["event", 1]]));
    assert_eq!(ghost.waiting(), 0);
}

#[tokio::test(start_paused = true)]
async fn refused_join_is_not_replayed_after_migration() {
    let table = Table::new(RoomConfig::new()).await;
    let other = server(table.manager.adapter(), "s2", RoomConfig::new()).await;
    table.manager.migrate_room(&table.room, &other.options().server_id).await.expect("moved");
    Guest::new("ghost").join_room(&other, &table.room, None).await.expect_err("refused");
    Guest::new("ben").join_room(&other, &table.room, None).await.expect("a seat");
    let mut ann = table.ann.again();
    ann.reconnect(&other, &table.token).await.expect("her seat");
    assert_eq!(received(&mut ann).await, json!([["$state", { "value": null }], ["joined", "ben"]]));
}

#[test]
fn refused_join_that_changes_state_causes_a_warning_in_a_test_room() {
    let mut room = TestRoom::<Sandbox>::new();
    let ann = room.join("ann");
    assert_eq!(room.try_join("banned", Value::Null).expect_err("refused").to_string(), "you are banned");
    assert_eq!(room.warnings(), [""; 0]);
    room.try_join("ghost", Value::Null).expect_err("refused");
    assert!(matches!(room.warnings(), [warning] if warning.contains("check_join")));
    assert_eq!(room.heard(&ann), [("joined".to_owned(), json!("ann"))]);
}
