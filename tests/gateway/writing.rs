//! Messages to players arrive intact, in order and promptly, with and without TLS.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use async_trait::async_trait;
use futures_util::SinkExt;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use roomraft::{
    adapter::MemoryAdapter,
    gateway::{GatewayConfig, GatewayTls},
    room::{Player as Seated, RoomConfig, RoomContext, RoomError, RoomHooks},
};
use serde_json::{Value, json};
use socket2::SockRef;
use test_support::{
    player::Player,
    tls::{SelfSigned, trust},
    wait::until,
};
use tokio::{
    runtime::Builder,
    sync::oneshot,
    task::{LocalSet, yield_now},
};
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::{address, builder, limited},
    raw::Raw,
};

/// A message size that exceeds the kernel's socket buffer, so that the write blocks.
const BLOCKING_SIZE: usize = 6_000_000;
/// Sizes near the boundaries of a frame header, a TLS record and the gateway's buffer.
const SIZES: [usize; 7] = [0, 1, 100, 1_000, 16_370, 65_500, 70_000];

async fn assert_received(player: &mut Raw, sent: &[usize], read: &mut usize, count: usize) {
    for (number, size) in sent.iter().enumerate().skip(*read).take(count) {
        let data = player.packet().await[2].take();
        assert_eq!((&data[0], data[1].as_str().map(str::len)), (&json!(number), Some(*size)));
        *read += 1;
    }
}

#[tokio::test]
async fn interleaved_io_keeps_messages_intact_and_ordered() {
    // Writes are batched only inside a spawned task.
    let tasks = LocalSet::new();
    tasks.run_until(tasks.spawn_local(alternate())).await.expect("no panic");
}

async fn alternate() {
    let certificate = SelfSigned::generate();
    let tls = GatewayTls { certificate: certificate.file.clone(), key: certificate.key.clone() };
    for (scheme, tls) in [("ws", None), ("wss", Some(tls))] {
        let config = GatewayConfig { tls, send_queue: 1 << 20, send_queue_bytes: 1 << 30, ..GatewayConfig::default() };
        let server = limited(config).await;
        let url = format!("{scheme}://{}/", server.address());
        let player = Player::connect_by(&url, Some(trust(certificate.der.clone())), None).await;
        let mut player = Raw { socket: player.expect("connected").into_socket() };
        SockRef::from(player.socket.get_ref().get_ref()).set_recv_buffer_size(128 * 1024).expect("an option");
        until("its connection", async || if server.connections() == 1 { Ok(()) } else { Err(()) }).await;
        let (mut chance, mut sent, mut read) = (StdRng::seed_from_u64(1), Vec::new(), 0);
        let broadcast = |sent: &mut Vec<usize>, size| {
            assert_eq!(server.broadcast("text", json!([sent.len(), "x".repeat(size)])), 1);
            sent.push(size);
        };
        for round in 0..6 {
            if round % 2 == 1 {
                broadcast(&mut sent, BLOCKING_SIZE);
            }
            for _ in 0..chance.random_range(1..120) {
                match chance.random_range(0..20) {
                    0 => {
                        for _ in 0..chance.random_range(0..1_000) {
                            broadcast(&mut sent, 1);
                            assert_received(&mut player, &sent, &mut read, 1).await;
                        }
                    }
                    1 => player.send(Message::Ping("?".into())).await,
                    2 | 3 => (0..300).for_each(|_| broadcast(&mut sent, 1)),
                    4..9 => yield_now().await,
                    _ => broadcast(&mut sent, *SIZES.choose(&mut chance).expect("sizes")),
                }
            }
            assert_received(&mut player, &sent, &mut read, usize::MAX).await;
        }
    }
}

#[tokio::test]
async fn message_being_written_is_exempt_from_queue_limit() {
    let server = limited(GatewayConfig::default()).await;
    let mut player = Raw::to(&server).await;
    player.assert_alive().await;
    let sent = [1, 5_000_000, 4_000_000];
    let sending = async move {
        for (number, size) in sent.into_iter().enumerate() {
            server.broadcast("text", json!([number, "x".repeat(size)]));
        }
        server
    };
    let _server = tokio::spawn(sending).await.expect("no panic");
    assert_received(&mut player, &sent, &mut 0, usize::MAX).await;
    player.assert_alive().await;
}

/// A room that blocks its thread, either for 10 ms or until the test releases it.
struct Busy(Arc<Mutex<mpsc::Receiver<()>>>);

#[async_trait]
impl RoomHooks for Busy {
    async fn on_message(
        &mut self,
        _: &mut RoomContext,
        player: &Seated,
        kind: &str,
        _: Value,
    ) -> Result<(), RoomError> {
        match kind {
            "compute" => std::thread::sleep(Duration::from_millis(10)),
            "block" => _ = self.0.lock().recv(),
            _ => player.send(kind, &()),
        }
        Ok(())
    }
}

#[tokio::test]
async fn busy_room_does_not_delay_outgoing_messages() {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread");
    let (release, released) = mpsc::channel();
    let released = Arc::new(Mutex::new(released));
    let start = async move {
        let server = builder(MemoryAdapter::default(), "busy").build().await.expect("a free port");
        server.define("busy", RoomConfig::new(), move || Busy(Arc::clone(&released))).expect("a valid type");
        server.start().await.expect("memory");
        server
    };
    let server = runtime.spawn(start).await.expect("no panic");
    let (player, _) = Player::join(&address(&server), "busy").await.expect("a seat");
    let mut player = Raw { socket: player.into_socket() };
    for kind in ["echo", "compute", "block"] {
        player.socket.feed(Message::text(json!([3, "RoomMessage", { "type": kind }]).to_string())).await.expect("open");
    }
    player.socket.flush().await.expect("open");
    assert_eq!(player.packet().await[2]["type"], "echo");
    drop(release);
    runtime.shutdown_background();
}

#[tokio::test]
async fn blocked_thread_does_not_stall_other_writers() {
    let server =
        Arc::new(limited(GatewayConfig { ping_interval: Duration::from_hours(1), ..GatewayConfig::default() }).await);
    let mut player = Raw::to(&server).await;
    player.assert_alive().await;
    let ((release, released), (report, is_blocked)) = (mpsc::channel::<()>(), oneshot::channel());
    let sender = Arc::clone(&server);
    let blocked = Builder::new_current_thread().build().expect("a runtime");
    let blocked = std::thread::spawn(move || {
        blocked.block_on(blocked.spawn(async move {
            sender.broadcast("text", json!([0, ""]));
            (report.send(()), released.recv())
        }))
    });
    is_blocked.await.expect("it runs");
    server.broadcast("text", json!([1, ""]));
    assert_received(&mut player, &[0, 0], &mut 0, usize::MAX).await;
    drop(release);
    assert!(blocked.join().is_ok());
}
