//! Locks and bans.

use std::time::{Duration, Instant};

use roomraft::{adapter::Consistency, prelude::*, room::JoinError};
use test_support::wait::until;

use super::setup::{HOUR, Setup, finishes_within, join};

pub async fn manager_sees_its_own_bans(setup: &mut Setup) {
    let player = PlayerId::new("ada").unwrap();
    // One of the two is a follower.
    for manager in [setup.started(0).await, setup.started(1).await] {
        for _ in 0..20 {
            manager.ban(&player, HOUR).await.unwrap();
            assert!(matches!(join(&manager, &player).await, Err(JoinError::Invalid(_))));
            manager.ban(&player, HOUR / 4).await.unwrap();
            assert!(manager.banned_for(&player).await.unwrap().unwrap() < HOUR / 2);
            assert!(manager.unban(&player).await.unwrap());
            assert_eq!(manager.banned_for(&player).await.unwrap(), None);
        }
    }
}

pub async fn dropped_ban_never_lifts_the_earlier_one(setup: &mut Setup) {
    let manager = setup.started(0).await;
    for waits in 0.. {
        let player = PlayerId::new(format!("p{waits}")).unwrap();
        manager.ban(&player, HOUR).await.unwrap();
        let has_finished = finishes_within(waits, manager.ban(&player, HOUR * 2)).await;
        assert!(manager.unban(&player).await.unwrap(), "after {waits} waits");
        if has_finished {
            break;
        }
    }
}

pub async fn lock_outlives_a_restart_and_ends_on_a_quiet_cluster(setup: &mut Setup) {
    setup.prevent_checkpoints().await;
    let token = setup.adapters[0].acquire_lock("payout", HOUR).await.unwrap().unwrap();
    let adapter = setup.restart().await;
    adapter.connect().await.unwrap();
    assert_eq!(adapter.acquire_lock("payout", HOUR).await.unwrap(), None);
    let extended = Instant::now();
    assert!(adapter.extend_lock("payout", token, Duration::from_millis(302)).await.unwrap());
    until("its end", async || {
        adapter.lock_holder("payout", Consistency::Linearizable).await.unwrap().map_or(Ok(()), Err)
    })
    .await;
    assert!(extended.elapsed() >= Duration::from_millis(300));
    assert!(adapter.acquire_lock("payout", HOUR).await.unwrap().unwrap() > token);
}
