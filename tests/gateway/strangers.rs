//! Non-WebSocket traffic on the gateway port.

use std::time::Duration;

use roomraft::{gateway::GatewayConfig, server::Server};
use test_support::{player::Player, wait::DEADLINE};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::cluster::{RELAY, address, alone, limited};

#[tokio::test]
async fn random_bytes_close_only_their_own_connection() {
    let server = alone().await;
    let mut bytes = [0u8; 512];
    for seed in 1..=40u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        for byte in &mut bytes {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            *byte = state.to_le_bytes()[0];
        }
        // End with a blank line, so that the server does not wait for more headers.
        bytes[508..].copy_from_slice(b"\r\n\r\n");
        let answer = exchange(&server, &bytes).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
    }
    Player::join(&address(&server), RELAY).await.expect("players are served as before");
}

#[tokio::test]
async fn plain_http_request_gets_426() {
    let server = alone().await;
    let answer = exchange(&server, b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 426") && answer.contains("WebSocket"), "{answer}");
}

#[tokio::test]
async fn sdk_files_are_served_with_cors_and_etag() {
    let server = alone().await;
    for (path, kind, part) in [
        ("/roomraft.js", "text/javascript", "Client=class"),
        ("/roomraft.d.ts", "application/typescript", "export interface Room"),
        ("/roomraft-steps.js", "text/javascript", "function predict("),
        ("/roomraft-steps.d.ts", "application/typescript", "export interface Prediction"),
        ("/Roomraft.cs", "text/plain", "public sealed class Client"),
    ] {
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\norigin: https://play.example.com\r\n");
        let answer = exchange(&server, format!("{request}\r\n").as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(part), "{answer}");
        for header in [&format!("content-type: {kind}; charset=utf-8"), "access-control-allow-origin: *"] {
            assert!(answer.contains(header), "{header}: {answer}");
        }
        let tag = answer.lines().find_map(|line| line.strip_prefix("etag: ")).expect("a tag");
        let unchanged = exchange(&server, format!("{request}if-none-match: {tag}\r\n\r\n").as_bytes()).await;
        assert!(unchanged.starts_with("HTTP/1.1 304") && !unchanged.contains(part), "{unchanged}");
    }
}

#[tokio::test]
async fn incomplete_handshake_times_out() {
    let config = GatewayConfig { handshake_timeout: Duration::from_millis(200), ..GatewayConfig::default() };
    let server = limited(config).await;
    for beginning in [&b""[..], b"GET / HTTP/1.1\r\nhost: x\r\n"] {
        let answer = exchange(&server, beginning).await;
        assert!(!answer.contains("101 Switching"), "{answer}");
    }
}

/// Sends `bytes` and reads until the server closes the connection. Panics on timeout.
pub(crate) async fn exchange(server: &Server, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(server.address()).await.expect("connected");
    // The server may close the connection mid-write.
    let _ = stream.write_all(bytes).await;
    let mut answer = Vec::new();
    let end = timeout(DEADLINE, stream.read_to_end(&mut answer)).await;
    // A connection reset also counts as closed.
    let _ = end.expect("the server ends the connection");
    String::from_utf8_lossy(&answer).into_owned()
}
