//! The rule that the running servers declare decides when sleeping rooms expire.

use roomraft::{
    internals::{
        InternalOperation,
        SleepRule::{self, ExpireAfter, Keep, StayAwake},
    },
    model::{RoomState, ServerEpoch},
    registry::{Command, Format, Operation, Registry, Reply},
};

use crate::{
    sleep::{to_sleep, to_sleep_with_timer},
    support::{World, room_type},
};

const YEAR_MS: u64 = 365 * 86_400_000;

pub fn declare(world: &mut World, server: &ServerEpoch, rule: SleepRule) {
    let operation = Operation::Internal(InternalOperation::DeclareSleep(server.clone(), room_type(), rule));
    let command = Command { time_ms: world.time_ms, id: None, operation };
    assert_eq!(world.registry.apply(&command).reply, Reply::Done);
    world.registry = Registry::restore(world.registry.records()).unwrap();
}

fn deploy(world: &mut World, name: &str, rule: SleepRule) -> ServerEpoch {
    let server = world.server(name, 1);
    declare(world, &server, rule);
    server
}

/// Adds a room whose sleep note has a TTL of 1,000 ms.
fn add_sleeping_room(world: &mut World, server: &ServerEpoch) {
    let room = world.room(server);
    world.save(&room, 1);
    world.apply(Operation::UpdateRoom { room: room.room_epoch(), update: to_sleep(1, 1_000) });
}

/// Returns a registry with a room that has slept on server `a` for 600 ms.
fn slept_under(rule: SleepRule) -> (World, ServerEpoch) {
    let mut world = World { time_ms: 1, ..World::default() };
    let server = deploy(&mut world, "a", rule);
    add_sleeping_room(&mut world, &server);
    world.wait(600);
    (world, server)
}

#[track_caller]
fn assert_expires_in(world: &mut World, left_ms: Option<u64>) {
    world.wait(left_ms.unwrap_or(YEAR_MS) - 1);
    assert_eq!(world.registry.sleeping_room_count(), 1);
    world.wait(1);
    assert_eq!(world.events() == ["room:disposed"], left_ms.is_some());
}

#[test]
fn only_a_new_or_shorter_expiry_counts_from_its_deployment() {
    for (before, after, left_ms) in [
        (ExpireAfter(1_000), ExpireAfter(1_000), Some(400)),
        (ExpireAfter(1_000), ExpireAfter(5_000), Some(4_400)),
        (ExpireAfter(1_000), ExpireAfter(200), Some(200)),
        (ExpireAfter(1_000), Keep, None),
        (ExpireAfter(1_000), StayAwake, None),
        (Keep, ExpireAfter(500), Some(500)),
    ] {
        let (mut world, _) = slept_under(before);
        deploy(&mut world, "a", after);
        assert_expires_in(&mut world, left_ms);
    }
}

#[test]
fn longest_expiry_holds_while_releases_disagree() {
    for safer in [Keep, ExpireAfter(2 * YEAR_MS)] {
        let (mut world, old) = slept_under(safer);
        deploy(&mut world, "b", ExpireAfter(100));
        assert_expires_in(&mut world, None);
        world.expire(&old);
        assert_expires_in(&mut world, Some(100));
    }
}

#[test]
fn expiry_waits_for_a_server_and_for_every_declaration() {
    let (mut world, server) = slept_under(ExpireAfter(1_000));
    world.expire(&server);
    assert_expires_in(&mut world, None);
    let late = world.server("b", 1);
    deploy(&mut world, "a", ExpireAfter(1_000));
    assert_expires_in(&mut world, None);
    declare(&mut world, &late, ExpireAfter(1_000));
    assert!(world.registry.next_deadline().unwrap() <= world.time_ms);
    world.wait(0);
    assert_eq!(world.registry.room_count(), 0);
}

#[test]
fn rooms_of_format_7_follow_the_running_game() {
    for (rule, left_ms) in [(None, None), (Some(Keep), None), (Some(ExpireAfter(5_000)), Some(5_000))] {
        let mut world = World::with_format(Format::Seventh);
        let old = world.server("a", 1);
        add_sleeping_room(&mut world, &old);
        world.apply(Operation::RaiseFormat(Format::Eighth));
        world.expire(&old);
        if let Some(rule) = rule {
            deploy(&mut world, "a", rule);
        }
        assert_expires_in(&mut world, left_ms);
    }
}

#[test]
fn restored_backup_keeps_the_time_that_is_left() {
    let (mut world, _) = slept_under(Keep);
    deploy(&mut world, "a", ExpireAfter(500));
    world.wait(100);
    world.time_ms += YEAR_MS;
    world.registry.resume(world.time_ms);
    assert_expires_in(&mut world, Some(400));
}

#[test]
fn many_rooms_expire_in_paced_batches() {
    let (mut world, server) = slept_under(Keep);
    (1..250).for_each(|_| add_sleeping_room(&mut world, &server));
    deploy(&mut world, "a", ExpireAfter(500));
    for (wait_ms, left) in [(500, 150), (99, 150), (1, 50), (100, 0)] {
        world.wait(wait_ms);
        assert_eq!(world.registry.room_count(), left);
    }
}

#[test]
fn only_a_type_that_sleeps_outlasts_its_server_and_the_snapshot_ttl() {
    for (rule, state) in [(ExpireAfter(1), Some(RoomState::Parked)), (StayAwake, None)] {
        for unregisters in [false, true] {
            let mut world = World::default();
            let server = deploy(&mut world, "a", rule);
            let room = world.room(&server);
            world.apply(Operation::SaveSnapshot { room: room.room_epoch(), version: 1, bytes: "1".into(), ttl_ms: 9 });
            if unregisters {
                world.apply(Operation::UnregisterServer(server));
            } else {
                world.expire(&server);
            }
            (0..2).for_each(|_| world.wait(YEAR_MS));
            assert_eq!(world.registry.room(&room.room_id).map(|room| room.state), state);
        }
    }
}

fn add_room_with_timer(world: &mut World, server: &ServerEpoch, wall_ms: u64, wait_ms: u64) {
    let room = world.room(server);
    world.save(&room, 1);
    let update = to_sleep_with_timer(1, 1_000, wall_ms, wait_ms);
    world.apply(Operation::UpdateRoom { room: room.room_epoch(), update });
}

#[test]
fn only_a_timer_that_is_due_first_prevents_expiry() {
    for (format, wait_ms, left) in [(Format::Ninth, 1_000, 1), (Format::Ninth, 1_001, 0), (Format::Eighth, 1, 0)] {
        // Cluster time differs from the wall clock, and a custom backend has no rules.
        for (wall_ms, has_rule) in [(YEAR_MS, true), (2 * YEAR_MS, true), (1, true), (2 * YEAR_MS, false)] {
            let mut world = World { time_ms: YEAR_MS, ..World::with_format(format) };
            let server = if has_rule { deploy(&mut world, "a", ExpireAfter(1_000)) } else { world.server("a", 1) };
            add_room_with_timer(&mut world, &server, wall_ms, wait_ms);
            world.registry = Registry::restore(world.registry.records()).unwrap();
            (0..3).for_each(|_| world.wait(1_000));
            assert_eq!(world.registry.sleeping_room_count(), left, "{format:?} {wait_ms} {wall_ms} {has_rule}");
        }
    }
}

#[test]
fn rooms_with_overdue_timers_do_not_block_the_expiry_of_others() {
    let mut world = World { time_ms: 1, ..World::default() };
    let server = deploy(&mut world, "a", ExpireAfter(1_000));
    (0..150).for_each(|_| add_room_with_timer(&mut world, &server, 1, 500));
    add_sleeping_room(&mut world, &server);
    world.wait(1_000);
    world.wait(100);
    assert_eq!(world.registry.room_count(), 150);
}
