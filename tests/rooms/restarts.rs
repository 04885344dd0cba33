//! Servers that stop, restart or lose their registration.

use std::{sync::atomic::Ordering, time::Duration};

use roomraft::{
    model::{RoomQuery, RoomState, ServerStatus},
    room::{DistributedRoomManager, JoinError, RoomConfig},
};
use serde_json::{Value, json};

use crate::fixtures::{
    cluster::{Guest, backend, bare, define, eventually, joined, probe_type, record, say, seats, serving},
    lab::Lab,
    probe::Script,
};

fn graceful() -> RoomConfig {
    RoomConfig { reconnect_grace: Duration::from_mins(10), ..seats(4) }
}

async fn state_of(manager: &DistributedRoomManager, guest: &mut Guest) -> Value {
    say(manager, guest, "save", Value::Null).await;
    guest.next_of("saved").await
}

#[tokio::test]
async fn restarted_server_restores_its_rooms() {
    let lab = Lab::new().await;
    let handle = lab.handle();
    let script = Script::saving();
    let before = serving(&handle, "s1", graceful(), &script).await;
    let mut ann = Guest::new("ann");
    let session = ann.enter(&before).await;
    say(&before, &ann, "write", json!("kept")).await;
    assert_eq!(state_of(&before, &mut ann).await, 1);
    lab.crash(&handle).await;
    let after = serving(&lab.handle(), "s1", graceful(), &script).await;
    eventually("the room runs again", async || after.room(&session.room_id).is_some()).await;
    let mut back = ann.again();
    assert_eq!(joined(back.reconnect(&after, &session.session_token).await), session);
    assert_eq!(back.next_of("welcome-back").await, json!({ "written": "kept" }));
    assert_eq!(script.count(r#"reconnected ann {"name":"ann"}"#), 1);
    assert_eq!(script.count(r#"restore {"written":"kept"} with 1 players"#), 1);
    assert_eq!(script.creations(), 1, "restored, not made anew");
    say(&after, &back, "write", json!("newer")).await;
    assert_eq!(state_of(&after, &mut back).await, 2, "versions go on");
}

#[tokio::test]
async fn player_missing_from_snapshot_rejoins_its_seat() {
    let lab = Lab::new().await;
    let (backend, handle) = (lab.backend(), lab.handle());
    let script = Script::saving();
    let before = serving(&handle, "s1", graceful(), &script).await;
    let mut ann = Guest::new("ann");
    ann.enter(&before).await;
    state_of(&before, &mut ann).await;
    let bob = Guest::new("bob");
    let session = bob.enter(&before).await;
    lab.crash(&handle).await;
    let after = serving(&lab.handle(), "s1", graceful(), &script).await;
    let back = bob.again();
    eventually("the room is claimed", async || after.room(&session.room_id).is_some()).await;
    assert_eq!(joined(back.reconnect(&after, &session.session_token).await), session);
    assert_eq!(script.count("join bob null"), 1);
    assert_eq!(record(&backend, &session.room_id).await.map(|row| row.seat_count), Some(2));
}

#[tokio::test]
async fn restore_keeps_only_the_newer_seat_of_a_player_who_rejoined() {
    let lab = Lab::new().await;
    let (backend, handle) = (lab.backend(), lab.handle());
    let script = Script::saving();
    let before = serving(&handle, "s1", graceful(), &script).await;
    let (mut ann, bob) = (Guest::new("ann"), Guest::new("bob"));
    ann.enter(&before).await;
    bob.enter(&before).await;
    state_of(&before, &mut ann).await;
    before.leave(&bob.id, "left").await;
    let session = bob.again().enter(&before).await;
    lab.crash(&handle).await;
    let after = serving(&lab.handle(), "s1", graceful(), &script).await;
    eventually("the room is claimed", async || after.room(&session.room_id).is_some()).await;
    assert_eq!(joined(bob.again().reconnect(&after, &session.session_token).await), session);
    assert_eq!(after.room(&session.room_id).map(|room| room.player_count()), Some(2));
    let seats = async || record(&backend, &session.room_id).await.map(|row| row.seat_count);
    eventually("its former seat falls free", async || seats().await == Some(2)).await;
}

#[tokio::test]
async fn unsaved_room_is_disposed_after_a_crash() {
    let lab = Lab::new().await;
    let (backend, handle) = (lab.backend(), lab.handle());
    let script = Script::default();
    let before = serving(&handle, "s1", graceful(), &script).await;
    let session = Guest::new("ann").enter(&before).await;
    lab.crash(&handle).await;
    let after = serving(&lab.handle(), "s1", graceful(), &script).await;
    eventually("it is gone", async || record(&backend, &session.room_id).await.is_none()).await;
    let outcome = Guest::new("ann").reconnect(&after, &session.session_token).await;
    assert!(matches!(outcome, Err(JoinError::NotFound(_))), "{outcome:?}");
}

#[tokio::test]
async fn room_is_parked_until_a_server_can_restore_it() {
    let lab = Lab::new().await;
    let (backend, handle) = (lab.backend(), lab.handle());
    let script = Script::saving();
    let before = serving(&handle, "s1", graceful(), &script).await;
    let mut ann = Guest::new("ann");
    let session = ann.enter(&before).await;
    state_of(&before, &mut ann).await;
    script.fail_restore.store(true, Ordering::SeqCst);
    lab.crash(&handle).await;
    let after = serving(&lab.handle(), "s1", graceful(), &script).await;
    let waits = async || {
        let told = ann.again().reconnect(&after, &session.session_token).await;
        assert!(matches!(told, Err(JoinError::Unavailable(_))), "its players go on asking: {told:?}");
    };
    waits().await;
    let room = async || record(&backend, &session.room_id).await.expect("a saved room is never deleted");
    eventually("it is parked", async || room().await.state == RoomState::Parked).await;
    waits().await;
    let failure = room().await.failure.expect("the reason is kept");
    assert!(failure.reason.contains("restoring failed as told"), "{failure:?}");
    eventually("nothing runs", async || after.rooms().is_empty()).await;
    assert_eq!(script.count("restore fails"), 1, "a server tries once");
    script.fail_restore.store(false, Ordering::SeqCst);
    let able = serving(&lab.handle(), "s2", graceful(), &script).await;
    eventually("another server runs it", async || !able.rooms().is_empty()).await;
    assert_eq!(joined(ann.again().reconnect(&able, &session.session_token).await), session);
    assert_eq!(room().await.failure, None);
}

#[tokio::test]
async fn rooms_are_parked_on_shutdown_and_restored_when_joined_by_id() {
    let backend = backend();
    let script = Script::saving();
    let first = serving(&backend, "s1", graceful(), &script).await;
    let mut ann = Guest::new("ann");
    let session = ann.enter(&first).await;
    say(&first, &ann, "write", json!("parked")).await;
    first.stop(true).await.expect("connected");
    let second = bare(&backend, "s2", |options| options.enable_failover = false);
    define(&second, graceful(), &script);
    second.start().await.expect("connected");
    assert_eq!(ann.next_of("$left").await["canReconnect"], true);
    let row = record(&backend, &session.room_id).await.expect("a parked room is kept");
    assert_eq!((row.state, row.server_id, row.snapshot_version), (RoomState::Parked, None, Some(1)));
    assert_eq!(script.count("dispose"), 0);
    assert_eq!(second.servers().await.expect("connected").len(), 1, "the stopped server is gone");

    let bob = Guest::new("bob");
    assert_eq!(joined(bob.join_room(&second, &session.room_id, None).await).room_id, session.room_id);
    let mut back = ann.again();
    assert_eq!(joined(back.reconnect(&second, &session.session_token).await), session);
    assert_eq!(back.next_of("welcome-back").await, json!({ "written": "parked" }));
    let row = record(&backend, &session.room_id).await.expect("it lives");
    assert_eq!((row.state, row.player_count), (RoomState::Live, 2));
}

#[tokio::test]
async fn stopping_a_server_during_a_restore_keeps_the_snapshot() {
    let (backend, script) = (backend(), Script::saving());
    let first = serving(&backend, "s1", graceful(), &script).await;
    let ann = Guest::new("ann");
    let session = ann.enter(&first).await;
    say(&first, &ann, "write", json!("kept")).await;
    first.stop(true).await.expect("connected");

    script.hang_restore.store(true, Ordering::SeqCst);
    let second = bare(&backend, "s2", |options| options.enable_failover = false);
    define(&second, graceful(), &script);
    second.start().await.expect("connected");
    let (restoring, room_id) = (second.clone(), session.room_id.clone());
    let restoring = tokio::spawn(async move { restoring.restore_from_snapshot(&room_id).await });
    eventually("it restores the room", async || script.count("restoring") == 1).await;
    second.stop(true).await.expect("connected");
    restoring.await.expect("no panic").expect_err("its server has stopped");

    script.hang_restore.store(false, Ordering::SeqCst);
    let third = serving(&backend, "s3", graceful(), &script).await;
    let mut back = ann.again();
    assert_eq!(joined(back.reconnect(&third, &session.session_token).await), session);
    assert_eq!(back.next_of("welcome-back").await, json!({ "written": "kept" }));
}

#[tokio::test]
async fn parked_room_is_restored_by_reconnect_or_api_call() {
    let backend = backend();
    let script = Script::saving();
    let first = serving(&backend, "s1", graceful(), &script).await;
    let room = first.create(&probe_type(), Value::Null).await.expect("capacity").id().clone();
    let session = Guest::new("ann").enter(&first).await;
    assert_eq!(session.room_id, room);
    first.stop(true).await.expect("connected");
    let second = bare(&backend, "s2", |options| options.enable_failover = false);
    define(&second, graceful(), &script);
    second.start().await.expect("connected");
    assert_eq!(joined(Guest::new("ann").reconnect(&second, &session.session_token).await), session);
    second.stop(true).await.expect("connected");
    let third = bare(&backend, "s3", |options| options.enable_failover = false);
    define(&third, graceful(), &script);
    third.start().await.expect("connected");
    assert_eq!(third.restore_from_snapshot(&room).await.expect("it was saved").id(), &room);
    assert!(third.room(&room).is_some_and(|room| room.player_count() == 1));
}

#[tokio::test]
async fn draining_server_rejects_joins() {
    let backend = backend();
    let (script, gate) = Script::gated();
    gate.add_permits(1);
    let manager = serving(&backend, "s1", graceful(), &script).await;
    let ann = Guest::new("ann");
    ann.enter(&manager).await;
    say(&manager, &ann, "wait", Value::Null).await;
    let (stopped, ()) = tokio::join!(manager.stop(true), async {
        eventually("it says that it drains", async || {
            let server = backend.server(&manager.options().server_id).await.expect("connected");
            server.is_some_and(|server| server.status == ServerStatus::Draining)
        })
        .await;
        let outcome = Guest::new("bob").join_type(&manager).await;
        assert!(matches!(outcome, Err(JoinError::Unavailable(_))), "{outcome:?}");
        gate.add_permits(1);
    });
    stopped.expect("connected");
    // The room had no state to save, so it was disposed of.
    assert_eq!(script.count("dispose"), 1);
    assert_eq!(manager.query_distributed_rooms(&RoomQuery::default()).await.expect("connected"), []);
}

#[tokio::test]
async fn an_abrupt_stop_disposes_of_everything() {
    let backend = backend();
    let script = Script::saving();
    let manager = serving(&backend, "s1", graceful(), &script).await;
    let mut ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    state_of(&manager, &mut ann).await;
    manager.stop(false).await.expect("connected");
    assert_eq!(record(&backend, &room).await, None);
    assert_eq!(backend.load_snapshot(&room).await.expect("connected"), None);
    assert_eq!((script.count("dispose"), script.count("leave ann the server is stopping")), (1, 1));
}

#[tokio::test]
async fn unregistered_server_stops_rooms_and_reregisters() {
    let backend = backend();
    let script = Script::default();
    let manager = bare(&backend, "s1", |options| options.heartbeat_interval = Duration::from_millis(20));
    define(&manager, graceful(), &script);
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    let lost = manager.server_epoch().expect("registered");
    backend.unregister_server(&lost).await.expect("connected");
    assert_eq!(ann.next_of("$left").await["canReconnect"], false, "the room went with the registration");
    eventually("it is registered anew", async || {
        manager.server_epoch().is_some_and(|server| server.epoch > lost.epoch)
    })
    .await;
    eventually("the room is over here", async || manager.room(&room).is_none()).await;
    assert_eq!(script.count("dispose"), 0, "it was not this server's to dispose of");
    Guest::new("bob").enter(&manager).await;
}

#[tokio::test(start_paused = true)]
async fn repaired_room_waits_an_hour_for_its_first_player_and_then_ten_minutes() {
    for (returns, kept_minutes) in [(true, 10), (false, 20)] {
        let (backend, script) = (backend(), Script::saving());
        let before = serving(&backend, "s1", seats(4), &script).await;
        let ann = Guest::new("ann");
        let session = ann.enter(&before).await;
        let bob = Guest::new("bob");
        bob.enter(&before).await;
        before.stop(true).await.expect("connected");
        script.fail_restore.store(true, Ordering::SeqCst);
        let after = serving(&backend, "s1", seats(4), &script).await;
        let failure = async || record(&backend, &session.room_id).await.and_then(|room| room.failure);
        eventually("the restore fails", async || failure().await.is_some_and(|it| !it.reason.is_empty())).await;
        script.fail_restore.store(false, Ordering::SeqCst);
        backend.retry_room(&session.room_id).await.expect("connected");
        eventually("the room runs again", async || after.room(&session.room_id).is_some()).await;

        tokio::time::sleep(Duration::from_mins(40)).await;
        let back = ann.again();
        if returns {
            joined(back.reconnect(&after, &session.session_token).await);
        }
        let has_left = || script.count("leave bob did not come back in time") == 1;
        tokio::time::sleep(Duration::from_secs(60 * kept_minutes - 10)).await;
        assert!(!has_left(), "{:?}", script.journal());
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(has_left(), "{:?}", script.journal());
    }
}
