//! An operator finds the room of a player who complains, and the input that has failed.

use serde_json::{Value, json};
use test_support::{process::Cluster, redis::RedisServer, wait::until, web_backend::post};

use crate::fixture::{Guest, PROBE, TOKEN, in_memory, logged, new_room, nodes, operate};

async fn report_of(cluster: &Cluster, guest: &Guest) -> Value {
    let url = format!("http://{}/admin/panic?id={}", cluster.any().ops, guest.seat.room_id);
    post(&url, TOKEN, None, &Value::Null).await.1["panic"].take()
}

#[tokio::test]
async fn exception_is_logged_with_its_sender_and_reported_with_its_input() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", ada.room()).await;
    ada.error_of("room.refuse('not your turn')").await;
    assert_eq!(report_of(&cluster, &ada).await, Value::Null, "a refusal is no failure");

    ada.run("state.on.onError = 'null.again'").await;
    bob.error_of("state.board.J13").await;
    logged(cluster.any(), &format!("player={}", bob.seat.player_id)).await;
    let report = report_of(&cluster, &ada).await;
    assert_eq!(report["player"]["id"], json!(bob.seat.player_id), "{report}");
    assert_eq!((&report["messageType"], &report["input"]), (&json!("run"), &json!({ "request": "state.board.J13" })));
    assert!(report["error"].as_str().is_some_and(|error| error.contains("TypeError")), "{report}");
}

async fn until_found(cluster: &Cluster, query: &str, expected: &[&Guest]) {
    let expected: Vec<_> = expected.iter().map(|guest| json!(guest.seat.room_id)).collect();
    until(query, async || {
        let answer = cluster.any().http(&format!("/rooms?{query}")).await?;
        let found: Vec<_> =
            answer["rooms"].as_array().into_iter().flatten().map(|room| room["roomId"].clone()).collect();
        if found == expected { Ok(()) } else { Err(answer.to_string()) }
    })
    .await;
}

async fn players_id_finds_its_room(mut cluster: Cluster) {
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let _other = Guest::join(&cluster, "eve", new_room()).await;
    let bob = Guest::join(&cluster, "bob", ada.room()).await;
    let id = bob.seat.player_id.as_str();
    for query in [format!("player={id}"), format!("search={id}"), format!("player={id}&type=game")] {
        until_found(&cluster, &query, &[&ada]).await;
    }
    for query in [format!("player={}", &id[..id.len() - 1]), format!("player={id}&type=other")] {
        until_found(&cluster, &query, &[]).await;
    }
    let listed = operate(&cluster, &["rooms", "--player", id]).stdout;
    assert!(listed.contains(ada.seat.room_id.as_str()), "{listed}");
    bob.client.leave().await.expect("it leaves");
    until_found(&cluster, &format!("search={id}"), &[]).await;
}

#[tokio::test]
async fn players_id_finds_its_room_on_raft() {
    players_id_finds_its_room(nodes(1, PROBE, "", &["--bootstrap-expect", "1"])).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn players_id_finds_its_room_on_redis() {
    let redis = RedisServer::start(&[]);
    players_id_finds_its_room(nodes(2, PROBE, "", &["--redis-url", &redis.url()])).await;
}
