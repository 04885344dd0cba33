//! Compatibility with the last release: mixed fleets and stored data.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    command::{ended, roomraft, run},
    player::{Place, Player},
    process::{Cluster, Node},
    redis::{RedisCluster, RedisServer},
    releases::Release,
    wait::until,
};

use crate::nodes::{TOKEN, nodes, write};

/// Configures two nodes: the first runs the current build, and the second runs the last release.
fn mixed_fleet(urls: &[String]) -> Cluster {
    let arena = "arena=relay,max_players=4,reconnect_grace_ms=60000";
    let times = ["--server-ttl-ms", "2000", "--snapshot-interval-ms", "200"];
    let mut cluster = nodes(2, urls, &[&["--room", arena, "--redirect", "never"], &times[..]].concat());
    cluster.nodes[1].program = Some(Release::Last.program());
    cluster
}

async fn join(node: &Node, input: Value) -> (Player, Place) {
    Player::connect(&node.gateway).await.expect("a gateway").join_with(input).await.expect("a seat")
}

fn at_table(table: usize) -> Value {
    json!({ "roomType": "arena", "metadata": { "table": table } })
}

/// Runs an operator's command at a node, and returns its output.
pub(crate) fn order(node: &Node, words: &[&str]) -> String {
    let output = roomraft().args(words).args(["--ops", &node.ops]).env("ROOMRAFT_OPS_TOKEN", TOKEN).output();
    let ended = ended(output.unwrap());
    assert_eq!(ended.code, Some(0), "{words:?}: {}", ended.stderr);
    ended.stdout
}

/// Checks joins, operator commands, migrations and failovers in both directions between two releases.
async fn both_releases_work_together(urls: &[String]) {
    let mut cluster = mixed_fleet(urls);
    // The old release starts second, as in a rollback.
    cluster.nodes[0].start();
    cluster.nodes[0].ready().await;
    for (stays, dies) in [(0, 1), (1, 0)] {
        // The first room is made before the old release starts.
        if stays == 1 {
            cluster.start().await;
        }
        let (mut player, place) = Player::join(&cluster.nodes[stays].gateway, "arena").await.expect("a seat");
        cluster.start().await;
        let (here, there) = (&cluster.nodes[stays], &cluster.nodes[dies]);
        write(&mut player, "score", &json!(7)).await.expect("an acknowledged write");
        order(there, &["move", &place.room_id, &there.server_id]);
        let (_guest, seat) = Player::join(&there.gateway, "arena").await.expect("a seat");
        assert!(order(here, &["kick", &seat.player_id]).contains(&place.room_id));
        cluster.nodes[dies].kill();
        let here = &cluster.nodes[stays];
        until("the room on the survivor", async || {
            let rooms = here.rooms().await?;
            if rooms[0]["serverId"] == here.server_id.as_str() { Ok(()) } else { Err(json!(rooms).to_string()) }
        })
        .await;
        let (mut late, _) = Player::join(&here.gateway, "arena").await.expect("a seat");
        assert_eq!(late.heard("$state").await.expect("the state")["score"], 7);
        order(here, &["dispose", &place.room_id]);
    }
}

/// The old server is killed before the new one starts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn rooms_saved_by_last_release_are_restored() {
    let redis = RedisServer::start(&[]);
    let mut cluster = mixed_fleet(&[redis.url()]);
    let [new, old] = &mut cluster.nodes[..] else { unreachable!() };
    old.start();
    old.ready().await;
    let mut rooms = Vec::new();
    for input in [at_table(1), json!({ "roomType": "arena", "private": true })] {
        let (mut player, place) = join(old, input).await;
        write(&mut player, "score", &json!("seven")).await.expect("an acknowledged write");
        until("its snapshot", async || {
            let key = redis.cli(&["--scan", "--pattern", &format!("*:snap:{}", place.room_id)]);
            let snapshot = redis.cli(&["--no-raw", "get", key.trim()]);
            if snapshot.contains("seven") { Ok(()) } else { Err(snapshot) }
        })
        .await;
        rooms.push((player, place));
    }
    old.kill();
    new.start();
    new.ready().await;
    until("the takeover", async || {
        let listed = new.rooms().await?;
        let taken = listed.iter().filter(|room| room["serverId"] == new.server_id.as_str());
        if taken.count() == rooms.len() { Ok(()) } else { Err(json!(listed).to_string()) }
    })
    .await;
    for (_, place) in &rooms {
        let mut player = Player::connect(&new.gateway).await.expect("a gateway");
        player.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("its seat");
        assert_eq!(player.heard("$state").await.expect("the state")["score"], "seven");
    }
    assert_eq!(join(new, at_table(1)).await.1.room_id, rooms[0].1.room_id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn last_release_works_in_a_mixed_fleet() {
    let redis = RedisServer::start(&[]);
    Box::pin(both_releases_work_together(&[redis.url()])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn last_release_interoperates_on_redis_cluster() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    Box::pin(both_releases_work_together(&redis.urls())).await;
}

/// Checks that each table has its room and its score, and opens one more table.
async fn play_tables(node: &Node, tables: &mut Vec<(Player, Place)>) {
    node.ready().await;
    for (table, (player, place)) in tables.iter_mut().enumerate() {
        let (mut guest, seat) = join(node, at_table(table)).await;
        assert_eq!((&seat.room_id, &guest.heard("$state").await.unwrap()["score"]), (&place.room_id, &json!(table)));
        *player = guest;
    }
    let (mut player, place) = join(node, at_table(tables.len())).await;
    write(&mut player, "score", &json!(tables.len())).await.expect("an acknowledged write");
    tables.push((player, place));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn redis_cluster_is_updated_from_last_release_and_then_gets_more_shards() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let arena = "arena=relay,max_players=16,reconnect_grace_ms=60000";
    let mut cluster = nodes(2, &redis.urls(), &["--room", arena, "--redirect", "never", "--drain-wait-ms", "0"]);
    cluster.nodes.iter_mut().for_each(|node| node.program = Some(Release::Last.program()));
    cluster.start().await;
    let mut tables = Vec::new();
    for node in &mut cluster.nodes {
        play_tables(node, &mut tables).await;
        node.signal(Signal::SIGTERM);
        assert!(node.exit().await.success(), "{}", node.log_tail());
        node.program = None;
        node.start();
        play_tables(node, &mut tables).await;
    }
    assert_eq!(run(&["raise-shards", "8", "--redis-url", &redis.urls()[0]]).code, Some(0));
    for node in &cluster.nodes {
        play_tables(node, &mut tables).await;
    }
    assert!(tables.iter().any(|(_, place)| !place.room_id.starts_with("arena__0")));
}
