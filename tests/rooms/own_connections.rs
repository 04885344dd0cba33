//! What a program with its own sockets relies on.

use std::time::Duration;

use roomraft::{
    game,
    prelude::*,
    room::{Connection, JoinError, Outgoing},
};
use tokio::{sync::mpsc::error::TryRecvError, time::timeout};

use crate::fixtures::{
    cluster::{Guest, backend, joined, probe_type, seats, serving},
    probe::Script,
};

#[derive(Default, Serialize, Deserialize)]
struct Party {}

impl Room for Party {
    type Input = ();
    const CLIENTS_MAY_CREATE: bool = false;
    const BESIDE_OTHER_SEATS: bool = true;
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
    assert!(matches!(ann.enter_fails(&manager).await, JoinError::Invalid(text) if text.contains("reconnect")));
    joined(ann.reconnect(&manager, &session.session_token).await);
    timeout(Duration::from_secs(1), writer).await.expect("the loop ends").expect("no panic");
}

#[tokio::test(start_paused = true)]
async fn define_applies_all_constants_of_a_room() {
    let manager = serving(&backend(), "s1", seats(4), &Script::saving()).await;
    game::define::<Party>(&manager, "party").expect("a valid type");
    // The registry is told of a new type within a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let party = "party".parse().expect("a valid type");
    let ann = Guest::new("ann");
    let join = || manager.join_or_create(&party, ann.id.clone(), ann.connection.clone(), Value::Null);
    join().await.expect_err("no join creates it");
    manager.create(&party, Value::Null).await.expect("capacity");
    ann.enter(&manager).await;
    joined(join().await);
}
