//! What each route does.

use futures_util::future::join_all;
use serde_json::json;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
};

use super::{UNRESTORABLE_PRIZE, add, expect, game, game_on, private_match, start, take_seat, with_players};

#[tokio::test]
async fn routes_work_on_raft() {
    Box::pin(routes_work(game(3, &[]))).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn routes_work_on_redis() {
    Box::pin(routes_work(game_on(&RedisServer::start(&[])))).await;
}

async fn routes_work(mut cluster: Cluster) {
    start(&mut cluster).await;
    clients_only_join_a_closed_type(&cluster).await;
    for owner in ["s1", "s2"] {
        let rich = private_match(owner, 101);
        for (route, body) in [("create", rich.clone()), ("reserve", with_players(rich, &["ada"]))] {
            assert_eq!(expect(cluster.any(), route, None, &body, 400).await["error"], "too rich");
        }
        substitute_gets_a_seat_in_the_given_room(cluster.any(), owner).await;
    }
    competing_groups_all_get_seats(&cluster).await;
    reserve_creates_a_named_room_and_logs_unknown_fields(cluster.any()).await;
    sleeping_room_ends_with_its_last_hooks(&cluster).await;
}

async fn reserve_creates_a_named_room_and_logs_unknown_fields(node: &Node) {
    let body = json!({ "roomType": "guild", "roomId": "guild:new", "players": ["ada"], "hold_ms": 9, "holdMs": 900 });
    assert_eq!(expect(node, "reserve", None, &body, 200).await["roomId"], "guild:new");
    assert!(node.log().contains(r#"fields="hold_ms""#));
    let of_another_type = json!({ "roomType": "match", "roomId": "guild:other", "players": ["bob"] });
    expect(node, "reserve", None, &of_another_type, 404).await;
    expect(node, "end", None, &json!({ "roomId": "guild:new" }), 200).await;
}

async fn clients_only_join_a_closed_type(cluster: &Cluster) {
    let mut without_the_type = cluster.another("s4").with(&["--room", "duel=relay,clients_may_create=false"]);
    without_the_type.start();
    without_the_type.ready().await;
    let join =
        async |node: &Node, input| Box::pin(Box::pin(Player::connect(&node.gateway)).await?.join_with(input)).await;
    let private = json!({ "roomType": "match", "private": true });
    for input in
        [json!({ "roomType": "match" }), private, json!({ "roomId": "guild:a" }), json!({ "roomType": "duel" })]
    {
        for node in [cluster.any(), &without_the_type] {
            assert!(join(node, input.clone()).await.is_err(), "{input} on {}", node.server_id);
        }
    }
    let room = expect(cluster.any(), "create", None, &json!({ "roomType": "match" }), 200).await;
    let (_player, place) = join(cluster.any(), json!({ "roomType": "match" })).await.expect("a seat");
    assert_eq!(place.room_id, room["roomId"]);
    expect(cluster.any(), "end", None, &room, 200).await;
}

async fn substitute_gets_a_seat_in_the_given_room(node: &Node, owner: &str) {
    let first =
        expect(node, "reserve", None, &with_players(private_match(owner, 1), &["bob", &format!("cyd-{owner}")]), 200)
            .await;
    let late = |players: &[&str]| json!({ "roomType": "match", "roomId": first["roomId"], "players": players });
    expect(node, "reserve", None, &late(&["dan", "eve"]), 404).await;
    expect(node, "reserve", None, &late(&["bob"]), 400).await;
    let seats = expect(node, "reserve", None, &late(&[owner]), 200).await;
    assert_eq!(seats["roomId"], first["roomId"]);
    take_seat(node, &seats["players"][owner]).await;
}

async fn competing_groups_all_get_seats(cluster: &Cluster) {
    let reserve = async |number: usize| {
        let (node, name) = (&cluster.nodes[number % 3], number.to_string());
        let body = json!({ "roomType": "match", "players": [name, format!("{name}b")] });
        take_seat(node, &expect(node, "reserve", Some(&name), &body, 200).await["players"][&name]).await
    };
    let _players = join_all((0..9).map(reserve)).await;
    let single = json!({ "roomType": "match", "players": ["fay"] });
    let rooms = cluster.any().rooms().await.expect("rooms");
    let seats = expect(cluster.any(), "reserve", Some("fay"), &single, 200).await;
    assert!(rooms.iter().any(|room| room["roomId"] == seats["roomId"]), "an open room is filled");
}

async fn sleeping_room_ends_with_its_last_hooks(cluster: &Cluster) {
    let (node, guild) = (cluster.any(), json!({ "roomId": "guild:Röd & Co" }));
    expect(node, "request", None, &add(&guild, 77), 200).await;
    until_a_room_sleeps(node).await;
    expect(node, "end", Some("guild"), &guild, 200).await;
    assert!(cluster.nodes.iter().any(|node| node.log().contains("disposed of with 77")));
    expect(node, "end", None, &guild, 404).await;
}

#[tokio::test]
async fn end_of_a_failed_room_names_the_failure() {
    let (mut cluster, guild) = (game(1, &["--bootstrap-expect", "1"]), json!({ "roomId": "guild:red" }));
    start(&mut cluster).await;
    let node = cluster.any();
    expect(node, "request", None, &add(&guild, UNRESTORABLE_PRIZE), 200).await;
    until_a_room_sleeps(node).await;
    // A call that ends during a retry of the room has no failure to name.
    until("the failure", async || {
        let error = expect(node, "end", None, &guild, 503).await["error"].to_string();
        if error.contains("bad prize") { Ok(()) } else { Err(error) }
    })
    .await;
}

async fn until_a_room_sleeps(node: &Node) {
    let sleeps = async || node.rooms().await.expect("rooms").iter().any(|room| room["isAsleep"] == true);
    until("its sleep", async || sleeps().await.then_some(()).ok_or(())).await;
}
