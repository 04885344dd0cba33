//! A script's seats after a restore from an older state.

use roomraft::client::Event;
use serde_json::json;
use test_support::{redis::RedisServer, wait::until};

use crate::fixture::{Guest, MEMORY, PROBE, in_memory, new_room, nodes};

async fn newcomer_replaces_the_player_who_has_left(backend: &[&str]) {
    let mut cluster = nodes(1, PROBE, ",max_players=2,snapshot_interval_ms=0", backend);
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", ada.room()).await;
    ada.run("state.calls = []; room.save()").await;
    bob.client.leave().await.expect("it leaves");
    until("a free seat", async || match cluster.any().rooms().await? {
        rooms if rooms[0]["playerCount"] == 1 => Ok(()),
        rooms => Err(json!(rooms).to_string()),
    })
    .await;

    cluster.nodes[0].kill();
    cluster.start().await;
    let names = "room.players.map((player) => player.data.name).sort()";
    assert_eq!(ada.run(names).await, json!(["ada", "bob"]));
    let cy = Guest::join(&cluster, "cy", ada.room()).await;
    let calls = cy.run("state.calls.slice(1).map(([hook, name]) => `${hook} ${name}`)").await;
    assert_eq!(calls, json!(["onLeave bob", "checkJoin cy", "onJoin cy"]));
    assert_eq!(cy.run(names).await, json!(["ada", "cy"]));
}

#[tokio::test]
async fn newcomer_replaces_the_player_who_has_left_on_raft() {
    newcomer_replaces_the_player_who_has_left(&["--bootstrap-expect", "1"]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn newcomer_replaces_the_player_who_has_left_on_redis() {
    let redis = RedisServer::start(&[]);
    newcomer_replaces_the_player_who_has_left(&["--redis-url", &redis.url(), "--server-ttl-ms", "2000"]).await;
}

#[tokio::test]
async fn newcomer_does_not_enter_a_room_that_ends_with_the_player_who_has_left() {
    let cluster = in_memory(PROBE, ",max_players=2,snapshot_interval_ms=0,copy_rate=0").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", ada.room()).await;
    ada.run("state.on.onRestore = `state.on.onLeave = 'room.dispose()'`; room.save()").await;
    bob.client.leave().await.expect("it leaves");
    ada.client.send("run", json!("throw null")).await.expect("sent");
    ada.until(|event| *event == Event::RolledBack).await;
    let refusal = Guest::try_join(&cluster, "cy", ada.room()).await.err().expect("no seat");
    assert!(refusal.contains("There is no room"), "{refusal}");
}

#[tokio::test]
async fn login_whose_leave_a_panic_has_undone_gets_a_new_seat() {
    let script = "export default { settings: { named: true, sleepAfterMs: 1 }, view: () => ({}),
        onLeave(room) { if (room.state.isArmed) room.state.gone = () => {} },
        onRestore(room) { room.state.isArmed = false },
        inputs: { arm(room) { room.state.isArmed = true; room.save() } } }";
    let mut cluster = nodes(1, script, "", &MEMORY);
    crate::fixture::require_logins(&mut cluster);
    cluster.start().await;
    let call = json!({ "roomType": "game", "roomKey": "club" });
    let mut ada = crate::fixture::log_in(&cluster, &crate::fixture::signed("ada")).await.expect("a login");
    ada.call("JoinRoom", call.clone()).await.expect("a seat");
    ada.say("arm", json!(null)).await.expect("sent");
    ada.call("LeaveRoom", json!({})).await.expect("it leaves");
    crate::fixture::logged(cluster.any(), "state.gone is a Function").await;
    let refusal = ada.call("JoinRoom", call.clone()).await.expect_err("the former seat is freed first");
    assert_eq!(refusal.code(), "UNAVAILABLE", "clients try again");
    until("a seat", async || ada.call("JoinRoom", call.clone()).await).await;
}
