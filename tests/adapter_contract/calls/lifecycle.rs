//! Connects, starts, drains and stops.

use std::time::Duration;

use futures_util::future::try_join_all;
use roomraft::{
    adapter::{AdapterError, Consistency},
    prelude::*,
};
use test_support::wait::until;

use super::setup::{HOUR, Setup, changed_room, finishes_within, table};

pub async fn stop_is_done_after_a_dropped_one(setup: &mut Setup) {
    for (graceful, has_heir) in [(false, false), (true, false), (true, true)] {
        if has_heir {
            setup.started(2).await;
        }
        for waits in 0.. {
            let manager = setup.started(0).await;
            let room = changed_room(&manager, 7).await;
            let has_finished = finishes_within(waits, manager.stop(graceful)).await;
            let stop = async || {
                manager.stop(graceful).await.unwrap();
                assert!(manager.rooms().is_empty() && !setup.is_registered(&manager).await, "after {waits} waits");
            };
            tokio::join!(stop(), stop());
            assert_eq!(setup.saved_bytes(&room).await, Some(7), "every stop keeps a room that outlasts its players");
            if has_finished {
                break;
            }
        }
    }
}

pub async fn start_is_done_after_a_dropped_or_beside_another_one(setup: &mut Setup) {
    for waits in 0.. {
        let manager = setup.manager(0);
        let has_finished = finishes_within(waits, manager.start()).await;
        let start = async || {
            manager.start().await.unwrap();
            changed_room(&manager, 1).await;
        };
        tokio::join!(start(), start());
        manager.stop(false).await.unwrap();
        assert!(matches!(manager.start().await, Err(AdapterError::Disconnected)));
        if has_finished {
            break;
        }
    }
}

pub async fn connect_works_after_dropped_calls(setup: &mut Setup) {
    let adapter = &setup.adapters[0];
    for waits in [0, 1, 4] {
        finishes_within(0, adapter.disconnect()).await;
        adapter.connect().await.unwrap();
        adapter.disconnect().await.unwrap();
        assert_eq!(finishes_within(waits, adapter.connect()).await, adapter.is_connected());
        adapter.connect().await.unwrap();
        adapter.servers(Consistency::Linearizable).await.unwrap();
    }
}

pub async fn stop_reports_a_room_that_cannot_be_saved(setup: &mut Setup) {
    let manager = setup.started(0).await;
    changed_room(&manager, 1_100_000).await;
    let small = changed_room(&manager, 7).await;
    assert_eq!(manager.drain().await.stayed(), 1);
    for _ in 0..2 {
        let stopped = manager.stop(true).await;
        assert!(matches!(&stopped, Err(AdapterError::Startup(text)) if text.contains("1 rooms")), "{stopped:?}");
    }
    assert!(!setup.is_registered(&manager).await);
    manager.stop(false).await.unwrap();
    assert_eq!(setup.saved_bytes(&small).await, Some(7));
}

pub async fn concurrent_restores_get_the_same_room(setup: &mut Setup) {
    let former = setup.started(0).await;
    let room = changed_room(&former, 7).await;
    former.stop(true).await.unwrap();
    setup.restart().await;
    let manager = setup.started(0).await;
    let restored = try_join_all((0..5).map(|_| manager.restore_from_snapshot(room.id()))).await.unwrap();
    assert!(restored.iter().all(|room| room.epoch() == restored[0].epoch()));
}

pub async fn no_call_succeeds_during_a_stall(setup: &mut Setup) {
    let manager = setup.started(0).await;
    let room = changed_room(&manager, 7).await;
    let starting = setup.manager(0);
    let player = PlayerId::new("ada").unwrap();
    manager.ban(&player, HOUR).await.unwrap();
    let lock = || setup.adapters[0].acquire_lock("payout", Duration::from_secs(1));
    let table = table();

    setup.set_stalled(true);
    let (first, second, locked, banned, created) = tokio::join!(
        starting.start(),
        starting.start(),
        lock(),
        manager.ban(&player, HOUR),
        manager.create(&table, Value::Null)
    );
    let errors = [first, second, locked.map(drop), banned].map(|outcome| outcome.unwrap_err().to_string());
    assert!(!(errors.concat() + &created.unwrap_err().to_string()).contains("safe to retry"));
    assert!(!finishes_within(0, manager.stop(true)).await);
    setup.set_stalled(false);

    until("the end of a lock that nobody holds", async || lock().await.ok().flatten().ok_or("held")).await;
    assert!(manager.banned_for(&player).await.unwrap().is_some());
    starting.start().await.unwrap();
    manager.stop(true).await.unwrap();
    assert_eq!(setup.saved_bytes(&room).await, Some(7));
}
