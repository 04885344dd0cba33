use std::{collections::BTreeMap, ops::Range};

use proptest::{collection::vec, prelude::*};
use serde::Serialize;
use serde_json::{Value, json};

use super::*;
use crate::state::compact::tests::{tape, values, whole};

#[derive(Clone, Serialize)]
struct Thing {
    x: f32,
    y: f32,
    id: u16,
    health: u16,
    kind: u16,
}

/// A thing at a tick. Each `every`th one moves.
fn thing(id: u16, tick: u16, every: u16) -> Thing {
    let moved = if id.is_multiple_of(every) { f32::from(tick) * 0.37 } else { 0.0 };
    let (x, y) = f32::from(id).sin_cos();
    Thing { x: x * 500.0 + moved, y: y * 500.0 - moved, id, health: id % 100, kind: id % 7 }
}

/// The bytes of the patch with shifts, which must yield the new state.
fn bytes(old: &impl Serialize, new: &impl Serialize) -> usize {
    let old = tape(old);
    let new = tape(new);
    let patch = new.compact_changes_with_shifts(&old, false).expect("a change");
    let mut copy = whole(&old);
    copy.receive(&patch);
    assert_eq!(copy, whole(&new));
    patch.len()
}

/// Compares 20 ticks of a list with those of a map that has the same items.
fn assert_as_small_as_a_map<T: Serialize>(name: &str, state: impl Fn(u16) -> BTreeMap<u16, T>) {
    let mut as_map = 0;
    let mut as_list = 0;
    for tick in 0..20 {
        let old = state(tick);
        let new = state(tick + 1);
        as_map += bytes(&old, &new);
        as_list += bytes(&old.values().collect::<Vec<_>>(), &new.values().collect::<Vec<_>>());
    }
    assert!(as_list * 2 <= as_map * 3, "{name}: {as_list} bytes, and {as_map} as a map");
}

#[test]
fn shifting_list_takes_at_most_half_more_bytes_than_a_map() {
    let line = |id| (id, format!("meet me at {id} and bring potions"));
    assert_as_small_as_a_map("a chat", |tick| (tick..tick + 50).map(line).collect());
    assert_as_small_as_a_map("a short chat", |tick| (tick..tick + 4).map(line).collect());
    assert_as_small_as_a_map("the newest first", |tick| (100 - tick..150 - tick).map(line).collect());
    assert_as_small_as_a_map("numbers", |tick| (tick..tick + 100).map(|id| (id, f32::from(id).sin())).collect());
    for every in [1, 10] {
        let things = |ids: &mut dyn Iterator<Item = u16>, tick| ids.map(|id| (id, thing(id, tick, every))).collect();
        assert_as_small_as_a_map("the oldest is replaced", |tick| things(&mut (tick..tick + 100), tick));
        assert_as_small_as_a_map("ten are replaced", |tick| things(&mut (tick * 10..tick * 10 + 100), tick));
        assert_as_small_as_a_map("more go than come", |tick| things(&mut (tick * 2..tick + 100), tick));
        let is_near = |id: u16, tick| (id * 61 + tick) % 307 < 100;
        assert_as_small_as_a_map("a view", |tick| things(&mut (0..1000).filter(|id| is_near(*id, tick)), tick));
    }
}

/// Checks that a list of 5,000 takes few more bytes than a map with the same items, for each way to replace `count`.
fn assert_far_shift_is_sent<T: Serialize>(name: &str, count: u16, item: impl Fn(u16, u16) -> T) {
    let old: Vec<u16> = (5000..10_000).collect();
    let without = |gone: Range<u16>| (5000..10_000 + count).filter(|id| !gone.contains(id)).collect::<Vec<_>>();
    let ways = [
        ("the oldest are replaced", without(5000..5000 + count)),
        ("the newest come first", (5000 - count..10_000 - count).collect()),
        ("more go than come", (5000 + count..10_010).collect()),
    ];
    for (way, new) in ways {
        let [old, new]: [BTreeMap<_, _>; 2] =
            [(&old, 0), (&new, 1)].map(|(ids, tick)| ids.iter().map(|id| (*id, item(*id, tick))).collect());
        let as_list = bytes(&old.values().collect::<Vec<_>>(), &new.values().collect::<Vec<_>>());
        assert!(as_list * 4 <= bytes(&old, &new) * 5, "{count} {name}, {way}: {as_list} bytes");
    }
}

#[test]
fn long_list_that_shifts_by_many_items_is_sent_as_the_shift() {
    let random = |id: u16| u32::from(id).pow(2).wrapping_mul(2_654_435_761) % 100_000;
    for count in [250, 600] {
        assert_far_shift_is_sent("rows", count, |id, _| json!({ "name": format!("name {id}"), "score": random(id) }));
        assert_far_shift_is_sent("lines", count, |id, _| format!("line {id}"));
        assert_far_shift_is_sent("numbers", count, |id, _| random(id));
        assert_far_shift_is_sent("things", count, |id, tick| thing(id, tick, 10));
    }
    assert_far_shift_is_sent("moving things", 250, |id, tick| thing(id, tick, 1));
}

#[test]
fn far_shift_is_found_behind_other_changes() {
    let old: Vec<_> = (0..5000).map(|id| thing(id, 0, 100)).collect();
    let new: Vec<_> = (0..3010).chain(3260..5250).map(|id| thing(id, 1, 100)).collect();
    assert!(bytes(&old, &new) < 250 * 30);
}

#[test]
fn far_search_ends_with_its_reach() {
    let [old, new] =
        [0, 250].map(|first| tape(&(first..first + 5000).map(|id| f64::from(id).sin()).collect::<Vec<_>>()));
    let both = Both::new(&old, &new);
    let shifts = Shifts { both, children: both.children(0, 0), reach: 0, budget: 0 };
    assert_eq!([249, 250].map(|reach| shifts.far_shift((1, 1), reach)), [None, Some(250)]);
}

#[test]
fn long_list_that_changes_in_place_has_no_far_shift() {
    let mut seed = 1_u64;
    let mut cell = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % 30
    };
    let cells = [(); 2].map(|()| tape(&(0..5000).map(|_| [cell(), cell()]).collect::<Vec<_>>()));
    let things = [0, 1].map(|tick| tape(&(0..5000).map(|id| thing(id, tick, 1)).collect::<Vec<_>>()));
    for [old, new] in [cells, things] {
        let both = Both::new(&old, &new);
        let shifts = Shifts { both, children: both.children(0, 0), reach: 0, budget: 0 };
        assert_eq!(shifts.far_shift((1, 1), usize::MAX), None);
    }
}

#[test]
fn shifted_scalars_send_only_the_new_one() {
    let line = |id| json!(format!("line {id:30}"));
    let line_or_null = |id| if id % 6 == 0 { Value::Null } else { line(id) };
    let number = |id: u16| json!(f64::from(id).sin());
    let first_is_repeated = |id: u16| number(id.max(3));
    let lists: [(u16, &dyn Fn(u16) -> Value); 4] =
        [(4, &line), (8, &line_or_null), (8, &number), (99, &first_is_repeated)];
    for (length, item) in lists {
        let state = |first: u16| json!({ "list": (first..first + length).map(item).collect::<Vec<_>>() });
        assert!(bytes(&state(0), &state(1)) < 60, "{}", state(0));
    }
}

#[test]
fn list_whose_items_change_in_place_is_not_aligned() {
    for every in [1, 2, 10] {
        let [old, new] = [0, 1].map(|tick| tape(&(0..100).map(|id| thing(id, tick, every)).collect::<Vec<_>>()));
        assert!(Shifts::suspected(Both::new(&old, &new), (0, 0), &CostliestPair::default(), 800).is_none());
        assert_eq!(new.compact_changes_with_shifts(&old, false), new.compact_changes(&old, false));
    }
}

#[test]
fn only_a_list_with_a_shifted_value_is_searched() {
    let numbers = |first: u16| tape(&(first..first + 100).map(|id| f32::from(id).sin()).collect::<Vec<_>>());
    for (first, is_searched) in [(97, true), (103, true), (100, false), (5000, false)] {
        let old = numbers(100);
        let new = numbers(first);
        let both = Both::new(&old, &new);
        let shifts = Shifts { both, children: both.children(0, 0), reach: 3, budget: 0 };
        assert_eq!(shifts.has_shifted_value((1, 1)), is_searched, "from {first}");
    }
}

#[test]
fn shuffled_list_takes_a_linear_number_of_comparisons() {
    let shuffled = |factor: u32| (0..10_000).map(move |at| u16::try_from(at * factor % 10_007).unwrap());
    let [old, new] = [1, 7919].map(|factor| tape(&shuffled(factor).map(|id| thing(id, 0, 1)).collect::<Vec<_>>()));
    let by_position = new.compact_changes(&old, false).unwrap();
    assert!(new.compact_changes_with_shifts(&old, false).unwrap().len() <= by_position.len());
    let both = Both::new(&old, &new);
    let budget = new.nodes.len() * BUDGET_FACTOR;
    let mut shifts = Shifts { both, children: both.children(0, 0), reach: 250, budget };
    let starts = (1..new.nodes.len()).step_by(new.after(1) - 1);
    let moved: Vec<_> = starts.map(|at| shifts.next_kept((at, at), &mut 0) != (at, at)).collect();
    assert_eq!(shifts.budget, 0);
    assert!(moved[..5000].contains(&true) && !moved[5000..].contains(&true), "searches end with the budget");
}

#[test]
fn nested_shifting_lists_are_not_encoded_twice_at_each_level() {
    let nested = |first: u32| {
        let lines = (first..first + 20).map(|id| json!(format!("line number {id}")));
        (0..60).fold(json!(first), |inner, _| [inner].into_iter().chain(lines.clone()).collect())
    };
    let by_position = tape(&nested(1)).compact_changes(&tape(&nested(0)), false).unwrap();
    assert!(bytes(&nested(0), &nested(1)) < by_position.len());
}

/// A list before and after some items were removed, inserted or replaced.
fn edited_lists() -> impl Strategy<Value = (Vec<Value>, Vec<Value>)> {
    let edits = vec((0..30_usize, 0..3_usize, vec(values(), 0..3)), 1..4);
    (vec(values(), 0..30), edits).prop_map(|(old, edits)| {
        let mut new = old.clone();
        for (start, count, items) in edits {
            new.splice(start.min(new.len())..(start + count).min(new.len()), items);
        }
        (old, new)
    })
}

proptest! {
    #[test]
    fn patch_with_shifts_yields_the_state((old, new) in edited_lists()) {
        // A field's name is sent once for all lists.
        let named = |items: &[Value], tick| tape(&[tick, 9].map(|id| (items, thing(id, 0, 1), vec![thing(id, 0, 1); id.into()])));
        let old = named(&old, 0);
        let new = named(&new, 1);
        let patch = new.compact_changes_with_shifts(&old, false).unwrap();
        let mut copy = whole(&old);
        copy.receive(&patch);
        prop_assert_eq!(copy, whole(&new));
    }

    #[test]
    fn rust_client_applies_a_patch_with_shifts((old, new) in edited_lists()) {
        use crate::state::{Compact, Tree};
        let apply = |message: Vec<u8>, state| Compact::of(&message).unwrap().apply(state, &mut crate::state::SeenMotion::default()).unwrap();
        let old = tape(&(old, 0));
        let new = tape(&(new, 1));
        let [before, after] = [&old, &new].map(|tape| apply(tape.to_compact(false), Tree::Null));
        prop_assert_eq!(apply(new.compact_changes_with_shifts(&old, false).unwrap(), before), after);
    }
}
