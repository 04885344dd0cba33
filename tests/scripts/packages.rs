//! Packages from npm that need the web's globals.

use std::{fs, process::Command};

use serde_json::{Value, json};
use test_support::{manual::snippet, process::Cluster, wait::until};

use crate::fixture::{Guest, MEMORY, RUN, logged, new_room, nodes, script_log};

const POLYFILL: &str = r#"import "core-js/actual/url""#;

async fn bundled(source: &str) -> (Cluster, Guest) {
    let mut cluster = nodes(1, "", "", &MEMORY);
    fs::write(cluster.folder.path().join("source.js"), source).expect("written");
    let status = Command::new("esbuild")
        .args(["source.js", "--bundle", "--format=esm", "--sourcemap", "--log-level=warning", "--outfile=game.js"])
        .args(["--minify", "--charset=utf8"])
        .current_dir(cluster.folder.path())
        .status();
    assert!(status.expect("esbuild").success());
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    (cluster, ada)
}

#[tokio::test]
#[ignore = "needs npm"]
async fn nanoid_uuid_and_yjs_work() {
    let (cluster, ada) = bundled(include_str!("packages.js")).await;
    assert_eq!(ada.ask("nanoid", Value::Null).await, Ok(json!([21, false])));
    assert_eq!(ada.ask("uuid", Value::Null).await, Ok(json!([true, true, "2ed6657d-e927-568b-95e1-2665a8aea6a2"])));
    let text = json!("Grüße 🦊 ".repeat(20));
    assert_eq!(ada.ask("yjs", text.clone()).await, Ok(text));
    assert_eq!(script_log(&cluster, &ada, "WARN").await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs npm"]
async fn yjs_document_of_the_manual_survives_a_restore() {
    let sample = snippet("src/guide/scripts.md", "Bytes in the state", "js");
    let more = format!("inputs: {{ {RUN}, read: () => doc.getText().toString(),");
    let (_cluster, ada) = bundled(&sample.replace("inputs: {", &more)).await;
    ada.ask("append", json!("Grüße 🦊")).await.expect("an answer");
    ada.run("globalThis.isFirstEngine = true").await;
    ada.client.send("run", json!("throw null")).await.expect("sent");
    until("a new engine", async || match ada.ask("run", json!("globalThis.isFirstEngine")).await {
        Ok(Value::Null) => Ok(()),
        other => Err(other),
    })
    .await;
    assert_eq!(ada.ask("read", Value::Null).await, Ok(json!("Grüße 🦊")));
    assert_eq!(ada.run("[typeof WebAssembly, typeof Buffer, typeof process]").await, json!(vec!["undefined"; 3]));
}

#[tokio::test]
#[ignore = "needs npm"]
async fn url_schemas_work_with_the_polyfill_that_the_warning_names() {
    assert!(snippet("src/guide/scripts.md", "URL", "js").contains(POLYFILL));
    for (library, schema) in [("valibot", "s.pipe(s.string(), s.url())"), ("zod", "s.url()")] {
        for polyfill in ["", POLYFILL] {
            let (cluster, ada) = bundled(&format!(
                "{polyfill}
                import * as s from '{library}'
                const schema = {schema}
                export default {{ inputs: {{ {RUN}, isUrl: (room, player, text) => !schema['~standard'].validate(text).issues }} }}"
            ))
            .await;
            let has_url = !polyfill.is_empty();
            assert_eq!(ada.ask("isUrl", json!(7)).await, Ok(json!(false)));
            assert_eq!(script_log(&cluster, &ada, "WARN").await, [""; 0], "{library}");
            assert_eq!(ada.ask("isUrl", json!("https://example.com/a.png")).await, Ok(json!(has_url)), "{library}");
            assert_eq!(ada.ask("isUrl", json!("no address")).await, Ok(json!(false)), "{library}");
            let warnings = script_log(&cluster, &ada, "WARN").await.concat();
            assert_eq!(warnings.matches(POLYFILL).count(), usize::from(!has_url), "{library}");
        }
    }
}

#[tokio::test]
#[ignore = "needs npm"]
async fn errors_in_a_minified_utf8_bundle_name_their_lines() {
    let inputs = (0..4).map(|index| format!("i{index}: () => missing('{}'),\n", "é♠🦊".repeat(30)));
    let (cluster, ada) = bundled(&format!("export default {{ inputs: {{\n{}}} }}", inputs.collect::<String>())).await;
    for index in 0..4 {
        ada.ask(&format!("i{index}"), Value::Null).await.expect_err("an exception");
        logged(cluster.any(), &format!("at i{index} (source.js:{}:", index + 2)).await;
    }
}
