//! Values that JSON, merge patches or JavaScript cannot represent exactly.

use std::{collections::BTreeMap, time::Duration};

use proptest::prelude::*;
use roomraft::{
    game::{Exact, TestCluster, TestRoom},
    prelude::*,
};

use crate::fixtures::sandbox::{
    Input::Run,
    Sandbox,
    Step::{Broadcast, Put},
};

#[derive(Default, Serialize, Deserialize)]
struct World {
    gold: u32,
    paths: BTreeMap<String, Vec<f32>>,
    best: f64,
    target: Option<f32>,
    cells: BTreeMap<(u8, u8), u8>,
    owners: BTreeMap<u64, Exact<u64>>,
}

#[derive(Deserialize)]
enum Action {
    Earn(u32),
    Owners,
}

impl Room for World {
    type Input = Action;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, action: Action) -> Result<(), RoomError> {
        match action {
            Action::Earn(gold) => (self.gold, self.best) = (gold, f64::NAN),
            Action::Owners => player.send("owners", &self.owners),
        }
        ctx.save();
        Ok(())
    }

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        ctx.broadcast("error", &error.to_string(), None);
    }

    fn view(&self) -> impl Serialize {
        (self.gold, self.best, &self.owners)
    }
}

#[track_caller]
fn assert_warns<R: Room>(room: &TestRoom<R>, cause: &str) {
    assert!(matches!(room.warnings(), [warning] if warning.contains(cause)), "{:?}", room.warnings());
}

#[tokio::test(start_paused = true)]
async fn nan_does_not_prevent_saving_other_fields() {
    let mut cluster = TestCluster::start::<World>("world", 2).await;
    let mut ann = cluster.join("ann").await;
    ann.say("earn", 500).await;
    assert!(ann.hears("error").await.as_str().is_some_and(|error| error.contains(r#"NaN at "/best""#)));
    cluster.kill(ann.server()).await;
    ann.sees(|state| state[0] == 500 && state[1] == 0).await;
}

#[test]
fn non_finite_numbers_are_replaced_at_any_depth() {
    let mut room = TestRoom::<World>::new();
    room.paths.insert("a/~b".to_owned(), vec![1.5, f32::NAN, f32::INFINITY]);
    room.best = f64::NEG_INFINITY;
    room.restart();
    assert_eq!((&room.paths["a/~b"], room.best, room.target), (&vec![1.5, 0.0, f32::INFINITY], f64::MIN, None));
    assert_warns(&room, "/paths/a~1~0b/1");
}

#[test]
fn optional_field_holding_infinity_is_cleared_with_a_warning() {
    let mut room = TestRoom::<World>::new();
    room.target = Some(f32::INFINITY);
    room.restart();
    assert_eq!(room.target, None);
    assert_warns(&room, "/target");
}

#[test]
fn unsavable_field_is_reported_before_any_save() {
    let mut room = TestRoom::<World>::new();
    room.cells.insert((1, 1), 1);
    room.advance(Duration::ZERO);
    assert_warns(&room, "cells");
}

#[test]
#[should_panic(expected = "cells: key must be a string")]
fn strict_mode_stays_on_after_a_restart() {
    let mut room = TestRoom::<World>::new().strict();
    room.restart();
    room.cells.insert((1, 1), 1);
    room.advance(Duration::ZERO);
}

#[test]
#[should_panic(expected = "/target")]
fn enabling_strict_mode_panics_if_there_are_already_warnings() {
    let mut room = TestRoom::<World>::new();
    room.target = Some(f32::INFINITY);
    room.advance(Duration::ZERO);
    let _ = room.strict();
}

#[test]
#[should_panic(expected = "floors[0]: ")]
fn error_for_an_unserializable_view_identifies_the_field() {
    #[derive(Default, Serialize, Deserialize)]
    struct Maze {
        floors: Vec<BTreeMap<(u8, u8), u8>>,
    }
    impl Room for Maze {
        type Input = ();
    }
    let mut room = TestRoom::<Maze>::new();
    room.floors.push([((1, 1), 1)].into());
    room.join("ann");
}

#[test]
fn players_get_integers_too_large_for_javascript_as_strings() {
    let safe = (1_i64 << 53) - 1;
    let numbers = json!([safe, -safe, 1e30, safe + 1, -safe - 1, u64::MAX]);
    let sent = json!([safe, -safe, 1e30, "9007199254740992", "-9007199254740992", "18446744073709551615"]);
    let mut room = TestRoom::<Sandbox>::new().strict();
    let ann = room.join("ann");
    room.say(&ann, Run(vec![Put(numbers.clone()), Broadcast(numbers)]));
    assert_eq!(room.heard(&ann).pop().expect("a message").1, sent);
    room.restart();
    assert_eq!(room.sees(&ann)["value"], sent);
}

#[tokio::test(start_paused = true)]
async fn inputs_read_large_integers_from_strings() {
    #[derive(Default, Serialize, Deserialize)]
    struct Bag {}
    #[derive(Debug, Deserialize)]
    #[serde(tag = "kind")]
    enum Item {
        Key { id: u64 },
    }
    #[derive(Debug, Deserialize)]
    enum Order {
        Take(Vec<i128>, String),
        Use(Item, String),
    }
    impl Room for Bag {
        type Input = Order;

        fn on_input(&mut self, _: &mut RoomContext, player: &Player, order: Order) -> Result<(), RoomError> {
            let (sum, name) = match order {
                Order::Take(ids, name) => (ids.iter().sum(), name),
                Order::Use(Item::Key { id }, name) => (i128::from(id), name),
            };
            player.send("read", &(sum + 1, name));
            Ok(())
        }
    }
    let id = "76561198012345679";
    let cluster = TestCluster::start::<Bag>("bag", 1).await;
    let mut ann = cluster.join("ann").await;
    ann.say("take", json!([vec![id; 100], id])).await;
    assert_eq!(ann.hears("read").await, json!(["7656119801234567901", id]));
    ann.say("use", json!([{ "kind": "Key", "id": id }, id])).await;
    assert_eq!(ann.hears("read").await, json!(["76561198012345680", id]));
    ann.say("take", json!([["7"], id])).await;
    assert!(ann.hears("$error").await.to_string().contains("expected i128"), "a small number is no string");
}

#[test]
#[should_panic(expected = "`view_for` but no `view`")]
fn private_view_needs_a_shared_one() {
    #[derive(Default, Serialize, Deserialize)]
    struct Cards {
        hands: BTreeMap<PlayerId, u8>,
    }
    impl Room for Cards {
        type Input = ();

        fn view_for(&self, player: &PlayerId) -> impl Serialize {
            self.hands.get(player)
        }
    }
    TestRoom::<Cards>::new();
}

#[test]
fn integers_arrive_as_strings_when_used_as_keys_or_in_the_exact_wrapper() {
    let account = 76_561_198_000_000_123;
    let mut room = TestRoom::<World>::new();
    let ann = room.join("ann");
    room.owners.insert(account, Exact(account));
    room.restart();
    room.say(&ann, Action::Owners);
    let owners = json!({ "76561198000000123": "76561198000000123" });
    assert_eq!(room.sees(&ann)[2], owners);
    assert_eq!(room.heard(&ann)[0].1, owners);
    assert_eq!(room.warnings(), [""; 0]);
    assert_eq!(serde_json::from_value(json!(account)).ok(), Some(Exact(account)), "as in an older snapshot");
}

fn values() -> impl Strategy<Value = Value> {
    prop_oneof![Just(Value::Null), (0..2).prop_map(Value::from)].prop_recursive(4, 20, 3, |inner| {
        prop_oneof![
            1 => prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            4 => prop::collection::btree_map("[a0\"]", inner, 0..4).prop_map(|pairs| pairs.into_iter().collect()),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn json_patches_distinguish_null_from_absent(values in prop::collection::vec(values(), 8)) {
        let mut room = TestRoom::<Sandbox>::new();
        let ann = room.join("ann");
        for value in values {
            room.say(&ann, Run(vec![Put(value.clone())]));
            prop_assert_eq!(room.sees(&ann), &json!({ "value": value }));
        }
    }
}
