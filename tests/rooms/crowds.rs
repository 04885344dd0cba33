//! Batching and throttling when many rooms and players act at once.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{adapter::DistributedAdapter, room::DistributedRoomManager};
use serde_json::{Value, json};
use test_support::log::Captured;
use tokio::sync::Semaphore;

use crate::fixtures::{
    cluster::{Guest, bare, define, eventually, probe_type, record, say, seats},
    flaky::Flaky,
    probe::Script,
};

const ROOMS: usize = 200;

/// Starts a high-capacity server on a backend whose calls the test can block.
async fn large_server(snapshots: Duration, script: &Script) -> (Arc<Flaky>, DistributedRoomManager) {
    let flaky = Arc::<Flaky>::default();
    let manager = bare(&(Arc::clone(&flaky) as Arc<dyn DistributedAdapter>), "s1", |options| {
        options.capacity = 10_000;
        options.snapshot_interval = snapshots;
    });
    define(&manager, seats(1), script);
    manager.start().await.expect("connected");
    (flaky, manager)
}

#[tokio::test]
async fn writes_and_log_lines_are_batched_when_many_players_leave() {
    let log = Captured::start();
    let (flaky, manager) = large_server(Duration::ZERO, &Script::default()).await;
    let guests: Vec<Guest> = (0..ROOMS).map(|number| Guest::new(&format!("guest-{number}"))).collect();
    for guest in &guests {
        guest.enter(&manager).await;
    }
    flaky.release_gate.set(Semaphore::new(0)).expect("not set before");
    for guest in &guests {
        manager.leave(&guest.id, "done").await;
    }
    eventually("the first are written", async || flaky.releasing.load(Ordering::SeqCst) == 1).await;
    flaky.release_gate.get().expect("it was set").add_permits(1);
    eventually("all rooms are gone", async || manager.rooms().is_empty()).await;
    let writes = flaky.releasing.load(Ordering::SeqCst);
    assert!(writes <= 5, "{writes} writes for {ROOMS} players");
    let summaries = async || log.lines("rooms have started or ended here") > 0;
    eventually("a summary", summaries).await;
    let lines = log.lines("");
    assert!(lines <= 10, "{lines} lines for {ROOMS} rooms");
}

#[tokio::test]
async fn explicit_save_bypasses_the_snapshot_queue() {
    let script = Script::saving();
    let (flaky, manager) = large_server(Duration::from_millis(50), &script).await;
    let adapter = Arc::clone(&flaky) as Arc<dyn DistributedAdapter>;
    let guests = [Guest::new("ann"), Guest::new("bob")];
    for guest in &guests {
        let room = guest.enter(&manager).await.room_id;
        let saved = async || record(&adapter, &room).await.is_some_and(|row| row.snapshot_version.is_some());
        eventually("its first state is saved", saved).await;
    }
    let saving = || flaky.saving.load(Ordering::SeqCst);
    let before = saving();
    flaky.save_gate.set(Semaphore::new(0)).expect("not set before");
    for guest in &guests {
        say(&manager, guest, "write", json!("x".repeat(600_000))).await;
    }
    eventually("both are to be saved", async || script.texts_taken.load(Ordering::SeqCst) == 2).await;
    eventually("the first is under way", async || saving() > before).await;
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(saving(), before + 1, "the second waits");
    let room = manager.create(&probe_type(), Value::Null).await.expect("capacity");
    let asked = tokio::spawn(async move { room.save().await });
    eventually("so is the save that was asked for", async || saving() == before + 2).await;
    flaky.save_gate.get().expect("it was set").add_permits(1);
    asked.await.expect("no panic").expect("saved");
    eventually("the second had its turn", async || saving() >= before + 3).await;
}

#[tokio::test]
async fn slow_hook_is_logged_by_name() {
    let log = Captured::start();
    let (_flaky, manager) = large_server(Duration::ZERO, &Script::default()).await;
    let ann = Guest::new("ann");
    ann.enter(&manager).await;
    say(&manager, &ann, "compute", json!(1)).await;
    // Retry, because the slow-hook warning is logged at most once a second per process, and other tests trigger it too.
    let is_logged = async || {
        say(&manager, &ann, "compute", json!(120)).await;
        log.lines("a hook took long") > 0
    };
    eventually("a line", is_logged).await;
    assert_eq!(log.lines("room_type=probe hook=\"on_message\""), 1, "{}", log.text());
}
