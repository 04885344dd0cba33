use proptest::{collection::vec, prelude::*};
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::state::{
    NullFields, Tape,
    compact::tests::{Copy, tape, whole},
};

/// A map that is written in the order of its entries.
#[derive(Debug, Clone)]
struct Map<T>(Vec<(u16, T)>);

impl<T: Serialize> Serialize for Map<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

fn map_of(keys: impl IntoIterator<Item = u16>) -> Map<u16> {
    Map(keys.into_iter().map(|key| (key, key)).collect())
}

/// Makes `view` the `last` tape, and returns the bytes of its patch.
fn show(last: &mut Tape, view: &impl Serialize) -> usize {
    let old = std::mem::replace(last, tape(view));
    last.order_like(&old);
    last.compact_changes_with_shifts(&old, false).map_or(0, |patch| patch.len())
}

fn keys(tape: &Tape) -> Vec<u16> {
    let Copy::Object(pairs) = whole(tape) else { panic!("not an object") };
    pairs.iter().map(|(key, _)| key.parse().unwrap()).collect()
}

#[test]
fn moved_key_costs_no_bytes_in_this_patch_or_a_later_one() {
    let mut scores = map_of(0..5000);
    // At the top, in a map and in a list.
    let view = |scores: &Map<u16>| (Map(vec![(1, scores.clone())]), [scores.clone()]);
    let (mut top, mut nested) = (tape(&scores), tape(&view(&scores)));
    for (from, to) in [(4999, 0), (0, 4999), (4000, 17), (17, 17), (3, 2), (2, 2)] {
        let entry = scores.0.remove(from);
        scores.0.insert(to, entry);
        assert_eq!((show(&mut top, &scores), show(&mut nested, &view(&scores))), (0, 0));
        scores.0[to].1 += 1;
        assert!((1..20).contains(&show(&mut top, &scores)));
        assert!((1..40).contains(&show(&mut nested, &view(&scores))));
    }
}

#[test]
fn small_items_of_a_shifted_list_keep_their_own_order() {
    let votes = |id: u16| (id, map_of((0..5).map(|key| (key + id) % 5)));
    let chat = |first: u16| (first..first + 50).map(votes).collect::<Vec<_>>();
    let mut last = tape(&chat(0));
    assert!(show(&mut last, &chat(1)) < 50);
    assert!(last.is_same(&tape(&chat(1))));
}

fn maps<T: Strategy<Value: Clone>>(values: T, keys: u16) -> impl Strategy<Value = Map<T::Value>> {
    prop::collection::btree_map(0..keys, values, 0..keys.into()).prop_map(Vec::from_iter).prop_shuffle().prop_map(Map)
}

proptest! {
    #[test]
    fn early_and_late_players_have_the_view_in_one_order(views in vec(maps(vec(maps(0..3_u8, 50), 0..2), 12), 2..5)) {
        let mut last = Tape::default();
        let mut early = whole(&last);
        for view in views {
            let old = last.clone();
            show(&mut last, &view);
            last.compact_changes_with_shifts(&old, false).inspect(|patch| early.receive(patch));
            prop_assert_eq!(&early, &whole(&last));
            let content: Value = serde_json::from_str(&last.json(NullFields::Keep)).unwrap();
            prop_assert_eq!(content, serde_json::to_value(&view).unwrap());
            prop_assert_eq!(show(&mut last.clone(), &view), 0);
        }
    }

    #[test]
    fn keys_that_stay_keep_their_order(old in maps(Just(0), 60), new in maps(Just(0), 60)) {
        let mut last = tape(&old);
        let before = keys(&last);
        show(&mut last, &new);
        let now = keys(&last);
        prop_assert!(now.iter().filter(|key| before.contains(key)).eq(before.iter().filter(|key| now.contains(key))));
    }

    #[test]
    fn new_key_stays_behind_the_one_that_it_follows(old in maps(Just(0), 60), new in maps(Just(0), 60)) {
        let mut last = tape(&old);
        let (before, written) = (keys(&last), keys(&tape(&new)));
        show(&mut last, &new);
        let now = keys(&last);
        let previous = |keys: &[u16], key| keys.iter().take_while(|other| *other != key).last().copied();
        for key in written.iter().filter(|key| !before.contains(key)) {
            prop_assert_eq!(previous(&now, key), previous(&written, key));
        }
    }

    #[test]
    fn sorted_map_remains_sorted(views in vec(prop::collection::btree_map(0..60_u16, 0..3, 0..40), 2..5)) {
        let mut last = Tape::default();
        for view in views {
            show(&mut last, &view);
            prop_assert!(keys(&last).iter().eq(view.keys()));
        }
    }
}
