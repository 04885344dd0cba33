//! `crypto`, `TextEncoder` and `TextDecoder`.

use std::process::Command;

use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::manual::snippet;

use crate::fixture::{Guest, PROBE, in_memory, logged, new_room, script_log};

#[tokio::test]
#[ignore = "needs node"]
async fn text_codecs_agree_with_node() {
    let cases = include_str!("codec_cases.js");
    let print = "console.log(JSON.stringify(Array.from(Array(20), (_, index) => results(index + 1))))";
    let program = [include_str!("codec_reference.mjs"), cases, print].concat();
    let output = Command::new("node").args(["--input-type=module", "--eval", &program]).output().expect("node");
    let expected: Vec<Vec<Value>> = serde_json::from_slice(&output.stdout).expect("the results");
    let script = format!("{cases} export default {{ inputs: {{ results: (room, player, seed) => results(seed) }} }}");
    let cluster = in_memory(&script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (seed, expected) in (1..).zip(expected) {
        let results = ada.ask("results", json!(seed)).await.expect("the results");
        for (index, expected) in expected.iter().enumerate() {
            assert_eq!(&results[index], expected);
        }
    }
}

#[tokio::test]
async fn random_values_fill_only_their_view() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for check in [
        "const all = new BigUint64Array(4); crypto.getRandomValues(all.subarray(1, 3)); all.map(Boolean).join() === '0,1,1,0'",
        "const bytes = new Uint8ClampedArray(65536); crypto.getRandomValues(bytes) === bytes && new Set(bytes).size === 256",
        "crypto.getRandomValues(new Int16Array()).length === 0",
        "const ids = new Set(Array.from(Array(100), () => crypto.randomUUID()));
        ids.size === 100 && [...ids].every((id) => /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/.test(id))",
    ] {
        assert_eq!(ada.run(check).await, true, "{check}");
    }
}

#[tokio::test]
async fn wrong_and_unsupported_arguments_throw() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (code, name) in [
        ("crypto.getRandomValues([0])", "TypeError"),
        ("crypto.getRandomValues(new Float64Array(1))", "TypeMismatchError"),
        ("crypto.getRandomValues(new DataView(new ArrayBuffer(1)))", "TypeMismatchError"),
        ("crypto.getRandomValues(new Uint32Array(16385))", "QuotaExceededError"),
        ("new TextEncoder().encodeInto('a', [0])", "TypeError"),
        ("new TextDecoder().decode([97])", "TypeError"),
        ("new TextDecoder().decode('a')", "TypeError"),
        ("new TextDecoder('utf-16le')", "RangeError"),
        ("new TextDecoder('latin1')", "RangeError"),
        ("new TextDecoder(' UTF8 ')", "none"),
    ] {
        assert_eq!(ada.run(&format!("try {{ {code}; 'none' }} catch (error) {{ error.name }}")).await, name, "{code}");
    }
    ada.error_of("crypto.getRandomValues(new Uint8Array(65537))").await;
    logged(cluster.any(), "QuotaExceededError: crypto.getRandomValues fills at most").await;
}

#[tokio::test]
async fn the_limits_of_a_hook_hold_inside_them() {
    let cluster = in_memory(PROBE, "").await;
    for bug in [
        "const bytes = new Uint8Array(1 << 20); for (;;) try { new TextDecoder().decode(bytes) } catch {}",
        "const text = 'é'.repeat(1 << 20); for (const all = [];;) all.push(new TextEncoder().encode(text))",
    ] {
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.run("room.save()").await;
        ada.client.send("run", json!(bug)).await.expect("sent");
        ada.until(|event| *event == Event::RolledBack).await;
    }
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let uses = "new TextDecoder().decode(new TextEncoder().encode(crypto.randomUUID()))";
    let recursion = format!("try {{ (function again() {{ {uses}; again() }})() }} catch (error) {{ error.name }}");
    assert_eq!(ada.run(&recursion).await, "RangeError");
}

#[tokio::test]
async fn a_polyfill_that_tests_for_the_name_needs_the_manuals_line() {
    let script = "globalThis.crypto ??= { randomUUID: () => 'own' }
        export default { inputs: { id: () => crypto.randomUUID() } }";
    for line in [String::new(), snippet("src/guide/scripts.md", "Polyfills", "js")] {
        let cluster = in_memory(&format!("{line}{script}"), "").await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        let id = ada.ask("id", Value::Null).await.expect("an id");
        assert_eq!(id == "own", !line.is_empty(), "{line}: {id}");
    }
}

#[tokio::test]
async fn a_script_can_define_its_own() {
    let script = "globalThis.crypto = { isOwn: true }
        class TextEncoder { static isOwn = true }
        Object.defineProperty(globalThis, 'TextDecoder', { value: { isOwn: true } })
        export default { inputs: { areOwn: () => [crypto, TextEncoder, TextDecoder].map((value) => value.isOwn) } }";
    let cluster = in_memory(script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.ask("areOwn", Value::Null).await, Ok(json!([true, true, true])));
}

#[tokio::test]
async fn a_script_gets_ours_whatever_its_text_says() {
    let script = "const shop = { subtle: 1, font: 'latin1' }; shop.subtle++
        const unused = () => 'crypto' in globalThis || (globalThis.crypto = 'own');";
    let cluster = in_memory(&format!("{script}{PROBE}"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("[typeof crypto, typeof TextDecoder]").await, json!(["object", "function"]));
    assert_eq!(script_log(&cluster, &ada, "WARN").await, [""; 0]);
}

#[tokio::test]
async fn a_hook_can_replace_them() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let code = "'use strict'; globalThis.TextEncoder = 1; Object.defineProperty(globalThis, 'crypto', { value: 2 });
        delete globalThis.TextDecoder; [TextEncoder, crypto, typeof TextDecoder]";
    assert_eq!(ada.run(code).await, json!([1, 2, "undefined"]));
}
