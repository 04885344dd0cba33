//! The close frame follows a pong, because Godot drops the messages that it reads together with that frame.

use std::time::{Duration, Instant};

use roomraft::server::Server;
use serde_json::{Value, json};
use test_support::wait::DEADLINE;
use tokio::{io::AsyncReadExt, time::timeout};
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::alone,
    raw::{Ending, Raw},
};

/// Returns a player in a room, and its session token.
async fn seated(server: &Server) -> (Raw, Value) {
    let mut player = Raw::to(server).await;
    let token = player.call("JoinRoom", json!({ "roomType": "relay" })).await[2]["sessionToken"].take();
    (player, token)
}

/// Returns a player that has just read the `$left` of a takeover, and the connection that has its seat.
async fn replaced(server: &Server) -> (Raw, Raw) {
    let ((mut first, token), mut second) = (seated(server).await, Raw::to(server).await);
    second.call("ReconnectRoom", json!({ "sessionToken": token })).await;
    while first.packet().await[2]["type"] != "$left" {}
    (first, second)
}

#[tokio::test]
async fn ping_separates_the_last_message_from_the_close() {
    let server = alone().await;
    let (mut first, _second) = replaced(&server).await;
    assert!(matches!(first.next().await, Some(Ok(Message::Ping(_)))));
    assert_eq!(first.ending().await, Ending::Code(1000));
}

#[tokio::test]
async fn player_that_closes_instead_of_answering_gets_a_close_frame() {
    let server = alone().await;
    let (mut first, _second) = replaced(&server).await;
    first.socket.close(None).await.expect("connected");
    while !first.next().await.expect("a close frame").expect("no reset").is_close() {}
}

#[tokio::test]
async fn stop_waits_half_a_second_for_a_player_that_never_answers() {
    let server = alone().await;
    let mut mute = Raw::to(&server).await;
    mute.assert_alive().await;
    let began = Instant::now();
    let read_close = async {
        // Reading below the WebSocket library answers no pings.
        let mut bytes = Vec::new();
        while !bytes.ends_with(b"stopping") {
            assert_ne!(mute.socket.get_mut().read_buf(&mut bytes).await.expect("connected"), 0, "no close frame");
        }
        began.elapsed()
    };
    let stop = async { server.stop(false).await.expect("stopped") };
    let ((), waited) = timeout(DEADLINE, async { tokio::join!(stop, read_close) }).await.expect("it stops");
    assert!(waited >= Duration::from_millis(500), "{waited:?}");
    assert_eq!(server.connections(), 0);
}
