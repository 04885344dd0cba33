//! Tests moving a game's rooms from one backend to another.

use std::{sync::Arc, time::Duration};

use roomraft::{
    adapter::{CarriedOver, DistributedAdapter, MemoryAdapter, MemoryOptions, SnapshotTerms, carry_over},
    clock::Clock,
    model::{Metadata, RoomState, RoomUpdate},
};
use serde_json::{Value, json};

use crate::fixtures::{
    cluster::{Guest, backend, eventually, probe_type, record, say, seats, serving},
    probe::Script,
};

#[tokio::test]
async fn room_moved_to_another_backend_keeps_its_id_state_and_metadata() {
    let (old, new) = (backend(), backend());
    let script = Script::saving();
    let source = serving(&old, "s1", seats(4), &script).await;
    let ann = Guest::new("ann");
    let room_id = ann.enter(&source).await.room_id;
    say(&source, &ann, "write", json!("kept")).await;
    let empty = source.create(&probe_type(), Value::Null).await.expect("capacity").id().clone();
    let row = record(&old, &room_id).await.expect("it lives");
    let metadata: Metadata = [("map".to_owned(), json!("dunes"))].into_iter().collect();
    let update = RoomUpdate { metadata: Some(metadata.clone()), is_locked: Some(true), ..RoomUpdate::default() };
    old.update_room(&row.room_epoch(), update).await.expect("connected");
    source.stop(true).await.expect("connected");

    new.connect().await.expect("memory is always there");
    let mut expected = vec![room_id.clone(), empty];
    expected.sort_unstable();
    let sorted = |mut done: CarriedOver| {
        done.carried.sort_unstable();
        done.present.sort_unstable();
        (done.carried, done.present)
    };
    let done = sorted(carry_over(&*old, &*new).await.expect("both are there"));
    assert_eq!(done, (expected.clone(), Vec::new()));
    let again = sorted(carry_over(&*old, &*new).await.expect("both are there"));
    assert_eq!(again, (Vec::new(), expected.clone()));
    assert_eq!(
        new.load_snapshot(&room_id).await.expect("connected").map(|snapshot| snapshot.state),
        Some(json!({ "written": "kept" })),
    );

    let _target = serving(&new, "s2", seats(4), &script).await;
    for room_id in &expected {
        eventually("the room lives again", async || {
            record(&new, room_id).await.is_some_and(|row| row.state == RoomState::Live && row.server_id.is_some())
        })
        .await;
    }
    let row = record(&new, &room_id).await.expect("it lives");
    assert_eq!((row.metadata, row.is_locked, row.max_players), (metadata, true, 4));
    assert!(record(&old, &room_id).await.is_some_and(|row| row.state == RoomState::Parked), "nothing was taken away");
}

#[tokio::test(start_paused = true)]
async fn carried_room_does_not_expire_before_a_server_has_run_it() {
    let expiring = || -> Arc<dyn DistributedAdapter> {
        let snapshots = SnapshotTerms { ttl: Duration::from_mins(1), ..SnapshotTerms::default() };
        Arc::new(MemoryAdapter::new(MemoryOptions { snapshots, clock: Clock::runtime(), ..MemoryOptions::default() }))
    };
    let (old, new) = (expiring(), expiring());
    let source = serving(&old, "s1", seats(4), &Script::saving()).await;
    let room_id = Guest::new("ann").enter(&source).await.room_id;
    source.stop(true).await.expect("connected");
    new.connect().await.expect("memory is always there");
    carry_over(&*old, &*new).await.expect("both are there");

    tokio::time::sleep(Duration::from_mins(5)).await;
    assert!(record(&old, &room_id).await.is_none(), "the time has sufficed");
    assert!(record(&new, &room_id).await.is_some());
}
