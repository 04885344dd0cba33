//! Seats, teams and replacements after players are matched.

use std::time::Duration;

use futures_util::future::join_all;
use roomraft::matchmaking::{Match, Pool, Queue, SkillMatcher};
use serde_json::{Value, json};
use test_support::{
    player::Player,
    queues::{Seeker, join_input},
    wait::until,
};

use super::fixture::{ARENA, Adapters, Fixture, memory};
use crate::{backends::on_every_backend, cluster::address};

on_every_backend!(a_party_from_two_servers_plays_in_one_team);
async fn a_party_from_two_servers_plays_in_one_team(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).teams(2, 2)).await;
    let single = json!({ "attributes": { "map": "ice" } });
    let party = json!({ "attributes": { "map": "ice" }, "party": { "code": "friends", "size": 2 } });
    let mut seekers = Vec::new();
    for (gateway, name, input) in [(0, "ada", &party), (0, "cy", &single), (1, "dan", &single), (1, "ben", &party)] {
        seekers.push(fixture.enter(gateway, name, input.clone()).await);
    }
    let seats = join_all(seekers.iter_mut().map(Seeker::matched)).await;
    let teams: Vec<_> = seats.iter().map(|seat| &seat["team"]).collect();
    assert!(teams[0] == teams[3] && teams[1] == teams[2] && teams[0] != teams[1], "{teams:?}");
    let record = fixture.record(seats[0]["roomId"].as_str().expect("an id")).await;
    assert_eq!((record.seat_count, record.player_count), (4, 0));

    let (_, stranger) = Player::join(&address(&fixture.servers[0]), ARENA).await.expect("another room");
    assert_ne!(stranger.room_id, record.room_id.as_str());
    for (seeker, seat) in seekers.into_iter().zip(&seats) {
        let mut input = join_input(seat);
        input["playerData"] = json!("red hat");
        let (mut player, place) = seeker.player.join_with(input).await.expect("its seat");
        assert_eq!(place.room_id, record.room_id.as_str());
        let hello = player.heard("hello").await.expect("a greeting");
        assert_eq!(
            [&hello["team"], &hello["data"], &hello["room"]["map"]],
            [&seat["team"], &json!("red hat"), &json!("ice")]
        );
        let team = &hello["room"]["options"]["teams"][usize::from(seat["team"] == 1)];
        assert!(team.as_array().expect("a team").contains(&json!(place.player_id)), "{hello}");
    }
}

on_every_backend!(matched_player_who_never_joins_is_replaced);
async fn matched_player_who_never_joins_is_replaced(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).teams(2, 1).seat_hold(Duration::from_secs(4))).await;
    let (ada, mut absent) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    let ((_ada, place), lost) = tokio::join!(ada.play(), absent.matched());
    let mut substitute = fixture.guest(1, json!({})).await;
    let seat = substitute.matched().await;
    assert_eq!((&seat["roomId"], &seat["team"]), (&json!(place.room_id), &lost["team"]));
    let late = absent.player.join_with(join_input(&lost)).await.err().expect("no seat, although the room has space");
    assert_eq!(late.code(), "NOT_FOUND");
    substitute.player.join_with(join_input(&seat)).await.expect("its seat");
}

on_every_backend!(cancel_frees_a_held_seat_but_not_a_joined_one);
async fn cancel_frees_a_held_seat_but_not_a_joined_one(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).teams(2, 1).seat_hold(Duration::from_mins(5))).await;
    let (mut ada, mut ben) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    let (seat, lost) = tokio::join!(ada.matched(), ben.matched());
    let other = Player::connect(&address(&fixture.servers[0])).await.expect("connected");
    let _playing = other.join_with(join_input(&seat)).await.expect("her seat");
    for seeker in [&mut ada, &mut ben] {
        seeker.player.call("LeaveQueue", json!({})).await.expect("it cancels");
    }
    let next = fixture.guest(0, json!({})).await.matched().await;
    assert_eq!((&next["roomId"], &next["team"]), (&lost["roomId"], &lost["team"]));
}

on_every_backend!(player_is_not_rematched_into_a_former_room);
async fn player_is_not_rematched_into_a_former_room(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA)).await;
    let (ada, ben) = (fixture.enter(0, "ada", json!({})).await, fixture.enter(1, "ben", json!({})).await);
    let ((mut ada, place), _ben) = tokio::join!(ada.play(), ben.play());
    ada.call("LeaveRoom", json!({})).await.expect("she leaves");
    let mut again = fixture.enter(0, "ada", json!({})).await;
    again.progress(|progress| progress["waitedMs"].as_u64() > Some(1000)).await;
    let mut guest = fixture.guest(1, json!({ "formerRooms": [place.room_id] })).await;
    assert_eq!(guest.matched().await["roomId"], again.matched().await["roomId"]);
    let known = guest.player.call("FindMatch", json!({ "queue": "ranked", "formerRooms": [place.room_id] })).await;
    assert_eq!(known, Ok(json!({})), "no field is unknown");
    assert_eq!(fixture.guest(0, json!({})).await.matched().await["roomId"], place.room_id);
}

on_every_backend!(unfilled_match_times_out_and_players_keep_their_waiting_time);
async fn unfilled_match_times_out_and_players_keep_their_waiting_time(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).fill_timeout(Duration::from_secs(5))).await;
    let mut ada = fixture.guest(0, json!({})).await;
    let before = ada.progress(|progress| progress["resume"].is_string()).await;
    let _absent = fixture.guest(1, json!({})).await;
    let (mut ada, _) = ada.play().await;
    assert_eq!(ada.heard("$left").await.expect("told")["reason"], "the match has not filled");
    let mut again = fixture.guest(0, json!({ "resume": before["resume"] })).await;
    for _ in 0..2 {
        assert!(again.progress(|_| true).await["waitedMs"].as_u64() >= Some(5000));
    }
}

on_every_backend!(requeueing_frees_the_previous_seat);
async fn requeueing_frees_the_previous_seat(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).seat_hold(Duration::from_mins(5))).await;
    let (ada, mut ben) = (fixture.enter(0, "ada", json!({})).await, fixture.enter(1, "ben", json!({})).await);
    let ((mut playing, place), held) = tokio::join!(ada.play(), ben.matched());
    let (room, _) = fixture.room(&place.room_id).await;

    let other = json!({ "attributes": { "map": "other" } });
    let (mut ada, mut ben_again) = (fixture.enter(1, "ada", other.clone()).await, fixture.enter(0, "ben", other).await);
    assert_ne!(ada.matched().await["roomId"], place.room_id);
    assert!(room.player(&"ada".parse().expect("an id")).is_none());
    assert_eq!(playing.heard("$left").await.expect("told")["reason"], "this player has entered the queue again");
    ben_again.matched().await;
    assert_eq!(ben.player.join_with(join_input(&held)).await.err().expect("no seat").code(), "NOT_FOUND");
}

on_every_backend!(tickets_and_matches_survive_a_drain);
async fn tickets_and_matches_survive_a_drain(adapters: Adapters) {
    let matcher = SkillMatcher::new().fill_wait(Duration::ZERO);
    let queue = Queue::new(ARENA).teams(2, 1..=2).matcher(matcher).seat_hold(Duration::from_secs(4));
    let fixture = Fixture::start(adapters, queue).await;
    let mut probe = fixture.guest(0, json!({ "attributes": { "map": "empty" } })).await;
    probe.among(1).await;
    let (_, owner) = fixture.room("$queue:ranked").await;
    let near_owner = json!({ "region": (["eu", "us"][owner]) });
    let (ada, ben) = (fixture.guest(owner, near_owner.clone()).await, fixture.guest(owner, near_owner).await);
    let ((_ada, place), _ben) = tokio::join!(ada.play(), ben.play());
    let party = json!({ "party": { "code": "friends", "size": 2 }, "attributes": { "map": "ice" } });
    let mut first = fixture.guest(1 - owner, party.clone()).await;

    fixture.servers[owner].drain().await;
    let mut sent_away = fixture.guest(owner, json!({})).await;
    assert!(sent_away.player.next_message().await.is_err(), "a server that seats nobody has kept a ticket");
    let (room, server) = fixture.room(&place.room_id).await;
    assert_eq!(server, 1 - owner);
    let mut teams = until("its players", async || Some(room.players()).filter(|all| all.len() == 2).ok_or(())).await;
    teams.sort_by_key(roomraft::room::Player::team);
    assert_eq!([teams[0].team(), teams[1].team()], [Some(0), Some(1)]);
    let mut second = fixture.guest(server, party).await;
    let _opponent = fixture.guest(server, json!({ "attributes": { "map": "ice" } })).await;
    assert_eq!(first.matched().await["roomId"], second.matched().await["roomId"]);
    // A match is filled only while one of its players is there.
    let mut ada = Player::connect(&address(&fixture.servers[server])).await.expect("connected");
    ada.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("her seat");
    assert_eq!(fixture.guest(server, json!({})).await.matched().await["roomId"], place.room_id);
}

on_every_backend!(requeueing_after_migration_frees_the_held_seat);
async fn requeueing_after_migration_frees_the_held_seat(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).seat_hold(Duration::from_mins(5))).await;
    let _probe = fixture.guest(0, json!({ "attributes": { "map": "empty" } })).await;
    let (_, owner) = fixture.room("$queue:ranked").await;
    let other = 1 - owner;
    let (mut first_tab, ben) = (fixture.enter(other, "ada", json!({})).await, fixture.guest(other, json!({})).await);
    let (held, (_ben, place)) = tokio::join!(first_tab.matched(), ben.play());
    fixture.servers[owner].drain().await;

    let ice = json!({ "attributes": { "map": "ice" } });
    let (mut second_tab, _cy) = (fixture.enter(other, "ada", ice.clone()).await, fixture.guest(other, ice).await);
    assert_ne!(second_tab.matched().await["roomId"], place.room_id);
    assert_eq!(first_tab.player.join_with(join_input(&held)).await.err().expect("no seat").code(), "NOT_FOUND");
}

#[tokio::test]
async fn only_original_members_can_rejoin_a_party_after_the_queue_migrates() {
    let matcher = SkillMatcher::new().fill_wait(Duration::ZERO).skill_range_max(100.0);
    let queue = Queue::new(ARENA).players(2..=4).matcher(matcher).seat_hold(Duration::from_secs(3));
    let fixture = Fixture::start(memory(), queue).await;
    let party = |code: &str| json!({ "party": { "code": code, "size": 2 } });
    let mut eve = fixture.guest(0, party("another")).await;
    let stolen = json!({ "resume": eve.among(1).await["resume"], "party": party("friends")["party"] });
    drop(eve);
    let (_, owner) = fixture.room("$queue:ranked").await;
    let other = 1 - owner;
    let mut ben = fixture.guest(other, party("friends")).await;
    ben.progress(|progress| progress["resume"].is_string()).await;
    let (_ada, place) = fixture.guest(other, party("friends")).await.play().await;
    let expired = async || (fixture.record(&place.room_id).await.seat_count == 1).then_some(()).ok_or(());
    until("the held seat to expire", expired).await;
    fixture.servers[owner].drain().await;

    let mut eve = fixture.guest(other, stolen).await;
    // Wait until the queue's new owner has started to backfill existing matches.
    let waited = eve.progress(|_| true).await["waitedMs"].as_u64().expect("a number");
    eve.progress(|progress| progress["waitedMs"].as_u64() > Some(waited + 5500)).await;
    eve.player.call("LeaveQueue", json!({})).await.expect("she leaves");
    assert_eq!(ben.resume(&address(&fixture.servers[other])).await.matched().await["roomId"], place.room_id);
}

#[tokio::test]
async fn free_seats_are_filled_until_the_room_locks() {
    let queue = Queue::new(ARENA).players(2..=8).matcher(SkillMatcher::new().fill_wait(Duration::ZERO));
    let fixture = Fixture::start(memory(), queue).await;
    let (ada, ben) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    let ((_ada, first), _ben) = tokio::join!(ada.play(), ben.play());
    let (_cy, third) = fixture.guest(0, json!({})).await.play().await;
    assert_eq!(third.room_id, first.room_id);

    fixture.room(&first.room_id).await.0.set_locked(true);
    until("the lock", async || fixture.record(&first.room_id).await.is_locked.then_some(()).ok_or(())).await;
    let (mut dan, mut eve) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    let (dan, eve) = tokio::join!(dan.matched(), eve.matched());
    assert!(dan["roomId"] == eve["roomId"] && dan["roomId"] != first.room_id, "{dan} {eve}");
}

#[tokio::test]
async fn a_match_runs_on_the_best_server_for_all_its_players() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let trips = |a: u32, b: u32| json!({ "roundTrips": { "a": a, "b": b } });
    let cases = [
        (0, [json!({ "region": "us" }), json!({})], "b"),
        (1, [json!({ "region": "eu" }), json!({ "region": "eu" })], "a"),
        (0, [trips(10, 35), trips(90, 40)], "b"),
        (0, [json!({}), json!({})], "a"),
        (1, [json!({}), json!({})], "b"),
    ];
    for (gateway, [one, other], best) in cases {
        let (mut ada, _ben) = (fixture.guest(gateway, one.clone()).await, fixture.guest(gateway, other).await);
        let record = fixture.record(ada.matched().await["roomId"].as_str().expect("an id")).await;
        assert_eq!(record.server_id.expect("an owner").as_str(), best, "{one}");
    }
}

#[tokio::test]
async fn queue_tolerates_a_faulty_custom_matcher() {
    let opposites = |pool: &Pool| {
        let of = |skill: f64| pool.tickets.iter().position(|ticket| (ticket.skill() - skill).abs() < 0.5);
        assert!(of(13.0).is_none(), "a game's fault, for a test");
        let invalid = [Match::new(vec![vec![999, 1000]]), Match::filling(7, vec![vec![]])];
        invalid.into_iter().chain(of(0.0).zip(of(9000.0)).map(|pair| Match::new(vec![vec![pair.0, pair.1]]))).collect()
    };
    let fixture = Fixture::start(memory(), Queue::new(ARENA).matcher(opposites)).await;
    let mut unlucky = fixture.guest(0, json!({ "skill": 13 })).await;
    unlucky.progress(|progress| progress["waitedMs"].as_u64() > Some(1000)).await;
    drop(unlucky);
    let (mut weak, mut strong) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({ "skill": 9000 })).await);
    assert_eq!(weak.matched().await["roomId"], strong.matched().await["roomId"]);
}

#[tokio::test]
async fn internal_queue_room_cannot_be_listed_or_joined() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let mut player = Player::connect(&address(&fixture.servers[0])).await.expect("connected");
    for input in [json!({ "roomId": "$queue:ranked" }), json!({ "roomType": "$queue:ranked" })] {
        for watch in [false, true] {
            let mut input = input.clone();
            input["watch"] = watch.into();
            let other = Player::connect(&player.gateway).await.expect("connected");
            assert!(other.join_with(input.clone()).await.is_err(), "{input}");
        }
    }
    let (mut ada, _ben) = (fixture.guest(0, json!({})).await, fixture.guest(1, json!({})).await);
    ada.matched().await;
    assert_eq!(player.call("ListRooms", Value::Null).await.expect("a list"), json!({ "rooms": [] }));
}
