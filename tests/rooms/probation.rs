//! What the owner does with a room on probation, and with one that has failed. `tests/cluster` has real crashes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    internals::{Evidence, InternalRegistry, Probation, internal_registry},
    model::{RoomClaim, RoomEpoch, RoomId, RoomRegistration, RoomState},
    room::{DistributedRoomManager, RoomConfig, RoomOrder},
};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::fixtures::{
    cluster::{Guest, bare, define, eventually, record, say, serving},
    lab::Lab,
    probe::Script,
};

/// One saved room, on a server that is replaced at each crash.
struct Case {
    lab: Lab,
    backend: Arc<dyn DistributedAdapter>,
    script: Script,
    manager: DistributedRoomManager,
    room_id: RoomId,
}

async fn server(lab: &Lab, script: &Script) -> DistributedRoomManager {
    serving(&lab.handle(), "s1", RoomConfig::new().auto_dispose(false), script).await
}

impl Case {
    async fn new() -> Self {
        let (lab, script, mut ann) = (Lab::new().await, Script::saving(), Guest::new("ann"));
        let manager = server(&lab, &script).await;
        let room_id = ann.enter(&manager).await.room_id;
        say(&manager, &ann, "save", Value::Null).await;
        ann.next_of("saved").await;
        Self { backend: lab.backend(), lab, script, manager, room_id }
    }

    /// A room on probation that has aborted one process.
    async fn after_an_abort() -> Self {
        let mut case = Self::new().await;
        case.crash(Evidence::Unknown, RoomState::Live).await;
        case.crash(Evidence::Aborted, RoomState::Live).await;
        case
    }

    fn registry(&self) -> &dyn InternalRegistry {
        internal_registry(self.backend.as_ref()).expect("a built-in backend")
    }

    async fn record(&self) -> RoomRegistration {
        record(&self.backend, &self.room_id).await.expect("it is kept")
    }

    async fn probation(&self) -> Option<Box<Probation>> {
        self.registry().room_details(&self.room_id, Consistency::Local).await.expect("connected")?.probation
    }

    async fn crash(&mut self, evidence: Evidence, expected: RoomState) {
        self.registry().report_run(&self.record().await.room_epoch(), evidence).await.expect("connected");
        self.lab.crash(self.manager.adapter()).await;
        self.manager = server(&self.lab, &self.script).await;
        self.reaches(expected).await;
    }

    /// Crashes the server without a report, and returns the lost run once the next server has claimed the room.
    async fn crash_until_claimed(&mut self, seconds_down: u64) -> RoomEpoch {
        let run = self.record().await.room_epoch();
        self.lab.crash(self.manager.adapter()).await;
        self.lab.pass(seconds_down);
        self.manager = server(&self.lab, &self.script).await;
        eventually("the claim", async || self.record().await.epoch > run.epoch).await;
        run
    }

    /// Returns how long it takes until a hook runs that the journal lacks.
    async fn time_to_restore(&self, journal_length: usize) -> Duration {
        let began = Instant::now();
        eventually("the restore", async || self.script.journal().len() > journal_length).await;
        began.elapsed()
    }

    async fn reaches(&self, state: RoomState) {
        eventually(&format!("it is {state:?}"), async || {
            let record = self.record().await;
            record.state == state && record.failure.is_some() == (state == RoomState::Parked)
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn probation_ends_after_ten_minutes_of_running() {
    let mut case = Case::new().await;
    assert_eq!(case.probation().await, None);
    case.crash(Evidence::Unknown, RoomState::Live).await;
    sleep(Duration::from_secs(595)).await;
    assert!(case.probation().await.is_some());
    eventually("it ends", async || case.probation().await.is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn crashing_room_is_parked_and_disposed_without_running() {
    let mut case = Case::after_an_abort().await;
    let journal = case.script.journal();
    case.crash(Evidence::Aborted, RoomState::Parked).await;
    assert!(case.record().await.failure.expect("a reason").reason.contains(case.room_id.as_str()));
    case.manager.order(&case.room_id, &RoomOrder::Dispose { reason: "a bug".to_owned() }).await.expect("it is gone");
    assert_eq!(case.script.journal(), journal);
}

#[tokio::test(start_paused = true)]
async fn report_that_comes_after_the_claim_still_parks_the_room() {
    let mut case = Case::after_an_abort().await;
    let run = case.crash_until_claimed(0).await;
    let journal = case.script.journal();
    sleep(Duration::from_secs(1)).await;
    case.registry().report_run(&run, Evidence::Aborted).await.expect("connected");
    case.reaches(RoomState::Parked).await;
    assert_eq!(case.script.journal(), journal);
}

#[tokio::test(start_paused = true)]
async fn room_waits_for_a_report_only_while_it_may_decide() {
    for (before, seconds_down, report, seconds) in [
        (Evidence::Aborted, 0, None, 2),
        (Evidence::Aborted, 0, Some(Evidence::Innocent), 0),
        (Evidence::Aborted, 5, None, 0),
        (Evidence::Running, 0, None, 0),
    ] {
        let mut case = Case::new().await;
        for evidence in [Evidence::Unknown, before] {
            let journal_length = case.script.journal().len();
            case.crash(evidence, RoomState::Live).await;
            case.time_to_restore(journal_length).await;
        }
        let journal_length = case.script.journal().len();
        let run = case.crash_until_claimed(seconds_down).await;
        if let Some(evidence) = report {
            case.registry().report_run(&run, evidence).await.expect("connected");
        }
        let waited = case.time_to_restore(journal_length).await;
        let expected = Duration::from_secs(seconds);
        assert!(waited.abs_diff(expected) < Duration::from_millis(200), "{waited:?} after {before:?} and {report:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn message_to_a_room_that_fails_before_its_first_hook_is_resent() {
    let case = Case::after_an_abort().await;
    case.registry().report_run(&case.record().await.room_epoch(), Evidence::Aborted).await.expect("connected");
    case.lab.crash(case.manager.adapter()).await;
    let manager = bare(&case.lab.handle(), "s1", |options| options.enable_failover = false);
    define(&manager, RoomConfig::new().auto_dispose(false), &case.script);
    manager.start().await.expect("connected");
    let claim =
        RoomClaim { claimant: manager.server_epoch().expect("registered"), room: case.record().await.room_epoch() };
    case.backend.claim_room(claim).await.expect("an orphan");
    manager.send_to_remote_room(&case.room_id, "coin", Value::Null, None).await.expect("an owner");
    case.reaches(RoomState::Parked).await;
    case.backend.retry_room(&case.room_id).await.expect("connected");
    manager.restore_from_snapshot(&case.room_id).await.expect("it runs");
    eventually("the message arrives", async || format!("{:?}", case.script.journal()).contains("coin")).await;
}

#[tokio::test(start_paused = true)]
async fn wrongly_blamed_room_comes_back_within_ten_seconds() {
    let mut case = Case::new().await;
    case.crash(Evidence::Unknown, RoomState::Live).await;
    for _ in 0..3 {
        case.crash(Evidence::Running, RoomState::Live).await;
    }
    case.crash(Evidence::Running, RoomState::Parked).await;
    case.lab.pass(10);
    case.reaches(RoomState::Live).await;
}

#[tokio::test(start_paused = true)]
async fn deaths_without_a_report_park_nothing() {
    let mut case = Case::new().await;
    for _ in 0..5 {
        case.crash(Evidence::Unknown, RoomState::Live).await;
    }
}

#[tokio::test(start_paused = true)]
async fn failed_restore_is_retried_by_the_same_server() {
    let mut case = Case::new().await;
    case.script.fail_restore.store(true, Ordering::SeqCst);
    case.crash(Evidence::Unknown, RoomState::Parked).await;
    case.script.fail_restore.store(false, Ordering::SeqCst);
    case.lab.pass(3);
    case.reaches(RoomState::Live).await;
}
