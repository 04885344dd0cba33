//! A server's rooms are released in batches, so that no command blocks consensus.

use roomraft::{
    model::{RoomQuery, RoomState, SeatTarget, ServerStatus},
    registry::{Operation, Rejection, Reply},
};

use crate::support::{World, new_server, room_type};

const ROOMS: usize = 3000;
/// The maximum number of record changes per command, including one batch of deferred work.
const CHANGES_MAX: usize = 1100;

/// Creates a server with many saved rooms, each with one player.
fn crowded() -> (World, roomraft::model::ServerEpoch) {
    let mut world = World::default();
    let server = world.server("a", 10_000);
    for _ in 0..ROOMS {
        let room = world.room(&server);
        world.save(&room, 1);
        world.join(&server, SeatTarget::Room(room.room_id));
    }
    (world, server)
}

/// Applies ticks, as a leader does, until no work is pending. Returns the number of ticks.
fn finish(world: &mut World) -> usize {
    let mut ticks = 0;
    while world.registry.next_deadline() == Some(0) {
        world.apply(Operation::Tick);
        assert!(changes(world) <= CHANGES_MAX, "{}", changes(world));
        ticks += 1;
    }
    ticks
}

fn changes(world: &World) -> usize {
    world.last.as_ref().map_or(0, |applied| applied.changes.len())
}

#[test]
fn expired_server_loses_its_rooms_in_batches() {
    let (mut world, server) = crowded();
    world.expire(&server);
    assert!(changes(&world) <= CHANGES_MAX, "{}", changes(&world));
    assert!(world.events().iter().all(|event| event != "server:offline"), "its rooms are not free yet");
    // Rooms that are not released yet are already fenced, and reject joins.
    let owned = RoomQuery { server_id: Some(server.server_id.clone()), ..RoomQuery::default() };
    let left = world.registry.rooms(&owned).pop().expect("some rooms wait for their turn");
    assert!(matches!(world.save(&left, 2), Reply::Fenced { .. }));
    let other = world.server("b", 10_000);
    let joined = world.try_join(&other, SeatTarget::Room(left.room_id.clone()));
    assert_eq!(joined, Reply::Rejected(Rejection::RoomOrphaned(left.room_id)));
    assert!(finish(&mut world) > 1);
    assert!(world.events().contains(&"server:offline".to_owned()));
    let rooms = world.registry.rooms(&RoomQuery::default());
    assert_eq!(rooms.len(), ROOMS);
    assert!(rooms.iter().all(|room| room.state == RoomState::Orphaned && room.server_id.is_none()));
}

#[test]
fn unregistering_removes_rooms_in_batches() {
    let (mut world, server) = crowded();
    assert_eq!(world.apply(Operation::UnregisterServer(server.clone())), Reply::Done);
    assert!(changes(&world) <= CHANGES_MAX);
    finish(&mut world);
    assert_eq!(world.registry.room_count(), 0);
    assert_eq!(world.registry.server(&server.server_id), None);
}

#[test]
fn reregistration_waits_for_old_rooms_to_be_freed() {
    let (mut world, server) = crowded();
    let again = || Operation::RegisterServer(new_server("a", 10_000, 2));
    assert_eq!(world.apply(again()), Reply::Rejected(Rejection::ServerLeaving(server.server_id.clone())));
    finish(&mut world);
    assert!(matches!(world.apply(again()), Reply::Epoch(_)));
    let present = world.registry.server(&server.server_id).expect("it is there");
    assert_eq!((present.status, present.room_count), (ServerStatus::Online, 0));
}

#[test]
fn expired_seats_and_locks_are_freed_in_batches() {
    let (mut world, server) = crowded();
    let other = world.server("b", 1);
    for number in 0..ROOMS {
        world.apply(Operation::AcquireLock { key: format!("lock {number}"), ttl_ms: 1000 });
    }
    let held = world.join(
        &other,
        SeatTarget::Type {
            room_type: room_type(),
            metadata: roomraft::model::Metadata::default(),
            candidates: Vec::new(),
            options: String::new(),
        },
    );
    world.time_ms += 20_000;
    world.apply(Operation::Tick);
    assert!(changes(&world) <= CHANGES_MAX);
    // Locks and seats that are not freed yet already count as expired.
    let last = format!("lock {}", ROOMS - 1);
    assert!(matches!(world.apply(Operation::AcquireLock { key: last, ttl_ms: 1000 }), Reply::Lock(_)));
    let late = roomraft::model::SeatConfirmation {
        room: held.room.room_epoch(),
        seat_id: held.seat.seat_id,
        token: roomraft::model::TokenHash([1; 32]),
    };
    assert!(matches!(world.apply(Operation::ConfirmSeat(late)), Reply::Rejected(Rejection::SeatUnknown(_))));
    drop(server);
}
