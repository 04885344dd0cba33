//! The slow hooks of one type share a few threads.

use std::fs;

use futures_util::future::join_all;
use serde_json::json;
use test_support::{
    player::Player,
    process::{Cluster, Node},
    wait::until_promptly,
};

use crate::fixture::{Guest, MEMORY, metric, new_room, nodes};

const ROOMS: usize = 24;
const SCRIPT: &str = "
    const spin = (state, place) => { while (state.loopsIn === place); }
    class Game { loopsIn = '' }
    export default {
      classes: { Game: { class: Game, save: (game) => (spin(game, 'save'), 0), load: () => new Game() } },
      state: () => ({ game: new Game() }),
      inputs: {
        loop(room, player, place) { room.state.game.loopsIn = place; spin(room.state.game, 'input'); if (place === 'save') room.save() },
        think() { for (const began = Date.now(); Date.now() - began < 300; ); return 'done' },
      },
      view: (state) => (spin(state.game, 'view'), {}),
    }";

/// Starts a node with one worker, and so with 16 permits, and one player in each of its rooms.
async fn rooms() -> (Cluster, Vec<Guest>) {
    let mut cluster = nodes(1, SCRIPT, ";chat=sync", &MEMORY);
    cluster.nodes[0].set_variable("TOKIO_WORKER_THREADS", "1");
    cluster.start().await;
    let mut guests = Vec::new();
    for _ in 0..ROOMS {
        guests.push(Guest::join(&cluster, "ada", new_room()).await);
    }
    (cluster, guests)
}

/// Counts the threads of rooms that run, or wait for a core.
fn busy_threads(node: &Node) -> usize {
    let tasks = fs::read_dir(format!("/proc/{}/task", node.process().expect("a process"))).expect("its threads");
    let stats = tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("stat")).ok());
    stats.filter(|stat| stat.contains("(players) R")).count()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
async fn endless_loops_in_all_rooms_of_a_type_take_few_threads() {
    for place in ["input", "view", "save"] {
        let (cluster, guests) = rooms().await;
        let (mut other, _) = Player::join(&cluster.any().gateway, "chat").await.expect("a seat");
        for guest in &guests {
            guest.client.send("loop", json!(place)).await.expect("sent");
        }
        let mut counts = Vec::new();
        // The first loop holds the only worker. Once that has ended, the others get threads of their own.
        until_promptly("loops beside the worker", async || {
            other.call("ListRooms", json!({ "roomType": "chat" })).await.expect("an answer");
            counts.extend(Some(busy_threads(cluster.any())).filter(|count| *count >= 16));
            if counts.len() < 30 { Err(counts.len()) } else { Ok(()) }
        })
        .await;
        // A thread that hands the worker over is runnable for a moment too.
        counts.sort_unstable();
        assert!(counts[counts.len() / 2] <= 18, "{place}: {counts:?}");
    }
}

#[tokio::test]
async fn slow_hooks_that_end_are_all_answered() {
    let (cluster, guests) = rooms().await;
    for answer in join_all(guests.iter().map(|guest| guest.ask("think", json!(null)))).await {
        assert_eq!(answer, Ok(json!("done")));
    }
    assert_eq!(metric(cluster.any(), "roomraft_room_panics_total").await, Some(0));
}
