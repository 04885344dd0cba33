//! A restore changes nothing in a state, except what the manual lists.

use std::{
    collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use proptest::{collection, prelude::*};
use roomraft::{game::TestRoom, prelude::*};
use test_support::ordered_map::OrderedMap;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
enum Any {
    #[default]
    Unit,
    Empty((), Marker),
    Integers(bool, i8, i64, u64, i128, u128),
    Floats(f32, f64),
    Texts(char, String, Vec<u8>),
    Library(Duration, IpAddr, Result<u8, String>),
    Collections(BTreeSet<i16>, BinaryHeap<u8>, VecDeque<u8>),
    Keys(BTreeMap<i64, u8>, OrderedMap<u16, u8>, OrderedMap<char, u8>, OrderedMap<bool, u8>),
    Optional(Option<Box<Self>>),
    List(Vec<Self>),
    Map(OrderedMap<String, Self>),
    Tagged(Box<Tagged>),
    Untagged(Box<Untagged>),
    Flattened {
        first_field: f32,
        #[serde(flatten)]
        rest: OrderedMap<String, Self>,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Only { speed: f32, map: OrderedMap<String, Any> },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(f64),
    Map(OrderedMap<String, Any>),
}

fn ordered<K: Strategy<Value: Ord + Clone>, V: Strategy<Value: Clone>>(
    key: K,
    value: V,
) -> impl Strategy<Value = OrderedMap<K::Value, V::Value>> {
    collection::btree_map(key, value, 0..4).prop_map(Vec::from_iter).prop_shuffle().prop_map(OrderedMap)
}

/// Serde cannot read integers of 128 bits or keys other than strings inside `flatten` and tags, so a save refuses them.
fn plain_leaf() -> impl Strategy<Value = Any> {
    prop_oneof![
        Just(Any::Unit),
        Just(Any::Empty((), Marker)),
        any::<(f32, f64)>().prop_map(|(short, long)| Any::Floats(short, long)),
        any::<(char, String, Vec<u8>)>().prop_map(|(letter, text, bytes)| Any::Texts(letter, text, bytes)),
        any::<(Duration, IpAddr, Result<u8, String>)>().prop_map(|(a, b, c)| Any::Library(a, b, c)),
        any::<(BTreeSet<i16>, BinaryHeap<u8>, VecDeque<u8>)>().prop_map(|(a, b, c)| Any::Collections(a, b, c)),
    ]
}

fn state() -> impl Strategy<Value = Any> {
    const KEY: &str = r#"[a-c0-9"\\é]{0,3}"#;
    let nested = plain_leaf().prop_recursive(4, 24, 4, |inner| {
        let map = || ordered(KEY, inner.clone());
        prop_oneof![
            prop::option::of(inner.clone().prop_map(Box::new)).prop_map(Any::Optional),
            collection::vec(inner.clone(), 0..4).prop_map(Any::List),
            map().prop_map(Any::Map),
            (any::<f32>(), map()).prop_map(|(speed, map)| Any::Tagged(Tagged::Only { speed, map }.into())),
            any::<f64>().prop_map(|number| Any::Untagged(Untagged::Number(number).into())),
            map().prop_map(|map| Any::Untagged(Untagged::Map(map).into())),
            (any::<f32>(), map()).prop_map(|(first_field, rest)| Any::Flattened { first_field, rest }),
        ]
    });
    let integers = any::<(bool, i8, i64, u64)>().prop_map(|(a, b, c, d)| Any::Integers(a, b, c, d, c.into(), d.into()));
    let byte = any::<u8>;
    let keys = (
        any::<BTreeMap<i64, u8>>(),
        ordered(any::<u16>(), byte()),
        ordered(any::<char>(), byte()),
        ordered(any::<bool>(), byte()),
    );
    (nested, integers, keys)
        .prop_map(|(nested, integers, (a, b, c, d))| Any::List(vec![nested, integers, Any::Keys(a, b, c, d)]))
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Holder<T> {
    value: T,
    /// Infinity makes the save go through a `Value`.
    best: f32,
}

impl<T: Default + Serialize + serde::de::DeserializeOwned + Send + 'static> Room for Holder<T> {
    type Input = ();

    fn view(&self) -> impl Serialize {}
}

fn restored<T: Default + Clone + Serialize + serde::de::DeserializeOwned + Send + 'static>(value: T, best: f32) -> T {
    let mut room = TestRoom::<Holder<T>>::new();
    *room = Holder { value, best };
    room.restart();
    room.value.clone()
}

proptest! {
    #[test]
    fn generated_state_is_restored_as_it_was(state in state(), best in prop_oneof![Just(1.5), Just(f32::INFINITY)]) {
        prop_assert_eq!(format!("{:?}", restored(state.clone(), best)), format!("{state:?}"));
    }
}

#[test]
fn some_of_a_null_becomes_none() {
    assert_eq!(restored((Some(None::<u8>), Some(()), Some(Value::Null)), 0.0), (None, None, None));
}

#[test]
fn untagged_enum_becomes_its_first_variant_that_fits() {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Amount {
        Gold(u32),
        Gems(u32),
    }
    assert_eq!(restored(Some(Amount::Gems(3)), 0.0), Some(Amount::Gold(3)));
}

#[test]
fn shared_value_becomes_separate_copies() {
    let shared = Arc::new(7);
    let (one, other) = restored((Arc::clone(&shared), shared), 0.0);
    assert!(one == other && !Arc::ptr_eq(&one, &other));
}
