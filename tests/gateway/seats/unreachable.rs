//! A reconnect that names an address to which its client could not connect.

use std::{
    net::UdpSocket,
    time::{Duration, Instant},
};

use roomraft::{adapter::MemoryAdapter, relay::RelayOptions, room::ManagerOptions, server::Server};
use serde_json::{Value, json};
use test_support::player::Player;

use crate::cluster::{RELAY, address, builder, relay, run};

/// How long a gateway waits for the next owner.
const TAKEOVER_WAIT: Duration = Duration::from_secs(3);

/// Returns a connection to `gateway`, and the input that asks it for a seat in a room of `owner`.
async fn displaced(owner: &Server, gateway: &Server) -> (Player, Value) {
    let (ada, place) = Player::join(&address(owner), RELAY).await.expect("a seat");
    ada.cut();
    let input = json!({ "sessionToken": place.session_token, "reservations": true, "unreachable": address(owner) });
    (Player::connect(&address(gateway)).await.expect("a connection"), input)
}

#[tokio::test]
async fn gateway_relays_to_a_living_owner_without_waiting_for_a_takeover() {
    for host in ["", "127.0.0.1"] {
        let memory = MemoryAdapter::default();
        let owner = run(builder(memory.sibling(), "a").relay(relay())).await;
        let options = ManagerOptions::new("b", host, 0).expect("a name");
        let gateway = run(builder(memory, "b").distributed(options).relay(relay())).await;
        let (mut ada, input) = displaced(&owner, &gateway).await;
        let asked = Instant::now();
        assert_eq!(ada.call("ReconnectRoom", input).await.expect("its seat")["relayed"], true);
        assert!(asked.elapsed() < TAKEOVER_WAIT, "{:?}", asked.elapsed());
    }
}

#[tokio::test]
async fn after_a_failed_relay_a_client_is_not_redirected_to_the_address_that_it_has_tried() {
    let memory = MemoryAdapter::default();
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let cut = RelayOptions { port: Some(silent.local_addr().expect("an address").port()), ..relay() };
    let owner = run(builder(memory.sibling(), "a").relay(cut)).await;
    let gateway = run(builder(memory, "b").relay(relay())).await;
    let (mut ada, mut input) = displaced(&owner, &gateway).await;
    assert_eq!(ada.call("ReconnectRoom", input.clone()).await.expect_err("no redirect").code(), "UNAVAILABLE");
    input["unreachable"] = json!("127.0.0.1:1");
    assert_eq!(ada.call("ReconnectRoom", input).await.expect("a redirect")["redirect"], address(&owner));
}

#[tokio::test]
async fn gateway_without_a_public_address_waits_for_the_takeover_of_an_owner_that_has_one() {
    let memory = MemoryAdapter::default();
    let public = ManagerOptions::new("a", "127.0.0.1", 0).expect("a name");
    let owner = run(builder(memory.sibling(), "a").distributed(public).relay(relay())).await;
    let gateway = run(builder(memory, "b").relay(relay())).await;
    let (mut ada, input) = displaced(&owner, &gateway).await;
    let asked = Instant::now();
    assert_eq!(ada.call("ReconnectRoom", input).await.expect("a redirect")["redirect"], address(&owner));
    assert!(asked.elapsed() >= TAKEOVER_WAIT, "{:?}", asked.elapsed());
}
