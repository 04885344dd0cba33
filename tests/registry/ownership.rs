//! Tests of how rooms lose their owner and are claimed by other servers.

use roomraft::{
    model::{OrphanClaim, RoomRegistration, RoomState, RoomUpdate, SeatState, ServerEpoch},
    registry::{Format, Operation, Reply},
};

use crate::support::{World, any_room, room_type};

fn claim(world: &mut World, claimant: &ServerEpoch) -> Vec<RoomRegistration> {
    let claim = OrphanClaim { claimant: claimant.clone(), room_types: vec![room_type()], limit: 100 };
    match world.apply(Operation::ClaimOrphans(claim)) {
        Reply::Rooms(rooms) => rooms,
        other => panic!("{other:?}"),
    }
}

/// Creates `count` saved rooms, then expires their server.
fn orphans(world: &mut World, count: u32) -> Vec<RoomRegistration> {
    let lost = world.server("lost", count);
    let rooms: Vec<_> = (0..count).map(|_| world.room(&lost)).collect();
    for room in &rooms {
        assert_eq!(world.save(room, 1), Reply::Done);
    }
    world.expire(&lost);
    rooms
}

#[test]
fn claiming_orphans_evens_out_the_number_of_rooms_per_server() {
    let mut world = World::default();
    let (busy, idle) = (world.server("busy", 100), world.server("idle", 100));
    for _ in 0..4 {
        world.room(&busy);
    }
    orphans(&mut world, 6);
    assert_eq!(claim(&mut world, &busy).len(), 1, "four of its own and one make five");
    assert_eq!(claim(&mut world, &idle).len(), 5);
}

#[test]
fn server_may_exceed_its_fair_share_of_orphans_after_one_second() {
    let mut world = World::default();
    let (a, _b) = (world.server("a", 100), world.server("b", 100));
    orphans(&mut world, 6);
    assert_eq!(claim(&mut world, &a).len(), 3);
    assert_eq!(claim(&mut world, &a).len(), 0);
    world.wait(1000);
    assert_eq!(claim(&mut world, &a).len(), 3);
}

#[test]
fn orphaned_rooms_are_divided_only_among_servers_with_free_capacity() {
    let mut world = World::default();
    let (full, fit) = (world.server("full", 0), world.server("fit", 100));
    orphans(&mut world, 6);
    assert_eq!(claim(&mut world, &full).len(), 0);
    assert_eq!(claim(&mut world, &fit).len(), 6);
}

#[test]
fn orphan_without_snapshot_is_removed_unless_still_being_created() {
    let mut world = World::default();
    let (lost, other) = (world.server("lost", 10), world.server("other", 10));
    let lived = world.room(&lost);
    let creating = world.room_with(&lost, |room| room.state = RoomState::Creating);
    world.expire(&lost);
    let claimed = claim(&mut world, &other);
    assert_eq!(world.events(), ["room:disposed", "room:migrated"]);
    assert_eq!((claimed.len(), &claimed[0].room_id), (1, &creating.room_id));
    assert_eq!(claimed[0].state, RoomState::Creating);
    assert_eq!(world.registry.room(&lived.room_id), None);
}

#[test]
fn unclaimed_orphans_are_parked_or_disposed_of() {
    let mut world = World::default();
    let rooms = orphans(&mut world, 1);
    let lost = world.server("lost", 10);
    let unsaved = world.room(&lost);
    world.expire(&lost);
    world.wait(30_000);
    assert_eq!(world.present(&rooms[0]).state, RoomState::Parked);
    assert_eq!(world.registry.room(&unsaved.room_id), None);
    let rescuer = world.server("rescuer", 10);
    let claimed = claim(&mut world, &rescuer);
    assert_eq!((claimed.len(), claimed[0].state), (1, RoomState::Live));
}

#[test]
fn parked_room_expires_when_its_snapshot_ttl_ends() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let room = world.room(&server);
    let bytes = bytes::Bytes::from_static(b"state");
    world.apply(Operation::SaveSnapshot { room: room.room_epoch(), version: 1, bytes, ttl_ms: 5000 });
    let update = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
    assert_eq!(world.apply(Operation::UpdateRoom { room: room.room_epoch(), update }), Reply::Done);
    assert_eq!(world.registry.next_deadline(), Some(5000));
    world.wait(5000);
    assert_eq!(world.events(), ["room:disposed"]);
    assert_eq!(world.registry.room(&room.room_id), None);
}

#[test]
fn parked_room_outlasts_the_day_that_older_servers_gave_to_all() {
    const DAY_MS: u64 = 86_400_000;
    for (ttl_ms, is_kept) in [(DAY_MS, true), (DAY_MS + 1, false)] {
        let mut world = World::default();
        let server = world.server("a", 10);
        let room = world.room(&server);
        let bytes = bytes::Bytes::from_static(b"state");
        world.apply(Operation::SaveSnapshot { room: room.room_epoch(), version: 1, bytes, ttl_ms });
        let update = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
        world.apply(Operation::UpdateRoom { room: room.room_epoch(), update });
        world.wait(2 * DAY_MS);
        assert_eq!(world.registry.room(&room.room_id).is_some(), is_kept);
    }
}

#[test]
fn seats_wait_for_their_room_and_then_get_their_grace() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let room = world.room(&server);
    world.save(&room, 1);
    world.join(&server, any_room(&[]));
    let deadline = |world: &World| world.registry.seats(&room.room_id)[0].deadline_ms;
    world.expire(&server);
    world.wait(100_000);
    let heir = world.server("b", 10);
    claim(&mut world, &heir);
    world.expire(&heir);
    assert_eq!(deadline(&world), 600_000, "an owner that never ran the room adds no time");
    let heir = world.server("c", 10);
    let claimed = claim(&mut world, &heir).remove(0);
    world.wait(20_000);
    world.set_state(&claimed, RoomState::Live);
    assert_eq!(deadline(&world), 135_000);
    world.set_state(&claimed, RoomState::Parked);
    assert_eq!(deadline(&world), 720_000, "a player who is already away cannot return either");
}

#[test]
fn parked_room_keeps_seats_for_at_least_a_minute_before_format_8() {
    for (grace_ms, kept_ms) in [(0, 60_000), (90_000, 90_000)] {
        let mut world = World::with_format(Format::Seventh);
        let server = world.server("a", 10);
        let room = world.room_with(&server, |room| room.spec.reconnect_grace_ms = grace_ms);
        world.save(&room, 1);
        world.join(&server, any_room(&[]));
        let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
        assert_eq!(world.apply(Operation::UpdateRoom { room: room.room_epoch(), update: parked }), Reply::Done);
        let seats = world.registry.seats(&room.room_id);
        let kept: Vec<_> = seats.iter().map(|seat| (seat.state, seat.deadline_ms)).collect();
        assert_eq!(kept, [(SeatState::Away, kept_ms)]);
    }
}

#[test]
fn orphan_keeps_seats_for_at_least_15_seconds_before_format_8() {
    for (grace_ms, kept_ms) in [(0, 15_000), (60_000, 60_000)] {
        let mut world = World::with_format(Format::Seventh);
        let server = world.server("a", 10);
        let room = world.room_with(&server, |room| room.spec.reconnect_grace_ms = grace_ms);
        world.join(&server, any_room(&[]));
        world.expire(&server);
        let seats = world.registry.seats(&room.room_id);
        let kept: Vec<_> = seats.iter().map(|seat| (seat.state, seat.deadline_ms)).collect();
        assert_eq!(kept, [(SeatState::Away, kept_ms)]);
    }
}

#[test]
fn orphaned_room_without_a_grace_period_keeps_its_seats_since_format_4() {
    for (format, seats) in [(Format::Third, 0), (Format::Fourth, 1)] {
        let mut world = World::with_format(format);
        let server = world.server("a", 10);
        let room = world.room_with(&server, |room| room.spec.reconnect_grace_ms = 0);
        world.join(&server, any_room(&[]));
        world.expire(&server);
        assert_eq!(world.present(&room).seat_count, seats, "{format:?}");
    }
}
