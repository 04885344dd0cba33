//! Players who know one gateway, while its link to their rooms' server is cut.

use std::{
    fs,
    time::{Duration, Instant},
};

use roomraft::client::{Client, ClientConfig, Events, JoinOptions, Lobby};
use serde_json::{Value, json};
use test_support::{
    network::Network,
    player::Player,
    process::{Cluster, Node},
    steady_player::{SteadyPlayer, open_room},
    wait::{DEADLINE, until, until_promptly},
};

use super::{
    fault::{Direction, Fault, Others, Ports, Victim},
    named_links, order_move,
    rule::seated,
};

const FAULT: Fault =
    Fault { victim: Victim::Follower, others: Others::One, ports: Ports::Both, direction: Direction::Both };

/// Its first restore leaves time to cut a link before the player follows.
const SCRIPT: &str = "
    export default {
      settings: { reconnectGraceMs: 60000 },
      state: () => ({ restores: 0 }),
      onRestore({ state }) {
        console.log('restoring')
        for (const end = Date.now() + (state.restores++ ? 0 : 700); Date.now() < end; );
      },
      onDisconnect: () => console.log('away'),
      inputs: { restores: ({ state }) => state.restores },
    }";

/// Each node has a release number and files of its own. Only the script of `edited` differs.
fn with_rooms(node: Node, number: usize) -> Node {
    let script = |room_type: &str, text: String| {
        let file = node.data_dir.with_extension(format!("{room_type}.js"));
        fs::write(&file, text).expect("written");
        format!("{room_type}={}", file.display())
    };
    let same = script("same", SCRIPT.to_owned());
    let edited = script("edited", format!("{SCRIPT} // {number}"));
    let arena = "arena=relay,reconnect_grace_ms=60000";
    let rooms = [&same, &edited, arena, "kept=relay,auto_dispose=false"].map(|room| ["--room", room]);
    node.with(rooms.as_flattened()).with(&["--game-release", &number.to_string()])
}

/// Returns a player of `gateway`, alone in a new room on `owner`.
async fn join_new_room(gateway: &Node, owner: &Node, room_type: &str) -> (Client, Events, String) {
    let config = ClientConfig { call_timeout: DEADLINE, ..ClientConfig::default() };
    let (mut creator, room_id) = create(owner, room_type).await;
    let (client, events) = Client::connect([gateway.gateway.clone()], config).await.expect("a connection");
    client.join(JoinOptions::room_id(room_id.parse().expect("an id"))).await.expect("a seat");
    creator.call("LeaveRoom", json!({})).await.expect("it leaves");
    (client, events, room_id)
}

async fn create(owner: &Node, room_type: &str) -> (Player, String) {
    let mut creator = Player::connect(&owner.gateway).await.expect("a connection");
    let query = json!({ "metadata": { "match": rand::random::<u32>() } });
    let join = json!({ "roomType": room_type, "query": query, "preferredServerId": owner.server_id });
    let room_id = creator.call("JoinRoom", join).await.expect("a seat")["roomId"].as_str().expect("an id").to_owned();
    (creator, room_id)
}

/// Returns a room on `owner`, whose only player has come through `gateway`, and has lost its connection.
async fn room_of_absent_player(gateway: &Node, owner: &Node) -> String {
    let (mut creator, room_id) = create(owner, "same").await;
    let mut player = Player::connect(&gateway.gateway).await.expect("a connection");
    player.call("JoinRoom", json!({ "roomId": room_id })).await.expect("a seat");
    creator.call("LeaveRoom", json!({})).await.expect("it leaves");
    player.cut();
    logs(owner, "away").await;
    room_id
}

/// Opens an arena on `owner`, with a player who knows only that gateway for each of `gateways`.
async fn arena(owner: &Node, gateways: &[&Node]) -> (Vec<SteadyPlayer>, String) {
    let (mut creator, room_id) = open_room(owner).await;
    let mut players = Vec::new();
    for gateway in gateways {
        let lobby = Lobby::new([gateway.gateway.clone()]).expect("an address");
        let player = SteadyPlayer::join(&lobby, &gateway.server_id, &room_id);
        player.plays_after(Instant::now()).await;
        players.push(player);
    }
    creator.call("LeaveRoom", json!({})).await.expect("it leaves");
    (players, room_id)
}

async fn logs(node: &Node, words: &str) {
    until_promptly(words, async || if node.log().contains(words) { Ok(()) } else { Err(node.log_tail()) }).await;
}

async fn arrives(room_id: &str, node: &Node) {
    until("the room's move", async || node.runs(room_id).await?.then_some(()).ok_or(node.log_tail())).await;
}

async fn started() -> (Cluster, Network) {
    let (mut cluster, network) = Cluster::far_apart(3, Duration::ZERO, &["--redirect", "never"]).await;
    cluster.nodes = cluster.nodes.drain(..).zip(1..).map(|(node, number)| with_rooms(node, number)).collect();
    cluster.start().await;
    (cluster, network)
}

async fn followers(cluster: &Cluster) -> [&Node; 2] {
    let leader = cluster.leader().await;
    [1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_moves_to_their_gateway_if_nobody_plays_in_it_and_the_code_is_the_same() {
    let (cluster, network) = started().await;
    let [gateway, owner] = followers(&cluster).await;
    let absent_room = room_of_absent_player(gateway, owner).await;
    let (relayed, relayed_room) = arena(owner, &[gateway]).await;
    let (mixed, mixed_room) = arena(owner, &[gateway, owner]).await;
    let (_client, _events, edited_room) = join_new_room(gateway, owner, "edited").await;
    let (follower, _events, moved_room) = join_new_room(gateway, gateway, "same").await;

    let cut = async {
        logs(owner, "restoring").await;
        FAULT.cut(&network, gateway, owner);
        Instant::now()
    };
    let (_, began) = tokio::join!(order_move(&cluster, &moved_room, owner), cut);

    arrives(&relayed_room, gateway).await;
    arrives(&moved_room, gateway).await;
    relayed[0].plays_after(Instant::now()).await;
    assert_eq!(follower.request::<u32>("restores", Value::Null).await.expect("an answer"), 2);
    logs(owner, "a room stays behind a link that is cut").await;
    mixed[1].plays_after(began).await;
    assert!(mixed[1].interruptions().is_empty(), "{:?}", mixed[1].interruptions());
    for room_id in [&mixed_room, &edited_room, &absent_room] {
        assert_eq!(owner.runs(room_id).await, Ok(true));
    }

    // Nothing shows any more that players know the owner's address.
    drop(mixed);
    arrives(&absent_room, gateway).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_by_type_gets_another_room_than_the_open_one_behind_the_cut() {
    let (cluster, network) = started().await;
    let [gateway, owner] = followers(&cluster).await;
    let (_creator, open_room) = create(owner, "kept").await;
    FAULT.cut(&network, gateway, owner);
    until("the cut link", async || {
        named_links(gateway).await?.contains("relay port").then_some(()).ok_or(String::new())
    })
    .await;

    let lobby = Lobby::new([gateway.gateway.clone()]).expect("an address");
    let seat = lobby.join(JoinOptions::room_type("kept".parse().expect("a type")));
    let _seat = seated(seat, Instant::now() + DEADLINE).await.expect("a seat");
    until("one player in each room", async || {
        let rooms = gateway.rooms().await?;
        let seats: Vec<_> =
            rooms.iter().map(|room| (room["roomId"] == open_room, room["seatCount"].as_u64())).collect();
        (seats.contains(&(true, Some(1))) && seats.contains(&(false, Some(1))))
            .then_some(())
            .ok_or(format!("{rooms:?}"))
    })
    .await;
}
