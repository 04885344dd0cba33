//! Calls with the same idempotency key take effect once.

use futures_util::future::join_all;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
    web_backend::{call, persist, post},
};

use super::{SLOW_PRIZE, add, expect, game, game_on, private_match, start, take_seat, with_players};

#[tokio::test]
async fn keys_hold_on_raft() {
    Box::pin(keys_hold(game(3, &[]))).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn keys_hold_on_redis() {
    Box::pin(keys_hold(game_on(&RedisServer::start(&[])))).await;
}

#[tokio::test]
async fn keys_survive_a_stop_and_a_kill_of_all_servers() {
    let mut cluster = game(1, &["--bootstrap-expect", "1"]);
    start(&mut cluster).await;
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        let room = everywhere(&cluster, "create", signal.as_str(), &private_match("s1", 1)).await;
        cluster.nodes[0].signal(signal);
        cluster.nodes[0].exit().await;
        start(&mut cluster).await;
        assert_eq!(everywhere(&cluster, "create", signal.as_str(), &private_match("s1", 1)).await, room);
        assert_eq!(everywhere(&cluster, "request", &room.to_string(), &add(&room, 1)).await["answer"], 2);
    }
}

#[tokio::test]
async fn keyed_create_waits_for_a_slow_save() {
    let mut cluster = game(1, &["--adapter", "memory"]);
    start(&mut cluster).await;
    let room = expect(cluster.any(), "create", Some("c"), &private_match("s1", SLOW_PRIZE), 200).await;
    assert!(cluster.any().snapshot_version(room["roomId"].as_str().unwrap()).await.unwrap() > 0);
}

/// Otherwise a room that moves or sleeps would keep each id for an hour, and reach its limit of senders.
#[tokio::test]
async fn room_keeps_an_id_only_briefly_once_the_response_is_stored() {
    let mut cluster = game(1, &["--adapter", "memory"]);
    start(&mut cluster).await;
    let (node, room) = (cluster.any(), everywhere(&cluster, "create", "c", &private_match("s1", 1)).await);
    everywhere(&cluster, "request", "r", &add(&room, 1)).await;
    let url = format!("http://{}/admin/export?id={}", node.ops, room["roomId"].as_str().unwrap());
    until("a short retention", async || {
        let file = post(&url, node.variable("ROOMRAFT_OPS_TOKEN").unwrap(), None, &Value::Null).await.1.to_string();
        if file.contains(r#""keep":30"#) { Ok(()) } else { Err(file) }
    })
    .await;
}

async fn keys_hold(mut cluster: Cluster) {
    start(&mut cluster).await;
    let room = everywhere(&cluster, "create", "c", &private_match("s1", 10)).await;
    assert_eq!(everywhere(&cluster, "request", "r", &add(&room, 1)).await["answer"], 11);
    overlapping_requests_end_a_named_room_once(&cluster).await;
    cluster.nodes[0].kill();
    assert_eq!(everywhere(&cluster, "request", "saved", &add(&room, 1)).await["answer"], 12);

    let group = with_players(private_match("s2", 0), &["ada", "bob", "cyd"]);
    let [placed] = interrupt(&mut cluster, "placed", [("reserve", group)]).await;
    let guild = json!({ "roomId": "guild:a" });
    expect(cluster.any(), "request", None, &add(&guild, 1), 200).await;
    let group = with_players(private_match("s2", 0), &["dan", "eve", "fay"]);
    let calls = [("reserve", group), ("request", add(&room, 1)), ("create", private_match("s2", 0)), ("end", guild)];
    let [seats, answer, ..] = interrupt(&mut cluster, "done", calls).await;
    assert_eq!(answer["answer"], 13);
    take_seat(cluster.any(), &placed["players"]["ada"]).await;
    take_seat(cluster.any(), &seats["players"]["dan"]).await;
    assert_eq!(expect(cluster.any(), "request", None, &add(&room, 0), 200).await["answer"], 13);

    everywhere(&cluster, "end", "e", &room).await;
    assert_eq!(everywhere(&cluster, "create", "c", &private_match("s1", 10)).await, room);
    assert_eq!(everywhere(&cluster, "request", "r", &add(&room, 1)).await["answer"], 11);
    assert_eq!(cluster.any().rooms().await.expect("rooms").len(), 3);
}

async fn overlapping_requests_end_a_named_room_once(cluster: &Cluster) {
    let disband = json!({ "roomId": "guild:brief", "type": "disband" });
    expect(cluster.any(), "request", None, &add(&disband, 7), 200).await;
    assert_eq!(everywhere(cluster, "request", "disband", &disband).await["answer"], 7);
    let logs: String = cluster.nodes.iter().map(Node::log).collect();
    assert_eq!(logs.matches("disbanding guild:brief.").count(), 1);
}

/// Makes one call on all running servers at once, and returns their common response.
async fn everywhere(cluster: &Cluster, route: &str, key: &str, body: &Value) -> Value {
    let running = cluster.nodes.iter().filter(|node| node.is_running());
    let mut answers = join_all(running.map(|node| persist(std::slice::from_ref(&node.ops), route, key, body))).await;
    answers.dedup();
    assert_eq!(answers.len(), 1, "{answers:?}");
    answers.remove(0)
}

/// Starts the first server, kills it when its calls have reached a crash point, and repeats them on the others.
async fn interrupt<const N: usize>(cluster: &mut Cluster, point: &str, calls: [(&str, Value); N]) -> [Value; N] {
    cluster.nodes[0].failpoints = format!("backend::{point}=sleep(60000)");
    start(cluster).await;
    let calls = calls.map(|(route, body)| (route, format!("{point}-{route}"), body));
    let (node, line) = (&cluster.nodes[0], format!("crash point backend::{point}"));
    tokio::select! {
        early = join_all(calls.iter().map(|(route, key, body)| call(&node.ops, route, Some(key), body))) => panic!("{early:?}"),
        () = until("the crash point", async || (node.log().matches(&line).count() == N).then_some(()).ok_or(())) => {}
    }
    cluster.nodes[0].kill();
    let repeated = calls.iter().map(|(route, key, body)| everywhere(cluster, route, key, body));
    join_all(repeated).await.try_into().expect("one response for each call")
}
