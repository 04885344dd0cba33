//! Tests that copies in words arrive whole, and cost no room its copy or much more traffic than JSON.

use std::collections::VecDeque;

use bytes::Bytes;
use proptest::{collection::vec, prop_assert, prop_assert_eq, proptest};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde::Serialize;
use tokio::time::Instant;

use super::{
    frame::Receipt,
    outbox::{Outbox, REFUSED_RETRY},
    store::{Source, Store},
};
use crate::{
    codec,
    host::{
        json_fallback::JsonFallback,
        standby::{NewCopy, SnapshotId, copy_as_json},
    },
    model::{Epoch, RoomEpoch},
    util::{
        sink::{Container, Sink},
        words::{Writer, is_record},
    },
};

const STORED: SnapshotId = SnapshotId { version: 3, timestamp: 1_000 };

/// One room, its server's outbox, and the standby.
struct Link {
    room: RoomEpoch,
    writer: Writer,
    outbox: Outbox,
    store: Store,
    source: Source,
    receipts: VecDeque<Receipt>,
    sent_bytes: usize,
}

impl Link {
    fn new(bytes_max: usize) -> Self {
        let outbox = Outbox::default();
        let mut store = Store::new(bytes_max);
        let room = RoomEpoch { room_id: "room".parse().unwrap(), epoch: Epoch(1) };
        let source = store.new_source();
        Self { room, writer: Writer::default(), outbox, store, source, receipts: VecDeque::new(), sent_bytes: 0 }
    }

    /// Returns the copy's JSON.
    fn put(&mut self, state: &impl Serialize, in_words: bool) -> Bytes {
        let json = Bytes::from(serde_json::to_vec(&[state]).unwrap());
        let content = if in_words { self.writer.list(|list| list.add(state)).unwrap().into() } else { json.clone() };
        self.outbox.put(&self.room, NewCopy { follows: vec![STORED], content, changed_at: Instant::now() });
        json
    }

    /// Like `put`, with the list as a script's state.
    fn put_quoted(&mut self, numbers: &[usize]) -> Bytes {
        let record = self.writer.list(|list| {
            let quoted = list.quote(|sink| {
                sink.open(Container::List);
                for number in numbers {
                    sink.integer((*number).try_into().ok()?);
                }
                sink.close((), numbers.len().try_into().ok()?);
                Some(())
            });
            list.add(&quoted?)
        });
        let content = record.unwrap().into();
        self.outbox.put(&self.room, NewCopy { follows: vec![STORED], content, changed_at: Instant::now() });
        serde_json::to_vec(&[serde_json::to_string(numbers).unwrap()]).unwrap().into()
    }

    fn send(&mut self) {
        let Some(encoded) = self.outbox.next_batch(Instant::now()).map(super::batch::Batch::encode) else { return };
        self.outbox.note(encoded.compared);
        self.sent_bytes += codec::encode(&encoded.updates).unwrap().len();
        let refused = self.store.apply(self.source, encoded.updates, Instant::now());
        assert!(!refused.is_empty() || self.kept().is_some());
        self.receipts.push_back(refused);
    }

    /// Handles a receipt, and returns whether it is reported as a refusal.
    fn confirm(&mut self) -> Option<bool> {
        Some(!self.outbox.confirm(self.receipts.pop_front()?, Instant::now()).is_empty())
    }

    /// Returns whether a refusal was reported.
    fn settle(&mut self) -> bool {
        let rounds = std::iter::from_fn(|| {
            self.send();
            self.confirm()
        });
        rounds.filter(|is_refused| *is_refused).count() > 0
    }

    fn kept(&self) -> Option<&Bytes> {
        self.store.content(&self.room.room_id, STORED)
    }
}

#[test]
fn words_that_a_standby_refuses_go_as_json_at_once_and_until_the_next_epoch() {
    let mut link = Link::new(5000);
    let mut last = Bytes::new();
    for tile in [10, 11] {
        last = link.put(&vec![tile; 1000], true);
        link.send();
    }
    assert_eq!(JsonFallback::counted_in(|| assert!(!link.settle())), [r#"{reason="refused"} 1"#]);
    assert!(!link.outbox.takes_words(&link.room));
    assert_eq!(link.kept(), Some(&last));
    link.room.epoch = Epoch(2);
    assert!(link.outbox.takes_words(&link.room));
}

#[test]
fn words_of_an_idle_room_displace_no_copy_that_fits_beside_their_json() {
    for in_words in [false, true] {
        let mut link = Link::new(10_000);
        link.put(&vec![10; 1000], in_words);
        link.settle();
        assert_eq!(is_record(link.kept().unwrap()), in_words);
        link.room.room_id = "other".parse().unwrap();
        link.put(&"x".repeat(6400), false);
        assert!(!link.settle() && link.kept().is_some());
    }
}

proptest! {
    #[test]
    fn standby_keeps_only_states_that_the_room_had_and_gets_the_last_one(
        steps in vec((0..12, 1..400_usize, 0..5), 1..60),
    ) {
        // The longest lists fit in neither form, and the medium ones only as JSON.
        let mut link = Link::new(1800);
        let mut states = Vec::new();
        let mut list = Vec::new();
        for (step, number, form) in steps {
            match step {
                0..4 => {
                    list.resize(number, 1000);
                    list[number / 7] += number;
                    states.push(if form > 2 { link.put_quoted(&list) } else { link.put(&list, form > 0) });
                }
                4..8 => link.send(),
                8 => drop(link.confirm()),
                9 => link.outbox.retry_refused(Instant::now() + REFUSED_RETRY),
                10 => link.room.epoch.0 += 1,
                _ => {
                    link.receipts.clear();
                    link.outbox.restart(Instant::now());
                    link.source = link.store.new_source();
                }
            }
            prop_assert!(link.kept().is_none_or(|kept| states.contains(&copy_as_json(kept))));
        }
        list.truncate(300);
        let last = link.put(&list, true);
        link.settle();
        link.outbox.retry_refused(Instant::now() + REFUSED_RETRY);
        link.settle();
        prop_assert_eq!(link.kept().map(copy_as_json), Some(last));
    }
}

#[derive(Clone, Serialize)]
struct Thing {
    id: u16,
    place: (f32, f32),
    speed: f32,
    name: String,
}

fn thing(random: &mut StdRng) -> Thing {
    let name = (0..random.random_range(3..30)).map(|_| random.random_range('a'..='z')).collect();
    Thing { id: random.random(), place: random.random(), speed: random.random(), name }
}

/// Returns the bytes of many changes, in percent of those as JSON, and whether they still go in words.
fn traffic<T: Serialize + Clone>(first: &T, change: impl Fn(&mut T, &mut StdRng)) -> (usize, bool) {
    let [words, json] = [true, false].map(|in_words| {
        let mut link = Link::new(usize::MAX);
        let mut state = first.clone();
        let mut random = StdRng::seed_from_u64(1);
        for number in 0..50 {
            if number == 30 {
                link.sent_bytes = 0;
            }
            change(&mut state, &mut random);
            let last = link.put(&state, in_words && link.outbox.takes_words(&link.room));
            link.settle();
            assert_eq!(link.kept().map(copy_as_json), Some(last));
        }
        link
    });
    (words.sent_bytes * 100 / json.sent_bytes, is_record(words.kept().unwrap()))
}

#[test]
fn moving_things_take_half_the_bytes_and_sorted_ones_less_than_twice() {
    type Change = fn(&mut Vec<Thing>, &mut StdRng);
    let mut random = StdRng::seed_from_u64(0);
    let things: Vec<_> = (0..100).map(|_| thing(&mut random)).collect();
    let moves: Change = |things, random| things.iter_mut().for_each(|thing| thing.place = random.random());
    let replaces: Change = |things, random| {
        things.remove(random.random_range(0..100));
        things.push(thing(random));
    };
    let sorts: Change = |things, random| things.shuffle(random);
    for (changes, percent_max) in [(&[moves][..], 50), (&[moves, replaces], 60), (&[replaces], 200), (&[sorts], 200)] {
        let (percent, in_words) =
            traffic(&things, |things, random| changes.iter().for_each(|change| change(things, random)));
        assert!(in_words && percent <= percent_max, "{percent} % of at most {percent_max}, in words: {in_words}");
    }
}

#[test]
fn changes_that_take_more_bytes_in_words_fall_back_to_json() {
    let mut random = StdRng::seed_from_u64(0);
    let rows: Vec<[u8; 30]> = (0..60).map(|_| std::array::from_fn(|_| random.random_range(10..20))).collect();
    let shuffle = || assert_eq!(traffic(&rows, |rows, random| rows.shuffle(random)), (100, false));
    assert_eq!(JsonFallback::counted_in(shuffle), [r#"{reason="larger changes"} 1"#]);
    let text: String = (0..30).map(|_| thing(&mut random).name).collect();
    assert_eq!(traffic(&text, |text, _| text.insert(9, 'x')), (100, false));
}
