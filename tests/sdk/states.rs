//! The JavaScript client decodes the compact state format.

use std::{path::Path, process::Command};

use base64::{Engine, engine::general_purpose::STANDARD};
use proptest::{prelude::*, strategy::ValueTree, test_runner::TestRunner};
use roomraft::internals::Tape;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use test_support::{motion, process::Node, releases::Release};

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

/// A list whose oldest item is replaced. Others move, and enter and leave anywhere.
fn bullets(turn: i32) -> Value {
    let bullet = |id: i32| json!({ "id": id, "name": format!("bullet {id}"), "at": [id * 300, turn * (id % 3)] });
    (turn..turn + 20).filter(|id| (id + turn / 3) % 7 != 0).map(bullet).collect()
}

/// Gives some keys of each object as names, as a script does with the words of its source.
struct WithNames<'a>(&'a Value);

struct Key<'a>(&'a str);

impl Serialize for WithNames<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(items) => serializer.collect_seq(items.iter().map(WithNames)),
            Value::Object(pairs) => {
                serializer.collect_map(pairs.iter().map(|(key, value)| (Key(key), WithNames(value))))
            }
            scalar => scalar.serialize(serializer),
        }
    }
}

impl Serialize for Key<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match ["a", "b", "1", "07", "id", "name", "__proto__"].into_iter().find(|name| *name == self.0) {
            Some(name) => serializer.serialize_unit_variant("Key", 0, name),
            None => serializer.serialize_str(self.0),
        }
    }
}

/// Writes a file of compact messages. Its `states` are without and with list shifts, and each has the expected state.
/// Its `motions` predict numbers, and each has the expected state as a whole message.
pub(crate) fn corpus() -> NamedTempFile {
    let mut runner = TestRunner::deterministic();
    let (mut last, mut next) = (Tape::default(), Tape::default());
    let mut messages = Vec::new();
    for turn in 0..2_000 {
        let mut state = states().new_tree(&mut runner).expect("a state").current();
        if turn >= 1_850 {
            state = json!({ "board": { "size": 8 }, "players": [{ "x": turn }, { "x": -turn }], "rest": state });
            state["bullets"] = bullets(turn);
        }
        next.write(&WithNames(&state)).expect("it is JSON");
        let [message, shifted] = [Tape::compact_changes, Tape::compact_changes_with_shifts]
            .map(|patch| if turn % 50 == 0 { Some(next.to_compact(false)) } else { patch(&next, &last, false) })
            .map(|message| message.map(|bytes| STANDARD.encode(bytes)));
        if message.is_some() {
            messages.push(json!({ "message": message, "shifted": shifted, "state": state }));
        }
        std::mem::swap(&mut last, &mut next);
    }
    assert!(messages.len() > 1_000, "most states differ");
    assert!(messages.iter().filter(|both| both["message"] != both["shifted"]).count() > 80, "lists shift");
    let file = NamedTempFile::new().expect("a throwaway file");
    let motions = motion::updates(1, 1_500)
        .into_iter()
        .map(|update| json!({ "message": STANDARD.encode(update.message), "whole": STANDARD.encode(update.whole) }));
    let corpus = json!({ "states": messages, "motions": motions.collect::<Value>() });
    std::fs::write(&file, corpus.to_string()).expect("written");
    file
}

#[test]
#[ignore = "needs node"]
fn state_decoded_in_nodejs_matches_the_server_state() {
    replay(None);
}

#[tokio::test]
#[ignore = "needs node and the program of the last release"]
async fn page_that_asks_for_no_shifts_gets_the_states_and_changes_of_the_last_release() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::new(folder.path(), "source").with(&["--adapter", "memory"]);
    node.program = Some(Release::Last.program());
    node.start();
    node.ready().await;
    let request = ureq::get(format!("http://{}/roomraft.js", node.gateway)).config().proxy(None).build();
    let client = folder.path().join("roomraft.mjs");
    std::fs::write(&client, request.call().expect("served").body_mut().read_to_vec().expect("read")).expect("written");
    replay(Some(&client));
}

/// Replays the corpus in the current client, and compares it with a released one if given.
fn replay(released_client: Option<&Path>) {
    let file = corpus();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/states.mjs");
    let played = Command::new("node").arg(script).arg(file.path()).args(released_client).output().expect("node");
    assert!(played.status.success(), "{played:?}");
}
