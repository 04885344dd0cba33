//! Numbers that a state cannot carry exactly. On scripted servers.

use std::collections::BTreeMap;

use roomraft::{
    client::{Seat, SeatEvent},
    game::Exact,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    seats::{errors, show, tape},
    world::World,
};

const ACCOUNT: u64 = 76_561_198_000_000_123;

#[derive(Serialize, Deserialize)]
struct Cave<T> {
    things: Vec<T>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Thing {
    Chest { seed: u64 },
    Shield { seconds: f32 },
    Trap { victim: Option<String> },
}

/// What a game is told that reads these things as `T`, while the room sends them three times.
fn reports<T: DeserializeOwned>(things: impl Serialize) -> Vec<String> {
    let world = World::default();
    let (mut seat, state): (Seat<Cave<T>>, _) = (world.join(), BTreeMap::from([("things", things)]));
    let round = |_| {
        show(&world, &tape(&state).to_compact(false));
        errors(seat.update())
    };
    (0..3).flat_map(round).collect()
}

#[track_caller]
fn assert_one(reports: &[String], field: &str, remedy: &str) {
    assert!(matches!(reports, [text] if text.contains(field) && text.contains(remedy)), "{reports:?}");
}

#[test]
fn rounded_integers_are_named_once() {
    assert_one(&reports::<u64>([1, ACCOUNT, u64::MAX]), r#"in "things[1]", "things[2]":"#, "`game::Exact`");
    assert_one(&reports::<i64>([-(1_i64 << 53) - 1]), r#""things[0]""#, "`game::Exact`");
    assert_one(&reports::<Thing>([Thing::Chest { seed: ACCOUNT }]), r#""things[0].seed""#, "`game::Exact`");
    assert_one(&reports::<Exact<u64>>([ACCOUNT]), r#""things[0]""#, "in the room");
}

#[test]
fn report_is_short_and_quotes_keys() {
    assert!(reports::<u64>(vec![ACCOUNT; 1000])[0].len() < 300);
    assert_one(&reports::<BTreeMap<String, u64>>([json!({ "a\nb": ACCOUNT })]), r#""things[0].a\nb""#, "Exact");
}

#[test]
fn exact_and_unread_numbers_are_not_named() {
    let all = [
        reports::<u64>([(1_u64 << 53) - 1]),
        reports::<Exact<u64>>([Exact(ACCOUNT)]),
        reports::<f64>([1e18]),
        reports::<BTreeMap<u64, u8>>([BTreeMap::from([(ACCOUNT, 1)])]),
        reports::<Cave<u8>>([json!({ "things": [], "seed": ACCOUNT, "fuel": null })]),
        reports::<Option<f32>>([None::<f32>]),
        reports::<f32>([f32::MAX]),
    ];
    assert_eq!(all.concat(), [""; 0]);
}

#[test]
fn large_integer_in_json_is_exact_and_not_named() {
    let world = World::default();
    let mut seat: Seat<u64> = world.join();
    world.receive(&json!([[3, "RoomMessage", { "type": "$state", "data": ACCOUNT, "whole": true }]]), None);
    assert_eq!((errors(seat.update()), seat.state()), (Vec::new(), Some(&ACCOUNT)));
}

#[test]
fn infinity_is_named_once() {
    assert_one(&reports::<f32>([1.0, f32::INFINITY]), r#"in "things[1]", which is read as NaN"#, "`f32::MAX`");
}

#[test]
fn infinity_inside_a_tagged_enum_is_named_once() {
    let things = [Thing::Trap { victim: None }, Thing::Shield { seconds: f32::INFINITY }];
    assert_one(&reports::<Thing>(things), r#"in "things[1].seconds":"#, "`f32::MAX`");
}

#[test]
fn large_integers_in_strings_are_exact_in_states_and_messages() {
    let digits = ACCOUNT.to_string();
    let loot = json!([digits, digits, { "kind": "Chest", "seed": digits }]);
    let is_exact = |read: &(u64, String, Thing)| matches!(read, (ACCOUNT, text, Thing::Chest { seed: ACCOUNT }) if *text == digits);
    let world = World::default();
    let mut seat: Seat<(u64, String, Thing)> = world.join();
    show(&world, &tape(&loot).to_compact(false));
    assert_eq!(errors(seat.update()), [""; 0]);
    assert!(seat.state().is_some_and(is_exact));

    world.receive(&json!([[3, "RoomMessage", { "type": "loot", "data": loot }]]), None);
    let events = seat.update();
    let [SeatEvent::Message(message)] = &events[..] else { panic!("{events:?}") };
    assert!(is_exact(&message.data().expect("it fits")));
}
