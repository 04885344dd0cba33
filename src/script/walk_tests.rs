//! Tests that all sinks get the same value, and which keys become names.

use rquickjs::{Atom, Context, Ctx, Function, Runtime, Value};
use serde_json::json;

use super::{
    json_sinks::ValueSink,
    keys::{Keys, Names, WALK_NAMES_MAX},
    walk::{self, Audience},
};
use crate::{
    state::{NullFields, Tape, tape_sink::TapeSink},
    util::{
        sink::Key,
        words::{self, Writer},
    },
};

const GENERATED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts/generated.js");

fn in_engine(test: impl FnOnce(Ctx<'_>)) {
    Context::full(&Runtime::new().unwrap()).unwrap().with(test);
}

fn text(value: &Value<'_>) -> String {
    walk::json(value, "state", Audience::Players).unwrap()
}

fn view(value: &Value<'_>, names: &Names) -> String {
    let mut tape = Tape::default();
    let written = tape.replace(|tape| {
        walk::write(value, "state", names, &mut TapeSink::new(tape, None)).unwrap();
        Ok(())
    });
    written.map(|()| tape.json(NullFields::Keep)).unwrap()
}

fn record(value: &Value<'_>, names: &Names, writer: &mut Writer) -> Option<Vec<u8>> {
    writer.list(|list| {
        let quoted = list.quote(|sink| walk::write(value, "state", names, sink).ok())?;
        // A struct, whose names must still find a place.
        list.add(&(..quoted))
    })
}

fn assert_copied(value: &Value<'_>, names: &Names, writer: &mut Writer) {
    let copy = words::to_json(&record(value, names, writer).unwrap(), usize::MAX).unwrap();
    assert_eq!(String::from_utf8(copy).unwrap(), json!([{ "end": text(value) }]).to_string());
}

#[test]
fn snapshot_view_copy_and_answer_have_the_json_of_the_engine() {
    in_engine(|js| {
        let script = std::fs::read_to_string(GENERATED).unwrap();
        let source = script.replace("export default", "const room = { state: {} }, { inputs } =");
        let change: Function = js.eval(source + "; (turn) => inputs.change(room, null, turn)").unwrap();
        let in_engines_digits: Function = js.eval("(text) => JSON.stringify(JSON.parse(text))").unwrap();
        let names = Names::of(&script);
        let mut writer = Writer::default();
        for turn in 0..200 {
            let state: Value = change.call((turn,)).unwrap();
            let expected: String = js.eval("text(room.state)").unwrap();
            for written in [text(&state), view(&state, &names)] {
                assert_eq!(in_engines_digits.call::<_, String>((written,)).unwrap(), expected);
            }
            assert_copied(&state, &names, &mut writer);
            let mut answer = ValueSink::default();
            walk::write(&state, "answer", &names, &mut answer).unwrap();
            assert_eq!(answer.finish(), text(&state).parse::<serde_json::Value>().unwrap());
        }
    });
}

#[test]
fn key_is_an_index_a_word_of_the_source_or_a_text() {
    in_engine(|js| {
        let names = Names::of("hero.größe = 7");
        let mut keys = Keys::new(&names);
        let mut key = |text: &str| keys.get(&Atom::from_str(js.clone(), text).unwrap(), 0).unwrap().clone();
        assert_eq!(["0", "7", "2147483647"].map(&mut key), [0, 7, 2_147_483_647].map(Key::Index));
        // The engine gives the number of a freed atom to the next one.
        for chosen in (0..1000).map(|number| format!("0{number}")) {
            assert_eq!(key(&chosen), Key::Text(chosen.into()));
            assert_eq!(key("größe"), Key::Name("größe"));
        }
    });
}

#[test]
fn word_list_in_the_source_gives_a_limited_number_of_names() {
    in_engine(|js| {
        let list: Vec<_> = (1000..3000).map(|number| format!("w{number}")).collect();
        let names = Names::of(&list.join(","));
        let mut keys = Keys::new(&names);
        let keys = list.iter().map(|word| keys.get(&Atom::from_str(js.clone(), word).unwrap(), 0).unwrap().clone());
        assert_eq!(keys.filter(|key| matches!(key, Key::Name(_))).count(), WALK_NAMES_MAX);

        let mut writer = Writer::default();
        for guesses in list.chunks(50) {
            let state = js.eval(format!("({{ {}: 1 }})", guesses.join(": 1, "))).unwrap();
            assert_copied(&state, &names, &mut writer);
        }
        assert!(writer.list(|list| list.add(&Ok::<_, ()>(()))).is_some(), "a new name of the library fits");
    });
}

#[test]
fn words_take_the_deepest_state_and_no_long_text() {
    in_engine(|js| {
        let names = Names::default();
        let mut writer = Writer::default();
        for long in ["['x'.repeat(1025), 1]", "({ ['x'.repeat(70000)]: 1 })"] {
            assert_eq!(record(&js.eval(long).unwrap(), &names, &mut writer), None);
        }
        let deepest = format!("{}'x'.repeat(1024){}", "[".repeat(64), "]".repeat(64));
        assert_copied(&js.eval(deepest).unwrap(), &names, &mut writer);
    });
}

#[test]
fn error_names_the_key_of_a_getter_that_has_replaced_itself() {
    in_engine(|js| {
        let state = js.eval("({ get lazy() { delete this.lazy; return this.lazy = new Map() }, next: 2 })").unwrap();
        assert!(walk::json(&state, "view", Audience::Players).unwrap_err().message.starts_with("view.lazy is a Map"));
    });
}

#[test]
fn exception_of_a_getter_names_its_object() {
    in_engine(|js| {
        let state = js.eval("({ heroes: { 7: [{ get hp() { throw new Error('no') } }] } })").unwrap();
        assert_eq!(
            walk::json(&state, "view", Audience::Players).unwrap_err().message,
            "Error: no (in view.heroes.7[0])"
        );
    });
}
