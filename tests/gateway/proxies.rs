//! Trusted proxies, origin checks and per-address connection limits.

use std::time::Duration;

use roomraft::{
    adapter::MemoryAdapter,
    gateway::{ConnectionInfo, GatewayConfig},
    server::Server,
};
use serde_json::json;
use test_support::{
    player::Player,
    wait::{DEADLINE, until},
};
use tokio::{io::AsyncWriteExt, net::TcpStream, sync::mpsc, time::timeout};
use tokio_tungstenite::{client_async, tungstenite};

use super::{
    cluster::{DUEL, address, builder, limited, run},
    raw::{Raw, code},
};

/// A gateway configuration that trusts loopback proxies.
fn behind_a_proxy() -> GatewayConfig {
    GatewayConfig { trusted_proxies: vec!["127.0.0.0/8".parse().expect("a range")], ..GatewayConfig::default() }
}

/// Connects with the IP address `player` in `X-Forwarded-For`.
async fn from(server: &Server, player: &str) -> Result<Raw, Box<tungstenite::Error>> {
    Raw::with(server, &[("x-forwarded-for", player)]).await
}

fn status(refused: Result<Raw, Box<tungstenite::Error>>) -> u16 {
    match refused.map_err(|error| *error) {
        Err(tungstenite::Error::Http(response)) => response.status().as_u16(),
        Err(other) => panic!("another error: {other}"),
        Ok(_) => 101,
    }
}

#[tokio::test]
async fn players_behind_a_proxy_cannot_steal_held_seats() {
    for (config, is_known_again) in [(GatewayConfig::default(), false), (behind_a_proxy(), true)] {
        let memory = MemoryAdapter::default();
        let a = run(builder(memory.sibling(), "a").gateway(config.clone())).await;
        let b = run(builder(memory, "b").gateway(config)).await;
        let mut ada = Player::connect(&address(&a)).await.expect("connected");
        let room = ada.call("JoinRoom", json!({ "roomType": DUEL })).await.expect("a seat")["roomId"].clone();

        // The last seat is held for a client that does not support reservations.
        let mut old = from(&b, "5.5.5.5").await.expect("connected");
        assert_eq!(old.call("JoinRoom", json!({ "roomType": DUEL })).await[1], json!("$redirect"));
        assert_eq!(old.packet().await[2]["roomId"], room);
        let mut stranger = from(&a, "6.6.6.6").await.expect("connected");
        assert_eq!(code(&stranger.call("JoinRoom", json!({ "roomId": room })).await), "NOT_FOUND");
        if is_known_again {
            let mut old = from(&a, "5.5.5.5").await.expect("connected");
            let answer = old.call("JoinRoom", json!({ "roomType": DUEL })).await;
            assert_eq!(answer[2]["roomId"], room, "{answer}");
        }
    }
}

#[tokio::test]
async fn connections_are_limited_per_address() {
    let server = limited(GatewayConfig { connections_per_address: 2, ..behind_a_proxy() }).await;
    let first = from(&server, "5.5.5.5").await.expect("connected");
    let _second = from(&server, "5.5.5.5").await.expect("connected");
    assert_eq!(status(from(&server, "5.5.5.5").await), 429);
    let _other = from(&server, "6.6.6.6").await.expect("connected");
    drop(first);
    until("a place to be free", async || from(&server, "5.5.5.5").await.map(drop)).await;
    let _own: Vec<Raw> = futures_util::future::join_all((0..5).map(|_| Raw::to(&server))).await;
}

#[tokio::test]
async fn origin_allow_list_applies_only_to_browsers() {
    let origins = vec!["https://play.example".parse().expect("an origin")];
    let server = limited(GatewayConfig { origins, ..GatewayConfig::default() }).await;
    let page = async |origin: &str| status(Raw::with(&server, &[("origin", origin)]).await);
    assert_eq!(page("https://play.example").await, 101);
    assert_eq!(page("https://evil.example").await, 403);
    assert_eq!(page("null").await, 403);
    Raw::to(&server).await.assert_alive().await;
}

#[tokio::test]
async fn proxy_protocol_header_sets_the_remote_address() {
    let (heard, mut connected) = mpsc::unbounded_channel::<ConnectionInfo>();
    let hooked = builder(MemoryAdapter::default(), "hooked").gateway(behind_a_proxy());
    let server = run(hooked.on_connect(move |info| heard.send(info).expect("the test listens"))).await;
    for (header, player) in [("PROXY TCP4 5.6.7.8 10.0.0.1 4711 3000\r\n", Some("5.6.7.8:4711")), ("", None)] {
        let mut stream = TcpStream::connect(server.address()).await.expect("connected");
        let own = stream.local_addr().expect("an address");
        stream.write_all(header.as_bytes()).await.expect("sent");
        let _socket = client_async("ws://here/", stream).await.expect("a WebSocket");
        let info = timeout(DEADLINE, connected.recv()).await.expect("in time").expect("an event");
        assert_eq!(info.remote, player.map_or(own, |player| player.parse().expect("an address")));
    }
}

#[tokio::test]
async fn silent_proxy_connection_times_out() {
    let config = GatewayConfig { handshake_timeout: Duration::from_millis(200), ..behind_a_proxy() };
    let server = limited(GatewayConfig { connections_max: 1, ..config }).await;
    let _silent = TcpStream::connect(server.address()).await.expect("connected");
    until("its place to be free", async || from(&server, "5.5.5.5").await.map(drop)).await;
}
