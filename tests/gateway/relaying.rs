//! Relaying: players that do not follow redirects play in rooms on other servers.

use std::time::Duration;

use roomraft::{
    adapter::{MemoryAdapter, MemoryOptions},
    gateway::{GatewayConfig, RedirectPolicy},
    model::RoomId,
    relay::RelayOptions,
    server::Server,
};
use serde_json::{Value, json};
use test_support::{
    network::Network,
    player::{Place, Player},
    wait::until,
};
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::{FLEETING, LEDGER, RELAY, address, builder, relay, relaying, run},
    greedy::in_stuck_room,
    raw::{Ending, Raw},
};

/// Joins by room type as a plain WebSocket client without redirect support.
async fn plain(server: &Server, room_type: &str) -> (Player, Place) {
    let player = Player::connect(&address(server)).await.expect("connected");
    let (player, place) = player.join_with(json!({ "roomType": room_type })).await.expect("a seat");
    assert_eq!(player.redirects, 0, "it would not have followed");
    (player, place)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_client_is_relayed_to_a_remote_room() {
    let [a, b, _c] = relaying().await;
    let (mut ann, place) = plain(&a, RELAY).await;
    let (mut bob, bobs) = plain(&b, RELAY).await;
    assert_eq!((&bobs.room_id, a.manager().rooms().len(), b.manager().rooms().len()), (&place.room_id, 1, 0));
    assert_eq!((a.relayed_players(), b.relayed_players()), (0, 1));

    bob.say("hi", json!({ "from": "elsewhere" })).await.expect("connected");
    assert_eq!(ann.heard("hi").await.expect("a message")["data"], json!({ "from": "elsewhere" }));
    ann.say("ho", json!([1.5, null])).await.expect("connected");
    assert_eq!(bob.heard("ho").await.expect("a message"), json!({ "from": place.player_id, "data": [1.5, null] }));

    assert_eq!(bob.call("LeaveRoom", json!({})).await, Ok(json!({ "success": true })));
    assert_eq!((a.manager().rooms()[0].player_count(), b.relayed_players()), (1, 0));
    let (_bob, again) = bob.join_with(json!({ "roomId": place.room_id })).await.expect("a seat again");
    assert_eq!(again.room_id, place.room_id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_preserves_order_and_binary_messages() {
    let [a, b, _c] = relaying().await;
    let (_ann, place) = plain(&a, RELAY).await;
    let mut raw = Raw::to(&b).await;
    let answer = raw.call("JoinRoom", json!({ "roomType": RELAY })).await;
    assert_eq!(
        (&answer[0], &answer[2]["roomId"], &answer[2]["relayed"]),
        (&json!(1), &json!(place.room_id), &json!(true))
    );
    assert_eq!(raw.packet().await[2]["type"], "$state");

    let (_ann, _) = plain(&a, LEDGER).await;
    let mut raw = Raw::to(&b).await;
    raw.call("JoinRoom", json!({ "roomType": LEDGER })).await;
    raw.say(json!([3, "RoomMessage", { "type": "\u{1}raw", "data": null }])).await;
    assert!(matches!(raw.next().await, Some(Ok(Message::Binary(bytes))) if bytes == "\u{1}raw"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirect_depends_on_the_policy_the_client_and_the_server_address() {
    let memory = MemoryAdapter::default();
    let start = async |name: &str, host: &str, redirect| {
        let distributed = roomraft::room::ManagerOptions {
            server_id: name.parse().expect("a name"),
            server_address: host.to_owned(),
            ..Default::default()
        };
        let gateway = GatewayConfig { redirect, ..GatewayConfig::default() };
        run(builder(memory.sibling(), name).distributed(distributed).gateway(gateway).relay(relay())).await
    };
    let public = start("public", "127.0.0.1", RedirectPolicy::Auto).await;
    let private = start("private", "", RedirectPolicy::Auto).await;
    let never = start("never", "", RedirectPolicy::Never).await;
    let always = start("always", "", RedirectPolicy::Always).await;
    let (_ann, _) = plain(&public, LEDGER).await;
    let redirects = async |server: &Server, input: Value| {
        let player = Player::connect(&address(server)).await.expect("connected");
        player.join_with(input).await.expect("a seat").0.redirects
    };
    let (follows, plain_join) = (json!({ "roomType": LEDGER, "reservations": true }), json!({ "roomType": LEDGER }));
    assert_eq!(redirects(&private, follows.clone()).await, 1);
    assert_eq!(redirects(&private, plain_join.clone()).await, 0);
    assert_eq!(redirects(&never, follows).await, 0);
    assert_eq!(redirects(&always, plain_join).await, 1);
    let (_bob, _) = plain(&private, FLEETING).await;
    assert_eq!(redirects(&public, json!({ "roomType": FLEETING, "reservations": true })).await, 0, "it is not public");
}

/// Sends the numbers `next..=last`.
async fn count(player: &mut Player, next: &mut u64, last: u64) {
    while *next <= last {
        player.say("count", json!(next)).await.expect("its socket stays open");
        *next += 1;
    }
}

/// Returns a player's ledger entry: the last number received, and all numbers received out of sequence.
async fn ledger(asks: &mut Player, of: Value) -> Value {
    asks.say("read", of).await.expect("its socket is open");
    loop {
        let (_, data) = asks.next_message().await.expect("an answer");
        assert_ne!(data["type"], "$left", "{data}");
        if data["type"] == "read" {
            return data["data"].clone();
        }
    }
}

/// The room migrates `ROOM_MOVES` times (default 12).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_arrive_once_in_order_during_migrations() {
    let moves: u64 = std::env::var("ROOM_MOVES").map_or(12, |moves| moves.parse().expect("ROOM_MOVES is a number"));
    let servers = relaying().await;
    let mut players = Vec::new();
    for server in &servers {
        for _ in 0..2 {
            players.push(plain(server, LEDGER).await);
        }
    }
    let room_id: RoomId = players[0].1.room_id.parse().expect("a room id");
    assert!(players.iter().all(|(_, place)| place.room_id == room_id.as_str()));

    let (done, is_done) = tokio::sync::watch::channel(false);
    let talking: Vec<_> = players
        .into_iter()
        .map(|(mut player, _)| {
            let is_done = is_done.clone();
            tokio::spawn(async move {
                let mut next = 1;
                while !*is_done.borrow() {
                    let last = next + 20;
                    count(&mut player, &mut next, last).await;
                    tokio::task::yield_now().await;
                }
                (player, next - 1)
            })
        })
        .collect();
    for number in 0..moves {
        let (from, to) =
            (&servers[usize::try_from(number % 3).unwrap()], &servers[usize::try_from((number + 1) % 3).unwrap()]);
        let target = to.manager().options().server_id.clone();
        from.manager().migrate_room(&room_id, &target).await.expect("it moves");
        until("the room there", async || to.manager().room(&room_id).ok_or("not yet")).await;
    }
    done.send_replace(true);
    let mut messages = 0;
    for task in talking {
        let (mut player, said) = task.await.expect("it talked to the end");
        assert_eq!(ledger(&mut player, Value::Null).await, json!([said, []]));
        messages += said;
    }
    println!("{messages} messages, {moves} moves");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_stop_is_transparent_to_relayed_players() {
    let [a, b, c] = relaying().await;
    let (mut host, hosts) = plain(&a, LEDGER).await;
    let (mut bob, bobs) = plain(&b, LEDGER).await;
    let (mut cleo, cleos) = plain(&c, LEDGER).await;
    assert_eq!((&hosts.room_id, &hosts.room_id), (&bobs.room_id, &cleos.room_id));
    let (mut by_host, mut by_bob, mut by_cleo) = (1, 1, 1);
    count(&mut bob, &mut by_bob, 100).await;
    count(&mut host, &mut by_host, 300).await;
    let stopping = tokio::spawn(async move { a.stop(true).await });
    count(&mut cleo, &mut by_cleo, 1000).await;
    stopping.await.expect("no panic").expect("it stops");
    count(&mut bob, &mut by_bob, 200).await;
    for (player, said) in [(&mut bob, 200), (&mut cleo, 1000)] {
        assert_eq!(ledger(player, Value::Null).await, json!([said, []]));
    }
    // The player `host` was connected to the stopped server. The messages that the server read before stopping must
    // have reached the room without gaps.
    assert_eq!(ledger(&mut bob, json!(hosts.player_id)).await[1], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_stay_connected_across_a_room_panic() {
    let [a, b, _c] = relaying().await;
    let (mut ann, place) = plain(&a, LEDGER).await;
    let (mut bob, _) = plain(&b, LEDGER).await;
    let mut next = 1;
    count(&mut bob, &mut next, 10).await;
    assert_eq!(ledger(&mut bob, Value::Null).await, json!([10, []]));
    let room = a.manager().room(&place.room_id.parse().expect("a room id")).expect("it runs here");
    room.save().await.expect("saved");
    count(&mut bob, &mut next, 15).await;
    assert_eq!(ledger(&mut bob, Value::Null).await, json!([15, []]));
    ann.say("panic", Value::Null).await.expect("connected");
    room.wait_until_ended().await;
    assert_eq!(ledger(&mut bob, Value::Null).await, json!([15, []]), "it goes on from its copy");
    count(&mut bob, &mut next, 20).await;
    assert_eq!(ledger(&mut bob, Value::Null).await, json!([20, []]));
    assert_eq!(ledger(&mut ann, Value::Null).await, json!([0, []]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_relayed_player_does_not_affect_others() {
    let memory = MemoryAdapter::default();
    let small = GatewayConfig { send_queue_bytes: 256 * 1024, packets_burst: 10_000, ..GatewayConfig::default() };
    let a = run(builder(memory.sibling(), "a").gateway(small.clone()).relay(relay())).await;
    let b = run(builder(memory, "b").gateway(small).relay(relay())).await;
    let (mut ann, _) = plain(&a, FLEETING).await;
    let (mut idle, _) = plain(&b, FLEETING).await;
    idle.stop_reading();
    let (mut bob, _) = plain(&b, FLEETING).await;
    let room = a.manager().rooms().remove(0);
    let content = "x".repeat(64 * 1024);
    let mut sent = 0;
    while room.player_count() == 3 {
        ann.say("much", json!(content)).await.expect("connected");
        bob.heard("much").await.expect("its own queue is empty");
        sent += 1;
        assert!(sent < 2000, "the idle one is still there");
    }
    bob.say("still", json!("here")).await.expect("connected");
    assert_eq!(ann.heard("still").await.expect("a message")["data"], "here");
    drop(idle);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newest_relayed_connection_takes_over_the_seat() {
    let [a, b, c] = relaying().await;
    let (mut ann, _) = plain(&a, RELAY).await;
    let mut first = Raw::to(&b).await;
    let joined = first.call("JoinRoom", json!({ "roomType": RELAY })).await;
    let mut second = Player::connect(&address(&c)).await.expect("connected");
    let back =
        second.call("ReconnectRoom", json!({ "sessionToken": joined[2]["sessionToken"] })).await.expect("a seat");
    assert_eq!(back["playerId"], joined[2]["playerId"]);
    assert_eq!(first.ending().await, Ending::Code(1000));
    second.say("me", json!(1)).await.expect("connected");
    assert_eq!(ann.heard("me").await.expect("a message")["from"], back["playerId"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_gateway_does_not_reclaim_a_seat_after_its_player_reconnects_elsewhere() {
    let options = MemoryOptions { server_ttl: Duration::from_secs(2), ..MemoryOptions::default() };
    let memory = MemoryAdapter::new(options);
    let gateway = GatewayConfig { ping_interval: Duration::from_secs(3), ..GatewayConfig::default() };
    let start = async |name| run(builder(memory.sibling(), name).gateway(gateway.clone()).relay(relay())).await;
    let [a, b] = [start("a").await, start("b").await];
    let (mut former, place) = plain(&a, LEDGER).await;
    a.manager().rooms()[0].save().await.expect("saved");

    former.stop_reading();
    a.manager().adapter().disconnect().await.expect("memory");
    let mut present = until("the player's seat on the other server", async || {
        // Simulate late packets on the old connection, which the player no longer reads.
        former.send_text("[9]").await.map_err(|error| format!("{error:?}"))?;
        let mut present = Player::connect(&address(&b)).await.map_err(|error| format!("{error:?}"))?;
        // A call that reaches the room just as its server is cut off gets no response.
        let back = present.call("ReconnectRoom", json!({ "sessionToken": place.session_token }));
        let back = tokio::time::timeout(Duration::from_secs(2), back).await.map_err(|_| "no answer".to_owned())?;
        back.map(|_| present).map_err(|error| format!("{error:?}"))
    })
    .await;
    a.manager().adapter().connect().await.expect("memory");
    until("its former connection to be given up", async || match a.connections() {
        0 => Ok(()),
        open => Err(open),
    })
    .await;
    assert_eq!(ledger(&mut present, Value::Null).await, json!([0, []]), "it still has its seat");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relayed_reconnect_to_own_seat_is_idempotent() {
    let [a, b, _c] = relaying().await;
    let (_ann, _) = plain(&a, LEDGER).await;
    let mut bob = Raw::to(&b).await;
    let joined = bob.call("JoinRoom", json!({ "roomType": LEDGER })).await;
    let again = bob.call("ReconnectRoom", json!({ "sessionToken": joined[2]["sessionToken"] })).await;
    assert_eq!(again, joined, "nothing else comes before the answer");
    bob.say(json!([3, "RoomMessage", { "type": "read", "data": null }])).await;
    assert_eq!(bob.packet().await[2], json!({ "type": "read", "data": [0, []] }));
}

/// Starts servers `a` and `b`, which relay over a network that can be partitioned. Also returns their relay addresses.
async fn on_a_network() -> ([Server; 2], Network, [String; 2]) {
    let memory = MemoryAdapter::default();
    let listen = [test_support::ports::free_address(), test_support::ports::free_address()];
    let (network, proxies) = Network::start(&listen).await;
    let start = async |name, place: usize| {
        let options = RelayOptions { listen: listen[place], port: Some(proxies[place].port()), ..relay() };
        run(builder(memory.sibling(), name).relay(options)).await
    };
    ([start("a", 0).await, start("b", 1).await], network, listen.map(|address| address.to_string()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relaying_resumes_after_a_partition_heals() {
    let ([a, b], network, listen) = on_a_network().await;
    let (mut ann, _) = plain(&a, RELAY).await;
    let (mut bob, _) = plain(&b, RELAY).await;
    network.cut_off(&listen[0]);
    let room = a.manager().rooms().remove(0);
    until("the loss to be noticed on both sides", async || {
        let away = room.players().iter().filter(|player| !player.connected()).count();
        if (away, b.relayed_players()) == (1, 0) { Ok(()) } else { Err(away) }
    })
    .await;
    bob.say("waits", json!(1)).await.expect("its socket stays open");
    network.heal();
    tokio::select! {
        heard = ann.heard("waits") => assert_eq!(heard.expect("a message")["data"], 1),
        heard = bob.heard("nothing") => panic!("{heard:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unacknowledged_messages_are_reported_as_uncertain() {
    let ([a, b], network, listen) = on_a_network().await;
    let _host = in_stuck_room(&a).await;
    let mut bob = Raw::to(&b).await;
    let joined = bob.call("JoinRoom", json!({ "roomId": a.manager().rooms()[0].id() })).await;
    assert_eq!(joined[0], 1, "{joined}");
    bob.say(json!([3, "RoomMessage", { "type": "buy", "data": 7 }])).await;
    bob.say(json!([3, "RoomMessage", { "type": "$request", "data": { "id": 1, "type": "buy" } }])).await;
    // This response proves that the gateway has forwarded the earlier messages.
    assert_eq!(bob.call("ListRooms", json!({})).await[0], 1);
    network.cut_off(&listen[0]);
    let told = json!({ "messages": [{ "type": "buy", "data": 7 }] });
    assert_eq!(bob.packet().await, json!([3, "$uncertain", told]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_partition_disconnects_relayed_players() {
    let ([a, b], network, listen) = on_a_network().await;
    let (_ann, _) = plain(&a, RELAY).await;
    let mut bob = Raw::to(&b).await;
    bob.call("JoinRoom", json!({ "roomType": RELAY })).await;
    assert_eq!(bob.packet().await[2]["type"], "$state");
    network.cut_off(&listen[0]);
    // The player keeps sending. The gateway must still respond, or the client would time out.
    for number in 0..150 {
        bob.say(json!([3, "RoomMessage", { "type": "still", "data": number }])).await;
    }
    let bob = tokio::sync::Mutex::new(bob);
    until("a sign of life that does not say that the room has all that", async || {
        let mut bob = bob.lock().await;
        bob.say(json!([9])).await;
        let sign = bob.packet().await;
        if sign == json!([3, "$busy", {}]) { Ok(()) } else { Err(sign) }
    })
    .await;
    let bob = bob.into_inner();
    let ending = tokio::time::timeout(Duration::from_secs(30), bob.ending()).await.expect("it is not left silent");
    assert_eq!(ending, Ending::Code(1013));
}
