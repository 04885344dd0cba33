//! Players that leave or disconnect while their room migrates.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use roomraft::{
    adapter::MemoryAdapter,
    model::RoomId,
    room::{Player as InRoom, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{player::Player, wait::until};
use tokio::sync::Semaphore;

use super::{
    cluster::{FLEETING, address, builder, built, relay, relaying},
    raw::Raw,
};

/// A room that records events in a journal shared by all servers. The message `wait` blocks it until `gate` opens.
#[derive(Clone)]
struct Witness {
    journal: Arc<Mutex<Vec<String>>>,
    gate: Arc<Semaphore>,
}

#[async_trait]
impl RoomHooks for Witness {
    async fn on_message(&mut self, _: &mut RoomContext, _: &InRoom, said: &str, _: Value) -> Result<(), RoomError> {
        self.journal.lock().push(said.to_owned());
        if said == "wait" {
            self.gate.acquire().await.map_err(|error| error.to_string())?.forget();
        }
        Ok(())
    }

    async fn on_leave(&mut self, _: &mut RoomContext, _: &InRoom, reason: &str) -> Result<(), RoomError> {
        self.journal.lock().push(reason.to_owned());
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(json!({}))
    }
}

/// Migrates a room while a player sends `sell` and then departs by calling `go`. Asserts that the room's journal
/// becomes `expected`.
async fn assert_journal(of_a: bool, go: impl AsyncFnOnce(Raw, &Server), expected: &[&str]) {
    let (memory, witness) =
        (MemoryAdapter::default(), Witness { journal: Arc::default(), gate: Arc::new(Semaphore::new(0)) });
    let start = async |name| {
        let server = built(builder(memory.sibling(), name).relay(relay())).await;
        let witness = witness.clone();
        let config = RoomConfig { reconnect_grace: Duration::from_mins(1), ..RoomConfig::default() };
        server.define("witnessed", config, move || witness.clone()).expect("a valid type");
        server.start().await.expect("the backend is there");
        server
    };
    let [a, b] = [start("a").await, start("b").await];
    let ann = Player::connect(&address(&a)).await.expect("connected");
    let (_ann, place) = ann.join_with(json!({ "roomType": "witnessed" })).await.expect("a seat");
    let gateway = if of_a { &a } else { &b };
    let mut bob = Raw::to(gateway).await;
    assert_eq!(bob.call("JoinRoom", json!({ "roomId": place.room_id })).await[0], 1);
    bob.say(json!([3, "RoomMessage", { "type": "wait" }])).await;
    let heard = async || witness.journal.lock().clone();
    until("the room to stand still", async || if heard().await == ["wait"] { Ok(()) } else { Err(heard().await) })
        .await;

    let (room_id, to): (RoomId, _) =
        (place.room_id.parse().expect("a room id"), b.manager().options().server_id.clone());
    let (moved, ()) = tokio::join!(a.manager().migrate_room(&room_id, &to), async {
        // The migration request is now in the mailbox, behind the blocked hook.
        bob.say(json!([3, "RoomMessage", { "type": "sell" }])).await;
        go(bob, gateway).await;
        witness.gate.add_permits(1);
    });
    moved.expect("it moves");
    until("all that it has said", async || if heard().await == expected { Ok(()) } else { Err(heard().await) }).await;
}

/// Sends `LeaveRoom` and waits until the gateway has read it.
async fn leave(mut bob: Raw, _: &Server) {
    bob.say(json!([0, 2, "LeaveRoom", {}])).await;
    bob.call("Fly", json!({})).await;
    tokio::spawn(bob.ending());
}

#[tokio::test]
async fn migration_keeps_message_sent_before_leaving() {
    Box::pin(assert_journal(true, leave, &["wait", "sell", "left"])).await;
}

#[tokio::test]
async fn migration_keeps_relayed_message_sent_before_leaving() {
    Box::pin(assert_journal(false, leave, &["wait", "sell", "left"])).await;
}

#[tokio::test]
async fn migration_keeps_message_sent_before_disconnecting() {
    let hang_up = async |bob: Raw, gateway: &Server| {
        drop(bob);
        until("the end of its connection", async || match gateway.connections() {
            1 => Ok(()),
            open => Err(open),
        })
        .await;
    };
    Box::pin(assert_journal(true, hang_up, &["wait", "sell"])).await;
}

/// The room has no grace period, so a message would be lost if the disconnect overtook it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_message_arrives_once_at_any_migration_stage() {
    let servers = relaying().await;
    let witness = Witness { journal: Arc::default(), gate: Arc::new(Semaphore::new(0)) };
    for server in &servers {
        let witness = witness.clone();
        server.define(FLEETING, RoomConfig::new().max_players(100), move || witness.clone()).expect("a valid type");
    }
    let (source, target) = (servers[0].manager(), &servers[1].manager().options().server_id);
    for round in 0..8 {
        let (_host, place) = Player::connect(&address(&servers[0]))
            .await
            .expect("connected")
            .join_with(json!({ "roomType": FLEETING, "metadata": { "round": round } }))
            .await
            .expect("a seat");
        let room_id: RoomId = place.room_id.parse().expect("a room id");
        let mut players = Vec::new();
        for server in servers.iter().cycle().take(18) {
            let mut player = Raw::to(server).await;
            assert_eq!(player.call("JoinRoom", json!({ "roomId": room_id })).await[0], 1);
            players.push(player);
        }
        let hang_up = async |players: Vec<Raw>| {
            for mut player in players {
                player.say(json!([3, "RoomMessage", { "type": "sell" }])).await;
                player.socket.close(None).await.expect("connected");
                player.ending().await;
            }
        };
        hang_up(players.split_off(players.len() - round)).await;
        let (moved, ()) = tokio::join!(source.migrate_room(&room_id, target), hang_up(players));
        moved.expect("it moves");
        until("each last message", async || {
            let sold = witness.journal.lock().iter().filter(|entry| *entry == "sell").count();
            if sold == 18 * (round + 1) { Ok(()) } else { Err((round, sold)) }
        })
        .await;
    }
}
