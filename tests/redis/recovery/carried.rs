//! A room that was copied from another backend has its time of creation from that backend's clock.

use std::time::Duration;

use roomraft::{
    adapter::{DistributedAdapter, carry_over},
    internals::Recovery,
    model::{ServerStatus, ServerUpdate},
};

use super::sides::{
    Side,
    Step::{End, Park, Save, Start},
    probe,
};

/// Returns a side that runs a copied room, and the time at which the original was created, by a clock that is ahead.
async fn carried() -> (Side, u64) {
    let mut old = Side::start().await;
    old.options.clock.advance(Duration::from_mins(1));
    old.play(0, &[Start, Save, Park]).await;
    let drained = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
    old.host.adapter.update_server(&old.host.server, drained).await.unwrap();
    let mut new = Side::start().await;
    carry_over(&old.host.adapter, &new.host.adapter).await.unwrap();
    new.play(0, &[Start, Save]).await;
    (new, old.last_run(0).record.created_at)
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn copy_is_stored_again_with_the_originals_time() {
    let (side, created_at) = carried().await;
    probe(&side.returned).await;
    side.redis.cli(&["flushall"]);
    assert_eq!(side.last_run(0).offer(&side.returned).await.unwrap(), Recovery::Stored);
    let (record, snapshot) = side.stored(0).await;
    assert_eq!(record.unwrap().created_at, created_at);
    assert_eq!(snapshot, side.last_run(0).last);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn ended_copy_does_not_return() {
    let (mut side, _) = carried().await;
    side.play(0, &[End]).await;
    side.notice_loss().await;
    assert_eq!(side.last_run(0).offer(&side.returned).await.unwrap(), Recovery::Refused);
    assert_eq!(side.stored(0).await, (None, None));
}
