use std::{collections::BTreeMap, net::IpAddr};

use proptest::{collection::vec, num, prelude::*};
use serde::{Serialize, Serializer};
use serde_json::{Value, json, value::RawValue};

use super::{DEPTH_MAX, MARK, QUOTING_MARK, Writer, names::NAMES_MAX, tag, to_json, writer::TEXT_BYTES_MAX};
use crate::util::json_text::write_short_json;

/// Each type of serde's data model.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum Any {
    Key(Key),
    Narrow((u8, i8, u16, i16, u32, i32, u64, i64)),
    Floats(f32, f64, #[serde(serialize_with = "crate::state::tenths")] f32),
    Bytes(#[serde(serialize_with = "as_bytes")] Vec<u8>),
    Units((), Unit),
    Raw(Box<RawValue>),
    Option(Option<Box<Self>>),
    List(Vec<Self>),
    Map(#[serde(serialize_with = "as_map")] Vec<(Key, Self)>),
    Variant(Box<Variant>),
    Tagged(Box<Tagged>),
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum Key {
    Bool(bool),
    Unsigned(u128),
    Signed(i128),
    Char(char),
    Text(Newtype<String>),
    /// Text only if the format is human-readable.
    Address(IpAddr),
    Variant(Box<Variant>),
}

#[derive(Debug, Clone, Serialize)]
struct Unit;

#[derive(Debug, Clone, Serialize)]
struct Newtype<T>(T);

#[derive(Debug, Clone, Serialize)]
struct Pair(Any, Any);

#[derive(Debug, Clone, Serialize)]
enum Variant {
    #[serde(rename = "\"é\"\n")]
    Unit,
    Newtype(Pair),
    Tuple(Any, Any),
    Struct {
        #[serde(rename = "")]
        first: Any,
        #[serde(skip_serializing_if = "Option::is_none")]
        second: Option<Any>,
    },
}

#[derive(Debug, Clone, Serialize)]
#[serde(tag = "type")]
enum Tagged {
    Plain {
        field: Any,
    },
    Flattened {
        #[serde(flatten)]
        fields: BTreeMap<String, Any>,
    },
}

fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

fn as_map<S: Serializer>(entries: &[(impl Serialize, Any)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(entries.iter().map(|(key, value)| (key, value)))
}

fn keys() -> impl Strategy<Value = Key> {
    prop_oneof![
        any::<bool>().prop_map(Key::Bool),
        (prop_oneof![any::<u128>(), Just(u128::MAX)], 0..128).prop_map(|(bits, shift)| Key::Unsigned(bits >> shift)),
        (prop_oneof![any::<i128>(), Just(i128::MIN)], 0..128).prop_map(|(bits, shift)| Key::Signed(bits >> shift)),
        any::<char>().prop_map(Key::Char),
        vec(any::<char>(), 0..9).prop_map(|text| Key::Text(Newtype(text.into_iter().collect()))),
        any::<IpAddr>().prop_map(Key::Address),
        Just(Key::Variant(Variant::Unit.into())),
    ]
}

fn values() -> impl Strategy<Value = Any> {
    // A script's state is JSON in a string.
    let texts = || any::<(String, i64)>().prop_map(|fields| format!("{:#}", json!({ "state": fields })));
    let leaf = prop_oneof![
        4 => keys().prop_map(Any::Key),
        1 => any::<(u8, i8, u16, i16, u32, i32, u64, i64)>().prop_map(Any::Narrow),
        2 => (prop_oneof![any::<f32>(), Just(7.038_531e-26)], any::<f64>(), -1e6..1e6_f32)
            .prop_map(|(single, double, rounded)| Any::Floats(single, double, rounded)),
        1 => vec(num::u8::ANY, 0..6).prop_map(Any::Bytes),
        1 => Just(Any::Units((), Unit)),
        1 => texts().prop_map(|text| Any::Raw(RawValue::from_string(text).unwrap())),
        1 => texts().prop_map(|text| Any::Key(Key::Text(Newtype(text)))),
    ];
    leaf.prop_recursive(4, 64, 4, |inner| {
        let nested = (0..7, inner.clone(), inner.clone(), any::<bool>()).prop_map(|(kind, first, second, is_some)| match kind {
            0 => Any::Variant(Variant::Newtype(Pair(first, second)).into()),
            1 => Any::Variant(Variant::Tuple(first, second).into()),
            2 => Any::Variant(Variant::Struct { first, second: is_some.then_some(second) }.into()),
            3 => Any::Tagged(Tagged::Plain { field: first }.into()),
            4 => Any::Tagged(Tagged::Flattened { fields: [("a".to_owned(), first)].into() }.into()),
            _ => Any::Option(is_some.then(|| first.into())),
        });
        prop_oneof![3 => nested, 1 => vec(inner.clone(), 0..4).prop_map(Any::List), 1 => vec((keys(), inner), 0..4).prop_map(Any::Map)]
    })
}

fn record(value: &impl Serialize) -> Option<Vec<u8>> {
    Writer::default().list(|list| list.add(value))
}

fn replayed(value: &impl Serialize) -> Option<String> {
    Some(String::from_utf8(to_json(&record(value)?, usize::MAX).unwrap()).unwrap())
}

proptest! {
    #[test]
    fn record_gives_the_same_json_as_its_value(versions in vec(values(), 1..4)) {
        let mut writer = Writer::default();
        for value in versions {
            let record = writer.list(|list| list.add(&value)).unwrap();
            let mut json = Vec::new();
            write_short_json(&[&value], &mut json)?;
            prop_assert_eq!(to_json(&record, json.len() - 1), None);
            prop_assert_eq!(to_json(&record, json.len()).map(String::from_utf8), Some(String::from_utf8(json)));
        }
    }
}

#[test]
fn what_json_changes_or_refuses_is_not_recorded() {
    assert_eq!(record(&f32::NAN), None);
    assert_eq!(record(&Some(f64::NEG_INFINITY)), None);
    assert_eq!(record(&BTreeMap::from([((1, 2), 3)])), None);
    assert_eq!(record(&BTreeMap::from([((), 3)])), None);
}

#[test]
fn values_are_recorded_up_to_the_limits() {
    struct Named(&'static str);
    impl Serialize for Named {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_unit_variant("Named", 0, self.0)
        }
    }
    // All of these names have one address.
    let letters: &str = "x".repeat(NAMES_MAX).leak();
    for (more, fits) in [(0, true), (1, false)] {
        let nested = (1..DEPTH_MAX + more).fold(Value::Null, |inner, _| json!([inner]));
        for value in [nested, json!("x".repeat(TEXT_BYTES_MAX + more))] {
            assert_eq!(replayed(&value), fits.then(|| json!([value]).to_string()));
        }
        let names: Vec<_> = (0..NAMES_MAX + more).map(|length| Named(&letters[..length])).collect();
        assert_eq!(replayed(&names), fits.then(|| json!([names]).to_string()));
    }
}

#[test]
fn quotes_within_quotes_stop_at_the_limits() {
    let json_bytes = |depth: usize| {
        let value = [tag::QUOTED.to_le_bytes().repeat(depth), tag::NULL.to_le_bytes().into()].concat();
        let names_at = u32::try_from(4 + value.len()).unwrap().to_le_bytes();
        to_json(&[&QUOTING_MARK[..], &value, &names_at].concat(), 4096).map(|json| json.len())
    };
    assert_eq!([1, 2, DEPTH_MAX, 1_000_000].map(json_bytes), [Some(6), Some(10), None, None]);
}

#[test]
fn record_that_is_nested_too_deeply_is_not_read() {
    let is_read = |depth: usize| {
        let [open, close] = [tag::LIST, tag::END].map(|tag| tag.to_le_bytes().repeat(depth));
        let names_at = u32::try_from(4 + depth * 8).unwrap().to_le_bytes();
        to_json(&[&MARK[..], &open, &close, &names_at].concat(), usize::MAX).is_some()
    };
    assert_eq!([DEPTH_MAX, DEPTH_MAX + 1, 1_000_000].map(is_read), [true, false, false]);
}
