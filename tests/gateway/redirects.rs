//! Players whose room is on another server.

use roomraft::{room::RoomHandle, server::Server};
use serde_json::json;
use test_support::player::{Place, Player};

use super::{
    cluster::{DUEL, RELAY, address, pair},
    raw::Raw,
};

#[tokio::test]
async fn a_player_follows_a_redirect_into_the_room() {
    let (a, b) = pair().await;
    let (_ada, place) = at(&a, "a", RELAY).await;
    let (bob, bobs) = Player::join(&address(&b), RELAY).await.expect("a seat");
    assert_eq!((bobs.room_id, bob.redirects), (place.room_id, 1));
    assert_eq!(a.manager().rooms()[0].player_count(), 2);
}

#[tokio::test]
async fn redirect_message_precedes_the_response() {
    let (a, b) = pair().await;
    let (_ada, place) = at(&a, "a", RELAY).await;
    let mut raw = Raw::to(&b).await;
    let word = raw.call("JoinRoom", json!({ "roomType": RELAY })).await;
    let reservation = word[2]["reservation"].as_str().expect("a reservation");
    assert_eq!(reservation.len(), 32);
    let told =
        json!({ "address": address(&a), "roomType": RELAY, "roomId": place.room_id, "reservation": reservation });
    assert_eq!(word, json!([3, "$redirect", told]));
    let output = json!({ "redirect": address(&a), "roomId": place.room_id, "reservation": reservation });
    assert_eq!(raw.packet().await, json!([1, 1, output]));
}

#[tokio::test]
async fn legacy_client_gets_its_held_seat_after_redirect() {
    let (a, b) = pair().await;
    let (_ada, place) = at(&a, "a", DUEL).await;
    let mut old = Player::connect(&address(&b)).await.expect("connected");
    let sent_on = old.call("JoinRoom", json!({ "roomType": DUEL })).await.expect("an answer");
    assert_eq!(sent_on["redirect"], json!(address(&a)));
    // The room's last seat is held for this client, although it sends no reservation.
    let mut old = Player::connect(&address(&a)).await.expect("connected");
    let joined = old.call("JoinRoom", json!({ "roomType": DUEL })).await.expect("a seat");
    assert_eq!(joined["roomId"], json!(place.room_id));
    assert_eq!((a.manager().rooms().len(), b.manager().rooms().len()), (1, 0), "no second room was made for it");
}

#[tokio::test]
async fn legacy_clients_are_redirected_at_most_once() {
    let (a, b) = pair().await;
    let mut inside = Vec::new();
    for number in 0..24 {
        let mut server = if number % 2 == 0 { &a } else { &b };
        let mut hops = 0;
        let player = loop {
            let mut player = Player::connect(&address(server)).await.expect("connected");
            let answer = player.call("JoinRoom", json!({ "roomType": DUEL })).await.expect("an answer");
            let Some(elsewhere) = answer["redirect"].as_str() else { break player };
            server = if elsewhere == address(&a) { &a } else { &b };
            hops += 1;
            assert!(hops <= 1, "player {number} was sent on a second time: {answer}");
        };
        inside.push(player);
    }
    let players = |server: &Server| server.manager().rooms().iter().map(RoomHandle::player_count).sum::<usize>();
    assert_eq!(players(&a) + players(&b), inside.len());
}

#[tokio::test]
async fn another_player_with_the_same_ip_cannot_take_a_reserved_seat() {
    let (a, b) = pair().await;
    let (_ada, place) = at(&a, "a", DUEL).await;
    let mut late = Player::connect(&address(&b)).await.expect("connected");
    let sent_on = late.call("JoinRoom", json!({ "roomType": DUEL, "reservations": true })).await.expect("an answer");
    assert_eq!((&sent_on["redirect"], &sent_on["roomId"]), (&json!(address(&a)), &json!(place.room_id)));
    // Another player from the same IP address joins on the room's server and gets a different room.
    let (_bob, bobs) = Player::join(&address(&a), DUEL).await.expect("a seat");
    assert_ne!(bobs.room_id, place.room_id);
    let mut late = Player::connect(&address(&a)).await.expect("connected");
    let input = json!({ "roomId": place.room_id, "reservation": sent_on["reservation"] });
    let joined = late.call("JoinRoom", input).await.expect("its seat");
    assert_eq!(joined["roomId"], json!(place.room_id));
}

#[tokio::test]
async fn unknown_reservation_is_ignored() {
    let (a, _b) = pair().await;
    let (_ada, place) = at(&a, "a", RELAY).await;
    let mut late = Player::connect(&address(&a)).await.expect("connected");
    let input = json!({ "roomId": place.room_id, "reservation": "00000000000000000000000000000007" });
    let joined = late.call("JoinRoom", input).await.expect("a seat nevertheless");
    assert_eq!(joined["roomId"], json!(place.room_id));
}

#[tokio::test]
async fn a_session_is_found_from_any_server() {
    let (a, b) = pair().await;
    let (ada, place) = at(&a, "a", RELAY).await;
    ada.cut();
    let mut raw = Raw::to(&b).await;
    let word = raw.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await;
    assert_eq!((&word[1], &word[2]["sessionToken"]), (&json!("$redirect"), &json!(place.session_token)), "{word}");
    let output = json!({ "redirect": address(&a), "roomId": place.room_id });
    assert_eq!(raw.packet().await, json!([1, 1, output]));
    let mut back = Player::connect(&address(&a)).await.expect("connected");
    let seat = back.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("its seat");
    assert_eq!(seat["playerId"], json!(place.player_id));
}

#[tokio::test]
async fn rooms_and_their_players_are_listed_by_every_server() {
    let (a, b) = pair().await;
    let (_ada, place) = at(&a, "a", RELAY).await;
    let mut asking = Player::connect(&address(&b)).await.expect("connected");
    let list = asking.call("ListRooms", json!({})).await.expect("a list");
    assert_eq!(list["rooms"][0]["roomId"], json!(place.room_id));
    let info = asking.call("GetRoomInfo", json!({ "roomId": place.room_id })).await.expect("a room");
    assert_eq!(
        (info["playerCount"].as_u64(), &info["players"]),
        (Some(1), &json!([{ "id": place.player_id }])),
        "{info}"
    );
}

/// Joins a new room placed on `server`.
async fn at(server: &Server, name: &str, room_type: &str) -> (Player, Place) {
    let player = Player::connect(&address(server)).await.expect("connected");
    let input = json!({ "roomType": room_type, "preferredServerId": name });
    let (player, place) = player.join_with(input).await.expect("a seat");
    assert_eq!(player.redirects, 0, "the preferred server has room");
    (player, place)
}
