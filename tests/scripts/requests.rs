//! `room.request` and `onAnswer`. `ranked` plays a whole game with them.

use std::time::SystemTime;

use futures_util::future::join_all;
use roomraft::{
    axum::{self, Json, Router, http::StatusCode, routing::post},
    client::Event,
};
use serde_json::{Value, json};
use test_support::{manual::snippet, process::Cluster, wait::until, web_backend::call};
use tokio::{net::TcpListener, sync::watch};

use crate::fixture::{
    Guest, MEMORY, ask_room, in_memory, new_room, nodes, operate, owner, retry_requests, until_backlog, until_problem,
    write_script,
};

const LEDGER: &str = include_str!("ledger.js");
const BANK: &str = ";bank=game.js,named=true,sleep_after_ms=0";

/// Runs code in a room without listing that.
async fn peek(cluster: &Cluster, room: &str, code: &str) -> Value {
    ask_room(cluster, room, "peek", json!(code)).await
}

async fn next_outcome(sender: &Guest) -> Value {
    until("an outcome", async || {
        Some(sender.run("state.outcomes.shift()").await).filter(Value::is_object).ok_or("none")
    })
    .await
}

async fn request(sender: &Guest, to: &str, code: &str) -> Value {
    sender.run(&format!("room.request({to:?}, 'run', {code:?})")).await;
    next_outcome(sender).await
}

/// Lets `bank:main` fall asleep with a bug that parks it when it wakes.
async fn break_bank(cluster: &Cluster) {
    peek(cluster, "bank:main", "state.onRestore = 'repaired'").await;
    until("sleep", async || {
        let room = cluster.any().http("/room?id=bank:main").await?;
        if room["room"]["isAsleep"] == true { Ok(()) } else { Err(room.to_string()) }
    })
    .await;
}

/// Kills all nodes, and starts them with a release that can restore the bank.
async fn repair_bank(cluster: &mut Cluster) {
    write_script(cluster.folder.path(), &format!("globalThis.repaired = true\n{LEDGER}"), SystemTime::now());
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start().await;
    operate(cluster, &["retry", "--all"]);
    peek(cluster, "bank:main", "0").await;
}

#[tokio::test]
async fn answers_and_refusals_complete_a_request() {
    let cluster = in_memory(LEDGER, BANK).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let answered = json!({ "to": "bank:Füchse: 1", "type": "run", "data": "[room.key]", "answer": ["Füchse: 1"] });
    assert_eq!(request(&ada, "bank:Füchse: 1", "[room.key]").await, answered);
    assert_eq!(peek(&cluster, "bank:Füchse: 1", "state.runs").await, json!([ada.seat.room_id]));
    assert_eq!(request(&ada, ada.seat.room_id.as_str(), "7").await["answer"], 7);
    assert_eq!(request(&ada, "bank:brief", "room.dispose(); 8").await["answer"], 8);
    let refused = request(&ada, "bank:main", "room.refuse('no credit')").await;
    assert_eq!(refused["error"], json!({ "code": "REFUSED", "message": "no credit" }));
    until_backlog(&cluster, 0, 0).await;
}

#[tokio::test]
async fn failures_are_kept_for_the_operator() {
    let cluster = in_memory(LEDGER, &format!("{BANK};plain=sync,named=true")).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (to, code, cause) in [
        ("bank:main", "state.price.toFixed()", "onRemoteRequest has failed"),
        ("bank:greedy", "new ArrayBuffer(100 << 20)", "the room has failed"),
        ("bank:stillborn", "0", "onCreate has failed"),
        ("plain:main", "0", "takes no requests"),
        ("game-404", "0", "it has ended"),
    ] {
        let error = request(&ada, to, code).await["error"].take();
        assert!(error["code"] == "FAILED" && error["message"].to_string().contains(cause), "{to}: {error}");
    }
    until_backlog(&cluster, 0, 5).await;
    until_problem(&cluster, "failing_service").await;
    let throwing = json!({ "roomId": "bank:main", "type": "run", "data": "missing()" });
    assert_eq!(call(&cluster.any().ops, "request", Some("key"), &throwing).await.0, 400);

    assert_eq!(peek(&cluster, "bank:main", "state.price = 1; state.runs").await, json!([]));
    retry_requests(&cluster);
    until_backlog(&cluster, 0, 4).await;
    assert_eq!(peek(&cluster, "bank:main", "state.runs").await, json!([ada.seat.room_id]));
}

#[tokio::test]
async fn what_is_not_sent_also_reaches_on_error() {
    let cluster = in_memory(LEDGER, BANK).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for arguments in ["'bank:main', 'run', ' '.repeat(65536)", "'webhook', 'run'"] {
        ada.run(&format!("room.request({arguments})")).await;
        assert_eq!(next_outcome(&ada).await["error"]["code"], "NOT_HANDLED", "{arguments}");
        assert_eq!(ada.run("state.errors.splice(0).length").await, 1, "{arguments}");
    }
    for wrong in
        ["request('bank:main', '$profile')", "request('bank:', 'run')", "sendToService('roomraft/rooms', 'run')"]
    {
        assert_eq!(ada.run(&format!("try {{ room.{wrong} }} catch (error) {{ error.name }}")).await, "TypeError");
    }
}

#[tokio::test]
async fn a_request_waits_while_its_target_cannot_be_saved() {
    let cluster = in_memory(LEDGER, ";bank=game.js,named=true,snapshot_interval_ms=0").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("room.request('bank:main', 'run', `state.large = 'x'.repeat(1 << 20); 5`)").await;
    until_problem(&cluster, "unsaved_room").await;
    ada.run("for (let count = 0; count < 20; count++) room.request('bank:main', 'run', '5')").await;
    until_problem(&cluster, "failing_service").await;
    assert_eq!(ada.run("state.outcomes").await, json!([]));
    peek(&cluster, "bank:main", "delete state.large").await;
    for _ in 0..21 {
        assert_eq!(next_outcome(&ada).await["answer"], 5);
    }
    let runs_and_few_failed_saves = "[state.runs.length, state.errors.length < 10]";
    assert_eq!(peek(&cluster, "bank:main", runs_and_few_failed_saves).await, json!([21, true]));
}

async fn with_backend(script: &str, backend: Router) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let mut cluster = nodes(1, script, "", &MEMORY);
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK", &format!("http://{}/", listener.local_addr().expect("a port")));
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK_SECRET", "whsec_AAAABBBBCCCCDDDDEEEEFFFFGGGGHHHH");
    tokio::spawn(axum::serve(listener, backend).into_future());
    cluster.start().await;
    cluster
}

#[tokio::test]
async fn the_manuals_match_posts_its_score_when_it_ends() {
    let (posted, score) = watch::channel(Value::Null);
    let webhook = async move |Json(event): Json<Value>| {
        if event["type"] == "finished" {
            posted.send_replace(event["data"].clone());
        }
    };
    let script = snippet("src/guide/services.md", "Writes that outlive the room", "js");
    let cluster = with_backend(&script, Router::new().route("/", post(webhook))).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.ask("score", Value::Null).await, Ok(json!(1)));
    ada.client.leave().await.expect("it leaves");
    until("the score", async || (*score.borrow() == 1).then_some(()).ok_or("none")).await;
}

#[tokio::test]
async fn the_webhooks_response_is_the_answer() {
    let respond = async |Json(event): Json<Value>| match event["data"].as_str() {
        Some("gone") => (StatusCode::GONE, String::new()),
        Some("largest") => (StatusCode::OK, format!("{}1", " ".repeat(65_535))),
        Some("too large") => (StatusCode::OK, format!("1{}", " ".repeat(65_536))),
        text => (StatusCode::OK, format!("\u{feff}{}\r\n", text.unwrap_or_default())),
    };
    let cluster = with_backend(LEDGER, Router::new().route("/", post(respond))).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (data, answer) in
        [("[\"é\"]", json!(["é"])), ("largest", json!(1)), ("too large", Value::Null), ("OK", Value::Null)]
    {
        let expected = json!({ "to": "webhook", "type": "run", "data": data, "answer": answer });
        assert_eq!(request(&ada, "webhook", data).await, expected);
    }
    assert_eq!(request(&ada, "webhook", "gone").await["error"]["code"], "REFUSED");
    until("an empty backlog", async || {
        let services = cluster.any().http("/services").await?;
        if services["services"] == json!({}) { Ok(()) } else { Err(services.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn requests_outlive_their_sender_and_its_server() {
    let mut cluster = nodes(3, LEDGER, BANK, &[]);
    cluster.start().await;
    break_bank(&cluster).await;
    let send = "room.request('bank:main', 'run', '1')";
    let staying = Guest::join(&cluster, "ada", new_room()).await;
    staying.run(send).await;
    let mut ending = Guest::join(&cluster, "bob", new_room()).await;
    let server = owner(&cluster, &ending.seat.room_id).await;
    let code = format!("{send}; state.onDispose = {send:?}; room.dispose('it is over')");
    ending.client.send("run", json!(code)).await.expect("sent");
    ending.until(|event: &Event| format!("{event:?}").contains("it is over")).await;
    cluster.nodes[server].kill();

    repair_bank(&mut cluster).await;
    assert_eq!(next_outcome(&staying).await, json!({ "to": "bank:main", "type": "run", "data": "1", "answer": 1 }));
    until_backlog(&cluster, 0, 0).await;
    let mut senders = [&staying.seat.room_id, &ending.seat.room_id, &ending.seat.room_id];
    senders.sort();
    assert_eq!(peek(&cluster, "bank:main", "state.runs.sort()").await, json!(senders));
}

#[tokio::test]
async fn a_busy_sender_hears_that_its_request_is_pending() {
    let cluster = in_memory(LEDGER, BANK).await;
    break_bank(&cluster).await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("for (const size of [40000, 40000, 1]) room.request('bank:main', 'run', ' '.repeat(size))").await;
    assert_eq!(next_outcome(&ada).await["error"]["code"], "PENDING");
    until_backlog(&cluster, 3, 0).await;
}

#[tokio::test]
#[ignore = "needs faketime"]
async fn after_50_minutes_only_the_operator_repeats_a_request() {
    let mut cluster = nodes(1, LEDGER, BANK, &["--bootstrap-expect", "1"]);
    cluster.start().await;
    break_bank(&cluster).await;
    for (code, minutes_later) in [("state.old = 1", 5), ("state.young = 1", 51)] {
        peek(&cluster, "bank:sender", &format!("room.request('bank:main', 'run', {code:?})")).await;
        cluster.nodes[0].kill();
        cluster.nodes[0].set_clock_ahead(minutes_later);
        cluster.start().await;
    }
    until_backlog(&cluster, 1, 1).await;
    repair_bank(&mut cluster).await;
    until_backlog(&cluster, 0, 1).await;
    let effects = "[state.old, state.young, state.runs.length]";
    assert_eq!(peek(&cluster, "bank:main", effects).await, json!([null, 1, 1]));
    retry_requests(&cluster);
    until_backlog(&cluster, 0, 0).await;
    assert_eq!(peek(&cluster, "bank:main", effects).await, json!([1, 1, 2]));
}

#[tokio::test]
async fn one_key_creates_a_room_once_although_it_ends_at_once() {
    let mut cluster = nodes(3, &LEDGER.replace("view:", "onTimer: (room) => room.dispose(), view:"), BANK, &[]);
    cluster.start().await;
    for end in ["room.dispose()", "room.setTimer('end', 1)"] {
        let body =
            json!({ "roomType": "game", "options": { "code": format!("room.request('bank:main', 'run'); {end}") } });
        let replies = join_all(cluster.nodes.iter().map(|node| call(&node.ops, "create", Some(end), &body))).await;
        assert!(replies.iter().all(|reply| reply.0 == 200 && *reply == replies[0]), "{replies:?}");
        let room = replies[0].1["roomId"].as_str().expect("an id");
        until("its end", async || cluster.any().http(&format!("/room?id={room}")).await.err().ok_or("it runs")).await;
        until_backlog(&cluster, 0, 0).await;
        assert_eq!(peek(&cluster, "bank:main", "state.runs.splice(0)").await, json!([room]), "{end}");
    }
}
