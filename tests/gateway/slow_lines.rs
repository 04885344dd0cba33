//! Tests large messages on slow connections. Each transfer must last longer than the ping timeout. The tests therefore
//! open a second, idle connection and keep transferring until the idle connection times out.

use std::time::Duration;

use roomraft::{gateway::GatewayConfig, server::Server};
use serde_json::json;
use test_support::wait::DEADLINE;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{interval, timeout},
};

use super::{
    cluster::{RELAY, limited},
    raw::Raw,
};

async fn impatient_server() -> Server {
    limited(GatewayConfig { ping_interval: Duration::from_millis(500), ..GatewayConfig::default() }).await
}

async fn idle_timeout(server: &Server) {
    let mut idle = Raw::to(server).await;
    // Read the TCP stream directly, because the WebSocket layer would answer the pings.
    let _ = timeout(DEADLINE, idle.socket.get_mut().read_to_end(&mut Vec::new())).await.expect("it is closed");
}

#[tokio::test]
async fn echo_repeats_a_heartbeats_integer_and_nothing_else() {
    let server = limited(GatewayConfig::default()).await;
    let mut raw = Raw::to(&server).await;
    for (heartbeat, echo) in [
        (json!([9, 0]), json!([9, 0])),
        (json!([9.0, 7.0, "more"]), json!([9, 7])),
        (json!([9, 1_800_000_000_000_u64]), json!([9, 1_800_000_000_000_u64])),
        (json!([9]), json!([9])),
        (json!([9, "text"]), json!([9])),
        (json!([9, [7]]), json!([9])),
    ] {
        raw.say(heartbeat).await;
        assert_eq!(raw.packet().await, echo);
    }
}

#[tokio::test]
async fn slow_upload_gets_busy_notices_and_no_timeout() {
    let server = impatient_server().await;
    let mut raw = Raw::to(&server).await;
    let stream = raw.socket.get_mut();
    // A heartbeat that is padded to 4,096 bytes.
    stream.write_all(b"\x81\xfe\x10\0\0\0\0\0[9]").await.expect("sent");
    let (mut left, mut pace) = (4093, interval(Duration::from_millis(50)));
    let trickle = async {
        loop {
            pace.tick().await;
            stream.write_all(b" ").await.expect("still open");
            left -= 1;
        }
    };
    tokio::select! {
        () = trickle => {}
        () = idle_timeout(&server) => {}
    }
    stream.write_all(&b" ".repeat(left)).await.expect("still open");
    assert_eq!(raw.packet().await[1], "$busy");
    while raw.packet().await != json!([9]) {}
}

#[tokio::test]
async fn large_download_extends_the_ping_timeout() {
    let server = impatient_server().await;
    let mut raw = Raw::to(&server).await;
    raw.assert_alive().await;
    server.broadcast("drawing", json!("x".repeat(1_000_000)));
    idle_timeout(&server).await;
    assert_eq!(raw.packet().await[1], "drawing");
    raw.assert_alive().await;
}

#[tokio::test]
async fn large_messages_are_announced_to_compact_clients() {
    let server = limited(GatewayConfig { send_queue_bytes: 8 << 20, ..GatewayConfig::default() }).await;
    let mut raw = Raw::to(&server).await;
    raw.say(json!([0, 1, "JoinRoom", { "roomType": RELAY, "compactState": true }])).await;
    while raw.packet().await[2]["type"] != "$state" {}
    // Overflow the socket buffer, so that the last messages go through the send queue.
    let drawing = json!("x".repeat(1_000_000));
    for _ in 0..5 {
        server.broadcast("drawing", drawing.clone());
    }
    for _ in 0..5 {
        let announcement = raw.packet().await;
        let bytes = raw.next().await.expect("the drawing").expect("readable").len();
        assert_eq!(announcement, json!([3, "$busy", { "bytes": bytes }]));
    }
}
