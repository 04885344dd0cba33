//! A game's HTTP routes on the players' port: their callers' addresses, `/readyz`, and their requests during a stop.

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use roomraft::{
    adapter::MemoryAdapter,
    axum::{
        Router,
        extract::ConnectInfo,
        http::StatusCode,
        middleware::map_response,
        response::{Html, Response},
        routing::get,
    },
    gateway::GatewayConfig,
    server::Server,
};
use serde_json::json;
use test_support::wait::DEADLINE;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Barrier,
    time::{Instant, timeout},
};

use super::{
    cluster::{builder, built},
    raw::{Ending, Raw},
};

const REQUESTS_MAX: Duration = Duration::from_secs(5);

/// `/checkout` waits at the returned barrier twice: when it begins, and before it answers.
async fn shop(trusted_proxies: &[&str]) -> (Server, Arc<Barrier>) {
    let trusted_proxies = trusted_proxies.iter().map(|range| range.parse().expect("a range")).collect();
    let config = GatewayConfig { trusted_proxies, handshake_timeout: DEADLINE * 2, ..GatewayConfig::default() };
    let server = built(builder(MemoryAdapter::default(), "shop").gateway(config)).await;
    let barrier = Arc::new(Barrier::new(2));
    let in_route = Arc::clone(&barrier);
    let checkout = async move || {
        in_route.wait().await;
        in_route.wait().await;
        "paid"
    };
    let address = async |ConnectInfo(address): ConnectInfo<SocketAddr>| address.to_string();
    server.routes(Router::new().route("/checkout", get(checkout)).route("/address", get(address)));
    server.start().await.expect("a start");
    (server, barrier)
}

async fn request(server: &Server, path: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.address()).await.expect("a connection");
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: shop\r\n{headers}\r\n").as_bytes()).await.expect("sent");
    stream
}

async fn read_until_closed(mut stream: TcpStream) -> String {
    let mut text = String::new();
    timeout(DEADLINE, stream.read_to_string(&mut text)).await.expect("a close").expect("no reset");
    text
}

#[tokio::test]
async fn route_gets_its_peers_address_or_the_one_that_a_trusted_proxy_names() {
    for (trusted, named) in [("10.0.0.0/8", None), ("127.0.0.0/8", Some("192.0.2.7:0"))] {
        let (server, _) = shop(&[trusted]).await;
        let stream = request(&server, "/address", "X-Forwarded-For: 192.0.2.7\r\nConnection: close\r\n").await;
        let peer = stream.local_addr().expect("an address").to_string();
        let response = read_until_closed(stream).await;
        assert!(response.ends_with(named.unwrap_or(&peer)), "{response}");
    }
}

#[tokio::test]
async fn route_replaces_readyz_and_a_fallback_or_a_middleware_does_not() {
    let refuse_all = map_response(async |_: Response| StatusCode::UNAUTHORIZED);
    let page = || get(async || Html("a page"));
    for (routes, body) in [
        (Router::new(), r#"{"ready":true}"#),
        (Router::new().route("/", page()).fallback_service(page()), r#"{"ready":true}"#),
        (Router::new().route("/readyz", page()), "a page"),
        (Router::new().fallback(async || "plain text"), r#"{"ready":true}"#),
        (Router::new().route("/", page()).layer(refuse_all), r#"{"ready":true}"#),
    ] {
        let server = built(builder(MemoryAdapter::default(), "shop")).await;
        server.routes(routes);
        server.start().await.expect("a start");
        let response = read_until_closed(request(&server, "/readyz", "Connection: close\r\n").await).await;
        assert!(response.starts_with("HTTP/1.1 200") && response.ends_with(body), "{response}");
    }
}

#[tokio::test]
async fn graceful_stop_waits_for_a_request_after_its_rooms_and_players() {
    let (server, checkout) = shop(&[]).await;
    let mut player = Raw::to(&server).await;
    player.call("JoinRoom", json!({ "roomType": "relay" })).await;
    let buyer = request(&server, "/checkout", "").await;
    checkout.wait().await;
    let began = Instant::now();
    let mut stop = pin!(server.stop(true));
    tokio::select! {
        ending = player.ending() => assert_eq!(ending, Ending::Code(1012)),
        _ = &mut stop => panic!("the stop has not waited"),
    }
    assert!(server.manager().rooms().is_empty());
    timeout(Duration::from_millis(200), &mut stop).await.expect_err("the request still runs");
    checkout.wait().await;
    stop.await.expect("a stop");
    assert!(began.elapsed() < REQUESTS_MAX);
    assert!(read_until_closed(buyer).await.ends_with("paid"));
}

#[tokio::test]
async fn endless_request_delays_only_a_graceful_stop_and_only_until_its_deadline() {
    for graceful in [false, true] {
        let (server, checkout) = shop(&[]).await;
        let _buyer = request(&server, "/checkout", "").await;
        checkout.wait().await;
        let began = Instant::now();
        timeout(DEADLINE, server.stop(graceful)).await.expect("an end").expect("a stop");
        assert_eq!(began.elapsed() >= REQUESTS_MAX, graceful);
    }
}

#[tokio::test]
async fn stop_closes_idle_connections_at_once() {
    // From a trusted proxy, the gateway first awaits a header that is not HTTP.
    for trusted in [&[][..], &["127.0.0.0/8"]] {
        let (server, _) = shop(trusted).await;
        let unused = TcpStream::connect(server.address()).await.expect("a connection");
        let mut half_sent = TcpStream::connect(server.address()).await.expect("a connection");
        half_sent.write_all(b"GET /address").await.expect("sent");
        let mut used = request(&server, "/address", "").await;
        used.read_u8().await.expect("a response");
        let began = Instant::now();
        server.stop(true).await.expect("a stop");
        tokio::join!(read_until_closed(unused), read_until_closed(used));
        assert!(began.elapsed() < REQUESTS_MAX);
    }
}
