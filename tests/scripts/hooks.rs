//! A script is a whole room.

use roomraft::{
    axum::{self, Json, Router, routing::post},
    client::{Event, JoinOptions},
};
use serde_json::{Value, json};
use test_support::{
    manual::snippet,
    player::Player,
    queues::Seeker,
    tokens::{now_seconds, signed_with_secret},
    wait::{DEADLINE, until},
    web_backend::call,
};
use tokio::{net::TcpListener, sync::mpsc, time::timeout};

use crate::fixture::{Guest, MEMORY, PROBE, game, in_memory, log_in, new_room, nodes, require_logins, signed};

#[tokio::test]
async fn each_sees_its_own_view_and_its_messages() {
    let cluster = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let mut bob = Guest::join(&cluster, "bob", ada.room()).await;
    let mut eye = Guest::join(&cluster, "eye", ada.room().spectate()).await;
    ada.run(
        "state.hands[player.id] = ['ace']
        state.shown = { x: 1.26, at: 1.7e12, cut: 'a🦊'.slice(0, 2), gone: undefined }
        const note = { to: 'others' }
        room.broadcast('note', note, { except: player.id })
        note.to = 'ada'
        room.send(player.id, 'note', note)",
    )
    .await;
    for (guest, own, to) in
        [(&mut ada, json!(["ace"]), "ada"), (&mut bob, Value::Null, "others"), (&mut eye, Value::Null, "others")]
    {
        guest.sees(&json!({ "x": 1.3, "at": 1_700_000_000_000_u64, "cut": "a\u{fffd}" })).await;
        assert_eq!((&guest.heard("note").await["to"], guest.events.own()), (&json!(to), &own));
    }
    assert_eq!(ada.ask("Run", json!("state.shown.x")).await, Ok(json!(1.26)));
    assert!(ada.ask("constructor", Value::Null).await.expect_err("no input").contains("only: run, keep"));
}

#[tokio::test]
async fn reads_see_the_earlier_calls_of_their_hook() {
    let cluster = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let calls = "room.setTimer('turn', 60000); room.setTimer('gone', 5); room.lock(); room.setMetadata({ map: 'ice' });
        [room.timeLeft('turn') > 30000, room.cancelTimer('gone'), typeof room.timeLeft('gone'), room.locked, room.metadata]";
    assert_eq!(ada.run(calls).await, json!([true, true, "undefined", true, { "map": "ice" }]));
    assert!(ada.client.time_left("turn").is_some());
    ada.run("state.on.onTimer = `room.broadcast('fired', JSON.stringify(state.calls.at(-1)))`").await;
    ada.run("room.setTimer('soon', 0.5, { z: 1, a: 2 })").await;
    assert_eq!(ada.heard("fired").await, r#"["onTimer","soon",{"z":1,"a":2}]"#);
}

#[tokio::test]
async fn players_are_those_who_have_joined_and_not_left() {
    let cluster = in_memory(PROBE, "").await;
    let zoe = Guest::join(&cluster, "zoe", new_room()).await;
    zoe.run("state.on.checkJoin = `if (player.data.name === 'eve') room.refuse('not you')`").await;
    let mut bob = Guest::join(&cluster, "bob", zoe.room()).await;
    assert!(Guest::try_join(&cluster, "eve", zoe.room()).await.is_err_and(|error| error.contains("not you")));
    let _amy = Guest::join(&cluster, "amy", zoe.room()).await;
    zoe.run("room.kick(room.players[1].id, 'too loud')").await;
    assert!(bob.heard("$left").await.to_string().contains("too loud"));
    assert_eq!(
        zoe.run("room.players.map((p) => [p.data.name, p.connected])").await,
        json!([["zoe", true], ["amy", true]])
    );
    let calls = "checkJoin,bob onJoin,bob checkJoin,eve checkJoin,amy onJoin,amy onLeave,bob,too loud";
    assert_eq!(zoe.run("state.calls.slice(2).filter(([name]) => name !== 'onError').join(' ')").await, calls);
}

#[tokio::test]
async fn a_queue_gives_teams_to_players_with_logins() {
    let script = "export default { settings: { matchSize: 2, teams: 2 },
        onJoin: (room, { id, team, login }) => room.send(id, 'you', [login.rank, team]) }";
    let (mut cluster, secret) = (nodes(1, script, "", &MEMORY), "a secret of this test, and long enough");
    std::fs::write(cluster.folder.path().join("key"), secret).expect("written");
    cluster.nodes[0].set_variable("ROOMRAFT_JWT_SECRET_FILE", "key");
    cluster.start().await;
    let seek = async |name: &str| {
        let claims = json!({ "sub": name, "rank": 7, "exp": now_seconds() + 600 });
        let token = signed_with_secret(secret, claims);
        Seeker::enter(&cluster.any().gateway, Some(&token), json!({ "queue": "game" })).await.expect("a ticket")
    };
    let (ada, bob) = (seek("ada").await, seek("bob").await);
    let (mut ada, mut bob) = (ada.play().await.0, bob.play().await.0);
    let told = [ada.heard("you").await, bob.heard("you").await];
    assert!([0, 1].iter().all(|team| told.contains(&Ok(json!([7, team])))), "{told:?}");
}

#[tokio::test]
async fn steps_come_before_a_tick_with_an_exact_dt() {
    let script = "export default { settings: { tickRate: 30, steps: true }, state: () => ({ x: 0 }),
        onStep(room, player, dx, { seen, isRepeated }) { if (seen <= room.tick && !isRepeated) room.state.x += dx },
        onMissedStep: (room) => room.broadcast('missed', room.state.x),
        onTick: (room, dt) => room.state.x && room.broadcast('moved', [room.state.x, dt === 1 / 30]) }";
    let cluster = in_memory(script, "").await;
    let (mut ada, _) = Player::join(&cluster.any().gateway, "game").await.expect("a seat");
    ada.say("$step", json!([1, 5])).await.expect("sent");
    assert_eq!(ada.heard("moved").await, Ok(json!([5, true])));
    assert_eq!(ada.heard("missed").await, Ok(json!(5)));
}

#[tokio::test]
async fn the_manuals_guild_needs_a_founder_with_a_login() {
    let script = snippet("src/guide/lasting_rooms.md", "Lasting rooms", "js");
    let anonymous = in_memory(&script, "").await;
    let refused = Guest::try_join(&anonymous, "ada", JoinOptions::named(game(), "foxes")).await;
    assert!(refused.is_err_and(|error| error.contains("log in to found a guild")));

    let mut with_guests = nodes(1, &script, "", &["--adapter", "memory", "--guests"]);
    with_guests.start().await;
    let mut guest = log_in(&with_guests, test_support::guest::GUEST_TOKEN).await.expect("a login");
    let refused = guest.call("JoinRoom", json!({ "roomType": "game", "roomKey": "foxes" })).await;
    assert!(format!("{refused:?}").contains("log in to found a guild"), "{refused:?}");

    let mut cluster = nodes(1, &script, "", &MEMORY);
    require_logins(&mut cluster);
    cluster.start().await;
    let mut ada = log_in(&cluster, &signed("ada")).await.expect("a login");
    ada.call("JoinRoom", json!({ "roomType": "game", "roomKey": "foxes" })).await.expect("a seat");
    assert_eq!(ada.heard("$state").await, Ok(json!({ "name": "foxes" })));
}

#[tokio::test]
async fn a_named_room_sleeps_and_wakes_for_a_message() {
    let check = "checkCreate(room) { room.key === 'rude' ? room.refuse('be nice') : new ArrayBuffer(room.key) },";
    let cluster =
        in_memory(&PROBE.replace("inputs: {", &format!("{check} inputs: {{")), ",named=true,sleep_after_ms=0").await;
    let enter = async |key| Guest::try_join(&cluster, "ada", JoinOptions::named(game(), key)).await;
    for (key, cause) in [("rude", "be nice"), ("1e9", "its memory")] {
        assert!(enter(key).await.is_err_and(|error| error.contains(cause)), "{key}");
    }
    let (ada, mut bob) = (enter("Füchse: 1").await.expect("a room"), enter("Eulen 2").await.expect("a room"));
    ada.run("state.on.onRemoteMessage = `room.sendToRoom('game:~RXVsZW4gMg', room.key, state.calls.slice(-2))`").await;
    ada.client.leave().await.expect("it leaves");
    until("its sleep", async || {
        let asleep = cluster.any().http("/rooms?asleep=true").await?;
        if asleep["rooms"][0]["key"] == "Füchse: 1" { Ok(()) } else { Err(asleep.to_string()) }
    })
    .await;
    bob.run("state.on.onRemoteMessage = `room.broadcast('reply', state.calls.at(-1))`").await;
    bob.run("room.sendToRoom('game:Füchse: 1', 'hello', 1)").await;
    assert_eq!(
        bob.heard("reply").await,
        json!(["onRemoteMessage", "Füchse: 1", [["onRestore"], ["onRemoteMessage", "hello", 1]]])
    );
}

#[tokio::test]
async fn a_backend_creates_asks_and_ends_a_room_and_gets_its_result() {
    let (listener, (sender, mut posts)) =
        (TcpListener::bind("127.0.0.1:0").await.expect("a port"), mpsc::unbounded_channel());
    let mut cluster = nodes(1, PROBE, "", &MEMORY);
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK", &format!("http://{}/", listener.local_addr().expect("a port")));
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK_SECRET", "whsec_AAAABBBBCCCCDDDDEEEEFFFFGGGGHHHH");
    let receive =
        move |Json(event): Json<Value>| async move { _ = (event["type"] == "result").then(|| sender.send(event)) };
    tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future());
    cluster.start().await;
    let call = async |route, body| call(&cluster.any().ops, route, None, &body).await.1;
    let code = "state.on = { onRemoteRequest: 'state.calls[0].join()', onDispose: `room.sendToService('webhook', 'result', room.id)` }";
    let id = &call("create", json!({ "roomType": "game", "options": { "code": code } })).await["roomId"];
    let answer = call("request", json!({ "roomId": id, "type": "gift", "data": 5 })).await;
    assert!(answer.to_string().contains("onRemoteRequest,gift,5"), "{answer}");
    call("end", json!({ "roomId": id })).await;
    assert_eq!(timeout(DEADLINE, posts.recv()).await.expect("in time").expect("a post")["data"], *id);
}

#[tokio::test]
async fn on_error_can_undo_a_refused_save() {
    let cluster = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.on.onError = `delete state.large; room.broadcast('undone', state.calls.at(-1)[1]); room.save()`")
        .await;
    ada.client.send("run", json!("state.large = 'x'.repeat(9 << 20); room.save()")).await.expect("sent");
    assert_eq!(ada.heard("undone").await["isRefusedSave"], true);
    ada.client.send("run", json!("room.dispose('over')")).await.expect("sent");
    ada.until(|event: &Event| format!("{event:?}").contains("over")).await;
}

#[tokio::test]
async fn structured_clone_copies_deeply_and_random_is_not_the_engines() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let cloned = "const a = { list: [[1]], map: new Map([[1, new Date(5)]]), data: player.data }; a.self = a
        const b = structuredClone(a); b.list[0][0]++; b.data.name = 'bob';
        [a.list, b.list, +b.map.get(1), b.self === b, b.data.name]";
    assert_eq!(ada.run(cloned).await, json!([[[1]], [[2]], 5, true, "bob"]));
    // The engine's own numbers have 52 bits.
    let random = "const all = Array.from({ length: 99 }, Math.random); all.every((n) => n >= 0 && n < 1) && all.some((n) => n * 2 ** 52 % 1)";
    assert_eq!(ada.run(random).await, true);
}

#[tokio::test]
async fn script_gets_the_data_of_a_join_in_camel_case_if_the_client_offers_it() {
    let cluster =
        in_memory("export default { onJoin: (room, { data }) => (room.state.names = Object.keys(data)) }", "").await;
    let mut player = Player::connect(&cluster.any().gateway).await.expect("connected");
    let input = json!({ "roomType": "game", "playerData": { "team_name": 1 }, "camelCase": { "playerData": { "teamName": 1 } } });
    assert_eq!(player.call("JoinRoom", input).await.expect("a seat")["camelCase"], true);
    assert_eq!(player.heard("$state").await.expect("the state")["names"], json!(["teamName"]));
}
