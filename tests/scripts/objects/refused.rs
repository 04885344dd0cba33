//! A state comes back as it was, or its save is refused.

use roomraft::client::Event;
use serde_json::json;

use super::{NAMED, join};
use crate::fixture::{Guest, MEMORY, PROBE, in_memory, logged, new_room, nodes};

const MODULE: &str = "class Deck extends Array {}
    const cards = new WeakMap(), drawn = new WeakMap()
    class Compiled { constructor() { cards.set(this, [1]) } }
    class Cached { draw() { drawn.set(this, 1) } }
    export default { classes: { Compiled, Cached }, view: () => ({}),
        inputs: { run(room, _, code) { const { state } = room; const result = eval(code); room.save(); return result } } }";

#[tokio::test]
async fn save_refuses_what_a_restore_would_change() {
    for (code, problem) in [
        ("state.gold = []; state.gold.ada = 500", "state.gold.ada is a named key"),
        ("state.rank = new Set([Object.assign([], { '-1': 1 })])", "state.rank.values[0].-1 is a named key"),
        ("state.bytes = Object.assign(Uint8Array.of(1), { gold: 5 })", "state.bytes.gold is a named key"),
        ("state.when = Object.assign(new Date(), { zone: 1 })", "state.when.zone is a named key"),
        ("state.bag = { items: [], get weight() { return 0 } }", "state.bag.weight is a getter"),
        ("state.seat = { [Symbol('mark')]: 1 }", "state.seat.mark is a symbol or a hidden key"),
        ("Object.defineProperty(state, 'top', { value: 1 })", "state.top is a symbol or a hidden key"),
        ("state.score = { '\\ud83e': 1 }", "is a key with half of an emoji"),
        ("state.deck = Deck.of(1)", "state.deck is a Deck, which `classes` does not list"),
        ("state.hand = new Compiled()", "state.hand has private or hidden fields"),
    ] {
        // A node logs one refused save at a time.
        let cluster = in_memory(MODULE, "").await;
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.client.send("run", json!(code)).await.expect("sent");
        ada.until(|event| *event == Event::RolledBack).await;
        logged(cluster.any(), problem).await;
    }
    let healthy = "state.list = [...Deck.of(1), , 3]; state.list['0'] = { get: 1, '\\ufffd': 2, 7: 0 }; state.bare = Object.create(null)
        state.copy = { ...{ get one() { return 1 } } }; (state.cached = new Cached()).draw(); 'saved'";
    let cluster = in_memory(MODULE, "").await;
    assert_eq!(Guest::join(&cluster, "ada", new_room()).await.run(healthy).await, "saved");
}

#[tokio::test]
async fn so_does_a_copy() {
    for (code, problem) in
        [("state.gold = Object.assign([], { ada: 1 })", "named key"), ("state.bag = { get weight() {} }", "getter")]
    {
        let script = format!("export default {{ view: () => ({{}}), inputs: {{ spoil({{ state }}) {{ {code} }} }} }}");
        let mut cluster = nodes(2, &script, ",snapshot_interval_ms=3600000", &[]);
        cluster.start().await;
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.client.send("spoil", json!(null)).await.expect("sent");
        ada.until(|event| *event == Event::RolledBack).await;
        assert!(cluster.nodes.iter().any(|node| node.log().contains(problem)), "{problem}");
    }
}

#[tokio::test]
async fn start_refuses_a_first_state_that_a_restore_would_change() {
    let mut cluster = nodes(1, "export default { state: () => ({ get name() { return 'ada' } }) }", "", &MEMORY);
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].exit().await.code(), Some(2));
    logged(&cluster.nodes[0], "state.name is a getter").await;
}

#[tokio::test]
async fn state_that_grows_in_its_restore_comes_back() {
    let script = format!("const table = new ArrayBuffer(28 << 20)\n{MODULE}");
    let mut cluster = nodes(1, &script, NAMED, &["--bootstrap-expect", "1", "--room-snapshot-bytes-max", "16000000"]);
    cluster.start().await;
    // The room has this text once, and its restore 100 times.
    join(&cluster, "world").await.run("state.signs = Array(100).fill('x'.repeat(90_000)); 0").await;
    cluster.nodes[0].kill();
    cluster.start().await;
    assert_eq!(join(&cluster, "world").await.run("state.signs.length").await, 100);
}

#[tokio::test]
async fn long_big_ints_are_written_within_the_time_of_a_hook() {
    let cluster = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.client.send("run", json!("state.prices = Array(20000).fill(1n << 500000n); room.save()")).await.expect("sent");
    ada.until(|event| *event == Event::RolledBack).await;
    logged(cluster.any(), "computed for more than 1 s").await;
}
