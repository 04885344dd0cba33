//! An older server passes a room with unknown fields to a newer one.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{internals::ProblemKind, prelude::*};
use test_support::wait::until;
use tokio::time::{Instant, sleep};

use super::fixture::{
    Adapter, Guild, New, Old, connect, found, guild, join, manager, options, purchases, saved_after, server, tell,
};
use crate::backends::on_every_backend;

/// Options of a server that claims no room for a timer or after a failure, so that the older server does.
fn passive(name: &str, release: u64) -> ManagerOptions {
    ManagerOptions { enable_failover: false, ..options(name, release) }
}

async fn joins_messages_and_timers_reach_the_newer_server(adapters: [Adapter; 2]) {
    connect(&adapters).await;
    let [first, second] = adapters;
    let new = server::<Guild<New>>(first, passive("new", 2)).await;
    let ids: Vec<RoomId> = (0..8).map(guild).collect();
    join_all(ids.iter().map(|id| found(new.manager(), id, purchases()))).await;
    let old = server::<Guild<Old>>(second, options("old", 1)).await;
    for player in join_all((0..3).map(|_| join(&old, &ids[0]))).await {
        assert_eq!(player.expect("a seat").heard("view").await.expect("a view")["gems"], 100);
    }
    join_all(ids.iter().map(async |id| {
        tell(old.manager(), id, "later").await;
        assert_eq!(saved_after(old.manager(), id, "timer").await, purchases());
    }))
    .await;
}
on_every_backend!(joins_messages_and_timers_reach_the_newer_server);

async fn room_waits_while_the_newer_server_restarts(adapters: [Adapter; 2]) {
    connect(&adapters).await;
    let ([first, second], id) = (adapters, guild(0));
    let new = server::<Guild<New>>(Arc::clone(&first), options("new", 2)).await;
    found(new.manager(), &id, purchases()).await;
    let old = server::<Guild<Old>>(second, options("old", 1)).await;
    new.manager().stop(true).await.expect("it stops");
    tell(old.manager(), &id, "message").await;
    // The restart takes longer than the older server waits in any case.
    sleep(Duration::from_millis(1500)).await;
    let _new = server::<Guild<New>>(first, options("new", 2)).await;
    assert_eq!(saved_after(old.manager(), &id, "message").await, purchases());
}
on_every_backend!(room_waits_while_the_newer_server_restarts);

#[tokio::test(start_paused = true)]
async fn only_nested_fields_wait_for_a_server_that_never_returns() {
    let memory = MemoryAdapter::default();
    let new = manager::<Guild<New>>(&memory, options("new", 2)).await;
    found(&new, &guild(0), json!({ "gems": 100 })).await;
    found(&new, &guild(1), purchases()).await;
    let old = manager::<Guild<Old>>(&memory, options("old", 1)).await;
    new.restore_from_snapshot(&guild(1)).await.unwrap();
    let began = Instant::now();
    new.stop(true).await.unwrap();
    tell(&old, &guild(0), "message").await;
    assert_eq!(saved_after(&old, &guild(0), "message").await["gems"], 100);
    assert!(began.elapsed() < Duration::from_secs(3));
    sleep(Duration::from_secs(25)).await;
    tell(&old, &guild(1), "message").await;
    assert_eq!(saved_after(&old, &guild(1), "message").await["gems"], 100);
    assert!((30..35).contains(&began.elapsed().as_secs()));
}

#[tokio::test(start_paused = true)]
async fn wait_for_a_newer_server_is_named_and_delays_no_stop() {
    for is_graceful in [true, false] {
        let memory = MemoryAdapter::default();
        let new = manager::<Guild<New>>(&memory, options("new", 2)).await;
        found(&new, &guild(0), purchases()).await;
        let old = manager::<Guild<Old>>(&memory, options("old", 1)).await;
        new.stop(true).await.unwrap();
        tell(&old, &guild(0), "message").await;
        sleep(Duration::from_secs(12)).await;
        let kinds: Vec<_> = old.health().await.iter().map(|finding| finding.kind).collect();
        assert_eq!(kinds, [ProblemKind::WaitingRoom]);
        let _other = manager::<Guild<Old>>(&memory, passive("other", 1)).await;
        let began = Instant::now();
        old.stop(is_graceful).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn copies_of_one_release_keep_their_rooms() {
    let (memory, id) = (MemoryAdapter::default(), guild(0));
    let late = manager::<Guild<New>>(&memory, options("late", 1005)).await;
    found(&late, &id, json!({ "gems": 100 })).await;
    let early = manager::<Guild<New>>(&memory, options("early", 1000)).await;
    early.restore_from_snapshot(&id).await.expect("the room runs here");
    tokio::try_join!(early.stop(true), late.stop(true)).unwrap();

    let early = manager::<Guild<Old>>(&memory, passive("early", 500)).await;
    let _late = manager::<Guild<Old>>(&memory, passive("late", 505)).await;
    early.restore_from_snapshot(&id).await.expect("the room runs here after a rollback too");
}

#[tokio::test]
async fn full_newer_server_locks_nobody_out() {
    let memory = MemoryAdapter::default();
    let small = ManagerOptions { capacity: 1, ..options("new", 2) };
    let new = server::<Guild<New>>(Arc::new(memory.sibling()), small).await;
    found(new.manager(), &guild(0), json!({ "gems": 100 })).await;
    let _other = join(&new, &guild(1)).await.unwrap();
    let old = server::<Guild<Old>>(Arc::new(memory), options("old", 1)).await;
    let view = join(&old, &guild(0)).await.unwrap().heard("view").await.unwrap();
    assert_eq!(view, json!({ "notes": ["set"], "items": [] }));
}

#[tokio::test]
async fn moves_and_drains_end_on_a_newer_server() {
    let (memory, id) = (MemoryAdapter::default(), guild(0));
    let first = server::<Guild<New>>(Arc::new(memory.sibling()), options("b", 1005)).await;
    found(first.manager(), &id, purchases()).await;
    let old = server::<Guild<Old>>(Arc::new(memory.sibling()), options("a", 500)).await;
    let _player = join(&old, &id).await.unwrap();
    let second = server::<Guild<New>>(Arc::new(memory), options("c", 1000)).await;
    first.manager().migrate_room(&id, &old.manager().options().server_id).await.unwrap_err();
    first.manager().drain().await;
    until("the player's return", async || {
        let room = second.manager().room(&id).ok_or("no room")?;
        room.players().iter().any(Player::connected).then_some(()).ok_or("no player")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contents_of_a_write_only_field_are_not_unknown() {
    #[derive(Default, Serialize, Deserialize)]
    struct Cached {
        #[serde(skip_deserializing)]
        ranks: New,
    }
    let memory = MemoryAdapter::default();
    let late = manager::<Guild<New>>(&memory, options("late", 1005)).await;
    found(&late, &guild(0), json!({ "ranks": { "ada": 1 } })).await;
    let early = manager::<Guild<Cached>>(&memory, options("early", 1000)).await;
    early.restore_from_snapshot(&guild(0)).await.expect("the room runs here");
}

#[tokio::test(start_paused = true)]
async fn room_with_a_newer_state_version_is_passed_on_without_failing() {
    #[derive(Default, Serialize, Deserialize)]
    struct Second;
    impl Room for Second {
        type Input = ();
        const CONFIG: RoomConfig = RoomConfig::new().state_version(2);
        const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);
    }
    let (memory, id) = (MemoryAdapter::default(), guild(0));
    let new = manager::<Second>(&memory, passive("new", 2)).await;
    tell(&new, &id, "message").await;
    sleep(Duration::from_secs(2)).await;
    let old = manager::<Guild<Old>>(&memory, options("old", 1)).await;
    assert!(new.room(&id).is_none() && old.restore_from_snapshot(&id).await.is_err());
    assert!(new.room(&id).is_some());
}
