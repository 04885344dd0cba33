use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::Serialize;
use serde_json::{Value, json};

use super::{super::tenths, *};

/// A client's copy of the state. Objects keep their children in the order received.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::state) enum Copy {
    Leaf(Value),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
}

/// Reads messages as a client does.
#[derive(Default)]
struct Reader<'a> {
    bytes: &'a [u8],
    names: Vec<String>,
}

impl Reader<'_> {
    fn byte(&mut self) -> u8 {
        let (first, rest) = self.bytes.split_first().expect("another byte");
        self.bytes = rest;
        *first
    }

    fn varint(&mut self) -> u64 {
        let byte = self.byte();
        let rest = if byte < 0x80 { 0 } else { self.varint() };
        rest << 7 | u64::from(byte & 0x7f)
    }

    fn length(&mut self) -> usize {
        self.varint().try_into().expect("a length")
    }

    fn text(&mut self, bytes: usize) -> String {
        let (text, rest) = self.bytes.split_at(bytes);
        self.bytes = rest;
        String::from_utf8(text.to_vec()).expect("a text")
    }

    fn key(&mut self) -> String {
        let place = self.length();
        if place.is_multiple_of(2) {
            return self.text(place / 2);
        }
        if place / 2 == self.names.len() {
            let bytes = self.length();
            let name = self.text(bytes);
            self.names.push(name);
        }
        self.names[place / 2].clone()
    }

    fn number(&mut self, kind: u8) -> Copy {
        let mut folded = || {
            let folded = self.varint();
            (folded >> 1).cast_signed() ^ -(folded & 1).cast_signed()
        };
        #[expect(clippy::cast_precision_loss, reason = "as clients do")]
        Copy::Leaf(match kind {
            0 => json!(folded()),
            3 => json!(folded() as f64 / 10.0),
            4 => json!(folded() as f64 / 100.0),
            1 => json!(f32::from_le_bytes(std::array::from_fn(|_| self.byte()))),
            _ => json!(f64::from_le_bytes(std::array::from_fn(|_| self.byte()))),
        })
    }

    fn value(&mut self) -> Copy {
        match self.byte() {
            5 => Copy::Leaf(Value::Null),
            6 => Copy::Leaf(json!(false)),
            7 => Copy::Leaf(json!(true)),
            8 => {
                let bytes = self.length();
                Copy::Leaf(json!(self.text(bytes)))
            }
            9 => Copy::List((0..self.length()).map(|_| self.value()).collect()),
            10 => Copy::Object((0..self.length()).map(|_| (self.key(), self.value())).collect()),
            kind => self.number(kind),
        }
    }
}

impl Copy {
    fn child(&mut self, at: usize) -> &mut Self {
        match self {
            Self::List(items) => &mut items[at],
            Self::Object(pairs) => &mut pairs[at].1,
            Self::Leaf(_) => panic!("a leaf has no children"),
        }
    }

    fn change(&mut self, steps: &mut Reader<'_>, data: &mut Reader<'_>) {
        let mut at = 0;
        let mut last = steps.bytes;
        loop {
            let step = steps.length();
            at += step >> 3;
            let step = u8::try_from(step & 7).expect("3 bits");
            let counted = if matches!(step, NUMBERS | REMOVE | AGAIN) { steps.byte() } else { 1 << 3 };
            for _ in 0..counted >> 3 {
                match step {
                    END => return,
                    SET => *self.child(at) = data.value(),
                    INTO => {
                        last = steps.bytes;
                        self.child(at).change(steps, data);
                    }
                    AGAIN => self.child(at).change(&mut Reader { bytes: last, ..Reader::default() }, data),
                    NUMBERS => *self.child(at) = data.number(counted & 7),
                    REMOVE => match self {
                        Self::List(items) => drop(items.remove(at)),
                        Self::Object(pairs) => drop(pairs.remove(at)),
                        Self::Leaf(_) => panic!("a leaf has no children"),
                    },
                    ADD => match self {
                        Self::List(items) => items.insert(at, data.value()),
                        Self::Object(pairs) => pairs.insert(at, (data.key(), data.value())),
                        Self::Leaf(_) => panic!("a leaf has no children"),
                    },
                    _ => panic!("no such step"),
                }
                if step != REMOVE {
                    at += 1;
                }
            }
        }
    }

    pub(in crate::state) fn receive(&mut self, message: &[u8]) {
        let (mark, rest) = message.split_at(MARK.len());
        assert_eq!(mark, MARK);
        let mut data = Reader { bytes: &rest[1..], ..Reader::default() };
        if rest[0] % 2 == 0 {
            *self = data.value();
        } else {
            let bytes = data.length();
            let (steps, content) = data.bytes.split_at(bytes);
            let mut steps = Reader { bytes: steps, ..Reader::default() };
            data.bytes = content;
            self.change(&mut steps, &mut data);
            assert_eq!(steps.bytes, b"");
        }
        assert_eq!(data.bytes, b"");
    }
}

pub(in crate::state) fn tape(value: &impl Serialize) -> Tape {
    let mut tape = Tape::default();
    tape.write(value).expect("as JSON");
    tape
}

pub(in crate::state) fn whole(tape: &Tape) -> Copy {
    let mut copy = Copy::Leaf(Value::Null);
    copy.receive(&tape.to_compact(false));
    copy
}

fn scalars() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-3_i64..300).prop_map(Value::from),
        (-1_i64 << 53..1 << 53).prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        "[a-cß]{0,3}".prop_map(Value::from),
    ]
}

pub(in crate::state) fn values() -> impl Strategy<Value = Value> {
    scalars().prop_recursive(4, 60, 8, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..8).prop_map(Value::from),
            prop::collection::btree_map("[a-e0-9]", inner, 0..8).prop_map(|pairs| pairs.into_iter().collect()),
        ]
    })
}

proptest! {
    #[test]
    fn applying_patches_yields_the_full_state(states in prop::collection::vec(values(), 2..6)) {
        let states: Vec<Tape> = states.iter().map(tape).collect();
        let mut copy = whole(&states[0]);
        for (old, new) in states.iter().zip(&states[1..]) {
            match new.compact_changes(old, false) {
                Some(changes) => copy.receive(&changes),
                None => prop_assert!(new.is_same(old)),
            }
            prop_assert_eq!(&copy, &whole(new));
        }
    }

    #[test]
    fn similar_structs_and_tuples_are_patched_whichever_of_their_fields_change(
        fields in prop::collection::vec(scalars(), 1..20),
        edits in prop::collection::vec(prop::collection::vec((0..20_usize, prop_oneof![scalars(), values()]), 0..3), 3),
        choices in prop::collection::vec(0..3_usize, 8),
    ) {
        let edited = |choice: &usize| {
            let mut edited = fields.clone();
            for (at, value) in &edits[*choice] {
                edited[at % fields.len()] = value.clone();
            }
            edited
        };
        let as_both = |items: Vec<Vec<Value>>| {
            let structs: Vec<BTreeMap<_, _>> = items.iter().map(|item| item.iter().enumerate().collect()).collect();
            tape(&(&items, structs))
        };
        let old = as_both(vec![fields.clone(); 8]);
        let new = as_both(choices.iter().map(edited).collect());
        let mut copy = whole(&old);
        if let Some(patch) = new.compact_changes(&old, false) {
            copy.receive(&patch);
        }
        prop_assert_eq!(copy, whole(&new));
    }
}

#[derive(Clone, Serialize)]
struct Fighter {
    #[serde(serialize_with = "tenths")]
    x: f32,
    y: f32,
    name: &'static str,
}

#[test]
fn patch_overhead_is_small_when_all_entities_move() {
    let fighter = |place: u16| Fighter { x: f32::from(place), y: f32::from(place) / 3.0, name: "one" };
    let mut fighters: BTreeMap<String, Fighter> =
        (0..100).map(|place| (format!("p-{place}"), fighter(place))).collect();
    let before = tape(&fighters);
    for fighter in fighters.values_mut() {
        (fighter.x, fighter.y) = (fighter.x + 0.12, fighter.y + 0.5);
    }
    let after = tape(&fighters);
    let changes = after.compact_changes(&before, false).expect("they moved");
    assert!(changes.len() < 100 * 6 + 30, "{} bytes", changes.len());
    let mut copy = whole(&before);
    copy.receive(&changes);
    assert_eq!(copy, whole(&after));
    assert!(after.json_changes(&before).expect("they moved").contains(r#""p-7":{"x":7.1,"y":2.8333333}"#));

    for fighter in fighters.values_mut() {
        fighter.x += 0.001;
    }
    assert_eq!(tape(&fighters).compact_changes(&after, false), None, "rounding hides the change");
}

#[test]
fn insert_and_remove_produce_small_patches() {
    let map = |keys: &[u32]| tape(&keys.iter().map(|key| (*key, [*key; 9])).collect::<BTreeMap<_, _>>());
    let list = |items: &[u32]| tape(&items.iter().map(|item| [*item; 9]).collect::<Vec<_>>());
    for make in [&map as &dyn Fn(&[u32]) -> Tape, &list] {
        let gone = make(&[1, 2, 4, 5]).compact_changes(&make(&[1, 2, 3, 4, 5]), false).expect("3 is gone");
        assert!(gone.len() < 10, "{gone:?}");
        let come = make(&[1, 2, 3, 4, 5]).compact_changes(&make(&[1, 2, 4, 5]), false).expect("3 is there");
        assert!(come.len() < 30, "{come:?}");
    }
}
