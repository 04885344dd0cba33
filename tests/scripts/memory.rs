//! A leak costs its own room, and garbage is no leak.

use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::wait::until;

use crate::fixture::{Guest, PROBE, in_memory, logged, metric, new_room};

const MIB: u64 = 1 << 20;

#[tokio::test]
async fn leaks_of_bound_functions_cost_only_their_rooms() {
    let cluster = in_memory(PROBE, "").await;
    let other = Guest::join(&cluster, "bob", new_room()).await;
    other.run("globalThis.unsaved = 1").await;
    // The engine crashes if one of the allocations in `bind` fails. Each size of the filler moves the limit to another.
    for filler in 0..12 {
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.run(&format!("room.save(); globalThis.all = [new ArrayBuffer((31 << 20) + {filler} * 1000)]; 0")).await;
        let leak = "for (let n = 0; n < 5000; n++) all.push(function () {}.bind(all)); all.length";
        while ada.ask("run", json!(leak)).await.is_ok() {}
        ada.until(|event| *event == Event::RolledBack).await;
    }
    logged(cluster.any(), "the room has used up its memory").await;
    assert_eq!(other.run("unsaved").await, 1);
}

#[tokio::test]
async fn neither_garbage_nor_a_passing_peak_counts_as_a_leak() {
    let cluster = in_memory(PROBE, "").await;
    let cycle = "const node = { bytes: new ArrayBuffer(1 << 20) }; node.itself = node; ++globalThis.moves";
    for start in
        ["globalThis.tables = new ArrayBuffer(30 << 20)", "new ArrayBuffer(24 << 20)", "new ArrayBuffer(50 << 20)"]
    {
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        // The engine sets its threshold for the next collection when it makes an object.
        ada.run(&format!("const peak = {start}; [{{}}, (globalThis.moves = 0)]")).await;
        for moves in 1..=80 {
            assert_eq!(ada.ask("run", json!(cycle)).await, Ok(json!(moves)), "{start}");
        }
    }
}

#[tokio::test]
async fn the_metric_follows_the_memory_of_a_types_rooms() {
    let cluster = in_memory(PROBE, ",reconnect_grace_ms=0").await;
    let memory = async || metric(cluster.any(), r#"roomraft_script_memory_bytes{room_type="game"}"#).await;
    assert_eq!(memory().await, Some(0));
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", new_room()).await;
    for guest in [&ada, &bob] {
        assert_eq!(guest.run("globalThis.picture = new ArrayBuffer(10 << 20); null").await, Value::Null);
    }
    assert!(memory().await.is_some_and(|bytes| (20 * MIB..22 * MIB).contains(&bytes)));
    ada.run("delete globalThis.picture").await;
    assert!(memory().await.is_some_and(|bytes| (10 * MIB..12 * MIB).contains(&bytes)));
    for guest in [ada, bob] {
        guest.client.leave().await.expect("it leaves");
    }
    until("no memory", async || match memory().await {
        Some(0) => Ok(()),
        bytes => Err(bytes),
    })
    .await;
}
