//! Per-connection resource limits and their enforcement.

use std::time::Duration;

use futures_util::SinkExt;
use roomraft::gateway::GatewayConfig;
use roomraft::server::Server;
use serde_json::json;
use test_support::{player::Player, wait::until};
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::{RELAY, address, alone, limited},
    raw::{Ending, Raw, code, fragments},
};

#[tokio::test]
async fn message_at_the_size_limit_is_accepted() {
    let server = limited(GatewayConfig { message_bytes_max: 4096, ..GatewayConfig::default() }).await;
    let mut raw = Raw::to(&server).await;
    let around = r#"[0,1,"Fly",""]"#.len();
    let largest = json!([0, 1, "Fly", "x".repeat(4096 - around)]).to_string();
    assert_eq!(largest.len(), 4096);
    raw.send(Message::text(largest)).await;
    assert_eq!(code(&raw.packet().await), "NOT_FOUND");
}

#[tokio::test]
async fn oversized_message_closes_with_1009() {
    let server = alone().await;
    for bytes in [1024 * 1024 + 1, 4 * 1024 * 1024] {
        let mut raw = Raw::to(&server).await;
        // The server may close the connection mid-write.
        let _ = raw.socket.send(Message::text("x".repeat(bytes))).await;
        assert_eq!(raw.ending().await, Ending::Code(1009), "{bytes} bytes");
    }
    Raw::to(&server).await.assert_alive().await;
}

#[tokio::test]
async fn oversized_fragmented_message_closes_with_1009() {
    let server = limited(GatewayConfig { message_bytes_max: 4096, ..GatewayConfig::default() }).await;
    let mut raw = Raw::to(&server).await;
    for fragment in fragments(&"x".repeat(1024), 5) {
        let _ = raw.socket.send(Message::Frame(fragment)).await;
    }
    assert_eq!(raw.ending().await, Ending::Code(1009));
}

#[tokio::test]
async fn exceeding_the_packet_rate_delays_reading_and_drops_nothing() {
    let config = GatewayConfig { packets_per_second: 20, packets_burst: 5, ..GatewayConfig::default() };
    let server = limited(config).await;
    let mut raw = Raw::to(&server).await;
    let began = std::time::Instant::now();
    for number in 0..45 {
        raw.say(json!([9, number])).await;
    }
    let (mut echoes, mut notices) = (Vec::new(), Vec::new());
    while echoes.len() < 45 {
        let packet = raw.packet().await;
        match packet[1].as_u64() {
            Some(number) => echoes.push(number),
            None => notices.push(packet),
        }
    }
    assert_eq!(echoes, Vec::from_iter(0..45));
    assert!(began.elapsed().as_millis() >= 2_000);
    assert_eq!(notices[0][2]["data"]["code"], "RATE_LIMITED");
    assert!(notices.len() > 1 && notices[1..].iter().all(|notice| notice[1] == "$busy"), "{notices:?}");
}

#[tokio::test]
async fn exceeding_the_byte_rate_delays_reading_and_sends_a_busy_notice() {
    let server = limited(GatewayConfig {
        packets_per_second: 32,
        message_bytes_max: 64 * 1024,
        send_queue_bytes: 128 * 1024,
        ..GatewayConfig::default()
    });
    let mut raw = Raw::to(&server.await).await;
    // The limit is a burst of 64 KiB, then 32 KiB per second.
    for _ in 0..2 {
        raw.send(Message::text(json!([3, "Unknown", "x".repeat(56 * 1024)]).to_string())).await;
    }
    raw.say(json!([9])).await;
    assert_eq!(raw.packet().await, json!([3, "$busy", {}]));
    assert_eq!(raw.packet().await, json!([9]), "then it is read");
}

#[tokio::test]
async fn too_many_malformed_packets_close_with_1008() {
    let server = limited(GatewayConfig { malformed_max: 4, ..GatewayConfig::default() }).await;
    let mut raw = Raw::to(&server).await;
    for garbage in ["garbage", "[[[[[[[[[[", r#"[3,"RoomMessage",5]"#] {
        raw.send(Message::text(garbage)).await;
    }
    raw.send(Message::binary(vec![0xff, 0xfe, 0x00])).await;
    assert_eq!(raw.packet().await[2]["type"], "$error", "for the room message");
    raw.assert_alive().await;
    raw.send(Message::text("[".repeat(100_000))).await;
    assert_eq!(raw.ending().await, Ending::Code(1008));
}

#[tokio::test]
async fn send_queue_overflow_drops_only_the_slow_player() {
    let server = limited(GatewayConfig { send_queue: 64, ..GatewayConfig::default() }).await;
    let _slow = Raw::to(&server).await;
    let mut good = Raw::to(&server).await;
    until("both to be connected", async || if server.connections() == 2 { Ok(()) } else { Err(server.connections()) })
        .await;
    let filler = "x".repeat(256 * 1024);
    let mut sent = 0;
    while server.broadcast("filler", json!(filler)) == 2 {
        assert_eq!(good.packet().await[1], json!("filler"), "the other one gets them all");
        sent += 1;
        assert!(sent < 1_000, "a quarter of a gigabyte waits for a player that does not read");
    }
    assert_eq!(good.packet().await[1], json!("filler"));
    until(
        "the slow one to be gone",
        async || if server.connections() == 1 { Ok(()) } else { Err(server.connections()) },
    )
    .await;
    good.assert_alive().await;
}

/// Returns a player who reads nothing, and whose socket is full. The filler is too large to count against its queue.
async fn stalled_player() -> (Server, Raw) {
    let server = limited(GatewayConfig::default()).await;
    let mut raw = Raw::to(&server).await;
    raw.assert_alive().await;
    assert_eq!(server.broadcast("filler", json!("x".repeat(15 << 20))), 1);
    (server, raw)
}

#[tokio::test]
async fn history_of_small_messages_waits_for_its_reader() {
    let (server, mut raw) = stalled_player().await;
    for number in 0..10_000 {
        assert_eq!(server.broadcast("stroke", json!(number)), 1, "message {number}");
    }
    assert_eq!(raw.packet().await[1], "filler");
    for number in 0..10_000 {
        assert_eq!(raw.packet().await, json!([3, "stroke", number]));
    }
}

#[tokio::test]
async fn overhead_of_small_messages_counts_against_the_send_queue() {
    let (server, _raw) = stalled_player().await;
    let queued = (0..100_000).take_while(|_| server.broadcast("stroke", json!(0)) == 1).count();
    let fitting = GatewayConfig::default().send_queue_bytes / (r#"[3,"stroke",0]"#.len() + 80);
    assert!(queued.abs_diff(fitting) <= 2, "{queued} instead of {fitting}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_reader_gets_messages_intact_and_in_order() {
    /// A message size that exceeds the kernel's socket buffer, to force partial writes.
    const LARGE: usize = 900 * 1024;
    let config = GatewayConfig { send_queue_bytes: 256 * 1024 * 1024, ..GatewayConfig::default() };
    let server = limited(config).await;
    let (mut ann, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let (mut bob, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    for round in 0..3 {
        let sizes: Vec<usize> = (0..20).map(|number| if number % 4 == 3 { 3 } else { LARGE - number }).collect();
        bob.stop_reading();
        for size in &sizes {
            ann.say("text", json!("x".repeat(*size))).await.expect("connected");
        }
        for size in sizes {
            let heard = bob.heard("text").await.expect("connected");
            assert_eq!(heard["data"].as_str().map(str::len), Some(size), "round {round}");
        }
    }
}

#[tokio::test]
async fn ping_timeout_drops_only_unresponsive_players() {
    let server = limited(GatewayConfig { ping_interval: Duration::from_secs(3), ..GatewayConfig::default() }).await;
    let mut alive = Raw::to(&server).await;
    // This socket is never read, so it answers no pings.
    let _silent = Raw::to(&server).await;
    until("both to be connected", async || if server.connections() == 2 { Ok(()) } else { Err(server.connections()) })
        .await;
    while server.connections() == 2 {
        // Reading the socket answers the pings.
        let message = alive.next().await.expect("it is not closed").expect("it works");
        assert!(matches!(message, Message::Ping(_)), "{message:?}");
    }
    alive.assert_alive().await;
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn connections_above_the_limit_get_503() {
    let server = limited(GatewayConfig { connections_max: 1, ..GatewayConfig::default() }).await;
    let (first, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let refused = Player::connect(&address(&server)).await.err().expect("full");
    assert!(format!("{refused:?}").contains("503"), "{refused:?}");
    first.cut();
    until("a place to be free", async || Player::connect(&address(&server)).await.map(drop)).await;
}
