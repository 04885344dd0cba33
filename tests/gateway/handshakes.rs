//! Handshakes and close codes, as RFC 6455 and RFC 9110 specify them.

use async_trait::async_trait;
use axum::{Router, routing::get};
use roomraft::{
    adapter::MemoryAdapter,
    gateway::{AuthError, AuthRequest, Authenticator, GatewayConfig, User},
};
use tokio::io::AsyncWriteExt;
use tokio_tungstenite::{connect_async, tungstenite::ClientRequestBuilder};

use super::{
    cluster::{alone, builder, built, limited, run},
    raw::{Ending, Raw},
    strangers::exchange,
};

const UPGRADE: &str = "GET / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n";
const KEY: &str = "sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";

#[tokio::test]
async fn one_of_the_requested_subprotocols_is_selected() {
    let server = alone().await;
    let cases = [(&[][..], None), (&["binary", "chat"], Some("binary")), (&["msgpack", "json"], Some("json"))];
    for (requested, selected) in cases {
        let request = ClientRequestBuilder::new(format!("ws://{}/", server.address()).parse().expect("a URL"));
        let request = requested.iter().copied().fold(request, ClientRequestBuilder::with_sub_protocol);
        let (socket, response) = connect_async(request).await.expect("connected");
        assert_eq!(response.headers().get("sec-websocket-protocol").and_then(|name| name.to_str().ok()), selected);
        Raw { socket }.assert_alive().await;
    }
}

#[tokio::test]
async fn key_may_have_padding_bits_but_no_other_length() {
    use tokio_tungstenite::tungstenite::client::IntoClientRequest;

    let server = alone().await;
    let mut request = format!("ws://{}/", server.address()).into_client_request().expect("a URL");
    request.headers_mut().insert("sec-websocket-key", "AQIDBAUGBwgJCgsMDQ4PEC==".parse().expect("a header"));
    Raw { socket: connect_async(request).await.expect("the example of RFC 6455").0 }.assert_alive().await;
    let short = format!("{UPGRADE}sec-websocket-key: c2hvcnQ=\r\nsec-websocket-version: 13\r\n\r\n");
    let response = exchange(&server, short.as_bytes()).await;
    assert!(response.starts_with("HTTP/1.1 400") && response.contains("Sec-WebSocket-Key"), "{response}");
}

#[tokio::test]
async fn handshake_error_names_the_required_headers() {
    let server = alone().await;
    let old_version = format!("{UPGRADE}{KEY}sec-websocket-version: 8\r\n\r\n");
    for request in ["GET / HTTP/1.1\r\nhost: x\r\n\r\n", &old_version] {
        let response = exchange(&server, request.as_bytes()).await;
        for part in ["HTTP/1.1 426", "upgrade: websocket", "connection: upgrade", "sec-websocket-version: 13"] {
            assert!(response.contains(part), "{part}: {response}");
        }
    }
    let response = exchange(&server, format!("{UPGRADE}sec-websocket-version: 13\r\n\r\n").as_bytes()).await;
    assert!(response.starts_with("HTTP/1.1 400") && response.contains("Sec-WebSocket-Key"), "{response}");
}

#[tokio::test]
async fn protocol_violations_close_with_1002_or_1007() {
    let server = alone().await;
    for (fault, frame, code) in [
        ("no mask", &b"\x81\x03[9]"[..], 1002),
        ("a reserved bit", b"\xc1\x80\0\0\0\0", 1002),
        ("a reserved opcode", b"\x83\x80\0\0\0\0", 1002),
        ("a continuation without a start", b"\x80\x80\0\0\0\0", 1002),
        ("a fragmented ping", b"\x09\x80\0\0\0\0", 1002),
        ("Latin-1 text", b"\x81\x81\0\0\0\0\xe4", 1007),
        ("a Latin-1 close reason", b"\x88\x83\0\0\0\0\x03\xe8\xe4", 1007),
    ] {
        let mut raw = Raw::to(&server).await;
        raw.socket.get_mut().write_all(frame).await.expect("sent");
        assert_eq!(raw.ending().await, Ending::Code(code), "{fault}");
    }
}

#[tokio::test]
async fn socket_and_sdk_are_served_under_a_path_prefix() {
    let (plain, routed) = (alone().await, built(builder(MemoryAdapter::default(), "routed")).await);
    routed.routes(Router::new().route("/own/roomraft.js", get(async || "a patched client")));
    routed.start().await.expect("started");
    for (server, prefix, content) in [
        (&plain, "/games/one", "Client=class"),
        (&routed, "/games/one", "Client=class"),
        (&routed, "/own", "a patched client"),
    ] {
        Raw::open(server, prefix).await.expect("connected").assert_alive().await;
        let request = format!("GET {prefix}/roomraft.js?v=2 HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        let response = exchange(server, request.as_bytes()).await;
        assert!(response.contains(content), "{response}");
    }
    let request = b"GET /games/one/roomraft-steps.js HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    assert!(exchange(&plain, request).await.contains("function predict"));
}

#[tokio::test]
async fn null_origin_is_subject_to_the_allow_list() {
    for (origins, connects) in [(&[][..], true), (&["https://play.example.com"], false), (&["null"], true)] {
        let origins = origins.iter().map(|origin| origin.parse().expect("an origin")).collect();
        let server = limited(GatewayConfig { origins, ..GatewayConfig::default() }).await;
        assert_eq!(Raw::with(&server, &[("origin", "null")]).await.is_ok(), connects);
    }
}

/// An authenticator that rejects every connection, and returns the request's `Cookie` header as the reason.
#[derive(Debug)]
struct EchoCookies;

#[async_trait]
impl Authenticator for EchoCookies {
    async fn connect(&self, request: &AuthRequest) -> Result<Option<User>, AuthError> {
        Err(AuthError(request.header("cookie").unwrap_or_default().to_owned()))
    }

    async fn authenticate(&self, _token: &str) -> Result<User, AuthError> {
        unreachable!("nobody connects")
    }
}

#[tokio::test]
async fn authenticator_sees_large_and_non_ascii_cookies() {
    let server = run(builder(MemoryAdapter::default(), "cookies").authentication(EchoCookies)).await;
    let cookies = format!("city=Köln; session={}", "x".repeat(8192));
    let request = format!("{UPGRADE}{KEY}sec-websocket-version: 13\r\ncookie: {cookies}\r\n\r\n");
    let response = exchange(&server, request.as_bytes()).await;
    assert!(response.contains(&cookies) && response.contains("www-authenticate"), "{response}");
}

#[tokio::test]
async fn only_the_own_or_a_listed_page_sends_credentials() {
    for (listed, page, is_trusted) in [
        (None, "", true),
        (None, "origin: https://X:8443\r\n", true),
        (None, "origin: https://play.example\r\nx-forwarded-host: play.example\r\n", true),
        (None, "origin: https://other.example\r\n", false),
        (None, "origin: null\r\n", false),
        (Some("https://other.example"), "origin: https://other.example\r\n", true),
    ] {
        let origins = listed.iter().map(|origin| origin.parse().expect("an origin")).collect();
        let config = GatewayConfig { origins, ..GatewayConfig::default() };
        let server =
            run(builder(MemoryAdapter::default(), "cookies").gateway(config).authentication(EchoCookies)).await;
        let request = format!("{UPGRADE}{KEY}sec-websocket-version: 13\r\n{page}cookie: session=ada\r\n\r\n");
        let response = exchange(&server, request.as_bytes()).await;
        assert!(response.contains("401") && response.contains("session=ada") == is_trusted, "{page}{response}");
    }
}

#[tokio::test]
async fn several_connection_lines_are_one_list() {
    let server = run(builder(MemoryAdapter::default(), "lines").authentication(EchoCookies)).await;
    let upgrade = UPGRADE.replace("connection:", "connection: keep-alive\r\nconnection:");
    let request = format!("{upgrade}{KEY}sec-websocket-version: 13\r\ncookie: a handshake\r\n\r\n");
    let response = exchange(&server, request.as_bytes()).await;
    assert!(response.contains("a handshake"), "{response}");
}
