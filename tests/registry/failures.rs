//! A room that cannot be restored is kept, and cannot crash one server after another.

use roomraft::{
    model::{OrphanClaim, RoomClaim, RoomRegistration, RoomState, RoomUpdate, SeatTarget, ServerEpoch},
    registry::{Operation, Rejection, Reply},
};

use crate::support::{World, new_server, room_type, server_id};

/// Registers a server that runs the given release of the game.
pub fn server(world: &mut World, name: &str, release: u64) -> ServerEpoch {
    let mut server = new_server(name, 10, 2);
    server.metadata = [("release", release)].into_iter().collect();
    match world.apply(Operation::RegisterServer(server)) {
        Reply::Epoch(epoch) => ServerEpoch { server_id: server_id(name), epoch },
        other => panic!("{other:?}"),
    }
}

fn claim(world: &mut World, claimant: &ServerEpoch) -> Vec<RoomRegistration> {
    let claim = OrphanClaim { claimant: claimant.clone(), room_types: vec![room_type()], limit: 10 };
    match world.apply(Operation::ClaimOrphans(claim)) {
        Reply::Rooms(rooms) => rooms,
        other => panic!("{other:?}"),
    }
}

/// Creates a saved room, then expires its server.
fn orphan(world: &mut World) -> RoomRegistration {
    let first = server(world, "first", 1);
    let room = world.room(&first);
    world.save(&room, 1);
    world.expire(&first);
    room
}

fn fail(world: &mut World, room: &RoomRegistration) {
    let failed = Operation::ParkFailedRoom { room: room.room_epoch(), reason: "missing field `best`".to_owned() };
    assert_eq!(world.apply(failed), Reply::Done);
}

#[test]
fn failed_room_keeps_its_failure_reason_and_never_expires() {
    let mut world = World::default();
    let room = orphan(&mut world);
    let second = server(&mut world, "second", 1);
    let claimed = claim(&mut world, &second).pop().expect("it is claimed");
    fail(&mut world, &claimed);
    let kept = world.present(&room);
    let failure = kept.failure.expect("the reason is kept");
    assert_eq!((kept.state, failure.attempts, &*failure.reason), (RoomState::Parked, 1, "missing field `best`"));
    world.wait(400 * 24 * 3_600_000);
    assert_eq!(world.present(&room).state, RoomState::Parked, "no time limit ends it");
}

#[test]
fn failed_room_keeps_seats_for_an_hour() {
    let mut world = World::default();
    let first = server(&mut world, "first", 1);
    let room = world.room(&first);
    world.save(&room, 1);
    let request = world.seat_request(&first, SeatTarget::Room(room.room_id.clone()));
    world.apply(Operation::ReserveSeat(request));
    world.expire(&first);
    let second = server(&mut world, "second", 1);
    let claimed = claim(&mut world, &second).pop().expect("it is claimed");
    assert_eq!(claimed.player_count, 1);
    fail(&mut world, &claimed);
    world.wait(59 * 60_000);
    assert_eq!(world.present(&room).player_count, 1);

    // Once the room runs again, its players have ten minutes to reconnect.
    let third = server(&mut world, "third", 1);
    let claimed = claim(&mut world, &third).pop().expect("it is claimed");
    let live = RoomUpdate { state: Some(RoomState::Live), ..RoomUpdate::default() };
    world.apply(Operation::UpdateRoom { room: claimed.room_epoch(), update: live });
    world.wait(9 * 60_000);
    assert_eq!(world.present(&room).player_count, 1);
    world.wait(2 * 60_000);
    assert_eq!(world.present(&room).player_count, 0);
}

#[test]
fn retrying_a_failed_room_after_its_snapshot_ttl_does_not_delete_it() {
    const DAY: u64 = 24 * 3_600_000;
    let mut world = World::default();
    let first = server(&mut world, "first", 1);
    let room = world.room(&first);
    world.apply(Operation::SaveSnapshot {
        room: room.room_epoch(),
        version: 1,
        bytes: b"state".as_slice().into(),
        ttl_ms: DAY,
    });
    world.expire(&first);
    let second = server(&mut world, "second", 1);
    let claimed = claim(&mut world, &second).pop().expect("it is claimed");
    fail(&mut world, &claimed);
    world.wait(4 * DAY);
    assert_eq!(world.apply(Operation::RetryRoom(room.room_id.clone())), Reply::Done);
    world.wait(1_000);
    assert_eq!(world.present(&room).state, RoomState::Parked);
}

#[test]
fn claiming_a_room_after_three_failed_restores_needs_a_newer_game_version() {
    let mut world = World::default();
    let room = orphan(&mut world);
    for name in ["a", "b", "c"] {
        let server = server(&mut world, name, 1);
        let claimed = claim(&mut world, &server).pop().expect("it may try");
        fail(&mut world, &claimed);
        assert!(!world.registry.has_work_for(&server.server_id, &[room_type()]), "it has tried");
        assert_eq!(claim(&mut world, &server), []);
    }
    let same = server(&mut world, "d", 1);
    assert_eq!(claim(&mut world, &same), []);
    let by_id = RoomClaim { claimant: same, room: world.present(&room).room_epoch() };
    let refused = world.apply(Operation::ClaimRoom(by_id));
    assert!(matches!(refused, Reply::Rejected(Rejection::RoomFailed { .. })), "{refused:?}");
    let newer = server(&mut world, "e", 2);
    let claimed = claim(&mut world, &newer).pop().expect("a newer release may try");
    let live = RoomUpdate { state: Some(RoomState::Live), ..RoomUpdate::default() };
    assert_eq!(world.apply(Operation::UpdateRoom { room: claimed.room_epoch(), update: live }), Reply::Done);
    assert_eq!(world.present(&room).failure, None, "it runs: nothing is held against it");
}

#[test]
fn room_is_not_claimed_again_after_three_of_its_owners_have_crashed() {
    let mut world = World::default();
    let room = orphan(&mut world);
    for name in ["a", "b", "c"] {
        let server = server(&mut world, name, 1);
        assert_eq!(claim(&mut world, &server).len(), 1);
        world.expire(&server);
    }
    let last = server(&mut world, "d", 1);
    assert_eq!(claim(&mut world, &last), []);
    assert_eq!(world.apply(Operation::RetryRoom(room.room_id.clone())), Reply::Done);
    assert_eq!(claim(&mut world, &last).len(), 1, "an operator has cleared the failure");
}

#[test]
fn held_seats_are_limited_per_address() {
    let mut world = World::default();
    let (near, far) = (world.server("near", 1000), world.server("far", 1000));
    let mut reserve = |address_hash: u64| {
        let room = world.room(&far);
        let mut request = world.seat_request(&near, SeatTarget::Room(room.room_id));
        request.address_hash = address_hash;
        world.apply(Operation::ReserveSeat(request))
    };
    for _ in 0..32 {
        assert!(matches!(reserve(7), Reply::Seat(_)));
    }
    assert_eq!(reserve(7), Reply::Rejected(Rejection::TooManyReservations));
    assert_eq!(reserve(6), Reply::Rejected(Rejection::TooManyReservations), "the same address, another client");
    assert!(matches!(reserve(9), Reply::Seat(_)), "another address");
}
