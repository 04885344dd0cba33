//! Checks the rules of `src/guide/guarantees.md#messages` in every client and test kit, on `scenario.json`, and those of
//! `src/guide/rooms.md#who-gets-a-seat` on `seats.json`.

mod clients;
mod game;
mod kits;
mod on_node;
mod scenario;

use serde_json::Value;
use tokio::process::Command;

use self::{
    clients::{AsyncClient, FrameClient},
    kits::{InTestCluster, InTestRoom},
    on_node::play_on_node,
    scenario::{Actor, Order, plays},
};
use crate::{
    csharp::{self, program::Runtime},
    godot::project::Project,
    running::Running,
    testing::node_with_roomraft,
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/promise");

#[tokio::test]
#[ignore = "needs node"]
async fn rules_hold_in_the_javascript_client() {
    play_on_node("JavaScript", async |address, room_id| {
        Running::start(Command::new("node").current_dir(FOLDER).args(["client.mjs", address, room_id]))
    })
    .await;
}

#[tokio::test]
async fn rules_hold_in_the_rust_client_for_frames() {
    play_on_node("Lobby", async |address, room_id| FrameClient::new(address, room_id)).await;
}

#[tokio::test]
async fn rules_hold_in_the_async_rust_client() {
    play_on_node("Client", async |address, room_id| AsyncClient::connect(address, room_id).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs mono"]
async fn rules_hold_for_csharp_in_mono() {
    let program = csharp::scenarios(Runtime::Mono).await;
    play_on_node("C#", async |address, room_id| program.start(&["Promise", address, room_id])).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn rules_hold_in_godot() {
    let project = Project::new().await;
    play_on_node("Godot", async |address, room_id| project.start(&["promise", address, room_id])).await;
}

#[tokio::test]
#[ignore = "needs node"]
async fn rules_hold_in_the_kit_for_scripts() {
    for play in plays("testGame") {
        let kit = Running::start(Command::from(node_with_roomraft()).current_dir(FOLDER).arg("kit.mjs"));
        play.run("testGame", kit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn rules_hold_in_a_test_room() {
    for play in plays("TestRoom") {
        play.run("TestRoom", InTestRoom::new()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn rules_hold_in_a_test_cluster() {
    for play in plays("TestCluster") {
        play.run("TestCluster", InTestCluster::start().await).await;
    }
}

/// A program reads each order as a line of JSON, and prints `reply JSON`.
impl Actor for Running {
    async fn obey(&mut self, order: &Order) -> Value {
        self.tell(&serde_json::to_string(order).expect("JSON")).await;
        loop {
            let line = self.line().await.expect("a reply");
            if let Some(reply) = line.strip_prefix("reply ") {
                return serde_json::from_str(reply).expect("JSON");
            }
            // Godot goes on after an error.
            assert!(!line.contains("ERROR:"), "{line}");
        }
    }
}
