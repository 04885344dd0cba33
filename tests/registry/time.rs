//! Deadlines and cluster time.

use roomraft::{
    internals::{InternalOperation, StoredCall, quota_usage},
    model::LockToken,
    registry::{Command, LockRecord, Operation, Rejection, Reply},
};

use crate::{
    quota::apply_internal,
    steps::service_call,
    support::{World, rejected},
};

fn acquire(ttl_ms: u64) -> Operation {
    Operation::AcquireLock { key: "key".to_owned(), ttl_ms }
}

#[test]
fn time_never_goes_back() {
    let mut world = World { time_ms: 5000, ..World::default() };
    world.apply(Operation::Tick);
    let command = Command { time_ms: 10, id: None, operation: acquire(100) };
    world.registry.apply(&command);
    assert_eq!(world.registry.now_ms(), 5000);
    let token = LockToken(world.registry.last_index());
    assert_eq!(world.registry.lock("key"), Some(LockRecord { token, deadline_ms: 5100 }));
}

#[test]
fn expired_lock_is_free_without_a_tick() {
    let mut world = World::default();
    let Reply::Lock(first) = world.apply(acquire(100)) else { panic!("refused") };
    world.time_ms = 99;
    assert_eq!(rejected(world.apply(acquire(100))), Rejection::LockHeld);
    world.time_ms = 100;
    let Reply::Lock(second) = world.apply(acquire(100)) else { panic!("refused") };
    assert!(second > first);
    let late = Operation::ReleaseLock { key: "key".to_owned(), token: first };
    assert_eq!(rejected(world.apply(late)), Rejection::LockNotHeld);
}

#[test]
fn restored_backup_never_reuses_lock_tokens() {
    let mut world = World::default();
    let mut backup = world.clone();
    for _ in 0..9 {
        world.wait(1);
    }
    let Reply::Lock(lost) = world.apply(acquire(100)) else { panic!("refused") };
    backup.registry.resume(1000);
    let Reply::Lock(next) = backup.apply(acquire(100)) else { panic!("refused") };
    assert!(next > lost);
}

#[test]
fn lock_tokens_increase_after_a_restore_even_if_the_clock_is_behind() {
    const NOW_MS: u64 = 1_800_000_000_000;
    let first_token = |backup: &World, now_ms| {
        let mut restored = backup.clone();
        restored.registry.resume(now_ms);
        let Reply::Lock(token) = restored.apply(acquire(100)) else { panic!("refused") };
        token.0
    };
    let mut backup = World::default();
    for now_ms in [NOW_MS, NOW_MS + 60_000] {
        assert!(first_token(&backup, now_ms + 1000) >= first_token(&backup, now_ms) + 1_000_000);
        backup.registry.resume(now_ms);
    }
    assert!(first_token(&backup, NOW_MS) > backup.registry.last_index() + 1_000_000);
}

#[test]
fn the_next_deadline_is_the_earliest_of_all() {
    let mut world = World::default();
    assert_eq!(world.registry.next_deadline(), None);
    let (a, b) = (world.server("a", 10), world.server("b", 10));
    let room = world.room(&a);
    world.join(&b, roomraft::model::SeatTarget::Room(room.room_id));
    assert_eq!(world.registry.next_deadline(), Some(15_000));
    world.apply(acquire(700));
    assert_eq!(world.registry.next_deadline(), Some(700));
    world.wait(700);
    world.expire(&a);
    assert_eq!(world.registry.next_deadline(), Some(15_000));
    world.wait(15_000);
    assert_eq!(world.registry.next_deadline(), Some(30_700), "the orphan's");
    world.wait(30_000);
    assert_eq!(world.registry.next_deadline(), Some(700 + 3_600_000), "the offline server's");
    world.wait(3_600_000);
    assert_eq!(world.registry.server(&a.server_id), None);
    assert_eq!(world.registry.next_deadline(), None);
}

#[test]
fn failed_call_is_kept_for_thirty_days_of_uptime() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let mut world = World::default();
    apply_internal(&mut world, InternalOperation::AddCalls(vec![StoredCall { has_failed: true, ..service_call(0) }]));
    world.time_ms += 90 * DAY_MS;
    world.registry.resume(world.time_ms);
    for (days, is_kept) in [(29, true), (1, false)] {
        world.wait(days * DAY_MS);
        apply_internal(&mut world, InternalOperation::ClaimCalls(service_call(0).call.service, 1));
        assert_eq!(quota_usage(&world.registry) > 0, is_kept);
    }
}
