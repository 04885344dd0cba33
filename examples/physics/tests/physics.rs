//! Runs the example on three servers.

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../src/main.rs"]
mod example;

use std::{path::Path, time::Instant};

use example::{Positions, TICK_RATE, Yard};
use roomraft::client::{JoinOptions, Lobby, Seat};
use test_support::{process::Cluster, wait::until};

/// By then the boxes lie on the ground and on each other.
const TICKS_TO_LAND: usize = 45;

/// Returns the next `count` different views. Ticks in between may be missing.
async fn watch(seat: &mut Seat<Positions>, count: usize) -> Vec<Positions> {
    let mut path = Vec::new();
    while path.len() < count {
        let next = until("a movement", async || {
            let events = seat.update();
            seat.state().filter(|view| path.last() != Some(*view)).cloned().ok_or(events)
        })
        .await;
        path.push(next);
    }
    path
}

async fn owner(cluster: &Cluster, room: &str) -> usize {
    until("a server runs the room", async || {
        for (index, node) in cluster.nodes.iter().enumerate() {
            if node.runs(room).await == Ok(true) {
                return Ok(index);
            }
        }
        Err("none")
    })
    .await
}

#[tokio::test]
async fn boxes_keep_their_exact_paths_after_a_kill() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = Cluster::new(3, &["--snapshot-interval-ms", "500"]);
    let game = Path::new(env!("CARGO_BIN_EXE_physics"));
    cluster.nodes = cluster.nodes.drain(..).map(|node| node.with_game(game)).collect();
    cluster.start().await;
    let began = Instant::now();
    let mut ada = Lobby::new(cluster.gateways())?.join(JoinOptions::room_type("yard".parse()?));
    let before = watch(&mut ada, TICKS_TO_LAND).await;
    let room = ada.joined().ok_or("no seat")?.room_id.clone();

    let first = owner(&cluster, room.as_str()).await;
    let version = async || cluster.nodes[first].snapshot_version(room.as_str()).await;
    // The next snapshot may have been taken already.
    let newer = until("a snapshot", version).await + 2;
    until("a snapshot after the landing", async || version().await.ok().filter(|now| *now >= newer).ok_or(())).await;
    cluster.nodes[first].kill();
    owner(&cluster, room.as_str()).await;
    // A new player has no view from the dead server.
    let mut bob = Lobby::new(cluster.gateways())?.join(JoinOptions::room_id(room));
    let after = watch(&mut bob, 60).await;
    drop(cluster);

    let ticks_max = (began.elapsed().as_secs() + 1) * u64::from(TICK_RATE);
    let mut yard = Yard::default();
    let mut uninterrupted = (0..ticks_max).map(|_| {
        let positions = yard.positions();
        yard.world.step();
        positions
    });
    for (when, path) in [("before", before), ("after", after)] {
        let stray = path.iter().position(|view| !uninterrupted.any(|expected| expected == *view));
        assert_eq!(stray, None, "this view {when} the kill is not on the path of an uninterrupted run");
    }
    Ok(())
}
