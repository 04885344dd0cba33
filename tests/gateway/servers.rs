//! `Server`: registration, connection hooks, broadcasts and shutdown.

use roomraft::{
    adapter::MemoryAdapter,
    gateway::{ConnectionInfo, GatewayConfig},
    room::ManagerOptions,
    server::{Server, ServerError},
};
use serde_json::json;
use test_support::{
    player::Player,
    wait::{DEADLINE, until},
};
use tokio::{sync::mpsc, time::timeout};

use super::{
    cluster::{CLOCKWORK, RELAY, address, alone, builder, pair, run},
    raw::{Ending, Raw},
};

#[tokio::test]
async fn server_bound_to_port_zero_registers_its_actual_port() {
    let server = alone().await;
    let servers = server.manager().servers().await.expect("a list");
    assert_ne!(server.address().port(), 0);
    assert_eq!(servers[0].player_address(), address(&server));
}

#[tokio::test]
async fn public_address_can_differ_from_bind_address() {
    // The default options generate a random server id.
    let distributed = ManagerOptions {
        server_address: "wss://play.example".to_owned(),
        server_port: 443,
        ..ManagerOptions::default()
    };
    let server = run(builder(MemoryAdapter::default(), "unused").distributed(distributed)).await;
    let servers = server.manager().servers().await.expect("a list");
    assert_eq!(servers.len(), 1);
    assert_eq!(servers[0].player_address(), "wss://play.example:443");
}

#[tokio::test]
async fn gateway_config_sets_the_address_unless_it_has_the_default() {
    let chosen = GatewayConfig { listen: test_support::ports::free_address(), ..GatewayConfig::default() };
    let server = Server::builder().gateway(chosen.clone()).build().await.expect("a free port");
    assert_eq!(server.address(), chosen.listen);
    let builder = builder(MemoryAdapter::default(), "local").gateway(GatewayConfig::default());
    assert!(builder.build().await.expect("a free port").address().ip().is_loopback());
}

#[tokio::test]
async fn wildcard_bind_registers_a_reachable_address() {
    let server = run(builder(MemoryAdapter::default(), "open").bind_address([0, 0, 0, 0].into())).await;
    let servers = server.manager().servers().await.expect("a list");
    let registered = servers[0].player_address();
    assert!(!registered.starts_with("0.0.0.0"), "{registered}");
    Player::join(&registered, RELAY).await.expect("a seat by the registered address");
}

#[tokio::test]
async fn connection_id_from_the_connect_hook_can_be_used_to_send_messages() {
    let (heard, mut events) = mpsc::unbounded_channel::<(&str, ConnectionInfo)>();
    let ended = heard.clone();
    let hooked = builder(MemoryAdapter::default(), "hooked")
        .on_connect(move |info| heard.send(("connect", info)).expect("the test listens"))
        .on_disconnect(move |info| ended.send(("disconnect", info)).expect("the test listens"));
    let server = run(hooked).await;
    let mut raw = Raw::to(&server).await;
    let (what, info) = timeout(DEADLINE, events.recv()).await.expect("in time").expect("an event");
    assert_eq!((what, info.remote.ip()), ("connect", server.address().ip()));
    assert!(server.send(info.id, "news", json!({ "for": "you" })));
    assert_eq!(raw.packet().await, json!([3, "news", { "for": "you" }]));
    assert_eq!(server.broadcast("news", json!("for all")), 1);
    assert_eq!(raw.packet().await, json!([3, "news", "for all"]));
    drop(raw);
    let end = timeout(DEADLINE, events.recv()).await.expect("in time").expect("an event");
    assert_eq!(end, ("disconnect", info));
    assert!(!server.send(info.id, "news", json!(null)), "nobody is there any more");
}

#[tokio::test]
async fn rooms_default_to_the_server_tick_rate() {
    let server = alone().await;
    let (mut player, _) = Player::join(&address(&server), CLOCKWORK).await.expect("a seat");
    let seconds = player.heard("tick").await.expect("a tick");
    assert!(seconds.as_f64().is_some_and(|seconds| seconds > 0.0), "{seconds}");
}

#[tokio::test]
async fn stop_closes_connections_and_unregisters() {
    let (a, b) = pair().await;
    let mut raw = Raw::to(&a).await;
    raw.assert_alive().await;
    a.stop(true).await.expect("the backend is there");
    assert_eq!(raw.ending().await, Ending::Code(1012));
    let servers = b.manager().servers().await.expect("a list");
    assert_eq!(servers.iter().map(|server| server.server_id.as_str()).collect::<Vec<_>>(), ["b"]);
    assert!(Player::connect(&address(&a)).await.is_err(), "nothing listens there any more");
    assert!(matches!(a.start().await, Err(ServerError::Stopped)));
    a.stop(true).await.expect("harmless");
    Player::join(&address(&b), RELAY).await.expect("the other server goes on");
}

#[tokio::test]
async fn disconnected_player_keeps_its_seat() {
    let server = alone().await;
    let (player, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    player.cut();
    until("the room to notice", async || match server.manager().rooms()[0].players() {
        players if players.len() == 1 && !players[0].connected() => Ok(()),
        players => Err(players),
    })
    .await;
}

#[tokio::test]
async fn port_in_use_error_names_the_address() {
    let first = alone().await;
    let taken = builder(MemoryAdapter::default(), "second").port(first.address().port()).build().await;
    let error = taken.expect_err("taken").to_string();
    assert!(error.contains(&address(&first)), "{error}");
}
