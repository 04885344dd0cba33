//! `crypto`, `TextEncoder` and `TextDecoder`.

use std::process::Command;

use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::manual::snippet;

use crate::fixture::{Guest, PROBE, RUN, in_memory, logged, new_room, script_log};

#[tokio::test]
#[ignore = "needs node"]
async fn text_codecs_agree_with_node() {
    let cases = include_str!("codec_cases.js");
    let program =
        format!("{cases} console.log(JSON.stringify(Array.from(Array(20), (_, index) => results(index + 1))))");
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
async fn a_scripts_own_polyfill_is_the_one_that_it_gets() {
    let own = "class { static isOwn = true }";
    for polyfills in [
        format!(
            "if (!globalThis.crypto) globalThis.crypto = {own}
            globalThis.TextEncoder ??= {own}
            if (!('TextDecoder' in globalThis)) Object.defineProperty(globalThis, 'TextDecoder', {{ value: {own} }})"
        ),
        format!(
            "if (typeof crypto === 'undefined') globalThis.crypto = {own}
            class TextEncoder {{ static isOwn = true }}
            globalThis.TextDecoder = {own}"
        ),
    ] {
        let input = "areOwn: () => [crypto, TextEncoder, TextDecoder].map((value) => value.isOwn)";
        let cluster = in_memory(&format!("{polyfills}\nexport default {{ inputs: {{ {RUN}, {input} }} }}"), "").await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        assert_eq!(ada.ask("areOwn", Value::Null).await, Ok(json!([true, true, true])), "{polyfills}");
        assert_eq!(script_log(&cluster, &ada, "WARN").await, [""; 0]);
    }
}

#[tokio::test]
async fn the_line_of_the_upgrade_notes_leads_a_test_for_crypto_to_its_fallback() {
    let script = "const random = globalThis.crypto ?? { randomUUID: () => 'own' }
        export default { inputs: {
          hash: () => (globalThis.crypto ? crypto.subtle.digest('SHA-256', []) : 'own'),
          id: () => random.randomUUID(),
        } }";
    for line in [String::new(), snippet("src/guide/upgrades.md", "New globals of scripts", "js")] {
        let cluster = in_memory(&format!("{line}{script}"), "").await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        for input in ["hash", "id"] {
            let answer = ada.ask(input, Value::Null).await;
            assert_eq!(answer == Ok(json!("own")), !line.is_empty(), "{line}{input}: {answer:?}");
        }
    }
}

#[tokio::test]
async fn a_polyfill_in_a_hook_is_the_one_that_it_gets() {
    for hook in [
        "globalThis.crypto ??= { subtle: 'own' }; return crypto.subtle",
        "const root = globalThis; if (!root.crypto) root['crypto'] = { name: 'own' }; return crypto.name",
        "try { crypto.randomUUID() } catch { Object.assign(globalThis, { other: 1, crypto: 'own' }) } return crypto",
        "const g = globalThis; if (!g.crypto) Object.defineProperty(g, 'crypto', { value: 'own' }); return crypto",
        "for (const [name, own] of Object.entries({ crypto: 'own' })) globalThis[name] ??= own; return crypto",
        "const fill = (n, own) => n in globalThis||(globalThis[n]=own); fill('crypto', 'own'); return crypto",
        "for (const n of ['URL']) if (!Object.hasOwn(globalThis, n)) globalThis[n] = Own; return new URL().name",
        "const g = globalThis; for (const n of ['URL']) { if (n in g) continue; g[n] = Own } return new URL().name",
        "const g = globalThis; for (const n of ['crypto']) g[n] || Reflect.set(g, n, 'own'); return crypto",
        "const g = Function('return this')(); for (const n of ['URL']) n in g || (g[n] = Own); return new URL().name",
        "const g = Function('return this')(), t = { crypto: new Own() }; for (const n in t) g[n] ??= t[n]; return crypto.name",
        "function top() { return globalThis } ((n, own) => top()[n] ??= own)('crypto', new Own()); return crypto.name",
        "const install = (root) => { root.crypto ??= 'own' }; install(globalThis); return crypto",
        "globalThis.window = globalThis.self = globalThis; self.crypto ||= 'own'; return crypto",
        "const root = Function('return this')(); if (!root.crypto) root.crypto = 'own'; return crypto",
        "const all = {}; all.crypto = 'own'; for (const n in all) globalThis[n] ??= all[n]; return crypto",
        "const fill = (n, own, root) => root[n] ??= own; fill('crypto', 'own', globalThis); return crypto",
        "return (globalThis.crypto ?? { subtle: 'own' }).subtle",
        "if (!('TextEncoder' in globalThis)) globalThis.TextEncoder = Own; return new TextEncoder().name",
        "const Decoder = typeof TextDecoder !== 'undefined' ? TextDecoder : Own; return new Decoder('latin1').name",
    ] {
        let script = format!("class Own {{ name = 'own' }} export default {{ inputs: {{ go() {{ {hook} }} }} }}");
        let cluster = in_memory(&script, "").await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        assert_eq!(ada.ask("go", Value::Null).await, Ok(json!("own")), "{hook}");
    }
}

#[tokio::test]
async fn a_hook_can_install_a_table_of_polyfills_from_anywhere_in_the_script() {
    let table = "function table() { const crypto = 'own'; class URL { name = 'own' } return { crypto, URL } }";
    let others = "'é';".repeat(2000);
    for install in [
        "for (const name in own) globalThis[name] ??= own[name]",
        "for (const name in own) if (!(name in g)) g[name] = own[name]",
        "for (const pair of Object.entries(own)) if (!g.hasOwnProperty(pair[0])) g[pair[0]] = pair[1]",
        "if (typeof crypto === 'undefined') Object.assign(globalThis, own)",
        "const fill = (root) => { for (const name in own) name in root || (root[name] = own[name]) }; fill(globalThis)",
    ] {
        let hook = format!("const own = table(); {install}; return crypto + new URL().name");
        let script = format!(
            "const g = globalThis, name = 'Ada'; {table} {others} export default {{ inputs: {{ go() {{ {hook} }} }} }}"
        );
        let cluster = in_memory(&script, "").await;
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        assert_eq!(ada.ask("go", Value::Null).await, Ok(json!("ownown")), "{install}");
    }
}

#[tokio::test]
async fn a_script_that_only_seems_to_have_a_fallback_can_use_ours() {
    let script = "const shop = { subtle: 1, font: 'latin1' }; shop.subtle++
        const key = Symbol.for('TextEncoder'); globalThis[key] ??= {}
        for (const name of ['quiz']) globalThis[name] ??= ['TextEncoder', 'Array']
        export default { inputs: {
            plain: () => crypto?.randomUUID().length, member: () => globalThis.crypto.randomUUID().length,
            encode: () => new TextEncoder().encode('é'.repeat(18)).length,
            decode: () => new (class extends TextDecoder {})().decode(new Uint8Array(36)).length,
        } }";
    let cluster = in_memory(script, "").await;
    for input in ["plain", "member", "encode", "decode"] {
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        assert_eq!(ada.ask(input, Value::Null).await, Ok(json!(36)), "{input}");
    }
    logged(cluster.any(), "seems to bring its own crypto").await;
}

#[tokio::test]
async fn a_use_at_the_top_level_overrules_the_guess() {
    let script = "const unused = () => 'crypto' in globalThis || (globalThis.crypto = 'own')
        crypto.randomUUID();";
    let cluster = in_memory(&format!("{script}{PROBE}"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("typeof crypto").await, "object");
    assert_eq!(script_log(&cluster, &ada, "WARN").await, [""; 0]);
}

#[tokio::test]
async fn a_games_own_words_hide_no_global() {
    let script = "const poison = { subtle: 'A subtle, quiet poison', music: ['rock', 'Latin'] }
        const source = typeof globalThis === 'object' ? globalThis.crypto : null
        globalThis['store'] ??= {}
        // globalThis.crypto ??= formerPolyfill
        const root = globalThis, wallet = {}; wallet.crypto = 0
        let option = 'crypto', other
        export default { inputs: { test({ state }) {
            state.crypto ??= 5; Object.assign(state, { crypto: 6 })
            return [typeof source, typeof TextDecoder]
        } } }";
    let cluster = in_memory(script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.ask("test", Value::Null).await, Ok(json!(["object", "function"])));
}

#[tokio::test]
async fn a_librarys_own_global_hides_none_of_ours() {
    let script = "const key = Symbol.for('cache'); /** @type {TextEncoder} */ globalThis[key] ??= {}
        const mark = 'loaded'; if (!(mark in globalThis)) Object.defineProperty(globalThis, mark, { value: true })
        function a(){let e=globalThis;return e.cache}function b(t){let e={};t in e||(e[t]=1)}
        let free = 'ark'; while (free in globalThis) free = `ark${2}`; const chosen = free; globalThis[chosen] = {}
        const topics = ['sport', 'crypto']; Object.assign(globalThis, { topics })
        export default { inputs: { test: () => [typeof crypto, typeof TextEncoder] } }";
    let cluster = in_memory(script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.ask("test", Value::Null).await, Ok(json!(["object", "function"])));
}

#[tokio::test]
async fn a_hook_can_replace_them() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let code = "'use strict'; globalThis.TextEncoder = 1; Object.defineProperty(globalThis, 'crypto', { value: 2 });
        delete globalThis.TextDecoder; [TextEncoder, crypto, typeof TextDecoder]";
    assert_eq!(ada.run(code).await, json!([1, 2, "undefined"]));
}

#[tokio::test]
async fn a_script_that_would_ask_for_another_encoding_keeps_its_fallback() {
    let library = "const wide = typeof TextDecoder === 'undefined' ? null : new TextDecoder('macintosh');";
    let cluster = in_memory(&format!("{library}{PROBE}"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("[typeof TextDecoder, typeof TextEncoder]").await, json!(["undefined", "function"]));
    logged(cluster.any(), "the script gets no TextDecoder").await;
}
