//! Players who know one gateway, while its link to their rooms' server is cut.

use std::{
    fs,
    time::{Duration, Instant},
};

use roomraft::client::{Client, ClientConfig, Events, JoinOptions, Lobby};
use serde_json::{Value, json};
use test_support::{
    player::Player,
    process::{Cluster, Node},
    steady_player::{SteadyPlayer, open_room},
    wait::{DEADLINE, until, until_promptly},
};

use super::{
    fault::{Direction, Fault, Others, Ports, Victim},
    order_move,
};

/// Its first restore leaves time to cut a link before the player follows.
const SCRIPT: &str = "
    export default {
      settings: { reconnectGraceMs: 60000 },
      state: () => ({ restores: 0 }),
      onRestore({ state }) {
        console.log('restoring')
        for (const end = Date.now() + (state.restores++ ? 0 : 700); Date.now() < end; );
      },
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
    node.with(&["--room", &same, "--room", &edited, "--room", arena, "--game-release", &number.to_string()])
}

async fn join_script(gateway: &Node, owner: &Node, room_type: &str) -> (Client, Events, String) {
    let config = ClientConfig { call_timeout: DEADLINE, ..ClientConfig::default() };
    let mut creator = Player::connect(&owner.gateway).await.expect("a connection");
    let join = json!({ "roomType": room_type, "preferredServerId": owner.server_id });
    let room_id = creator.call("JoinRoom", join).await.expect("a seat")["roomId"].as_str().expect("an id").to_owned();
    let (client, events) = Client::connect([gateway.gateway.clone()], config).await.expect("a connection");
    client.join(JoinOptions::room_id(room_id.parse().expect("an id"))).await.expect("a seat");
    creator.call("LeaveRoom", json!({})).await.expect("it leaves");
    (client, events, room_id)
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_moves_to_their_gateway_if_nobody_plays_in_it_and_the_code_is_the_same() {
    let (mut cluster, network) = Cluster::far_apart(3, Duration::ZERO, &["--redirect", "never"]).await;
    cluster.nodes = cluster.nodes.drain(..).zip(1..).map(|(node, number)| with_rooms(node, number)).collect();
    cluster.start().await;
    let leader = cluster.leader().await;
    let [gateway, owner] = [1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
    let (relayed, relayed_room) = arena(owner, &[gateway]).await;
    let (mixed, mixed_room) = arena(owner, &[gateway, owner]).await;
    let (_client, _events, edited_room) = join_script(gateway, owner, "edited").await;
    let (follower, _events, moved_room) = join_script(gateway, gateway, "same").await;

    let fault = Fault { victim: Victim::Follower, others: Others::One, ports: Ports::Both, direction: Direction::Both };
    let cut = async {
        logs(owner, "restoring").await;
        fault.cut(&network, gateway, owner);
        Instant::now()
    };
    let (_, began) = tokio::join!(order_move(&cluster, &moved_room, owner), cut);

    for room_id in [&relayed_room, &moved_room] {
        until("the room on the gateway", async || gateway.runs(room_id).await?.then_some(()).ok_or(owner.log_tail()))
            .await;
    }
    relayed[0].plays_after(Instant::now()).await;
    assert_eq!(follower.request::<u32>("restores", Value::Null).await.expect("an answer"), 2);
    logs(owner, "a room stays behind a link that is cut").await;
    mixed[1].plays_after(began).await;
    assert!(mixed[1].interruptions().is_empty(), "{:?}", mixed[1].interruptions());
    for room_id in [&mixed_room, &edited_room] {
        assert_eq!(owner.runs(room_id).await, Ok(true));
    }
}
