//! `--webhook`: its settings and retries. The tests of `examples/database` verify its signatures.

use roomraft::axum::{
    self, Json, Router,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use serde_json::{Value, json};
use test_support::{
    command::{ended, roomraft},
    process::Cluster,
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
    let (listener, (sender, mut posts)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), mpsc::unbounded_channel());
    let url = format!("http://game:a%2Fb@{}/", listener.local_addr().unwrap());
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
        let (post, respond) = timeout(DEADLINE, posts.recv()).await.unwrap().unwrap();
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
