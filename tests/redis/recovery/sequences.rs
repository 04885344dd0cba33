//! Whatever both sides have done, a recovery undoes no save, stops no owner and revives no room.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::internals::Recovery;
use tokio::time::Instant;

use super::sides::{
    Run, Side,
    Step::{self, End, Park, Save, Start},
    probe, recover, saves,
};

const ROOMS: usize = 150;

/// Mostly follows a room's life, so that most steps apply.
fn steps(dice: &mut StdRng) -> Vec<Step> {
    let life = [(Park, 0.8), (Start, 0.9), (Save, 0.7), (Save, 0.3), (End, 0.2)];
    let length = dice.random_range(0..12);
    life.into_iter()
        .cycle()
        .take(length)
        .filter(|(_, chance)| dice.random_bool(*chance))
        .map(|(step, _)| step)
        .collect()
}

/// Plays a step in the surviving history. `ended` collects the creation times of the rooms that end there.
async fn step(side: &mut Side, number: usize, step: Step, ended: &mut Vec<u64>) {
    let owned = side.host.find(number).await.filter(|room| room.server_id.is_some());
    ended.extend(owned.filter(|_| step == End).map(|room| room.created_at));
    side.step(number, step).await;
}

async fn offer(run: &Run, survivor: &Side, number: usize, ended: &[u64]) -> Recovery {
    let before = survivor.stored(number).await;
    let recovery = run.offer(&survivor.returned).await.unwrap();
    let (after, story) = (survivor.stored(number).await, format!("{recovery:?}: {run:?} over {before:?}"));
    if recovery == Recovery::Stored {
        assert_eq!(after.1, run.last);
        assert!(saves(run.last.as_ref()).starts_with(saves(before.1.as_ref())), "a save is undone. {story}");
        assert!(!ended.contains(&run.record.created_at), "an ended room returns. {story}");
        let owner = before.0.and_then(|room| room.server_id);
        assert!(owner.is_none() || owner == run.record.server_id, "an owner is stopped. {story}");
    } else {
        assert_eq!(after, before);
    }
    let has_save = saves(after.1.as_ref()).starts_with(saves(run.last.as_ref()));
    assert!(has_save || recovery == Recovery::Refused, "a save is dropped in silence. {story}");
    recovery
}

async fn play(mut dice: StdRng) {
    let (mut loser, mut ends, mut outcomes) = (Side::start().await, vec![Vec::new(); ROOMS], Vec::new());
    for (number, ended) in ends.iter_mut().enumerate() {
        for shared in steps(&mut dice) {
            loser.tick();
            step(&mut loser, number, shared, ended).await;
        }
    }
    let mut survivor = loser.fork().await;
    for (number, ended) in ends.iter_mut().enumerate() {
        let (lost, mut kept) = (steps(&mut dice), steps(&mut dice).into_iter());
        for lost in lost {
            loser.tick();
            loser.step(number, lost).await;
            if let Some(kept) = kept.next() {
                step(&mut survivor, number, kept, ended).await;
            }
        }
        survivor.notice_loss().await;
        // A paused server offers even an old run, and a retry offers one twice.
        let runs: Vec<_> = loser.runs.get(&number).into_iter().flatten().filter(|run| run.last.is_some()).collect();
        for _ in 0..runs.len() * 2 {
            outcomes.push(offer(runs[dice.random_range(0..runs.len())], &survivor, number, ended).await);
            for kept in kept.by_ref().take(dice.random_range(0..4)) {
                survivor.tick();
                step(&mut survivor, number, kept, ended).await;
            }
        }
    }
    assert!([Recovery::Needless, Recovery::Stored, Recovery::Refused].iter().all(|kind| outcomes.contains(kind)));
}

/// Redis loses everything. A run that lost its room before that had no lease, which an older dump may have renewed.
async fn play_flush(mut dice: StdRng) {
    let (mut side, mut last_saves) = (Side::start().await, Vec::new());
    for number in 0..ROOMS {
        side.play(number, &steps(&mut dice)).await;
        last_saves.push(side.stored(number).await);
    }
    let before_flush = Instant::now();
    probe(&side.returned).await;
    side.redis.cli(&["flushall"]);
    for (number, (record, last_save)) in last_saves.into_iter().enumerate() {
        let owned = record.filter(|record| record.server_id.is_some()).map(|record| record.room_epoch());
        for run in side.runs.get(&number).into_iter().flatten().filter(|run| run.last.is_some()) {
            let is_owner = owned == Some(run.record.room_epoch());
            let lost = match (is_owner, dice.random_bool(0.5)) {
                (true, true) => run.lost(),
                (true, false) => run.lost().with_lease_gap(before_flush, Some(before_flush)),
                (false, is_renewed) => run.lost().with_lease_gap(before_flush, is_renewed.then(Instant::now)),
            };
            let recovery = recover(&side.returned, &lost).await.unwrap();
            assert_eq!(recovery, if is_owner { Recovery::Stored } else { Recovery::Refused }, "{run:?}");
        }
        assert_eq!(side.stored(number).await.1, owned.and(last_save));
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn recoveries_undo_nothing() {
    for seed in 0..std::env::var("PROPTEST_CASES").map_or(1, |cases| cases.parse().unwrap()) {
        println!("seed {seed}");
        Box::pin(play(StdRng::seed_from_u64(seed))).await;
        Box::pin(play_flush(StdRng::seed_from_u64(seed))).await;
    }
}
