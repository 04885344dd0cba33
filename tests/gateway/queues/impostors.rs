//! Clients cannot impersonate a queue or use internal names.

use roomraft::{
    adapter::AdapterError,
    game::TestRoom,
    matchmaking::Queue,
    model::{Metadata, RoomId},
    prelude::*,
    room::{Connection, GroupRequest, JoinError, JoinRequest, JoinTarget},
};
use test_support::player::Player;

use super::fixture::{ARENA, Fixture, memory};
use crate::{
    cluster::address,
    raw::{Raw, code},
};

fn label() -> Value {
    json!({ "$match": { "queue": "ranked", "skill": 0, "region": null, "attributes": {} } })
}

#[tokio::test]
async fn every_call_refuses_internal_names() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    fixture.guest(0, json!({})).await.among(1).await;
    let mut calls = vec![("FindMatch", json!({ "queue": "ranked", "attributes": label() }), "INVALID_REQUEST")];
    for name in ["JoinRoom", "ListRooms", "WatchRooms"] {
        calls.push((name, json!({ "type": ARENA, "metadata": label() }), "INVALID_REQUEST"));
        for room_type in ["arena$private", "$queue:ranked", "$queue:ranked$single$private"] {
            calls.push((name, json!({ "type": room_type }), "NOT_FOUND"));
        }
    }
    calls.extend(["JoinRoom", "GetRoomInfo"].map(|name| (name, json!({ "roomId": "$queue:ranked" }), "NOT_FOUND")));
    for (name, input, expected) in calls {
        let response = Raw::to(&fixture.servers[0]).await.call(name, input.clone()).await;
        assert_eq!(code(&response), expected, "{name} {input}");
    }
}

#[tokio::test]
async fn manager_api_rejects_internal_names() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let (mut ada, _ben) = (fixture.guest(0, json!({})).await, fixture.guest(0, json!({})).await);
    let room_id: RoomId = serde_json::from_value(ada.matched().await["roomId"].take()).unwrap();
    let (manager, metadata) = (fixture.servers[0].manager(), Metadata::deserialize(label()).unwrap());
    let (room_type, eve) = (|| ARENA.parse().unwrap(), || "eve".parse().unwrap());

    let target = JoinTarget::Private { room_type: room_type(), options: Value::Null, metadata: metadata.clone() };
    let joined = manager.join(JoinRequest::new(target, eve(), Connection::new(8).0)).await;
    assert!(matches!(joined, Err(JoinError::Invalid(_))), "{joined:?}");
    let reserved = manager.reserve(GroupRequest { metadata, ..GroupRequest::new(room_type(), vec![eve()]) }).await;
    assert!(matches!(reserved, Err(JoinError::Invalid(_))), "{reserved:?}");
    for (to, kind) in [(&room_id, "$order"), (&room_id, "$forwarded"), (&"$queue:ranked".parse().unwrap(), "$tickets")]
    {
        let sent = manager.send_to_remote_room(to, kind, json!("lock"), None).await;
        assert!(matches!(sent, Err(AdapterError::Rejected(_))), "{kind}: {sent:?}");
    }
}

#[tokio::test]
async fn room_options_cannot_spoof_the_queue_name() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let (ada, _ben) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    assert_eq!(ada.play().await.0.heard("hello").await.expect("a greeting")["room"]["queue"], "ranked");

    let mut eve = Player::connect(&address(&fixture.servers[0])).await.expect("connected");
    let forged = json!({ "roomType": ARENA, "options": { "queue": "ranked", "teams": [["eve"]] } });
    let refused = eve.call("JoinRoom", forged).await;
    assert!(format!("{refused:?}").contains("option `queue`"), "{refused:?}");
    let options = json!({ "teams": [["eve"]], "$match": label()["$match"] });
    let (mut eve, _) = eve.join_with(json!({ "roomType": ARENA, "private": true, "options": options })).await.unwrap();
    assert_eq!(eve.heard("hello").await.expect("a greeting")["room"]["queue"], Value::Null);
}

#[tokio::test]
async fn rooms_of_an_exclusive_queue_cannot_be_joined_directly() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).exclusive()).await;
    let (ada, _ben) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    let (_ada, place) = ada.play().await;
    for input in [
        json!({ "roomType": ARENA }),
        json!({ "roomType": ARENA, "private": true }),
        json!({ "roomId": "arena-0", "reservation": "1".repeat(32) }),
        json!({ "roomId": place.room_id }),
    ] {
        for server in &fixture.servers {
            let eve = Player::connect(&address(server)).await.expect("connected");
            let refusal = eve.join_with(input.clone()).await.err().expect("no seat");
            assert!(format!("{refusal:?}").contains("use FindMatch"), "{input}: {refusal:?}");
        }
    }
    let group = GroupRequest::new(ARENA.parse().unwrap(), vec!["eve".parse().unwrap()]);
    assert!(matches!(fixture.servers[0].manager().reserve(group).await, Err(JoinError::Invalid(_))));
}

#[test]
fn restart_keeps_the_queue_name_of_a_test_room() {
    #[derive(Default, Serialize, Deserialize)]
    struct Origins(Vec<Option<String>>);

    impl Room for Origins {
        type Input = ();

        fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
            self.on_restore(ctx)
        }

        fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
            self.0.push(ctx.queue());
            Ok(())
        }

        fn view(&self) -> impl Serialize {}
    }

    let mut room = TestRoom::<Origins>::of_queue("ranked", &[&["ada"], &["ben"]]);
    room.restart();
    assert_eq!(room.0, [Some("ranked".to_owned()), Some("ranked".to_owned())]);
    assert_eq!(TestRoom::<Origins>::new().0, [None]);
}
