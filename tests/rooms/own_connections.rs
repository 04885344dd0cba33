//! What a program with its own sockets relies on.

use std::{sync::atomic::Ordering, time::Duration};

use roomraft::{
    game,
    model::RoomId,
    prelude::*,
    room::{Connection, JoinError, Outgoing},
};
use tokio::{sync::mpsc::error::TryRecvError, time::timeout};

use crate::fixtures::{
    cluster::{Guest, backend, flaky_backend, joined, probe_type, record, redirected, seats, serving},
    probe::Script,
};

#[derive(Default, Serialize, Deserialize)]
struct Party {}

impl Room for Party {
    type Input = ();
    const CLIENTS_MAY_CREATE: bool = false;
}

#[tokio::test(start_paused = true)]
async fn overflowed_queue_delivers_what_it_has_and_ends() {
    let (connection, mut queue) = Connection::new(500);
    assert_eq!(queue.try_recv(), Err(TryRecvError::Empty));
    while connection.send(Outgoing::Text("x".into())) {}
    for _ in 0..500 {
        assert!(queue.recv().await.is_some());
    }
    assert_eq!(queue.try_recv(), Err(TryRecvError::Disconnected));
    assert_eq!(queue.recv().await, None);
}

#[tokio::test(start_paused = true)]
async fn queue_of_a_replaced_connection_ends() {
    let manager = serving(&backend(), "s1", seats(4), &Script::saving()).await;
    let ann = Guest::new("ann");
    let (connection, mut queue) = Connection::new(64);
    let session = joined(manager.join_or_create(&probe_type(), ann.id.clone(), connection.clone(), Value::Null).await);
    let writer = tokio::spawn(async move { while queue.recv().await.is_some() {} });
    joined(ann.reconnect(&manager, &session.session_token).await);
    timeout(Duration::from_secs(1), writer).await.expect("the loop ends").expect("no panic");
}

#[tokio::test(start_paused = true)]
async fn each_way_to_define_applies_all_constants_of_a_room() {
    let manager = serving(&backend(), "s1", seats(4), &Script::saving()).await;
    game::define::<Party>(&manager, "party").expect("a valid type");
    manager.define("clan", Party::CONFIG, game::hosted::<Party>).expect("a valid type");
    manager.define_named("guild", Party::CONFIG, game::hosted::<Party>).expect("a valid type");
    // The registry is told of a new type within a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    for name in ["party", "clan"] {
        let room_type = name.parse().expect("a valid type");
        let ann = Guest::new(name);
        let join = || manager.join_or_create(&room_type, ann.id.clone(), ann.connection.clone(), Value::Null);
        join().await.expect_err("no join creates it");
        manager.create(&room_type, Value::Null).await.expect("capacity");
        joined(join().await);
    }
    let guild = RoomId::named("guild", "foxes").expect("a valid key");
    assert!(matches!(Guest::new("bob").join_room(&manager, &guild, None).await, Err(JoinError::NotFound(_))));
}

#[tokio::test(start_paused = true)]
async fn player_gets_its_held_seat_although_the_first_lookup_misses_it() {
    // With one seat, the held room is full and the registry chooses the other.
    for size in [1, 4] {
        let (backend, flaky) = flaky_backend();
        let owner = serving(&(flaky.clone() as _), "s1", seats(size), &Script::saving()).await;
        let other = serving(&backend, "s2", seats(size), &Script::saving()).await;
        let probe = probe_type();
        let rooms = [owner.create(&probe, Value::Null).await, owner.create(&probe, Value::Null).await];
        let ann = Guest::new("ann");
        let join = async |at: &DistributedRoomManager| {
            at.join_or_create(&probe, ann.id.clone(), ann.connection.clone(), Value::Null).await
        };
        let held = redirected(join(&other).await).room_id;
        // Lets the other tasks finish, so that the lookups of the ban and the seat are the next two reads.
        tokio::time::sleep(Duration::from_millis(10)).await;
        flaky.failed_reads.store(2, Ordering::SeqCst);
        assert_eq!(joined(join(&owner).await).room_id, held);
        for (room, taken) in rooms.into_iter().zip([1, 0]) {
            assert_eq!(record(&backend, room.expect("capacity").id()).await.expect("a room").seat_count, taken);
        }
    }
}
