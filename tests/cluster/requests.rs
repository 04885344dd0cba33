//! Tests that each payment passes from a player through a shop room to a bank room exactly once, despite crashes.

use std::{
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use futures_util::future::join_all;
use roomraft::client::{Client, ClientConfig, JoinOptions};
use serde_json::json;
use test_support::{
    process::{ARGUMENTS, Cluster},
    redis::RedisServer,
    shop,
    wait::until,
};

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        shop::serve();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redirected_player_pays_once() {
    pay_while_servers_are_killed(Cluster::new(3, &[])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relayed_player_pays_once() {
    pay_while_servers_are_killed(Cluster::new(3, &["--redirect", "never"])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn a_player_pays_once_on_redis() {
    let redis = RedisServer::start(&[]);
    pay_while_servers_are_killed(Cluster::new(3, &["--redis-url", &redis.url(), "--server-ttl-ms", "2000"])).await;
}

async fn pay_while_servers_are_killed(mut cluster: Cluster) {
    for node in &mut cluster.nodes {
        node.serve_by("requests::serve");
        node.set_flags_as_variables();
    }
    cluster.start().await;
    let config = ClientConfig { call_timeout: Duration::from_mins(1), ..ClientConfig::default() };
    let (client, _) = Client::connect(cluster.gateways(), config).await.expect("connected");
    let room = client.join(JoinOptions::room_type("shop".parse().expect("a type"))).await.expect("a seat").room_id;
    let mut receipts = pay_through_kill(&client, &mut cluster, room.as_str()).await;
    cluster.start().await;
    receipts.extend(pay_through_kill(&client, &mut cluster, "bank").await);
    receipts.sort();
    let booked: Vec<String> = client.request("accounts", json!(null)).await.expect("an answer");
    assert_eq!((1..).zip(booked).collect::<Vec<_>>(), receipts);
    assert_eq!(client.request("buy", json!({ "id": "last" })).await, Ok(receipts.len() + 1));
}

/// Makes concurrent payments while `room`'s owner is killed. Returns each payment's ledger position and id.
async fn pay_through_kill(client: &Client, cluster: &mut Cluster, room: &str) -> Vec<(usize, String)> {
    let (answered, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
    let pay = async |lane: usize| {
        let mut receipts = Vec::new();
        while !is_done.load(Ordering::SeqCst) {
            let id = format!("{room}-{lane}-{}", receipts.len());
            receipts.push((client.request("pay", json!({ "id": id })).await.expect("an answer"), id));
            answered.fetch_add(1, Ordering::SeqCst);
        }
        receipts
    };
    let kill = async {
        more_answers(&answered).await;
        let owner = owner(cluster, room).await;
        cluster.nodes[owner].kill();
        more_answers(&answered).await;
        is_done.store(true, Ordering::SeqCst);
    };
    tokio::join!(join_all((0..4).map(pay)), kill).0.concat()
}

/// Waits for 10 more responses. Fewer than 10 requests are in flight, so at least one new request must succeed.
async fn more_answers(answered: &AtomicUsize) {
    let wanted = answered.load(Ordering::SeqCst) + 10;
    until("more answers", async || if answered.load(Ordering::SeqCst) >= wanted { Ok(()) } else { Err(wanted) }).await;
}

pub(crate) async fn owner(cluster: &Cluster, room: &str) -> usize {
    until("the room's owner", async || {
        for (place, node) in cluster.nodes.iter().enumerate() {
            if node.runs(room).await? {
                return Ok(place);
            }
        }
        Err(room.to_owned())
    })
    .await
}
