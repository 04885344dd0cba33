//! The JavaScript client decodes the compact state format.

use std::process::Command;

use base64::{Engine, engine::general_purpose::STANDARD};
use proptest::{prelude::*, strategy::ValueTree, test_runner::TestRunner};
use roomraft::state::Tape;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// Generates states with every JSON type, and with keys that JavaScript reorders.
fn states() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-(1_i64 << 53)..1 << 53).prop_map(Value::from),
        (-99_i64..99).prop_map(Value::from),
        (-1e9..1e9).prop_map(Value::from),
        "[a-cß😀\u{feff}]{0,3}".prop_map(Value::from),
    ];
    let key = prop_oneof![20 => "[a-c0-9]{1,2}", 1 => "\u{feff}a", 1 => "__proto__"];
    leaf.prop_recursive(4, 60, 8, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..8).prop_map(Value::from),
            prop::collection::btree_map(key.clone(), inner, 0..8).prop_map(|pairs| pairs.into_iter().collect()),
        ]
    })
}

/// Writes a file of compact messages, each paired with the expected state.
pub(crate) fn corpus() -> NamedTempFile {
    let mut runner = TestRunner::deterministic();
    let (mut last, mut next) = (Tape::default(), Tape::default());
    let mut messages = Vec::new();
    for turn in 0..2_000 {
        let mut state = states().new_tree(&mut runner).expect("a state").current();
        if turn >= 1_900 {
            state = json!({ "board": { "size": 8 }, "players": [{ "x": turn }, { "x": -turn }], "rest": state });
        }
        next.write(&state).expect("it is JSON");
        let message = if turn % 50 == 0 { Some(next.to_compact(false)) } else { next.compact_changes(&last, false) };
        if let Some(message) = message {
            messages.push(json!({ "message": STANDARD.encode(message), "state": state }));
        }
        std::mem::swap(&mut last, &mut next);
    }
    assert!(messages.len() > 1_000, "most states differ");
    let file = NamedTempFile::new().expect("a throwaway file");
    std::fs::write(&file, json!(messages).to_string()).expect("written");
    file
}

#[test]
#[ignore = "needs node"]
fn state_decoded_in_nodejs_matches_the_server_state() {
    let file = corpus();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/states.mjs");
    let played = Command::new("node").arg(script).arg(file.path()).output().expect("node");
    assert!(played.status.success(), "{played:?}");
}
