//! Tests the built-in relay room.

use std::time::Duration;

use roomraft::{
    adapter::DistributedAdapter,
    model::Metadata,
    room::{DistributedRoomManager, JoinTarget, JoinedRoom, RelayRoom, RoomConfig},
};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::time::Instant;

use crate::fixtures::{
    cluster::{Guest, backend, bare, eventually, joined, record, say},
    sandbox::Sandbox,
};

async fn relaying(backend: &Arc<dyn DistributedAdapter>) -> DistributedRoomManager {
    let manager = bare(backend, "s1", |_| {});
    let config = RoomConfig { reconnect_grace: Duration::from_mins(10), ..RoomConfig::default() };
    manager.define("relay", config, RelayRoom::default).expect("a valid type");
    manager.start().await.expect("connected");
    manager
}

async fn enter(manager: &DistributedRoomManager, guest: &Guest) -> JoinedRoom {
    let room_type = "relay".try_into().expect("a valid type");
    let target = JoinTarget::Type { room_type, options: Value::Null, metadata: Metadata::default() };
    joined(manager.join(guest.request(target, None)).await)
}

#[tokio::test]
async fn message_is_relayed_to_others_with_the_sender_id() {
    let backend = backend();
    let manager = relaying(&backend).await;
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    enter(&manager, &ann).await;
    enter(&manager, &bob).await;
    say(&manager, &ann, "chat", json!({ "text": "hi" })).await;
    assert_eq!(bob.next_of("chat").await, json!({ "from": "ann", "data": { "text": "hi" } }));
    say(&manager, &bob, "chat", json!(2)).await;
    assert_eq!(ann.next_of("chat").await, json!({ "from": "bob", "data": 2 }), "its own did not come back");
}

#[tokio::test]
async fn player_can_set_a_state_key_and_delete_it_by_sending_null() {
    let backend = backend();
    let manager = relaying(&backend).await;
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    let session = enter(&manager, &ann).await;
    assert_eq!(ann.next().await, json!(["joined", session.room_id, "ann"]));
    assert_eq!(ann.next().await, json!([3, "RoomMessage", { "type": "$state", "data": {}, "whole": true }]));
    say(&manager, &ann, "$set", json!({ "key": "score", "value": 3 })).await;
    say(&manager, &ann, "$set", json!({ "key": "map", "value": "isle" })).await;
    assert_eq!(ann.next_of("$state").await, json!({ "score": 3 }));
    assert_eq!(ann.next_of("$state").await, json!({ "map": "isle" }));
    enter(&manager, &bob).await;
    assert_eq!(bob.next_of("$state").await, json!({ "score": 3, "map": "isle" }));
    say(&manager, &bob, "$set", json!({ "key": "map", "value": null })).await;
    assert_eq!(ann.next_of("$state").await, json!({ "map": null }));
    ann.drop_connection(&manager);
    let mut back = ann.again();
    joined(back.reconnect(&manager, &session.session_token).await);
    assert_eq!(back.next().await[0], "reconnected");
    assert_eq!(
        back.next().await,
        json!([3, "RoomMessage", { "type": "$state", "data": { "score": 3 }, "whole": true }])
    );
}

#[tokio::test]
async fn invalid_state_update_is_reported_only_to_its_sender() {
    let backend = backend();
    let manager = relaying(&backend).await;
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    enter(&manager, &ann).await;
    enter(&manager, &bob).await;
    bob.next_of("$state").await;
    say(&manager, &ann, "$set", json!({ "key": "big", "value": "x".repeat(65 * 1024) })).await;
    let error = ann.next_of("$error").await;
    assert!(error["message"].as_str().is_some_and(|text| text.contains("65536")), "{error}");
    say(&manager, &ann, "$set", json!({ "value": 1 })).await;
    let error = ann.next_of("$error").await;
    assert!(error["message"].as_str().is_some_and(|text| text.contains("key")), "{error}");
    say(&manager, &ann, "$set", json!({ "key": "small", "value": 1 })).await;
    assert_eq!(bob.next().await[2], json!({ "type": "$state", "data": { "small": 1 } }));
}

#[tokio::test]
async fn the_state_survives_a_restart() {
    let backend = backend();
    let before = relaying(&backend).await;
    let mut ann = Guest::new("ann");
    let session = enter(&before, &ann).await;
    say(&before, &ann, "$set", json!({ "key": "score", "value": 3 })).await;
    assert_eq!(ann.next_of("$state").await, json!({}));
    assert_eq!(ann.next_of("$state").await, json!({ "score": 3 }));
    before.save_snapshot(&session.room_id).await.expect("it saves");
    before.stop(true).await.expect("connected");
    let after = relaying(&backend).await;
    eventually("the room runs again", async || after.room(&session.room_id).is_some()).await;
    let mut back = ann.again();
    joined(back.reconnect(&after, &session.session_token).await);
    assert_eq!(back.next_of("$state").await, json!({ "score": 3 }));
}

#[tokio::test(start_paused = true)]
async fn messages_are_batched_for_one_flush_interval() {
    let backend = backend();
    let manager = bare(&backend, "s1", |_| {});
    let interval = Duration::from_millis(20);
    let config = RoomConfig { flush_interval: interval, ..RoomConfig::default() };
    manager.define("relay", config, RelayRoom::default).expect("a valid type");
    manager.start().await.expect("connected");
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    enter(&manager, &ann).await;
    enter(&manager, &bob).await;
    bob.next_of("$state").await;

    let began = Instant::now();
    say(&manager, &ann, "chat", json!(1)).await;
    say(&manager, &ann, "chat", json!(2)).await;
    let first = bob.next_of("chat").await;
    assert_eq!((first, bob.waiting()), (json!({ "from": "ann", "data": 1 }), 1), "they come together");
    assert!((interval..interval * 2).contains(&began.elapsed()), "{:?}", began.elapsed());

    say(&manager, &ann, "chat", json!(3)).await;
    say(&manager, &bob, "chat", json!(4)).await;
    manager.leave(&ann.id, "done").await;
    manager.stop(false).await.expect("it stops");
    let heard = [bob.next_of("chat").await, ann.next_of("chat").await].map(|chat| chat["data"].clone());
    assert_eq!(heard, [3, 4], "what was said before the end");
}

#[tokio::test]
async fn state_of_another_kind_of_room_is_neither_restored_nor_imitated() {
    let backend = backend();
    let manager = relaying(&backend).await;
    let mut ann = Guest::new("ann");
    let room_id = enter(&manager, &ann).await.room_id;
    for key in ["stateVersion", "readableBy", "state"] {
        say(&manager, &ann, "$set", json!({ "key": key, "value": 1 })).await;
    }
    assert!(ann.next_of("$error").await.to_string().contains("rename one"));
    manager.stop(true).await.expect("it stops");

    let manager = bare(&backend, "s2", |_| {});
    roomraft::game::define::<Sandbox>(&manager, "quiz").expect("a valid type");
    manager.start().await.expect("connected");
    let quiz = manager.create(&"quiz".parse().expect("a name"), Value::Null).await.expect("a room");
    Guest::new("ben").join_room(&manager, quiz.id(), None).await.expect("a seat");
    manager.stop(true).await.expect("it stops");

    let manager = relaying(&backend).await;
    manager.define("quiz", RoomConfig::new(), RelayRoom::default).expect("a valid type");
    eventually("the quiz to be parked", async || {
        let failure = record(&backend, quiz.id()).await.and_then(|record| record.failure);
        failure.is_some_and(|failure| failure.reason.contains("another kind of room"))
    })
    .await;
    eventually("the relay to run", async || manager.room(&room_id).is_some()).await;
}
