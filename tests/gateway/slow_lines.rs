//! Large messages on slow connections. A slow transfer lasts until an idle connection that was opened later has timed out.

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
    // Reads below the WebSocket, which would answer the pings.
    let _ = timeout(DEADLINE, idle.socket.get_mut().read_to_end(&mut Vec::new())).await.expect("it is closed");
}

#[tokio::test]
async fn a_slow_upload_keeps_the_connection_and_is_acknowledged_meanwhile() {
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
async fn a_large_download_gets_more_time_than_the_ping_timeout() {
    let server = impatient_server().await;
    let mut raw = Raw::to(&server).await;
    raw.beats().await;
    server.broadcast("drawing", json!("x".repeat(1_000_000)));
    idle_timeout(&server).await;
    assert_eq!(raw.packet().await[1], "drawing");
    raw.beats().await;
}

#[tokio::test]
async fn a_client_that_reads_compact_states_learns_the_size_of_each_large_message_first() {
    let server = limited(GatewayConfig { send_queue_bytes: 8 << 20, ..GatewayConfig::default() }).await;
    let mut raw = Raw::to(&server).await;
    raw.say(json!([0, 1, "JoinRoom", { "roomType": RELAY, "compactState": true }])).await;
    while raw.packet().await[2]["type"] != "$state" {}
    // More than the socket takes at once, so that the last ones go through the send queue.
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
