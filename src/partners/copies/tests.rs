//! Tests an owner's outbox against a standby's store, without a network between them.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    frame::Update,
    outbox::{Outbox, REFUSED_RETRY},
    store::{Source, Store},
};
use crate::{
    host::standby::{NewCopy, SnapshotId},
    model::{Epoch, NodeId, RoomEpoch},
};

const STORED: SnapshotId = SnapshotId { version: 3, timestamp: 1_000 };
const MINUTE: Duration = Duration::from_mins(1);

struct Owner {
    outbox: Outbox,
    source: Source,
    epoch: u64,
    now: Instant,
}

impl Owner {
    fn new(store: &mut Store, epoch: u64) -> Self {
        Self { outbox: Outbox::default(), source: store.new_source(), epoch, now: Instant::now() }
    }

    fn room(&self, name: &str) -> RoomEpoch {
        RoomEpoch { room_id: name.parse().unwrap(), epoch: Epoch(self.epoch) }
    }

    fn put(&mut self, name: &str, content: &str) -> bool {
        let copy = NewCopy { follows: vec![STORED], content: content.to_owned().into(), changed_at: self.now };
        self.outbox.put(&self.room(name), copy)
    }

    /// Flushes the outbox to `store`. Returns the number of updates in each write.
    fn send(&mut self, store: &mut Store) -> Vec<usize> {
        let mut writes = Vec::new();
        while let Some(updates) = self.outbox.next_batch(self.now).map(|batch| batch.encode().updates) {
            writes.push(updates.len());
            self.outbox.confirm(store.apply(self.source, updates, self.now), self.now);
        }
        writes
    }
}

fn kept<'a>(store: &'a Store, name: &str) -> Option<&'a str> {
    store.content(&name.parse().unwrap(), STORED).map(|content| std::str::from_utf8(content).unwrap())
}

#[test]
fn batch_has_only_the_newest_copy_of_each_room() {
    let mut store = Store::new(10_000);
    let mut owner = Owner::new(&mut store, 1);
    for round in [0..1, 1..500] {
        for (tick, name) in round.flat_map(|tick| [(tick, "a"), (tick, "b")]) {
            assert!(owner.put(name, &format!("the state of the room {name} at tick {tick}")));
        }
        owner.now += MINUTE;
        assert_eq!(owner.send(&mut store), [2]);
        assert_eq!(owner.outbox.take_lag(owner.now), MINUTE);
    }
    assert_eq!(kept(&store, "b"), Some("the state of the room b at tick 499"));
    assert!(!owner.put("b", "the state of the room b at tick 499"));
    assert_eq!((owner.send(&mut store), owner.outbox.take_lag(owner.now)), (vec![], Duration::ZERO));
}

#[test]
fn new_standby_receives_full_copies() {
    let mut first = Store::new(10_000);
    let mut second = Store::new(10_000);
    let mut owner = Owner::new(&mut first, 1);
    owner.put("idle", "a state that does not change any more");
    owner.send(&mut first);
    owner.outbox.restart(owner.now);
    owner.send(&mut second);
    assert_eq!(kept(&second, "idle"), Some("a state that does not change any more"));
}

#[test]
fn rejected_copy_is_stored_once_space_is_free() {
    let mut store = Store::new(3_000);
    let large = "x".repeat(2_000);
    let mut owner = Owner::new(&mut store, 1);
    owner.put("first", &large);
    owner.put("second", &large);
    owner.send(&mut store);
    assert!(kept(&store, "first").is_some() && kept(&store, "second").is_none() && store.bytes() <= 3_000);

    owner.outbox.end(&owner.room("first"), Update::Withdraw);
    owner.outbox.retry_refused(owner.now + REFUSED_RETRY);
    owner.send(&mut store);
    assert_eq!((kept(&store, "first"), kept(&store, "second")), (None, Some(&*large)));
}

#[test]
fn standby_copy_expires_only_after_the_owner_releases_it_or_disconnects() {
    let mut store = Store::new(10_000);
    let mut owner = Owner::new(&mut store, 1);
    owner.put("lost", "1");
    owner.put("idle", "2");
    owner.send(&mut store);
    owner.outbox.end(&owner.room("lost"), Update::Release);
    owner.send(&mut store);
    store.expire(MINUTE, owner.now + MINUTE / 2);
    assert_eq!(kept(&store, "lost"), Some("1"));
    store.release_all(owner.source, owner.now + MINUTE / 2);
    store.expire(MINUTE, owner.now + MINUTE);
    assert_eq!((kept(&store, "lost"), kept(&store, "idle")), (None, Some("2")));
    store.expire(MINUTE, owner.now + MINUTE * 2);
    assert_eq!(store.bytes(), 0);
}

#[test]
fn stale_owner_cannot_change_a_newer_copy() {
    let mut store = Store::new(10_000);
    let mut former = Owner::new(&mut store, 1);
    let mut successor = Owner::new(&mut store, 2);
    successor.put("room", "new");
    successor.send(&mut store);
    former.put("room", "old");
    former.send(&mut store);
    former.outbox.end(&former.room("room"), Update::Withdraw);
    former.send(&mut store);
    assert_eq!(kept(&store, "room"), Some("new"));
}

#[test]
fn copy_is_served_only_once_and_only_if_snapshot_id_matches() {
    let mut store = Store::new(10_000);
    let mut owner = Owner::new(&mut store, 1);
    owner.put("room", "state");
    owner.send(&mut store);
    let asked = [SnapshotId { version: 4, ..STORED }, SnapshotId { timestamp: 1_001, ..STORED }, STORED, STORED];
    let found =
        asked.map(|snapshot| store.take(&vec![(owner.room("room").room_id, snapshot)], NodeId(1), owner.now).len());
    assert_eq!(found, [0, 0, 1, 0]);
}

#[test]
fn reserved_copy_is_resent_only_to_the_process_that_reserved_it() {
    let mut store = Store::new(10_000);
    let mut owner = Owner::new(&mut store, 1);
    owner.put("room", "state");
    owner.send(&mut store);
    let wanted = vec![(owner.room("room").room_id, STORED)];
    assert_eq!([1, 2, 1].map(|process| store.reserve(&wanted, NodeId(process), owner.now).len()), [1, 0, 1]);
    store.delete_reserved(&wanted, NodeId(2));
    assert_eq!(kept(&store, "room"), Some("state"));

    let mut successor = Owner::new(&mut store, 2);
    successor.put("room", "newer");
    successor.send(&mut store);
    store.delete_reserved(&wanted, NodeId(1));
    assert_eq!(kept(&store, "room"), Some("newer"), "a late confirmation is not about this copy");
}
