//! The last packets of players who have missed an end have a table of their own.

use roomraft::{
    internals::{InternalOperation, NewEndings, quota_usage},
    model::SeatTarget,
    registry::{Format, Operation, Registry, Rejection, Reply},
};

use crate::{
    quota::{apply_internal, set_quota},
    steps::store_key,
    support::World,
};

pub fn store_ending(number: u8, bytes: usize) -> InternalOperation {
    let records = vec![(number.to_string(), vec![7; bytes].into())];
    InternalOperation::StoreEndings(NewEndings { room_id: "arena-1".parse().unwrap(), records, kept_ms: 600_000 })
}

fn endings(world: &World) -> usize {
    world.registry.records().filter(|record| record.key.starts_with(&[0, b'a'])).count()
}

#[test]
fn endings_are_limited_apart_from_keys_and_expire() {
    let mut world = World::with_format(Format::Tenth);
    set_quota(&mut world, 1_000_000);
    let before = quota_usage(&world.registry);
    assert_eq!(apply_internal(&mut world, store_ending(0, 1_000_000)), Reply::Done);
    world.registry = Registry::restore(world.registry.records()).unwrap();
    assert_eq!(apply_internal(&mut world, store_ending(1, 100_000)), Reply::Rejected(Rejection::StoreFull));
    assert_eq!(quota_usage(&world.registry), before);
    assert!(matches!(apply_internal(&mut world, store_key(0, true, 100_000)), Reply::Epoch(_)));
    world.time_ms += 86_400_000;
    world.registry.resume(world.time_ms);
    for (ms, left) in [(599_999, 1), (1, 0)] {
        world.time_ms += ms;
        world.apply(Operation::Tick);
        assert_eq!(endings(&world), left);
    }
    assert_eq!(apply_internal(&mut world, store_ending(1, 100_000)), Reply::Done);
}

#[test]
fn only_a_room_with_seats_leaves_a_mark_for_three_seconds() {
    for (format, has_seat, marks) in [(Format::Tenth, true, 1), (Format::Tenth, false, 0), (Format::Ninth, true, 0)] {
        let mut world = World::with_format(format);
        let server = world.server("a", 10);
        let room = world.room(&server);
        if has_seat {
            let request = world.seat_request(&server, SeatTarget::Room(room.room_id.clone()));
            world.apply(Operation::ReserveSeat(request));
        }
        world.apply(Operation::UnregisterRoom { room: room.room_epoch(), reason: String::new() });
        world.registry = Registry::restore(world.registry.records()).unwrap();
        for (ms, left) in [(9_999, marks), (1, 0)] {
            world.time_ms += ms;
            world.apply(Operation::Tick);
            assert_eq!(endings(&world), left, "{format:?}");
        }
    }
}

#[test]
fn endings_need_the_tenth_format() {
    let reply = apply_internal(&mut World::with_format(Format::Ninth), store_ending(0, 1));
    assert!(matches!(reply, Reply::Rejected(Rejection::Invalid(_))), "{reply:?}");
}
