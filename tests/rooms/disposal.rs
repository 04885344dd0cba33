//! Room disposal.

use std::sync::{Arc, atomic::Ordering};

use roomraft::{adapter::DistributedAdapter, room::RoomConfig};
use serde_json::{Value, json};
use tokio::{sync::Semaphore, task::yield_now};

use crate::fixtures::{
    cluster::{
        Guest, backend, bare, define, eventually, flaky_backend, joined, probe_type, record, redirected, say, seats,
        serving,
    },
    probe::Script,
    sandbox::{self, Step},
};

#[tokio::test]
async fn room_is_disposed_when_the_last_player_leaves() {
    let backend = backend();
    let script = Script::default();
    let manager = serving(&backend, "s1", seats(4), &script).await;
    let (ann, bob) = (Guest::new("ann"), Guest::new("bob"));
    let room = manager.room(&ann.enter(&manager).await.room_id).expect("it runs here");
    bob.enter(&manager).await;
    manager.leave(&ann.id, "done").await;
    assert!(!room.has_ended());
    manager.leave(&bob.id, "done").await;
    room.wait_until_ended().await;
    assert_eq!(record(&backend, room.id()).await, None);
    let lines: Vec<String> = script.journal().into_iter().filter(|line| !line.starts_with("join")).collect();
    assert_eq!(lines, ["create probe null", "leave ann done", "leave bob done", "dispose"]);
}

#[tokio::test]
async fn created_room_waits_for_its_first_player() {
    let backend = backend();
    let manager = serving(&backend, "s1", seats(4), &Script::default()).await;
    let room = manager.create(&probe_type(), json!({ "by": "call" })).await.expect("capacity");
    let ann = Guest::new("ann");
    assert_eq!(ann.enter(&manager).await.room_id, *room.id());
    manager.leave(&ann.id, "done").await;
    room.wait_until_ended().await;
}

#[tokio::test]
async fn empty_room_survives_without_auto_dispose() {
    let backend = backend();
    let config = RoomConfig { auto_dispose: false, ..RoomConfig::default() };
    let manager = serving(&backend, "s1", config, &Script::default()).await;
    let ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    manager.leave(&ann.id, "done").await;
    eventually("the seat is free", async || record(&backend, &room).await.is_some_and(|row| row.seat_count == 0)).await;
    assert_eq!(ann.enter(&manager).await.room_id, room);
}

#[tokio::test]
async fn abrupt_stop_keeps_only_a_room_without_auto_dispose() {
    for auto_dispose in [true, false] {
        let backend = backend();
        let manager = serving(&backend, "s1", RoomConfig::new().auto_dispose(auto_dispose), &Script::saving()).await;
        let ann = Guest::new("ann");
        let room = ann.enter(&manager).await.room_id;
        manager.stop(false).await.expect("connected");
        assert_eq!(record(&backend, &room).await.is_none(), auto_dispose);
    }
}

#[tokio::test]
async fn held_seat_prevents_disposal() {
    let backend = backend();
    let script = Script::default();
    let owner = serving(&backend, "s1", seats(4), &script).await;
    let other = bare(&backend, "s2", |options| options.capacity = 0);
    define(&other, seats(4), &script);
    other.start().await.expect("connected");
    let (ann, bob) = (Guest::new("ann"), Guest::new("bob"));
    let room = ann.enter(&owner).await.room_id;
    let redirect = redirected(bob.join_type(&other).await);
    assert_eq!(redirect.room_id, room);
    owner.leave(&ann.id, "done").await;
    eventually("ann's seat is free", async || record(&backend, &room).await.is_some_and(|row| row.seat_count == 1))
        .await;
    let arrived = joined(bob.join_room(&owner, &redirect.room_id, redirect.reservation).await);
    assert_eq!(arrived.room_id, room);
    assert!(record(&backend, &room).await.is_some_and(|row| !row.is_locked), "the room goes on as before");
    assert_eq!(script.count("dispose"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn join_racing_with_disposal_gets_a_live_room() {
    let backend = backend();
    let script = Script::default();
    let manager = serving(&backend, "s1", seats(4), &script).await;
    for round in 0..40 {
        let (ann, mut bob) = (Guest::new(&format!("a{round}")), Guest::new(&format!("b{round}")));
        ann.enter(&manager).await;
        // Delay the join more in each round. The join then races with the freeing of the previous player's seat
        // (batched for 50 ms) and with the room's disposal.
        let join = async {
            for _ in 0..round * 4 {
                yield_now().await;
            }
            bob.join_type(&manager).await
        };
        let ((), outcome) = tokio::join!(manager.leave(&ann.id, "done"), join);
        let room = joined(outcome).room_id;
        say(&manager, &bob, "say", json!(round)).await;
        assert_eq!(bob.next_of("said").await, round);
        let row = record(&backend, &room).await.expect("a room with a player is registered");
        assert!(row.seat_count >= 1 && row.player_count >= 1);
        manager.leave(&bob.id, "done").await;
        if round % 2 == 0 {
            eventually("nothing is left", async || manager.rooms().is_empty()).await;
        }
    }
    eventually("nothing is left", async || manager.rooms().is_empty()).await;
    assert_eq!(script.creations(), script.count("dispose"), "each room that was made was disposed of once");
}

#[tokio::test]
async fn dispose_notifies_all_players() {
    let backend = backend();
    let script = Script::default();
    let manager = serving(&backend, "s1", seats(4), &script).await;
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    let room = manager.room(&ann.enter(&manager).await.room_id).expect("it runs here");
    bob.enter(&manager).await;
    say(&manager, &ann, "dispose", Value::Null).await;
    for guest in [&mut ann, &mut bob] {
        assert_eq!(guest.next_of("$left").await["reason"], "as told");
    }
    room.wait_until_ended().await;
    assert_eq!(record(&backend, room.id()).await, None);
    assert_eq!((script.count("leave ann as told"), script.count("leave bob as told")), (1, 1));
    assert!(manager.player_room(&ann.id).is_none());
    bob.enter(&manager).await;
}

/// Disposes of a saved room while its new owner loads the snapshot. Returns the hooks that have run there.
async fn hooks_of_disposal_during_restore(script: Script) -> Vec<String> {
    let (backend, flaky) = flaky_backend();
    let first = serving(&backend, "s1", seats(4), &Script::saving()).await;
    let ann = Guest::new("ann");
    let room_id = ann.enter(&first).await.room_id;
    say(&first, &ann, "write", json!(7)).await;
    first.stop(true).await.expect("connected");

    let loads = flaky.load_gate.get_or_init(|| Semaphore::new(0));
    let second = serving(&(Arc::clone(&flaky) as Arc<dyn DistributedAdapter>), "s2", seats(4), &script).await;
    eventually("the room is claimed", async || second.room(&room_id).is_some()).await;
    let room = second.room(&room_id).expect("it is here");
    room.dispose("over");
    yield_now().await;
    loads.add_permits(1);
    room.wait_until_ended().await;
    assert_eq!(record(&backend, &room_id).await, None);
    script.journal()
}

#[tokio::test(start_paused = true)]
async fn disposal_waits_for_the_restore() {
    let hooks = hooks_of_disposal_during_restore(Script::saving()).await;
    assert_eq!(hooks, [r#"restore {"written":7} with 1 players"#, "leave ann over", "dispose"]);
}

#[tokio::test(start_paused = true)]
async fn room_whose_restore_fails_or_hangs_ends_without_hooks() {
    let (failing, hanging) = (Script::saving(), Script::saving());
    failing.fail_restore.store(true, Ordering::SeqCst);
    hanging.hang_restore.store(true, Ordering::SeqCst);
    assert_eq!(hooks_of_disposal_during_restore(failing).await, ["restore fails"]);
    assert_eq!(hooks_of_disposal_during_restore(hanging).await, ["restoring"]);
}

#[tokio::test(start_paused = true)]
async fn room_that_is_still_being_created_ends_without_hooks() {
    let (script, _gate) = Script::gated();
    let (manager, room_type) = (serving(&backend(), "s1", seats(4), &script).await, probe_type());
    let stop = async {
        eventually("on_create has begun", async || script.creations() == 1).await;
        manager.stop(false).await.expect("connected");
    };
    let (created, ()) = tokio::join!(manager.create(&room_type, Value::Null), stop);
    assert!(created.is_err());
    assert_eq!(script.journal(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn room_that_saves_and_ends_tells_its_players_although_its_removal_is_answered_late() {
    let (backend, flaky) = flaky_backend();
    let manager = sandbox::server(&backend, "s1", seats(2)).await;
    let mut ann = Guest::new("ann");
    let room_id = ann.enter(&manager).await.room_id;
    let reply = flaky.unregistered_gate.get_or_init(|| Semaphore::new(0));
    say(&manager, &ann, "run", json!([Step::Broadcast(json!("won")), Step::Save, Step::Dispose])).await;
    eventually("the removal", async || record(&backend, &room_id).await.is_none()).await;
    // The server compares its rooms with the registry several times.
    tokio::time::sleep(std::time::Duration::from_secs(90)).await;
    reply.add_permits(1);
    assert_eq!(ann.next_of("$left").await["canReconnect"], false);
}
