//! A restore brings back players who have left since the snapshot. They are gone before a newcomer enters.

mod sequences;
mod table;

use std::time::Duration;

use roomraft::{
    adapter::{Consistency, RegistryBackend},
    model::SeatRelease,
    room::JoinError,
};
use serde_json::json;
use tokio::{sync::Semaphore, time::sleep};

use self::table::{Member, Table};
use crate::fixtures::cluster::say;

/// Returns a restored room that has Ada, who is back, and Bob, who has left.
async fn with_a_player_who_has_left(max_players: u32) -> (Table, Member) {
    let mut table = Table::new(max_players).await;
    let mut ada = table.join("ada").await.expect("a seat");
    let bob = table.join("bob").await.expect("a seat");
    table.save().await;
    table.leave(bob).await;
    table.crash(max_players).await;
    table.come_back(&mut ada).await;
    assert_eq!(table.players(), ["ada", "bob"]);
    (table, ada)
}

#[tokio::test(start_paused = true)]
async fn player_who_has_left_is_gone_before_a_newcomer_joins() {
    for max_players in [2, 4] {
        let (table, _ada) = with_a_player_who_has_left(max_players).await;
        table.join("cy").await.expect("a seat");
        let last = ["leave bob left", r#"join cy {"name":"cy"}"#].map(String::from);
        assert!(table.script.journal().ends_with(&last), "{:?}", table.script.journal());
    }
}

#[tokio::test(start_paused = true)]
async fn absent_player_keeps_its_seat() {
    let mut table = Table::new(2).await;
    let mut ada = table.join("ada").await.expect("a seat");
    table.save().await;
    table.crash(2).await;
    table.join("bob").await.expect("a seat");
    assert!(matches!(table.join("cy").await, Err(JoinError::NotFound(_))));
    table.come_back(&mut ada).await;
    assert!(!table.script.journal().iter().any(|line| line.starts_with("leave")));
}

#[tokio::test(start_paused = true)]
async fn without_the_registry_nobody_is_removed_and_only_a_free_seat_is_filled() {
    let (table, _ada) = with_a_player_who_has_left(3).await;
    table.join_while_reads_fail("cy").await.expect("a seat");
    assert!(matches!(table.join_while_reads_fail("dan").await, Err(JoinError::Unavailable(_))));
    assert_eq!(table.players(), ["ada", "bob", "cy"]);

    table.join("dan").await.expect("a seat");
    assert_eq!(table.players(), ["ada", "cy", "dan"]);
}

#[tokio::test(start_paused = true)]
async fn room_runs_while_a_newcomer_waits_for_the_registry() {
    let (table, mut ada) = with_a_player_who_has_left(2).await;
    let reads = || table.flaky.read_gate.get_or_init(|| Semaphore::new(0));
    let play = async {
        sleep(Duration::from_secs(1)).await;
        say(&table.manager, &ada.guest, "say", json!("hello")).await;
        assert_eq!(ada.guest.next_of("said").await, "hello");
        assert_eq!(table.players(), ["ada", "bob"]);
        reads().add_permits(1);
    };
    tokio::join!(table.join_with_fault("cy", || _ = reads()), play).0.expect("a seat");
    assert_eq!(table.players(), ["ada", "cy"]);
}

#[tokio::test(start_paused = true)]
async fn player_whose_join_was_undone_returns_also_after_max_players_was_lowered() {
    let mut table = Table::new(3).await;
    table.join("ada").await.expect("a seat");
    table.join("bob").await.expect("a seat");
    table.save().await;
    let mut cy = table.join("cy").await.expect("a seat");
    table.crash(2).await;
    table.come_back(&mut cy).await;
    assert_eq!(table.players(), ["ada", "bob", "cy"]);
}

#[tokio::test(start_paused = true)]
async fn newcomer_is_refused_if_the_backend_has_lost_a_present_players_seat() {
    let table = Table::new(1).await;
    let ada = table.join("ada").await.expect("a seat");
    let seat_id = table.room().player(&ada.guest.id).expect("a player").seat_id();
    let lost = SeatRelease { room_id: table.room_id.clone(), seat_id, away_ms: 0 };
    let server = table.manager.server_epoch().expect("a registration");
    table.lab.backend().release_seats(&server, vec![lost]).await.expect("released");

    assert!(matches!(table.join("bob").await, Err(JoinError::Refused { .. })));
    assert_eq!(table.players(), ["ada"]);
}

#[tokio::test(start_paused = true)]
async fn seat_that_only_a_stale_read_shows_gets_no_ending() {
    let table = Table::new(2).await;
    let ada = table.join("ada").await.expect("a seat");
    table.panic(&ada).await;
    let bob = table.join("bob").await.expect("a seat");
    let seat_id = table.room().player(&bob.guest.id).expect("a player").seat_id();
    let registry = async || table.flaky.view(Consistency::Linearizable).await.expect("a registry");
    let with_bob = registry().await;
    table.leave(bob).await;
    table.flaky.stale.get_or_init(|| with_bob);
    table.room().dispose("over");
    sleep(Duration::from_secs(5)).await;

    let keys: Vec<_> = registry().await.records().map(|it| String::from_utf8_lossy(&it.key).into_owned()).collect();
    let endings: Vec<_> = keys.iter().filter(|key| key.ends_with(".reason")).collect();
    assert_eq!(endings.len(), 1, "only Ada is away, and not {seat_id:?}: {keys:?}");
}
