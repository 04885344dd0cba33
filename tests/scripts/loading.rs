//! Which scripts stop a node's start, and what it then says.

use std::fs;

use serde_json::json;
use test_support::{command::run_in, manual::snippet};

use crate::fixture::{Guest, MEMORY, in_memory, new_room, nodes};

#[track_caller]
fn assert_refused(script: &str, arguments: &[&str], cause: &str) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    fs::create_dir(folder.path().join("page")).expect("a folder");
    fs::write(folder.path().join("game.js"), script).expect("written");
    // A node that accepts the script ends too, with another cause.
    let ends = ["--jwt-key", "missing.pem"];
    let ends = if arguments.contains(&"--serve") { &[][..] } else { &ends };
    let ended = run_in(folder.path(), &[&["node"], &MEMORY[..], ends, &["--room"], arguments].concat());
    assert!(ended.code == Some(2) && ended.stderr.contains(cause), "{script}: {}", ended.stderr);
}

#[test]
fn a_script_that_does_not_load_is_named_with_its_line() {
    for (script, cause) in [
        ("\nexport default {,}", "game.js:2:"),
        ("\n\nmissing()", "game.js:3:1: ReferenceError"),
        ("export default {\nstate: () => missing() }", "game.js:2:"),
        ("for (;;);", "more than 1 s"),
        (
            "globalThis.table = new ArrayBuffer(40 << 20); export default {}",
            "32 MiB of memory that a room may use: keep",
        ),
        ("new URL('a:b')", "URL is not defined: install core-js"),
        ("await new Promise(() => {})", "game.js: "),
        ("import { defineRoom } from 'roomraft/room'", "npx esbuild game.js --bundle --format=esm"),
        ("module.exports = {}", "npx esbuild"),
        ("", "no default export"),
        ("export default class {}", "plain object"),
    ] {
        assert_refused(script, &["game=game.js"], cause);
    }
    assert_refused("", &["game=quiz.ts"], "npx esbuild quiz.ts --bundle --format=esm --sourcemap --outfile=quiz.js");
    assert_refused("", &["game=missing.js"], "missing.js cannot be read");
}

#[test]
fn a_wrong_hook_or_setting_is_named() {
    for (parts, cause) in [
        ("onJion() {}", "did you mean onJoin?"),
        ("onMessage() {}", "inputs"),
        ("maxPlayers: 2", "move it into settings"),
        ("settings: { max_players: 2 }", "did you mean maxPlayers?"),
        ("settings: { hostWaitMs: 2 }", "unknown setting"),
        ("settings: { maxPlayers: 2.5 }", "maxPlayers cannot be"),
        ("settings: { shownTimers: 'turn' }", "an array"),
        ("settings: { matchSize: [2, 9] }", "raise maxPlayers"),
        ("settings: { readableBy: 2 }", "above stateVersion"),
        ("settings: { steps: true }", "tickRate"),
        ("viewFor() {}", "everybody sees the whole state"),
        ("onTick() {}", "tickRate"),
        ("settings: { tickRate: 20 }, onStep() {}", "steps: true"),
        ("checkCreate() {}", "named: true"),
        ("async onJoin() {}", "room.setTimer"),
        ("inputs: { async play() {} }", "inputs.play cannot be async"),
        ("state: { round: 0 }", "state is not a function"),
        ("state: () => { round: 0 }", "must return a plain object"),
        (
            "state: () => ({ decks: [new (class Deck {})()] })",
            "state.decks[0] is a Deck, which `classes` does not list",
        ),
        ("state: () => ({ act() {} })", "state.act is a Function, which `constants` does not list"),
        ("state: () => new Map()", "must return a plain object"),
        ("classes: [class {}]", "classes is not an object"),
        ("classes: { Dice: { class: class {}, save() {} } }", "classes.Dice must be a class"),
        ("classes: { Dice: { class: class {}, default() {} } }", "classes.Dice must be a class"),
        ("classes: { Day: class extends Date {} }", "classes.Day has data outside its fields"),
        (
            "classes: { Dice: (globalThis.Dice = class { #seed }) }, state: () => ({ dice: new Dice() })",
            "state.dice has private",
        ),
        ("state: (bytes = new Uint8Array(4)) => ({ bytes, half: bytes.subarray(2) })", "state.half shares its buffer"),
        ("constants: { FIRST: (globalThis.FIRST = {}) }, state: () => FIRST", "must return a new object"),
        ("counters: { last: 0 }", "counters.last must be the object that has the number"),
        ("counters: { Ids: { get last() { return 0 } } }", "counters.Ids.last needs a setter"),
    ] {
        assert_refused(&format!("export default {{ {parts} }}"), &["game=game.js"], cause);
    }
    let ticking = "export default { settings: { tickRate: 20 }, onTick() {} }";
    assert_refused(ticking, &["game=game.js,tick_rate=0"], "onTick would never be called");
}

#[test]
fn neither_a_script_nor_its_source_map_is_served() {
    let script = "export default {}\n//# sourceMappingURL=page/game.js.map";
    assert_refused(script, &["game=game.js", "--serve", "."], "download game.js (--room)");
    assert_refused(script, &["game=game.js", "--serve", "page"], "download page/game.js.map (--room)");
}

#[tokio::test]
async fn a_script_loads_as_windows_saves_it() {
    let script = "\u{feff}export default {\r\n inputs: { greet: () => 'Grüße 🦊' } }\r\n";
    for bytes in [script.as_bytes().to_vec(), script.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        let mut cluster = nodes(1, "", "", &MEMORY);
        fs::write(cluster.folder.path().join("game.js"), bytes).expect("written");
        cluster.start().await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        assert_eq!(ada.ask("greet", json!(null)).await, Ok(json!("Grüße 🦊")));
    }
}

#[tokio::test]
async fn a_long_word_list_loads_as_the_manual_shows_it() {
    let words: Vec<_> = (0..300_000_u32)
        .map(|number| number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect::<String>())
        .collect();
    let script = snippet("src/guide/scripts.md", "Large tables", "js").replace("banana", &words.join(" "));
    let cluster = in_memory(&script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (text, is_word) in [("cherry", true), ("cjjjjj", true), ("cherr", false), ("apple a", false)] {
        assert_eq!(ada.ask("check", json!(text)).await, Ok(json!(is_word)), "{text}");
    }
}
