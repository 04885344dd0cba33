//! Seat test cases that run on every backend, for direct, relayed and redirected players.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt, future::join_all};
use roomraft::{
    adapter::Consistency,
    room::{GroupRequest, JoinError, RoomHandle},
};
use serde_json::json;
use test_support::{
    player::CallError,
    wait::{DEADLINE, until},
};
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

use super::fixture::{Fixture, PICKY, Route};
use crate::cluster::{DUEL, RELAY};

const REPLACED: &str = "another connection has taken this seat";

pub(super) async fn leaving_or_switching_rooms_frees_the_seat_before_the_response(fixture: &Fixture, route: Route) {
    let (room, mut ada, _ben) = fixture.room_of_two(DUEL, route).await;
    ada.leave().await;
    assert_eq!(fixture.seats_taken(&room).await, 1);
    ada.join(&room).await.expect("its former seat");
    ada.join(&fixture.room(DUEL).await).await.expect("a seat in another room");
    assert_eq!(fixture.seats_taken(&room).await, 1);
}

pub(super) async fn a_friend_gets_the_seat_of_a_kicked_player(fixture: &Fixture, route: Route) {
    let (room, mut ada, _ben) = fixture.room_of_two(DUEL, route).await;
    let mut friend = fixture.stranger(route).await;
    room.kick(&ada.name.parse().expect("a valid id"), "make room");
    ada.player.heard("$left").await.expect("it is told");
    friend.join(&room).await.expect("the free seat");
    assert_eq!(ada.join(&room).await.expect_err("the room is full").code(), "NOT_FOUND");
}

pub(super) async fn rejoining_the_same_room_takes_no_extra_seat(fixture: &Fixture, route: Route) {
    for room_type in [DUEL, RELAY] {
        let (room, mut ada, _ben) = fixture.room_of_two(room_type, route).await;
        let token = ada.token.clone();
        ada.join(&room).await.expect("a seat");
        assert_ne!(ada.token, token);
        assert_eq!(ada.assert_plays().await, 2);
        assert_eq!(fixture.seats_taken(&room).await, 2);
    }
}

pub(super) async fn call_by_type_returns_to_the_seat_or_avoids_its_room(fixture: &Fixture, route: Route) {
    let mut phone = fixture.stranger(Route::Direct).await;
    let table = phone.name.clone();
    phone.join_table(&table, true).await;
    let mut second_seat = fixture.login(&table, route).await;
    second_seat.join_table(&table, false).await;
    assert_ne!(second_seat.room_id, phone.room_id);
    second_seat.leave().await;

    let room_id = phone.room_id.as_str().expect("an id").parse().expect("a valid id");
    let room = [&fixture.owner, &fixture.other].iter().find_map(|server| server.manager().room(&room_id));
    lock(fixture, &room.expect("it runs")).await;
    let mut laptop = fixture.login(&table, route).await;
    laptop.join_table("another table", true).await;
    assert_ne!(laptop.room_id, phone.room_id);
    laptop.join_table(&table, true).await;
    assert_eq!(laptop.room_id, phone.room_id);
}

pub(super) async fn delayed_call_does_not_take_the_seat_from_its_clients_next_one(fixture: &Fixture, route: Route) {
    let (room, mut ada, _ben) = fixture.room_of_two(DUEL, route).await;
    let token = ada.token.clone();
    let call = |attempt| json!({ "sessionToken": token, "roomId": room.id(), "attempt": attempt });
    ada.enter("ReconnectRoom", call([7, 2])).await.expect("its seat");
    for name in ["ReconnectRoom", "JoinRoom"] {
        let mut given_up = fixture.login(&ada.name, Route::Redirected).await;
        assert_eq!(given_up.enter(name, call([7, 1])).await.expect_err("it is outdated").code(), "UNAVAILABLE");
    }
    ada.assert_plays().await;
    let mut other_client = fixture.login(&ada.name, route).await;
    other_client.enter("ReconnectRoom", call([8, 1])).await.expect("the seat");
}

pub(super) async fn join_does_not_return_to_a_seat_that_its_client_has_left(fixture: &Fixture, route: Route) {
    let (room, ada, _ben) = fixture.room_of_two(DUEL, route).await;
    let seat = || room.player(&ada.name.parse().expect("a valid id")).expect("a player").seat_id();
    let former = seat();
    let mut again = fixture.login(&ada.name, route).await;
    let call = json!({ "roomId": room.id(), "left": [ada.token] });
    until("a seat", async || again.enter("JoinRoom", call.clone()).await).await;
    assert_ne!(seat(), former);
    assert_eq!(fixture.seats_taken(&room).await, 2);
}

pub(super) async fn former_token_is_told_that_it_was_replaced(fixture: &Fixture, route: Route) {
    let (room, phone, _ben) = fixture.room_of_two(DUEL, route).await;
    phone.player.cut();
    let mut laptop = fixture.login(&phone.name, route).await;
    laptop.join(&room).await.expect("its seat");
    let mut woken = fixture.login(&phone.name, route).await;
    woken.resume(phone.token).await.expect("an ending");
    assert_eq!(woken.player.heard("$left").await.expect("it is told")["reason"], REPLACED);
    laptop.assert_plays().await;
    laptop.resume(laptop.token.clone()).await.expect("its seat");
    laptop.assert_plays().await;
}

pub(super) async fn join_elsewhere_ends_no_seat(fixture: &Fixture, route: Route) {
    let (first, mut phone, _ben) = fixture.room_of_two(DUEL, route).await;
    let mut laptop = fixture.login(&phone.name, route).await;
    laptop.join(&fixture.room(DUEL).await).await.expect("a second seat");
    laptop.assert_plays().await;
    laptop.leave().await;
    phone.assert_plays().await;
    assert_eq!(fixture.seats_taken(&first).await, 2);
}

pub(super) async fn cancelled_join_keeps_only_a_seat_that_the_player_had(fixture: &Fixture, route: Route) {
    let (room, ada, mut ben) = fixture.room_of_two(DUEL, route).await;
    let mut again = fixture.login(&ada.name, route).await;
    again.join(&room).await.expect("its seat");
    for (tab, taken) in [(&mut again, 2), (&mut ben, 1)] {
        tab.player.call("LeaveRoom", json!({ "cancels": true })).await.expect("an answer");
        assert_eq!(fixture.seats_taken(&room).await, taken);
    }
}

pub(super) async fn strangers_skip_a_deserted_room(fixture: &Fixture) {
    let mut ada = fixture.stranger(Route::Direct).await;
    let table = ada.name.clone();
    ada.join_table(&table, true).await;
    ada.player.cut();
    let meets_her = async |route| {
        let mut stranger = fixture.stranger(route).await;
        stranger.join_table(&table, true).await;
        stranger.leave().await;
        stranger.room_id == ada.room_id
    };
    until("the desertion", async || {
        // Each visit starts the room's 3 s again.
        sleep(Duration::from_secs(4)).await;
        if meets_her(Route::Direct).await { Err("the room is offered") } else { Ok(()) }
    })
    .await;
    assert!(!meets_her(Route::Relayed).await && !meets_her(Route::Redirected).await);
    let mut back = fixture.login(&table, Route::Relayed).await;
    back.join_table(&table, true).await;
    let mut stranger = fixture.stranger(Route::Direct).await;
    stranger.join_table(&table, true).await;
    assert_eq!([back.room_id, stranger.room_id], [ada.room_id.clone(), ada.room_id]);
}

async fn lock(fixture: &Fixture, room: &RoomHandle) {
    room.set_locked(true);
    let adapter = fixture.other.manager().adapter();
    let record = async || adapter.room(room.id(), Consistency::Linearizable).await.expect("the backend is there");
    until("the lock", async || record().await.filter(|record| record.is_locked).ok_or("open")).await;
}

pub(super) async fn reloaded_page_rejoins_a_full_or_locked_room(fixture: &Fixture, route: Route) {
    for (room_type, is_locked) in [(DUEL, false), (RELAY, true)] {
        let (room, mut old, _ben) = fixture.room_of_two(room_type, route).await;
        if is_locked {
            lock(fixture, &room).await;
        }
        let mut new = fixture.login(&old.name, route).await;
        new.join(&room).await.expect("its seat, while the old page is open");
        old.player.heard("$left").await.expect("it is told");
        new.player.cut();
        let mut newest = fixture.login(&old.name, route).await;
        newest.join(&room).await.expect("its seat, after the old page has closed");
        assert_eq!(newest.assert_plays().await, 1);
        assert_eq!(fixture.seats_taken(&room).await, 2);
    }
}

pub(super) async fn refused_joins_free_their_seats_for_others(fixture: &Fixture, route: Route) {
    let room = fixture.room(PICKY).await;
    let mut crowd = join_all((0..30).map(|_| fixture.stranger(route))).await;
    let outcomes = join_all(crowd.iter_mut().map(|tab| tab.join(&room))).await;
    let count = |code| outcomes.iter().filter(|outcome| outcome.as_ref().err().map(CallError::code) == code).count();
    assert_eq!([None, Some("INVALID_REQUEST"), Some("NOT_FOUND")].map(count), [3, 15, 12], "{outcomes:?}");
}

pub(super) async fn a_repeated_reservation_takes_no_more_seats(fixture: &Fixture, route: Route) {
    let mut tabs = [fixture.stranger(route).await, fixture.stranger(route).await];
    let players = tabs.iter().map(|tab| tab.name.parse().expect("a valid id")).collect();
    let metadata = [("match".to_owned(), json!(tabs[0].name))].into_iter().collect();
    let request = GroupRequest { metadata, ..GroupRequest::new(RELAY.parse().expect("a valid type"), players) };
    let managers = [fixture.owner.manager(), fixture.other.manager()];
    let reserve = || fixture.gateway(route).manager().reserve(request.clone());
    let (seats, retried) = tokio::join!(reserve(), reserve());
    assert_eq!(seats, retried, "before the players have come");
    let seats = seats.expect("seats");
    for (tab, player_id) in tabs.iter_mut().zip(&request.players) {
        tab.resume(json!(seats.players[player_id])).await.expect("its seat");
    }
    assert_eq!(reserve().await.as_ref(), Ok(&seats), "after they have come");
    for manager in managers {
        let different = manager.reserve(GroupRequest { hold_ms: 20_000, ..request.clone() }).await;
        match (manager.room(&seats.room_id), different) {
            (Some(_), Ok(again)) => assert_eq!(again, seats),
            (None, Err(JoinError::Invalid(problem))) => assert!(problem.contains(seats.room_id.as_str()), "{problem}"),
            (_, unexpected) => panic!("{unexpected:?}"),
        }
    }
    let room = managers.iter().find_map(|manager| manager.room(&seats.room_id)).expect("it runs");
    assert_eq!(fixture.seats_taken(&room).await, 2);
}

pub(super) async fn reconnecting_on_the_same_connection_sends_the_state(fixture: &Fixture, route: Route) {
    let (_room, mut ada, _ben) = fixture.room_of_two(RELAY, route).await;
    ada.assert_plays().await;
    for _ in 0..4 {
        ada.resume(ada.token.clone()).await.expect("its seat");
        assert_eq!(ada.assert_plays().await, 1);
    }
}

pub(super) async fn shared_token_causes_no_endless_reconnect_loop(fixture: &Fixture, route: Route) {
    let (_room, mut older, mut ben) = fixture.room_of_two(RELAY, route).await;
    let (name, token) = (older.name.clone(), older.token.clone());
    let take_over = async || {
        let mut tab = fixture.login(&name, route).await;
        tab.resume(token.clone()).await.expect("the last connection wins");
        tab
    };
    for _ in 0..2 {
        let newer = take_over().await;
        assert!(older.player.ended(DEADLINE).await);
        older = newer;
    }
    let mut newer = take_over().await;
    older.player.heard("$left").await.expect("it is told");
    older.player.say("wave", json!("older")).await.expect("its connection stays open");
    older.leave().await;
    newer.player.say("wave", json!("newer")).await.expect("connected");
    assert_eq!(ben.player.heard("wave").await.expect("a message")["data"], "newer");
}

pub(super) async fn room_info_lists_the_players(fixture: &Fixture, route: Route) {
    let (room, mut ada, ben) = fixture.room_of_two(RELAY, route).await;
    ada.leave().await;
    let info = ada.player.call("GetRoomInfo", json!({ "roomId": room.id() })).await.expect("it exists");
    assert_eq!((&info["playerCount"], &info["players"]), (&json!(1), &json!([{ "id": ben.name }])));
}

pub(super) async fn only_a_connection_with_a_seat_is_rejected(fixture: &Fixture, route: Route) {
    let (room, broken, _ben) = fixture.room_of_two(RELAY, route).await;
    broken.player.cut();
    let mut ada = fixture.login(&broken.name, route).await;
    ada.join(&room).await.expect("its seat");
    let other = fixture.room(RELAY).await;
    assert_eq!(ada.join(&other).await.expect_err("it is in a room").code(), "INVALID_REQUEST");
    assert_eq!([fixture.seats_taken(&room).await, fixture.seats_taken(&other).await], [2, 0]);
}

pub(super) async fn refusal_reports_whether_the_room_is_full_or_locked_or_unknown(fixture: &Fixture, route: Route) {
    let (full, _ada, _ben) = fixture.room_of_two(DUEL, route).await;
    let (locked, _cy, _dee) = fixture.room_of_two(RELAY, route).await;
    lock(fixture, &locked).await;
    for (room_id, reason, words) in [
        (full.id().as_str(), "full", "is full."),
        (locked.id().as_str(), "locked", "has already started."),
        ("gone", "unknown", "There is no room gone."),
    ] {
        let mut socket = fixture.stranger(route).await.player.into_socket();
        let request = json!([0, 9, "JoinRoom", { "roomId": room_id, "reasons": true }]);
        socket.send(request.to_string().into()).await.expect("connected");
        let packet = loop {
            if let Message::Text(text) = socket.next().await.expect("a response").expect("connected") {
                break serde_json::from_str::<serde_json::Value>(&text).expect("JSON");
            }
        };
        assert_eq!((&packet[2], &packet[4]), (&json!("NOT_FOUND"), &json!({ "reason": reason })), "{packet}");
        assert!(packet[3].as_str().is_some_and(|text| text.ends_with(words)), "{packet}");
    }
}
