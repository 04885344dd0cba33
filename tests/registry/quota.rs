//! A full store refuses growth, and nothing else.

use roomraft::{
    internals::{InternalOperation, RoomImport, SleepRule, StoreQuota, quota_usage},
    model::{NewRoom, RoomRegistration, RoomType, RoomTypeSpec, SeatTarget, ServerEpoch, ServerStatus, ServerUpdate},
    registry::{Command, Operation, Registry, Rejection, Reply},
};

use crate::{
    sleep::to_sleep,
    sleep_rules::declare,
    steps::{service_call, store_key},
    support::{World, any_room, new_room, room_id, room_type},
};

const FULL: Reply = Reply::Rejected(Rejection::StoreFull);

pub fn apply_internal(world: &mut World, operation: InternalOperation) -> Reply {
    let command = Command { time_ms: world.time_ms, id: None, operation: Operation::Internal(operation) };
    world.registry.apply(&command).reply
}

pub fn set_quota(world: &mut World, bytes: u64) {
    apply_internal(world, InternalOperation::SetQuota(Some(StoreQuota { bytes, is_stated: true })));
    world.registry = Registry::restore(world.registry.records()).unwrap();
}

fn save(world: &mut World, room: &RoomRegistration, bytes: usize) -> Reply {
    let version = world.present(room).snapshot_version.unwrap_or(0) + 1;
    world.apply(Operation::SaveSnapshot { room: room.room_epoch(), version, bytes: vec![0; bytes].into(), ttl_ms: 0 })
}

/// Returns a registry with a quota of 1 MB, and one room of this size whose type sleeps.
fn holding(bytes: usize) -> (World, ServerEpoch, RoomRegistration) {
    let mut world = World::default();
    let server = world.server("a", 10);
    declare(&mut world, &server, SleepRule::Keep);
    let room = world.room(&server);
    save(&mut world, &room, bytes);
    set_quota(&mut world, 1_000_000);
    (world, server, room)
}

#[test]
fn rooms_that_sleep_are_refused_from_90_percent() {
    let (mut world, server, room) = holding(890_000);
    world.room(&server);
    assert_eq!(save(&mut world, &room, 900_000), Reply::Done);
    assert_eq!(world.apply(Operation::RegisterRoom { server: server.clone(), room: new_room() }), FULL);
    for _ in 0..4 {
        world.join(&server, any_room(&[&server]));
    }
    assert_eq!(world.try_join(&server, any_room(&[&server])), FULL);
    world.apply(Operation::UnregisterRoom { room: room.room_epoch(), reason: String::new() });
    world.room(&server);
}

#[test]
fn only_a_draining_server_saves_beyond_the_quota() {
    let (mut world, server, room) = holding(1);
    assert_eq!(save(&mut world, &room, 995_000), Reply::Done);
    assert_eq!(save(&mut world, &room, 1_000_000), FULL);
    let update = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
    world.apply(Operation::UpdateServer { server, update });
    assert_eq!(save(&mut world, &room, 3_000_000), Reply::Done);
}

#[test]
fn rooms_above_the_quota_save_sleep_and_wake() {
    let (mut world, server, room) = holding(3_000_000);
    assert_eq!(save(&mut world, &room, 2_047_000), Reply::Done);
    assert_eq!(save(&mut world, &room, 2_048_000), Reply::Done);
    assert_eq!(save(&mut world, &room, 2_048_001), FULL);
    assert_eq!(world.apply(Operation::UpdateRoom { room: room.room_epoch(), update: to_sleep(3, 1_000) }), Reply::Done);
    world.join(&server, SeatTarget::Room(room.room_id));
}

#[test]
fn matches_keep_a_tenth_of_the_quota() {
    let (mut world, server, _) = holding(3_000_000);
    let duel = |room: &mut NewRoom| room.room_type = RoomType::new("duel").unwrap();
    let [first, second] = [(); 2].map(|()| world.room_with(&server, duel));
    assert_eq!(save(&mut world, &first, 60_000), Reply::Done);
    assert_eq!(save(&mut world, &second, 60_000), FULL);
    world.apply(Operation::UnregisterRoom { room: first.room_epoch(), reason: String::new() });
    assert_eq!(save(&mut world, &second, 60_000), Reply::Done);
}

#[test]
fn matches_save_when_a_full_disk_leaves_no_quota() {
    let (mut world, server, guild) = holding(1);
    apply_internal(&mut world, InternalOperation::SetQuota(Some(StoreQuota { bytes: 0, is_stated: false })));
    let duel = world.room_with(&server, |room| room.room_type = RoomType::new("duel").unwrap());
    assert_eq!([duel, guild].map(|room| save(&mut world, &room, 900_000)), [Reply::Done, FULL]);
}

#[test]
fn imports_must_fit() {
    let (mut world, server, room) = holding(800_000);
    for (room_id, bytes, reply) in [
        (room_id("new"), 300_000, FULL),
        (room.room_id.clone(), 1_100_000, FULL),
        (room.room_id, 100_000, Reply::Done),
        (room_id("new"), 300_000, Reply::Done),
    ] {
        let (server, spec) = (server.clone(), RoomTypeSpec { max_players: 2, ..RoomTypeSpec::default() });
        let import = RoomImport { server, room_id, room_type: room_type(), spec, is_locked: false, may_replace: true };
        let operation = InternalOperation::ImportRoom { import, version: 2, bytes: vec![0; bytes].into() };
        assert_eq!(apply_internal(&mut world, operation), reply);
    }
}

/// These figures are part of the data format.
#[test]
fn records_count_against_the_quota() {
    let mut world = World::default();
    let server = world.server("a", 1);
    let room =
        world.room_with(&server, |room| room.spec.metadata = [("motto", "x".repeat(1_000))].into_iter().collect());
    assert_eq!(quota_usage(&world.registry), 4_996);
    world.join(&server, any_room(&[&server]));
    save(&mut world, &room, 10_000);
    assert_eq!(quota_usage(&world.registry), 15_508);
    world.apply(Operation::UnregisterRoom { room: room.room_epoch(), reason: String::new() });
    assert_eq!(quota_usage(&world.registry), 0);
}

#[test]
fn full_store_takes_the_last_calls_of_a_room() {
    let (mut world, server, _) = holding(0);
    let room = world.room(&server).room_epoch();
    set_quota(&mut world, 1);
    let (before, calls) = (quota_usage(&world.registry), (0..9).map(service_call).collect());
    assert_eq!(apply_internal(&mut world, InternalOperation::EndRoom(room, String::new(), calls)), Reply::Done);
    assert!(quota_usage(&world.registry) > before);
}

#[test]
fn idempotency_keys_are_limited_and_expire_after_an_hour() {
    let (mut world, ..) = holding(0);
    let before = quota_usage(&world.registry);
    apply_internal(&mut world, store_key(0, false, 1 << 20));
    world.time_ms += 86_400_000;
    world.registry.resume(world.time_ms);
    world.time_ms += 3_599_999;
    assert_eq!(apply_internal(&mut world, store_key(1, false, 1)), FULL);
    assert_ne!(apply_internal(&mut world, store_key(0, true, 1 << 20)), FULL);
    world.time_ms += 1;
    world.apply(Operation::Tick);
    assert_eq!(quota_usage(&world.registry), before);
}
