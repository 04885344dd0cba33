//! `--webhook`: its settings and retries. The tests of `examples/database` verify its signatures.

use std::time::{Duration, Instant};

use roomraft::axum::{
    self, Json, Router,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use serde_json::{Value, json};
use test_support::{
    command::{ended, roomraft},
    player::Player,
    process::Cluster,
    redis::RedisServer,
    wait::{DEADLINE, until},
    web_backend::{BACKEND_KEY, call},
};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot},
    time::timeout,
};

use crate::configuration::assert_refused;

const SECRET: &str = "whsec_AAAABBBBCCCCDDDDEEEEFFFFGGGGHHHH";

#[tokio::test]
async fn webhook_needs_a_url_and_a_long_secret() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    for (url, secret, problem) in
        [("/hook", SECRET, "not a URL"), (&url, "", "missing"), (&url, "whsec_AAAA", "24 bytes")]
    {
        let arguments = ["node", "--adapter", "memory", "--webhook", url];
        let output = roomraft().args(arguments).env("ROOMRAFT_WEBHOOK_SECRET", secret).output().unwrap();
        assert_refused(problem, &ended(output), &["--webhook", problem]);
    }
}

#[tokio::test]
async fn event_is_repeated_with_its_id_until_status_410() {
    let (listener, (sender, mut posts)) =
        (TcpListener::bind("127.0.0.1:0").await.expect("a port"), mpsc::unbounded_channel());
    let url = format!("http://game:a%2Fb@{}/", listener.local_addr().expect("an address"));
    let receive = move |headers: HeaderMap, Json(event): Json<Value>| async move {
        // The base64 of `game:a/b`.
        assert_eq!(headers.get_all("authorization").iter().collect::<Vec<_>>(), ["Basic Z2FtZTphL2I="]);
        let (respond, status) = oneshot::channel::<StatusCode>();
        sender.send(((headers["webhook-id"].clone(), event), respond)).unwrap();
        (status.await.unwrap(), [("location", "/")])
    };
    let router = Router::new().route("/", post(receive).get(async || "a redirect was followed"));
    tokio::spawn(axum::serve(listener, router).into_future());
    let mut cluster = Cluster::new(1, &["--adapter", "memory", "--webhook", &url]);
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK_SECRET", SECRET);
    cluster.nodes[0].set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    cluster.start().await;

    let (node, mut seen) = (cluster.any(), Vec::new());
    let (_, room) = call(&node.ops, "create", None, &json!({ "roomType": "relay", "metadata": { "map": 1 } })).await;
    call(&node.ops, "end", None, &json!({ "roomId": room["roomId"], "reason": "over" })).await;
    for status in [StatusCode::FOUND, StatusCode::UNAUTHORIZED, StatusCode::GONE] {
        let (post, respond) = timeout(DEADLINE, posts.recv()).await.expect("in time").expect("a post");
        seen.push(post);
        respond.send(status).unwrap();
    }
    seen.dedup();
    let [(_, event)] = &seen[..] else { panic!("{seen:?}") };
    let data = json!({ "roomId": room["roomId"], "roomType": "relay", "reason": "over", "metadata": { "map": 1 } });
    assert_eq!(
        *event,
        json!({ "type": "room.ended", "timestamp": event["timestamp"], "roomId": room["roomId"], "data": data })
    );
    assert_eq!(event["timestamp"].as_str().unwrap().replace(char::is_numeric, "0"), "0000-00-00T00:00:00.000Z");
    let has_failed = async || node.http("/services").await.unwrap()["services"]["webhook"]["failed"] == 1;
    until("the kept event", async || has_failed().await.then_some(()).ok_or(())).await;
}

type Post = (Value, oneshot::Sender<(StatusCode, HeaderMap)>);

/// Starts a node whose posts the test answers. One that it drops is accepted.
async fn posting_node(backend: &[&str]) -> (Cluster, mpsc::UnboundedReceiver<Post>) {
    let (listener, (sender, posts)) =
        (TcpListener::bind("127.0.0.1:0").await.expect("a port"), mpsc::unbounded_channel());
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let receive = move |Json(event): Json<Value>| async move {
        let (respond, response) = oneshot::channel();
        let _ = sender.send((event, respond));
        response.await.unwrap_or_default()
    };
    tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future());
    let mut cluster = Cluster::new(1, &[backend, &["--webhook", &url]].concat());
    cluster.nodes[0].set_variable("ROOMRAFT_WEBHOOK_SECRET", SECRET);
    cluster.start().await;
    (cluster, posts)
}

/// Joins a new room and leaves at once, which ends it.
async fn play_match(cluster: &Cluster) -> String {
    let (mut player, place) = Player::join(&cluster.any().gateway, "relay").await.expect("a seat");
    player.call("LeaveRoom", json!({})).await.expect("an answer");
    place.room_id
}

async fn end_of_a_joined_match_is_posted(backend: &[&str]) {
    let (cluster, mut posts) = posting_node(backend).await;
    let room_id = play_match(&cluster).await;
    let (event, _) = timeout(DEADLINE, posts.recv()).await.expect("in time").expect("a post");
    assert_eq!((&event["type"], &event["roomId"]), (&json!("room.ended"), &json!(room_id)));
}

#[tokio::test]
async fn end_of_a_joined_match_is_posted_on_raft() {
    end_of_a_joined_match_is_posted(&["--bootstrap-expect", "1"]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn end_of_a_joined_match_is_posted_on_redis() {
    let redis = RedisServer::start(&[]);
    end_of_a_joined_match_is_posted(&["--redis-url", &redis.url()]).await;
}

/// Returns the time from a 429 with these headers to the next post.
async fn pause_after(headers: &[(&'static str, &str)]) -> Duration {
    let (cluster, mut posts) = posting_node(&["--adapter", "memory"]).await;
    play_match(&cluster).await;
    let (_, respond) = timeout(DEADLINE, posts.recv()).await.expect("in time").expect("a post");
    let headers =
        headers.iter().map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value"))).collect();
    let asked_at = Instant::now();
    respond.send((StatusCode::TOO_MANY_REQUESTS, headers)).expect("the node waits");
    timeout(DEADLINE, posts.recv()).await.expect("in time").expect("a post");
    asked_at.elapsed()
}

#[tokio::test]
async fn retry_after_is_heeded_as_seconds_and_as_a_date_by_the_receivers_clock() {
    let (seconds, date, _nonsense) = tokio::join!(
        pause_after(&[("retry-after", "3")]),
        pause_after(&[("date", "Sun, 06 Nov 1994 08:49:37 GMT"), ("retry-after", "Sun, 06 Nov 1994 08:49:40 GMT")]),
        pause_after(&[("retry-after", "-1")]),
    );
    assert!(seconds.min(date) >= Duration::from_secs(3), "{seconds:?}, {date:?}");
}
