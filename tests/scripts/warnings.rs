//! Code that runs, but not as its author expects, gets one warning. Healthy code that resembles it gets none.

use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::process::Cluster;

use crate::{
    dev::{dev, dev_with},
    fixture::{Guest, MEMORY, PROBE, in_memory, logged, new_room, nodes, script_log},
};

/// The places of the reads must be right after text whose bytes, characters and lines differ.
const READS_URL: &str = "const text = `é\r\n🦊`; /* a\n♠ */ globalThis.reads = { 'ü': 0, \
    test: () => [typeof URL, typeof (URL), globalThis.URL === undefined], parse: () => new URL('a:b'), \
    alias: () => URL, member: () => URL.canParse('a:b') };\n";

async fn assert_warnings(cluster: &Cluster, guest: &Guest, expected: &[&str]) {
    let warnings = script_log(cluster, guest, "WARN").await;
    let are_expected = warnings.iter().zip(expected).all(|(warning, text)| warning.contains(text));
    assert!(are_expected && warnings.len() == expected.len(), "{warnings:#?} instead of {expected:#?}");
}

#[tokio::test]
async fn a_missing_url_warns_only_where_it_is_needed() {
    let cluster = in_memory(&format!("{READS_URL}{PROBE}"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("reads.test()").await, json!(["undefined", "undefined", true]));
    ada.run("try { missing } catch {} try { reads.alias() } catch { globalThis.URL ??= class {} } reads.parse(); 0")
        .await;
    assert_warnings(&cluster, &ada, &[]).await;
    for read in ["parse", "alias", "member"] {
        let guest = Guest::join(&cluster, "bob", new_room()).await;
        let error = guest.run(&format!("try {{ reads.{read}() }} catch (error) {{ String(error) }}")).await;
        assert_eq!(error, "ReferenceError: URL is not defined", "{read}");
    }
    assert_warnings(&cluster, &ada, &["scripts have no URL"]).await;
}

#[tokio::test]
async fn a_script_that_looks_url_up_finds_none() {
    for test in ["'URL' in globalThis", "Object.hasOwn(globalThis, 'URL')"] {
        let cluster = in_memory(&format!("{READS_URL}globalThis.has = () => {test};{PROBE}"), "").await;
        assert_eq!(Guest::join(&cluster, "ada", new_room()).await.run("has()").await, false, "{test}");
    }
}

#[tokio::test]
async fn url_stays_missing_whatever_a_script_does_to_errors() {
    let cluster = in_memory(&format!("{READS_URL}{PROBE}"), "").await;
    for change in [
        "[Error, Error.prototype, Object.prototype].forEach(Object.freeze)",
        "Error.stackTraceLimit = 0",
        "Error.prepareStackTrace = (error, frames) => frames",
        "globalThis.Error = class {}",
    ] {
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        let code = format!(
            "{change}; const settings = () => [Error.stackTraceLimit, Error.prepareStackTrace].join()
            const before = settings()
            try {{ reads.alias() }} catch (error) {{ [error.name, reads.test()[0], settings() === before] }}"
        );
        assert_eq!(ada.run(&code).await, json!(["ReferenceError", "undefined", true]), "{change}");
    }
}

#[tokio::test]
async fn watching_for_url_changes_neither_stacks_nor_limits() {
    let watched = in_memory(&format!("{PROBE}{READS_URL}"), "").await;
    let unwatched = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&watched, "ada", new_room()).await;
    let bob = Guest::join(&unwatched, "bob", new_room()).await;
    let stack = "room.save(); [0].map(() => new Error().stack)";
    assert_eq!(ada.run(stack).await, bob.run(stack).await);
    ada.error_of("(function again() { reads.test(); again() })()").await;
    logged(watched.any(), "call stack size exceeded | at ").await;
    let overflow = "try { (function again() { again() })() } catch (error) { error.stack }";
    assert_eq!(ada.run(overflow).await, bob.run(overflow).await);
    let frozen = "[Array.prototype, Object.prototype].forEach(Object.freeze); new Error().stack";
    assert_eq!(ada.run(frozen).await, bob.run(frozen).await);
    ada.client.send("run", json!("for (;;) try { reads.parse() } catch {}")).await.expect("sent");
    ada.until(|event| *event == Event::RolledBack).await;
}

#[tokio::test]
async fn the_load_names_what_a_restore_would_change_once_for_all_types() {
    let script = "class Deck extends Array {}
        export default { inputs: { run: (room, player, code) => eval(code) }, state: () => ({
            seats: [{ get name() { return 'ada' } }], deck: new Deck(), gold: Object.assign([1], { '-1': 50 }),
        }) }";
    let mut cluster =
        nodes(1, script, "", &[&MEMORY[..], &["--room", "game=game.js", "--room", "other=game.js"]].concat());
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let expected = [
        "game.js: state.seats[0].name is a getter",
        "state.deck is a subclass of Array",
        "state.gold.-1 is a named key",
    ];
    assert_warnings(&cluster, &ada, &expected).await;
}

#[tokio::test]
async fn dev_names_each_field_that_a_restore_would_change_once() {
    let names = "// grid, seats, gold, score, rank\n";
    let faulty = "const named = () => Object.assign([], { gold: 1 }); state.grid = [[], named(), named()];
        state.seats = { zq1: { get score() { return 1 } }, zq2: { get score() { return 1 }, get rank() { return 1 } } };
        state.rank = new Set([named()]); state.best = NaN; state.twice = state.seats;
        state.gold = { [Symbol('mark')]: 1 }; state.score = { '\\ud83e': 1 }; room.save()";
    let expected = [
        "state.grid[1].gold is a named key",
        "state.seats.zq1.score is a getter",
        "state.seats.zq2.rank is a getter",
        "state.rank.values[0].gold is a named key",
        "state.gold.mark is a symbol or a hidden key",
        "state.score has a key with half of an emoji",
    ];
    let script = format!("{names}{PROBE}");
    for (cluster, expected) in [(dev_with(&script).await, &expected[..]), (in_memory(&script, "").await, &[])] {
        for name in ["ada", "bob"] {
            let guest = Guest::join(&cluster, name, new_room()).await;
            guest.run(faulty).await;
            assert_warnings(&cluster, &guest, expected).await;
        }
    }
}

#[tokio::test]
async fn the_load_names_only_the_classes_whose_new_fields_it_cannot_find() {
    let classes = "class Board { constructor(size) { if (!Number.isInteger(size)) throw new Error('no size') } }
        class Maze { constructor() { throw null } }
        class Hero { constructor({ at: { x }, items }, world) { this.x = x + 1; this.items = [...items]; world.add(this) } }
        class Knight extends Hero {}";
    let listed = "classes: { Board, Maze, Hero, Knight, Small: { class: class extends Board {}, defaults: () => new Board(1) } },";
    let cluster =
        in_memory(&format!("{classes}{}", PROBE.replace("inputs: {", &format!("{listed} inputs: {{"))), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_warnings(&cluster, &ada, &["a field that you add to Board", "a field that you add to Maze"]).await;
}

#[tokio::test]
async fn only_dev_looks_at_the_states_of_rooms() {
    let healthy =
        "class Deck extends Array {}; state.deck = [...Deck.of(1)]; state.list = []; state.list['0'] = { get: 1 };
        state.bare = Object.create(null); state.copy = { ...{ get one() { return 1 } } }; room.save()";
    let faulty = "state.gold = []; state.gold.ada = 50; Object.defineProperty(state, 'top', { get: () => 1, configurable: true }); room.save()";
    for (cluster, expected) in [
        (dev().await, &["state.gold.ada is a named key", "state.top is a getter"][..]),
        (in_memory(PROBE, "").await, &[]),
    ] {
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.run(healthy).await;
        assert_warnings(&cluster, &ada, &[]).await;
        for _ in 0..2 {
            assert_eq!(ada.run(faulty).await, Value::Null);
        }
        assert_warnings(&cluster, &ada, expected).await;
    }
}
