//! A room learns why a direct or relayed player is disconnected.

use std::time::Duration;

use roomraft::{
    adapter::MemoryAdapter,
    gateway::GatewayConfig,
    room::{DisconnectCause, Player, RoomHandle},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{
    player::Player as Client,
    wait::{until, until_promptly},
};

use crate::cluster::{LEDGER, address, builder, relay, run};

async fn start(ping_interval: Duration) -> ([Server; 2], RoomHandle) {
    let memory = MemoryAdapter::default();
    let config =
        GatewayConfig { ping_interval, message_bytes_max: 65_536, malformed_max: 1, ..GatewayConfig::default() };
    let start = async |name| run(builder(memory.sibling(), name).gateway(config.clone()).relay(relay())).await;
    let servers = [start("a").await, start("b").await];
    let room = servers[0].manager().create(&LEDGER.parse().expect("a type"), Value::Null).await.expect("a room");
    (servers, room)
}

async fn join(gateway: &Server, room: &RoomHandle) -> (Client, Player) {
    let client = Client::connect(&address(gateway)).await.expect("a connection");
    let (client, place) = client.join_with(json!({ "roomId": room.id() })).await.expect("a seat");
    (client, room.player(&place.player_id.parse().expect("an id")).expect("it is in the room"))
}

async fn cause(player: &Player) -> DisconnectCause {
    until("the disconnect", async || player.disconnect_cause().ok_or("connected")).await
}

#[tokio::test]
async fn room_tells_the_causes_apart() {
    let (servers, room) = start(Duration::from_mins(10)).await;
    for gateway in &servers {
        let (client, player) = join(gateway, &room).await;
        assert_eq!(player.disconnect_cause(), None);
        let mut socket = client.into_socket();
        socket.close(None).await.expect("a close frame");
        assert_eq!(cause(&player).await, DisconnectCause::Closed);

        let (client, player) = join(gateway, &room).await;
        client.cut();
        assert_eq!(cause(&player).await, DisconnectCause::Broken);

        for (bytes, expected) in [(70_000, DisconnectCause::Oversize), (1, DisconnectCause::Malformed)] {
            let (mut client, player) = join(gateway, &room).await;
            for _ in 0..2 {
                _ = client.send_text(&"x".repeat(bytes)).await;
            }
            assert_eq!(cause(&player).await, expected);
        }

        let (mut client, player) = join(gateway, &room).await;
        client.stop_reading();
        let flood = async || {
            player.send_binary(vec![0; 500_000].into());
            player.disconnect_cause().ok_or("connected")
        };
        assert_eq!(until_promptly("a full queue", flood).await, DisconnectCause::Slow);
    }
    let [from, to] = servers.each_ref().map(Server::manager);
    from.migrate_room(room.id(), &to.options().server_id).await.expect("a move");
    let moved = to.room(room.id()).expect("it runs there");
    assert_eq!(cause(&moved.players()[0]).await, DisconnectCause::RoomRestored);

    let (_client, player) = join(&servers[0], &moved).await;
    _ = servers[0].stop(false).await;
    assert_eq!(cause(&player).await, DisconnectCause::GatewayStopped);
}

#[tokio::test]
async fn unanswered_pings_count_as_silence() {
    let ([owner, other], room) = start(Duration::from_secs(1)).await;
    let mut joined = [join(&owner, &room).await, join(&other, &room).await];
    for (client, _) in &mut joined {
        client.stop_reading();
    }
    for (_, player) in &joined {
        assert_eq!(cause(player).await, DisconnectCause::Silent);
    }
}
