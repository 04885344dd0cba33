//! Behaviour during and after registry outages.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    clock::Clock,
    model::{NewRoom, RoomQuery, RoomState, RoomTypeSpec},
    room::{JoinError, RoomError},
};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::fixtures::{
    cluster::{
        Guest, backend, bare, define, eventually, flaky_backend, probe_type, record, redirected, say, seats, serving,
    },
    flaky::Flaky,
    probe::Script,
};

/// Returns a backend and a handle of it with faults, both as `Flaky` and as a trait object.
fn flaky() -> (Arc<dyn DistributedAdapter>, Arc<Flaky>, Arc<dyn DistributedAdapter>) {
    let (backend, flaky) = flaky_backend();
    let adapter = Arc::clone(&flaky) as Arc<dyn DistributedAdapter>;
    (backend, flaky, adapter)
}

#[tokio::test]
async fn join_retried_after_a_lost_response_takes_only_one_seat() {
    let (backend, flaky, adapter) = flaky();
    let manager = serving(&adapter, "s1", seats(4), &Script::default()).await;
    flaky.lost_answers.store(2, Ordering::SeqCst);
    let room = Guest::new("ann").enter(&manager).await.room_id;
    assert_eq!(record(&backend, &room).await.map(|row| row.seat_count), Some(1));
    assert_eq!(manager.rooms().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn message_of_another_server_does_not_wait_for_a_hanging_read() {
    let (backend, flaky, adapter) = flaky();
    let (manager, ann) = (serving(&adapter, "s1", seats(4), &Script::default()).await, Guest::new("ann"));
    let room = ann.enter(&manager).await.room_id;
    let other = serving(&backend, "s2", seats(4), &Script::default()).await;
    flaky.read_gate.get_or_init(|| Semaphore::new(0));
    let placed = NewRoom::new(probe_type(), RoomTypeSpec::default());
    backend.register_room(&manager.server_epoch().expect("registered"), placed).await.expect("a new room");
    let player_id = "ann".parse().expect("an id");
    assert_eq!(other.kick(&player_id, "rude").await.expect("connected"), Some(room));
}

#[tokio::test]
async fn server_reregisters_if_lease_expires_at_startup() {
    let (_, flaky, adapter) = flaky();
    flaky.short_leases.store(2, Ordering::SeqCst);
    let manager = serving(&adapter, "s1", seats(4), &Script::default()).await;
    assert_eq!(flaky.short_leases.load(Ordering::SeqCst), 0);
    Guest::new("ann").enter(&manager).await;
}

#[tokio::test(start_paused = true)]
async fn join_may_be_retried_if_the_last_server_has_just_left_the_list() {
    let (_, flaky, adapter) = flaky();
    let manager = serving(&adapter, "s1", seats(4), &Script::default()).await;
    flaky.lists_no_servers.store(true, Ordering::SeqCst);
    let outcome = Guest::new("ann").enter_fails(&manager).await;
    assert!(matches!(outcome, JoinError::Unavailable(_)), "{outcome:?}");
}

#[tokio::test]
async fn seat_granted_in_an_old_epoch_does_not_start_a_room() {
    let (backend, flaky, adapter) = flaky();
    flaky.grant_gate.set(Semaphore::new(0)).expect("not set before");
    // Drop events, because the creation event would also start the room.
    flaky.deaf.store(true, Ordering::SeqCst);
    let script = Script::default();
    let manager = bare(&adapter, "s1", |options| options.heartbeat_interval = Duration::from_millis(20));
    define(&manager, seats(4), &script);
    manager.start().await.expect("connected");
    let before = manager.server_epoch().expect("it is registered");
    let joining = manager.clone();
    let joining = tokio::spawn(async move { Guest::new("ann").enter_fails(&joining).await });
    eventually("the room is made for her", async || {
        backend.rooms(&RoomQuery::default(), Consistency::Linearizable).await.is_ok_and(|rooms| rooms.len() == 1)
    })
    .await;
    backend.unregister_server(&before).await.expect("it was registered");
    eventually("it is registered again", async || manager.server_epoch().is_some_and(|server| server != before)).await;
    flaky.grant_gate.get().expect("it was set").add_permits(1);
    let outcome = joining.await.expect("no panic");
    assert!(matches!(outcome, JoinError::Unavailable(_)), "{outcome:?}");
    assert_eq!(script.creations(), 0, "another server may have the room by now");
}

#[tokio::test(start_paused = true)]
async fn seat_granted_after_the_drain_of_a_stop_starts_no_room() {
    let (_, flaky, adapter) = flaky();
    let (grants, script) = (flaky.grant_gate.get_or_init(|| Semaphore::new(0)), Script::saving());
    flaky.deaf.store(true, Ordering::SeqCst);
    let (manager, ann) = (serving(&adapter, "s1", seats(4), &script).await, Guest::new("ann"));
    let step = |number: u32| tokio::time::sleep(Duration::from_millis(10) * number);
    // The stop waits in the read before it unregisters.
    let reads = || flaky.read_gate.get_or_init(|| Semaphore::new(0));
    let shutdown = async {
        step(1).await;
        reads();
        manager.stop(true).await.expect("a stop");
    };
    let answers = async {
        step(2).await;
        grants.add_permits(1);
        step(1).await;
        reads().add_permits(1);
    };
    step(1).await;
    let (refusal, (), ()) = tokio::join!(ann.enter_fails(&manager), shutdown, answers);
    assert!(matches!(refusal, JoinError::Unavailable(_)), "{refusal:?}");
    assert_eq!(script.creations(), 0);
}

#[tokio::test(start_paused = true)]
async fn granted_seat_is_freed_if_every_registry_response_is_lost() {
    let (backend, flaky, adapter) = flaky();
    let manager = serving(&adapter, "s1", seats(4), &Script::default()).await;
    let room = manager.create(&probe_type(), Value::Null).await.expect("capacity");
    flaky.lost_answers.store(4, Ordering::SeqCst);
    let outcome = Guest::new("ann").enter_fails(&manager).await;
    assert!(matches!(outcome, JoinError::Unavailable(_)), "{outcome:?}");
    assert_eq!(record(&backend, room.id()).await.map(|row| row.seat_count), Some(1), "nobody knows of it yet");
    eventually("it is free", async || record(&backend, room.id()).await.is_some_and(|row| row.seat_count == 0)).await;
}

#[tokio::test(start_paused = true)]
async fn joins_are_rejected_and_updates_deferred_during_an_outage() {
    let (backend, flaky, adapter) = flaky();
    let script = Script::saving();
    let manager = serving(&adapter, "s1", seats(4), &script).await;
    let (mut ann, bob) = (Guest::new("ann"), Guest::new("bob"));
    let room = ann.enter(&manager).await.room_id;
    bob.enter(&manager).await;
    flaky.unavailable.store(true, Ordering::SeqCst);
    let outcome = Guest::new("cid").enter_fails(&manager).await;
    assert!(matches!(outcome, JoinError::Unavailable(_)), "{outcome:?}");
    assert!(matches!(manager.save_snapshot(&room).await, Err(RoomError::Save(_))));
    say(&manager, &ann, "lock", Value::Null).await;
    manager.leave(&bob.id, "done").await;
    say(&manager, &ann, "say", json!("we play on")).await;
    assert_eq!(ann.next_of("said").await, "we play on");
    flaky.unavailable.store(false, Ordering::SeqCst);
    eventually("lock and leave are known", async || {
        record(&backend, &room).await.is_some_and(|row| row.is_locked && row.seat_count == 1)
    })
    .await;
    assert_eq!(manager.save_snapshot(&room).await.expect("the backend is back"), 2);
}

#[tokio::test]
async fn nobody_gets_a_seat_in_a_room_that_is_ending() {
    let (backend, flaky, adapter) = flaky();
    flaky.unregister_gate.set(Semaphore::new(0)).expect("not set before");
    let manager = serving(&adapter, "s1", seats(4), &Script::default()).await;
    let other = serving(&backend, "s2", seats(4), &Script::default()).await;
    let ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    manager.leave(&ann.id, "done").await;
    eventually("the room is ending", async || flaky.unregistering.load(Ordering::SeqCst) == 1).await;
    let by_id = Guest::new("bob").join_room(&other, &room, None).await;
    assert!(matches!(by_id, Err(JoinError::NotFound(_))), "{by_id:?}");
    let elsewhere = Guest::new("cid").enter(&other).await.room_id;
    assert_ne!(elsewhere, room);
    assert_eq!(record(&backend, &room).await.map(|row| row.seat_count), Some(0));
    flaky.unregister_gate.get().expect("it was set").add_permits(1);
    eventually("it is gone", async || record(&backend, &room).await.is_none()).await;
}

#[tokio::test]
async fn reconciliation_recovers_from_a_missed_event() {
    let (_, flaky, deaf) = flaky();
    flaky.deaf.store(true, Ordering::SeqCst);
    let script = Script::default();
    let owner = serving(&deaf, "s1", seats(4), &script).await;
    let other = bare(&deaf, "s2", |options| options.capacity = 0);
    define(&other, seats(4), &Script::default());
    other.start().await.expect("connected");
    let redirect = redirected(Guest::new("ann").join_type(&other).await);
    eventually("the room is made", async || owner.room(&redirect.room_id).is_some()).await;
    eventually("on_create has run", async || script.creations() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn hanging_create_hook_times_out_and_leaks_no_room() {
    let backend = backend();
    let (script, gate) = Script::gated();
    let manager = serving(&backend, "s1", seats(4), &script).await;
    let outcome = Guest::new("ann").enter_fails(&manager).await;
    assert!(matches!(&outcome, JoinError::Internal(text) if text.contains("30 s")), "{outcome:?}");
    assert!(manager.rooms().is_empty());
    gate.add_permits(10);
    Guest::new("ann").enter(&manager).await;
    assert_eq!(script.creations(), 2);
}

#[tokio::test]
async fn server_pauses_while_its_lease_is_expired() {
    let (_backend, flaky, adapter) = flaky();
    let clock = Clock::manual(1_000_000);
    let manager = bare(&adapter, "s1", |options| {
        options.clock = clock.clone();
        options.heartbeat_interval = Duration::from_millis(10);
    });
    define(&manager, seats(4), &Script::default());
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    ann.next_of("welcome").await;
    flaky.silent.store(true, Ordering::SeqCst);
    // The lease lasts 15 s, and a server stops 10 % early as a safety margin.
    clock.advance(Duration::from_millis(14_500));
    assert!(!manager.is_serving());
    let outcome = Guest::new("bob").enter_fails(&manager).await;
    assert!(matches!(outcome, JoinError::Unavailable(_)), "{outcome:?}");
    say(&manager, &ann, "say", json!("later")).await;
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(ann.waiting(), 0, "nothing is said by a server that may have been replaced");
    // The next heartbeat renews the lease.
    flaky.silent.store(false, Ordering::SeqCst);
    assert_eq!(ann.next_of("said").await, "later");
    assert!(manager.is_serving());
}

#[tokio::test]
async fn shutdown_stops_waiting_for_the_registry_once_the_lease_expires() {
    let (_backend, flaky, adapter) = flaky();
    let clock = Clock::manual(1_000_000);
    let manager = bare(&adapter, "s1", |options| options.clock = clock.clone());
    define(&manager, seats(4), &Script::default());
    manager.start().await.expect("the backend is there");
    flaky.silent.store(true, Ordering::SeqCst);
    let stopping = tokio::spawn({
        let manager = manager.clone();
        async move { manager.stop(true).await }
    });
    eventually("it has begun", async || !manager.is_serving()).await;
    clock.advance(Duration::from_mins(1));
    stopping.await.expect("no panic").expect("it had no room to lose");
}

#[tokio::test]
async fn stopping_a_server_during_a_short_outage_loses_no_state() {
    let (backend, flaky, adapter) = flaky();
    let clock = Clock::manual(1_000_000);
    let manager = bare(&adapter, "s1", |options| {
        options.clock = clock.clone();
        options.heartbeat_interval = Duration::from_millis(10);
    });
    define(&manager, seats(4), &Script::saving());
    manager.start().await.expect("the backend is there");
    let ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    manager.save_snapshot(&room).await.expect("a first snapshot");
    say(&manager, &ann, "write", json!("after the snapshot")).await;
    // Simulate an election: the backend is unavailable until after the lease has expired.
    flaky.unavailable.store(true, Ordering::SeqCst);
    flaky.silent.store(true, Ordering::SeqCst);
    let stopping = tokio::spawn({
        let manager = manager.clone();
        async move { manager.stop(true).await }
    });
    eventually("it has begun", async || !manager.is_serving()).await;
    clock.advance(Duration::from_secs(14));
    let refused = flaky.refused.load(Ordering::SeqCst);
    eventually("it asks in vain", async || flaky.refused.load(Ordering::SeqCst) > refused).await;
    flaky.silent.store(false, Ordering::SeqCst);
    flaky.unavailable.store(false, Ordering::SeqCst);
    stopping.await.expect("no panic").expect("stopped");
    let row = record(&backend, &room).await.expect("the room is not disposed of");
    assert_eq!((row.state, row.server_id), (RoomState::Parked, None));
    let saved = backend.load_snapshot(&room).await.expect("an answer").expect("a snapshot");
    assert_eq!(saved.state["written"], "after the snapshot");
}
