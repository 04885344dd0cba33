//! Code that runs, but not as its author expects, gets one warning. Healthy code that resembles it gets none.

use roomraft::client::Event;
use serde_json::json;
use test_support::process::Cluster;

use crate::fixture::{Guest, PROBE, in_memory, logged, new_room, script_log};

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
async fn lost_arguments_throw_and_a_missing_receiver_warns() {
    let cluster = in_memory(&format!("// score\n{PROBE}"), "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    for call in ["send(player.id, 'at', 3, 4)", "setTimer('turn', 9, 3, 4)", "broadcast('at', 3, {}, 4)"] {
        assert_eq!(
            ada.run(&format!("try {{ room.{call} }} catch (error) {{ error.name }}")).await,
            "TypeError",
            "{call}"
        );
    }
    ada.run("room.send('gone-17', 'over'); room.send(player.id, 0, 'one'); room.broadcast(1, 'all')").await;
    assert_eq!([ada.heard("0").await, ada.heard("1").await], ["one", "all"]);
    ada.run("room.send('score', 5)").await;
    assert_warnings(&cluster, &ada, &["no player has the id \"score\""]).await;
}
