//! A room state that cannot be saved is logged and counted.

use std::collections::BTreeMap;

use roomraft::prelude::*;
use test_support::{
    player::Player,
    process::{ARGUMENTS, Node},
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
