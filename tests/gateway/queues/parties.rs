//! Parties stay together, and members see how many of them are waiting.

use std::time::Duration;

use futures_util::future::join_all;
use roomraft::matchmaking::Queue;
use serde_json::{Value, json};
use test_support::queues::Seeker;

use super::fixture::{ARENA, Adapters, Fixture, memory};
use crate::backends::on_every_backend;

fn party(size: usize) -> Value {
    json!({ "party": { "code": "friends", "size": size } })
}

async fn sees(member: &mut Seeker, waiting: usize, size: usize) {
    member.progress(|progress| progress["party"] == json!({ "waiting": waiting, "size": size })).await;
}

#[tokio::test]
async fn mismatched_party_settings_are_rejected() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).players(8)).await;
    let _ada = fixture.guest(0, json!({ "party": { "code": "x", "size": 3 } })).await;
    let other_size = json!({ "party": { "code": "x", "size": 2 } });
    let other_map = json!({ "party": { "code": "x", "size": 3 }, "attributes": { "map": "ice" } });
    for input in [other_size, other_map] {
        assert_eq!(fixture.guest(0, input).await.unmatched().await["reason"], "party");
    }
}

#[tokio::test]
async fn progress_is_updated_when_party_members_or_size_change() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).players(8)).await;
    let (mut ada, mut ben) = (fixture.guest(0, party(2)).await, fixture.guest(1, party(2)).await);
    sees(&mut ada, 2, 2).await;
    let mut cy = fixture.guest(0, party(3)).await;
    for member in [&mut ada, &mut ben] {
        member
            .player
            .call("FindMatch", json!({ "queue": "ranked", "party": party(3)["party"] }))
            .await
            .expect("a ticket");
    }
    sees(&mut cy, 3, 3).await;
    ben.player.call("LeaveQueue", json!({})).await.expect("he leaves");
    sees(&mut cy, 2, 3).await;
}

on_every_backend!(party_member_keeps_its_seat_across_a_reload);
async fn party_member_keeps_its_seat_across_a_reload(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).teams(2, 2).seat_hold(Duration::from_mins(5))).await;
    let mut late = fixture.enter(0, "late", party(2)).await;
    let friend = fixture.enter(1, "friend", party(2)).await;
    let others = [friend, fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await];
    let (lost, _playing) = tokio::join!(late.matched(), join_all(others.map(Seeker::play)));
    drop(late);
    let mut stranger = fixture.guest(0, json!({})).await;
    stranger.progress(|progress| progress["waitedMs"].as_u64() > Some(1000)).await;
    let seat = fixture.enter(1, "late", party(2)).await.matched().await;
    assert_eq!((&seat["roomId"], &seat["team"]), (&lost["roomId"], &lost["team"]));
}
