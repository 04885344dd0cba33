//! Which rooms are stored again.

use roomraft::{
    internals::Recovery::{self, Needless, Refused, Stored},
    redis::RedisOptions,
};
use tokio::time::Instant;

use super::sides::{
    Side,
    Step::{self, End, Lock, Park, Save, Start},
    probe, recover,
};
use crate::{growth::guilds::raise, handles::connected, proxies::holding};

const VISIT: &[Step] = &[Start, Save, Park];

/// Returns the losing side and the surviving one. The loser plays last, so its epochs are higher.
async fn split(shared: &[Step], kept: &[Step], lost: &[Step]) -> (Side, Side) {
    let mut loser = Side::start().await;
    loser.play(0, shared).await;
    let mut survivor = loser.fork().await;
    survivor.play(0, kept).await;
    loser.play(0, lost).await;
    (loser, survivor)
}

async fn assert_recovery(expected: Recovery, (loser, survivor): (Side, Side)) {
    let (run, before) = (loser.last_run(0), survivor.stored(0).await);
    assert_eq!(run.offer(&survivor.returned).await.unwrap(), expected);
    let after = survivor.stored(0).await;
    if expected == Stored {
        assert_eq!(after.1, run.last);
    } else {
        assert_eq!(after, before);
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_is_stored_over_its_origin() {
    assert_recovery(Stored, split(VISIT, &[], &[Start, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn run_is_stored_over_its_own_save() {
    assert_recovery(Stored, split(&[Start, Save], &[Park], &[Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_that_redis_never_saw_is_stored() {
    assert_recovery(Stored, split(&[Start, End], &[], &[Start, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn ordinary_takeover_needs_no_recovery() {
    assert_recovery(Needless, split(&[Start, Save], &[Park, Start, Save], &[]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn loss_before_the_last_save_does_not_concern_the_run() {
    let (loser, survivor) = split(&[Start, Save], &[Park, Start, Save], &[]).await;
    let offer = async |saved_at| recover(&survivor.returned, &loser.last_run(0).lost().confirmed_at(saved_at)).await;
    let before = Instant::now();
    survivor.notice_loss().await;
    probe(&survivor.returned).await;
    assert_eq!(offer(Some(before)).await.unwrap(), Refused);
    assert_eq!(offer(Some(Instant::now())).await.unwrap(), Needless);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn live_owner_keeps_its_room() {
    assert_recovery(Refused, split(VISIT, &[Start], &[Start, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn higher_epoch_and_version_replace_no_save() {
    assert_recovery(Refused, split(VISIT, VISIT, &[Start, Save, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn origin_with_equal_version_and_time_is_no_proof() {
    assert_recovery(Refused, split(VISIT, VISIT, &[Start, Save, Park, Start, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn changed_record_stays() {
    assert_recovery(Refused, split(VISIT, &[Start, Lock, Park], &[Start, Save]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn save_that_a_visitor_has_overtaken_is_reported() {
    let (loser, mut survivor) = split(VISIT, &[], &[Start, Save]).await;
    survivor.play(0, &[Start, Save, Save]).await;
    assert_recovery(Refused, (loser, survivor)).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn ended_room_stays_ended() {
    let (loser, survivor) = split(VISIT, &[Start, End], &[Start, Save]).await;
    survivor.notice_loss().await;
    assert_recovery(Refused, (loser, survivor)).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_that_ended_in_a_former_home_stays_ended() {
    let (loser, survivor) = split(VISIT, &[Start, End], &[Start, Save]).await;
    raise(&survivor.options, 12).await.unwrap();
    survivor.redis.cli(&["eval", "redis.call('del', unpack(redis.call('keys', '*{name:*')))", "0"]);
    let informed = connected(survivor.options.clone()).await;
    assert_ne!(loser.last_run(0).offer(&informed).await.unwrap(), Stored);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn claim_during_a_recovery_wins() {
    let (loser, mut survivor) = split(VISIT, &[], &[Start, Save]).await;
    let (url, mut requests) = holding("recover", &survivor.redis).await;
    let slow = connected(RedisOptions { urls: vec![url], ..survivor.options.clone() }).await;
    let visit = async {
        let (_, resume) = requests.recv().await.unwrap();
        drop(requests);
        survivor.play(0, VISIT).await;
        resume.send(()).unwrap();
    };
    let (recovery, ()) = tokio::join!(loser.last_run(0).offer(&slow), visit);
    assert!(recovery.unwrap_err().to_string().contains("has changed"));
    assert_recovery(Refused, (loser, survivor)).await;
}
