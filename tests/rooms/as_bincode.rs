//! Fields that are saved with `game::as_bincode`.

use std::{collections::BTreeMap, fmt::Debug};

use roomraft::{
    game::{TestRoom, as_bincode},
    prelude::*,
};
use serde::de::DeserializeOwned;
use test_support::ordered_map::OrderedMap;

/// Has the shapes of a physics engine's world.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct World {
    bodies: OrderedMap<String, i32>,
    contacts: BTreeMap<(u32, u32), f32>,
    mask: u128,
    force_max: f64,
}

impl World {
    fn fit_for_json() -> Self {
        Self { bodies: OrderedMap(vec![("z".into(), -1), ("a".into(), 300)]), ..Self::default() }
    }

    fn unfit_for_json() -> Self {
        Self { contacts: [((0, 3), 0.5)].into(), mask: 1 << 127, force_max: f64::INFINITY, ..Self::fit_for_json() }
    }
}

macro_rules! releases {
    ($($name:ident $(#[$attribute:meta])?),*) => { $(
        #[derive(Debug, Default, Serialize, Deserialize)]
        struct $name {
            $(#[$attribute])?
            world: World,
        }

        impl Room for $name {
            type Input = ();

            fn view(&self) -> impl Serialize {}
        }
    )* };
}

releases! {
    Plain,
    Reading #[serde(deserialize_with = "as_bincode::deserialize")],
    Writing #[serde(with = "as_bincode")]
}

fn holding<R: Room>(state: R) -> TestRoom<R> {
    let mut room = TestRoom::new();
    *room = state;
    room
}

#[test]
fn state_that_json_cannot_hold_is_restored_without_a_warning() {
    let mut room = holding(Writing { world: World::unfit_for_json() }).strict();
    room.restart();
    assert_eq!(room.world, World::unfit_for_json());
}

#[test]
fn golden_text_is_written_and_read() {
    let golden = json!({ "world": "bincode2:AgF6AQFh+1gCAQADAAAAP/4AAAAAAAAAAAAAAAAAAACAAAAAAAAA8H8=" });
    assert_eq!(json!(Writing { world: World::unfit_for_json() }), golden);
    assert_eq!(TestRoom::<Writing>::from_saved(golden).world, World::unfit_for_json());
}

#[test]
fn both_steps_of_an_update_can_be_rolled_back() {
    let world = World { mask: 7, force_max: 0.1, ..World::default() };
    let plain = holding(Plain { world: world.clone() }).saved();
    let reading = TestRoom::<Reading>::from_saved(&plain).saved();
    assert_eq!(TestRoom::<Plain>::from_saved(&reading).world, world);
    let writing = TestRoom::<Writing>::from_saved(&reading).saved();
    assert_eq!(TestRoom::<Reading>::from_saved(&writing).saved(), plain);
    assert!(Plain::deserialize(&writing["state"]).is_err(), "one step would not do");
}

#[test]
fn former_json_keeps_the_order_of_its_keys() {
    let mut room = holding(Reading { world: World::fit_for_json() });
    room.restart();
    assert_eq!(room.world, World::fit_for_json());
}

#[test]
fn former_json_of_any_shape_is_read() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Newtype<T>(T);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Point,
        Ball { radius: f32 },
    }
    fn check<T: Debug + PartialEq + Serialize + DeserializeOwned>(values: &[T]) {
        for value in values {
            let text = json!(value).to_string();
            let from_text = as_bincode::deserialize(&mut serde_json::Deserializer::from_str(&text));
            for read in [from_text, as_bincode::deserialize::<T, _>(json!(value))] {
                assert_eq!(read.expect(&text), *value);
            }
        }
    }
    check(&[true]);
    check(&[-1_i128, 1]);
    check(&[Newtype(0.1_f32)]);
    check(&["AQI=".to_owned()]);
    check(&[None, Some(Newtype((1, 'c')))]);
    check(&[Some(Shape::Point), Some(Shape::Ball { radius: 1.5 })]);
    check(&[BTreeMap::from([(7_u32, true)])]);
}

#[test]
fn bad_base64_and_missing_or_trailing_bytes_are_refused() {
    let read = |base64: &str| as_bincode::deserialize::<(u8, u8), _>(json!(format!("bincode2:{base64}")));
    assert_eq!(read("AQI=").expect("two bytes"), (1, 2));
    for (base64, cause) in [("A!I=", "Invalid symbol"), ("AQ==", "UnexpectedEnd"), ("AQID", "further bytes")] {
        let error = read(base64).expect_err(cause).to_string();
        assert!(error.contains("`as_bincode` cannot read") && error.contains(cause), "{error}");
    }
}

#[test]
fn report_of_a_key_or_number_that_json_cannot_hold_names_the_remedies() {
    let World { contacts, mask, force_max, .. } = World::unfit_for_json();
    for (world, for_own_types) in [
        (World { contacts, ..World::default() }, "a list of pairs"),
        (World { mask, ..World::default() }, "game::Exact"),
        (World { force_max, ..World::default() }, "a finite number"),
    ] {
        let mut room = holding(Plain { world });
        room.join("ada");
        let report = room.warnings().concat();
        assert!(report.contains("roomraft::game::as_bincode") && report.contains(for_own_types), "{report}");
    }
}

#[test]
fn type_that_bincode_cannot_hold_fails_its_save_without_that_advice() {
    #[derive(Default, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Unfit {
        #[serde(with = "as_bincode")]
        fields: (Option<Flat>, Option<Value>),
    }
    impl Room for Unfit {
        type Input = ();

        fn view(&self) -> impl Serialize {}
    }
    for (fields, cause) in [((Some(Flat::default()), None), "cannot write"), ((None, Some(json!(1))), "cannot read")] {
        let mut room = holding(Unfit { fields });
        room.join("ada");
        let report = room.warnings().concat();
        assert!(report.contains(&format!("fields: `as_bincode` {cause}")) && !report.contains("pairs"), "{report}");
        assert!(!report.contains("serde(default)"), "{report}");
    }
}

#[test]
fn variant_that_would_be_read_as_another_is_refused() {
    #[derive(Serialize, Deserialize)]
    enum Shape {
        Ball,
        #[serde(skip)]
        #[expect(dead_code, reason = "it only shifts the others")]
        Custom,
        Cube,
        Wall,
    }
    let write = |shapes: Vec<Shape>| as_bincode::serialize(&shapes, serde_json::value::Serializer);
    assert!(write(vec![Shape::Ball]).is_ok());
    for _ in 0..2 {
        assert!(write(vec![Shape::Ball, Shape::Cube]).expect_err("a wall").to_string().contains("Shape::Cube"));
    }
}

#[test]
fn type_that_leaves_out_variants_when_it_is_read_is_written() {
    #[derive(PartialEq, Serialize, Deserialize)]
    enum Body {
        Removed,
        Awake,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(from = "Vec<Body>")]
    struct Bodies(Vec<Body>);
    impl From<Vec<Body>> for Bodies {
        fn from(bodies: Vec<Body>) -> Self {
            Self(bodies.into_iter().filter(|body| *body != Body::Removed).collect())
        }
    }
    assert!(as_bincode::serialize(&Bodies(vec![Body::Removed, Body::Awake]), serde_json::value::Serializer).is_ok());
}
