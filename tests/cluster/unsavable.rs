//! A room state that cannot be saved is reported, and a drain does not drop it.

use std::collections::BTreeMap;

use roomraft::prelude::*;
use test_support::{
    command::run,
    player::Player,
    process::{ARGUMENTS, Cluster, Node},
    standby::{ARENA, standby_bytes},
    wait::until,
    witnesses::metric,
};

#[derive(Default, Serialize, Deserialize)]
struct Maze {
    walls: BTreeMap<(u8, u8), bool>,
}

impl Room for Maze {
    type Input = ();

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.walls.insert((1, 1), true);
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        self.walls.len()
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        Game::from_env().expect("valid settings").room::<Maze>("maze").run().expect("the game serves");
    }
}

#[tokio::test]
async fn unserializable_state_is_logged_and_counted() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--snapshot-interval-ms", "100"]);
    node.serve_by("unsavable::serve");
    node.set_flags_as_variables();
    is_reported(node, json!({ "roomType": "maze" }), "walls: key must be a string").await;
}

#[tokio::test]
async fn oversized_state_is_logged_and_counted() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let limits = ["--message-bytes-max", "2000000", "--player-data-bytes-max", "2000000"];
    let node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--snapshot-interval-ms", "100"]);
    let join = json!({ "roomType": "relay", "playerData": "x".repeat(1 << 20) });
    is_reported(node.with(&limits), join, "at most 1048576").await;
}

#[tokio::test]
async fn data_of_all_players_fits_half_a_snapshot() {
    for (flags, fitting, too_large) in [
        (["--room", "relay=relay,max_players=8", "--room-snapshot-bytes-max", "64000"], 3_900, 4_100),
        (["--room", "relay=relay,max_players=200", "--room-snapshot-bytes-max", "4000000"], 9_900, 10_100),
    ] {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]).with(&flags);
        node.start();
        node.ready().await;
        let join = async |bytes| {
            let player = Player::connect(&node.gateway).await.expect("a connection");
            let joined = player.join_with(json!({ "roomType": "relay", "playerData": "x".repeat(bytes) })).await;
            joined.err().map(|error| error.code().to_owned())
        };
        assert_eq!(join(fitting).await, None, "{flags:?}");
        assert_eq!(join(too_large).await.as_deref(), Some("INVALID_REQUEST"), "{flags:?}");
    }
}

#[tokio::test]
async fn growing_room_is_reported_and_outlasts_a_drain() {
    let limits = ["--room-snapshot-bytes-max", "8000", "--snapshot-interval-ms", "100"];
    let mut cluster = Cluster::started(3, &[ARENA, limits].concat()).await;
    let (mut player, place) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    let rooms = cluster.nodes[0].rooms().await.expect("a list");
    let owner = cluster.nodes.iter().position(|node| rooms[0]["serverId"] == node.server_id).expect("an owner");
    let (node, others) = (&cluster.nodes[owner], [1, 2].map(|step| (owner + step) % 3));
    let is_logged =
        |node: &Node, text| node.log().lines().any(|line| line.contains(text) && line.contains(&place.room_id));
    for (bytes, is_unsaved) in [(9_000, true), (7_000, false), (20_000, true)] {
        player.say("$set", json!({ "key": "text", "value": "x".repeat(bytes) })).await.expect("a connection");
        until("the status", async || {
            let status = node.status().await?.to_string();
            if status.contains("cannot be saved") == is_unsaved { Ok(()) } else { Err(status) }
        })
        .await;
    }
    assert!(is_logged(node, "close to the limit"), "{}", node.log());
    assert_eq!(metric(node, "roomraft_large_snapshots_total").await, Ok(1));
    until("the standby's copy", async || {
        let bytes = standby_bytes(&cluster.nodes[others[0]]).await? + standby_bytes(&cluster.nodes[others[1]]).await?;
        bytes.checked_sub(20_000).ok_or(bytes.to_string())
    })
    .await;

    let secret = cluster.folder.path().join("secret").display().to_string();
    for command in ["drain", "leave"] {
        let ended = run(&[command, "--secret-file", &secret, "--ops", &node.ops]);
        let output = ended.stdout + &ended.stderr;
        assert!(
            ended.code == Some(1) && output.contains(&place.room_id) && output.contains("keeps running"),
            "{output}"
        );
    }
    node.signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(cluster.nodes[owner].exit().await.code(), Some(1));
    assert!(is_logged(&cluster.nodes[owner], "the last state was not saved"));
    let state = until("the room's next owner", async || {
        let player = Player::connect(&cluster.nodes[others[0]].gateway).await?;
        player.join_with(json!({ "roomId": place.room_id })).await?.0.heard("$state").await
    })
    .await;
    assert_eq!(state["text"].as_str().map(str::len), Some(20_000));
}

async fn is_reported(mut node: Node, join: Value, cause: &str) {
    node.start();
    node.ready().await;
    let count = async || metric(&node, "roomraft_unsavable_states_total").await;
    assert_eq!(count().await, Ok(0), "Prometheus sees the first one as an increase");
    let player = Player::connect(&node.gateway).await.expect("a connection");
    let (_player, place) = player.join_with(join).await.expect("a seat");
    until("repeated counts, which keep the alert firing", async || count().await?.checked_sub(2).ok_or(String::new()))
        .await;
    let log = node.log();
    assert!(log.lines().any(|line| ["ERROR", &place.room_id, cause].iter().all(|part| line.contains(part))), "{log}");
}
