//! Rooms that sleep.

use roomraft::{
    model::{OrphanClaim, RoomQuery, RoomRegistration, RoomState, RoomUpdate, SeatState, SeatTarget},
    registry::{Format, Operation, Registry, Rejection, Reply},
};
use serde_json::{Value, json};

use crate::support::{World, rejected, room_type};

/// Builds the update that puts a room to sleep, in the form stored in Raft logs.
pub fn to_sleep(version: u64, ttl_ms: u64) -> RoomUpdate {
    sleep_update(json!([format!("$asleep 0 {ttl_ms}"), version]))
}

/// Like [`to_sleep`], with a timer that is due `wait_ms` after the wall-clock time `wall_ms`.
pub fn to_sleep_with_timer(version: u64, ttl_ms: u64, wall_ms: u64, wait_ms: u64) -> RoomUpdate {
    sleep_update(json!([format!("$asleep {} {ttl_ms}", wall_ms + wait_ms), version, wall_ms]))
}

fn sleep_update(order: Value) -> RoomUpdate {
    let metadata = [("$asleep", order)].into_iter().collect();
    RoomUpdate { state: Some(RoomState::Parked), metadata: Some(metadata), ..RoomUpdate::default() }
}

fn put_to_sleep(world: &mut World, room: &RoomRegistration, version: u64, ttl_ms: u64) -> Reply {
    world.apply(Operation::UpdateRoom { room: room.room_epoch(), update: to_sleep(version, ttl_ms) })
}

#[test]
fn sleep_is_rejected_if_a_seat_is_taken_or_the_snapshot_is_outdated() {
    let mut world = World::default();
    let server = world.server("a", 2);
    let (empty, used) = (world.room(&server), world.room(&server));
    world.join(&server, SeatTarget::Room(used.room_id.clone()));
    for (room, version) in [(&empty, 1), (&used, 2)] {
        world.save(room, 2);
        assert!(matches!(rejected(put_to_sleep(&mut world, room, version, 0)), Rejection::Invalid(_)));
    }
    assert_eq!(put_to_sleep(&mut world, &empty, 2, 0), Reply::Done);

    world.registry = Registry::restore(world.registry.records()).unwrap();
    assert!(world.present(&empty).is_asleep() && world.present(&empty).metadata.is_empty());
    assert_eq!(world.registry.sleeping_room_count(), 1);
    let claim = OrphanClaim { claimant: server, room_types: vec![room_type()], limit: 9 };
    assert_eq!(world.apply(Operation::ClaimOrphans(claim)), Reply::Rooms(Vec::new()));
    for room_type in [None, Some(room_type())] {
        let public = RoomQuery { room_type, is_private: Some(false), ..RoomQuery::default() };
        assert_eq!(world.registry.rooms(&public), [world.present(&used)]);
    }
}

#[test]
fn join_wakes_a_room_and_cancels_its_expiry() {
    let mut world = World::default();
    let (first, second) = (world.server("a", 2), world.server("b", 1));
    let (woken, forgotten) = (world.room(&first), world.room(&first));
    for room in [&woken, &forgotten] {
        world.save(room, 1);
        put_to_sleep(&mut world, room, 1, 1_000);
    }
    let grant = world.join(&second, SeatTarget::Room(woken.room_id.clone()));
    assert_eq!((grant.room.server_id.as_ref(), grant.seat.state), (Some(&second.server_id), SeatState::Joined));
    assert_eq!(world.events(), ["player:joined"]);
    let refusal = rejected(world.try_join(&second, SeatTarget::Room(forgotten.room_id.clone())));
    assert_eq!(refusal, Rejection::RoomParked(forgotten.room_id));
    world.wait(1_000);
    assert_eq!(world.registry.rooms(&RoomQuery::default()), [world.present(&woken)]);
}

#[test]
fn a_locked_room_refuses_a_join_without_waking() {
    let mut world = World::default();
    let server = world.server("a", 1);
    let room = world.room(&server);
    let update = RoomUpdate { is_locked: Some(true), ..RoomUpdate::default() };
    world.apply(Operation::UpdateRoom { room: room.room_epoch(), update });
    world.save(&room, 1);
    put_to_sleep(&mut world, &room, 1, 0);
    let refusal = rejected(world.try_join(&server, SeatTarget::Room(room.room_id.clone())));
    assert_eq!(refusal, Rejection::RoomLocked(room.room_id.clone()));
    assert!(world.present(&room).is_asleep());
}

#[test]
fn in_format_6_a_room_is_parked_instead_of_put_to_sleep() {
    let mut world = World::with_format(Format::Sixth);
    let server = world.server("a", 1);
    let room = world.room(&server);
    world.save(&room, 1);
    put_to_sleep(&mut world, &room, 1, 0);
    assert!(!world.present(&room).is_asleep() && world.present(&room).state == RoomState::Parked);
}
