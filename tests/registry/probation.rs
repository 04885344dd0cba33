//! Verdicts against rooms whose servers die, and the automatic retries of failed rooms.

use proptest::prelude::*;
use roomraft::{
    internals::{
        Evidence::{self, Aborted, Innocent, Running, Unknown},
        InternalOperation, Probation, RoomImport, Verdict, probation,
    },
    model::{RoomClaim, RoomEpoch, RoomRegistration, RoomState, SeatTarget, ServerEpoch, ServerStatus, ServerUpdate},
    registry::{Command, Format, Operation, Registry, Reply},
};

use crate::support::{World, new_room};

const MINUTE: u64 = 60_000;

/// A room and its owner.
struct Case {
    world: World,
    server: ServerEpoch,
    room: RoomRegistration,
}

impl Case {
    fn saved(format: Format) -> Self {
        let mut world = World::with_format(format);
        let server = world.server("a", 10);
        let room = world.room(&server);
        world.save(&room, 1);
        Self { world, server, room }
    }

    /// A room that has lost its first server, and then one for each item.
    fn after(deaths: &[Evidence]) -> Self {
        let mut case = Self::saved(Format::NEWEST);
        for evidence in [Unknown].iter().chain(deaths) {
            case.die(*evidence);
        }
        case
    }

    fn run(&self) -> RoomEpoch {
        self.world.present(&self.room).room_epoch()
    }

    fn internal(&mut self, operation: InternalOperation) -> Reply {
        let command = Command { time_ms: self.world.time_ms, id: None, operation: Operation::Internal(operation) };
        self.world.registry.apply(&command).reply
    }

    fn die(&mut self, evidence: Evidence) {
        self.internal(InternalOperation::ReportRun(self.run(), evidence));
        self.server = self.world.server("a", 10);
        self.wait_and_claim();
    }

    fn claim(&mut self) -> bool {
        let claim = RoomClaim { claimant: self.server.clone(), room: self.run() };
        matches!(self.world.apply(Operation::ClaimRoom(claim)), Reply::Room(_))
    }

    /// Claims the room as soon as possible, and returns how long that took.
    fn wait_and_claim(&mut self) -> u64 {
        let began = self.world.time_ms;
        while !self.claim() {
            self.world.wait(self.world.registry.next_deadline().expect("a retry") - self.world.time_ms);
        }
        self.world.time_ms - began
    }

    fn fail(&mut self) -> &mut Self {
        self.world.apply(Operation::ParkFailedRoom { room: self.run(), reason: "no database".to_owned() });
        self
    }

    fn park(&mut self, pause_ms: u64) -> &mut Self {
        self.internal(InternalOperation::ParkCrashingRoom { room: self.run(), reason: "crash".to_owned(), pause_ms });
        self
    }

    fn probation(&self) -> Option<&Probation> {
        probation(&self.world.registry, &self.room.room_id)
    }

    fn verdict(&self) -> Option<Verdict> {
        self.probation()?.verdict()
    }

    /// Carries out the verdict, and returns the length of the pause.
    fn pause(&mut self) -> u64 {
        self.park(self.verdict().expect("a verdict").pause_ms()).wait_and_claim()
    }

    fn set_state(&mut self, state: RoomState) {
        self.world.set_state(&self.world.present(&self.room), state);
    }

    /// Stops the owner gracefully, and starts it again.
    fn restart(&mut self) {
        let update = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
        self.world.apply(Operation::UpdateServer { server: self.server.clone(), update });
        self.set_state(RoomState::Parked);
        self.server = self.world.server("a", 10);
    }
}

#[test]
fn two_aborts_park_a_room_whatever_lies_between() {
    assert_eq!(Case::after(&[Aborted]).verdict(), None);
    for between in [&[][..], &[Innocent; 9], &[Unknown; 9]] {
        assert_eq!(Case::after(&[&[Aborted], between, &[Aborted]].concat()).verdict(), Some(Verdict::Aborts));
    }
}

#[test]
fn other_deaths_park_a_room_only_at_four_in_a_row() {
    assert_eq!(Case::after(&[Running; 4]).verdict(), Some(Verdict::Deaths));
    assert_eq!(Case::after(&[Running, Unknown].repeat(4)).verdict(), Some(Verdict::Deaths));
    for deaths in [&[Running; 3][..], &[Unknown; 9], &[Innocent, Running, Running, Running].repeat(2)] {
        assert_eq!(Case::after(deaths).verdict(), None, "{deaths:?}");
    }
}

#[test]
fn retry_of_an_aborting_room_costs_one_death_and_pauses_grow() {
    let mut case = Case::after(&[Aborted; 2]);
    for minutes in [10, 30, 90, 270, 810, 1440, 1440] {
        assert_eq!((case.pause(), case.verdict()), (minutes * MINUTE, None));
        case.die(Aborted);
    }
}

#[test]
fn closed_marker_starts_the_pauses_afresh() {
    let mut case = Case::after(&[Running; 3]);
    for seconds in [4, 12, 36] {
        case.die(Running);
        assert_eq!(case.pause(), seconds * 1000);
    }
    for evidence in [Innocent, Running, Running, Running, Running] {
        case.set_state(RoomState::Live);
        case.die(evidence);
    }
    assert_eq!(case.pause(), 4_000);
}

#[test]
fn deaths_during_restores_do_not_lengthen_the_pause() {
    let mut case = Case::after(&[]);
    for _ in 0..12 {
        case.server = case.world.server("a", 10);
        assert!(case.wait_and_claim() <= 2_000);
    }
}

#[test]
fn graceful_stop_uses_up_no_attempt_from_format_nine() {
    for (format, claims) in [(Format::Eighth, 3), (Format::Ninth, 9)] {
        let mut case = Case::saved(format);
        let restarts = (0..9).take_while(|_| {
            case.restart();
            case.claim()
        });
        assert_eq!(restarts.count(), claims);
    }
}

#[test]
fn running_server_that_parks_an_unstarted_room_waits_for_its_retry() {
    let mut case = Case::after(&[]);
    case.set_state(RoomState::Parked);
    assert_eq!(case.wait_and_claim(), 2_000);
}

#[test]
fn release_that_crashed_waits_although_an_older_one_parks_the_room() {
    let mut case = Case::saved(Format::NEWEST);
    let restart_and_claim = |case: &mut Case, release: u64| {
        case.server = crate::failures::server(&mut case.world, "a", release);
        case.claim()
    };
    assert!(restart_and_claim(&mut case, 2));
    assert!(restart_and_claim(&mut case, 1));
    case.park(MINUTE);
    assert!(!restart_and_claim(&mut case, 2));
    assert!(restart_and_claim(&mut case, 3));
}

#[test]
fn late_report_counts() {
    let mut case = Case::after(&[]);
    let run = case.run();
    case.die(Unknown);
    case.die(Aborted);
    case.internal(InternalOperation::ReportRun(run, Aborted));
    assert_eq!(case.verdict(), Some(Verdict::Aborts));
}

#[test]
fn probation_outlasts_parking_for_a_week() {
    for (days, lasts) in [(6, true), (7, false)] {
        let mut case = Case::after(&[]);
        case.fail().world.wait(days * 1440 * MINUTE);
        assert!(case.claim());
        assert_eq!(case.probation().is_some(), lasts);
    }
}

#[test]
fn uncreated_room_blocks_its_id_only_for_the_pause() {
    let mut case = Case::saved(Format::NEWEST);
    case.room = case.world.room_with(&case.server, |room| room.state = RoomState::Creating);
    case.park(MINUTE).world.wait(MINUTE - 1);
    assert!(!case.claim());
    case.world.wait(1);
    assert_eq!(case.world.registry.room(&case.room.room_id), None);
}

#[test]
fn failed_restore_is_retried_with_growing_pauses() {
    let mut case = Case::after(&[]);
    assert_eq!([(); 7].map(|()| case.fail().wait_and_claim() / 1000), [2, 6, 18, 54, 162, 300, 300]);
    case.world.wait(60 * MINUTE);
    assert_eq!(case.fail().wait_and_claim(), 2_000);
}

#[test]
fn given_up_room_is_retried_only_from_format_eight() {
    for (format, is_retried) in [(Format::Seventh, false), (Format::Eighth, true)] {
        let mut case = Case::saved(format);
        case.world.apply(Operation::GiveUpRoom { room: case.run(), reason: "panics".to_owned() });
        case.world.wait(10 * MINUTE - 1);
        assert!(!case.claim());
        case.world.wait(1);
        assert_eq!(case.claim(), is_retried);
    }
}

#[test]
fn retries_do_not_keep_seats_for_ever() {
    let mut case = Case::after(&[]);
    case.world.join(&case.server, SeatTarget::Room(case.room.room_id.clone()));
    while case.world.time_ms <= 60 * MINUTE {
        assert_eq!(case.world.present(&case.room).seat_count, 1);
        case.fail().wait_and_claim();
    }
    assert_eq!(case.world.present(&case.room).seat_count, 0);
}

#[test]
fn imported_room_runs_until_it_crashes_again() {
    let mut case = Case::after(&[Aborted; 2]);
    case.park(MINUTE);
    let RoomRegistration { room_id, room_type, .. } = case.room.clone();
    let (server, spec) = (case.server.clone(), new_room().spec);
    let import = RoomImport { server, room_id, room_type, spec, is_locked: false, may_replace: true };
    case.internal(InternalOperation::ImportRoom { import, version: 2, bytes: "repaired".into() });
    assert_eq!((case.wait_and_claim(), case.verdict()), (0, None));
    case.die(Aborted);
    assert!(case.verdict().is_some());
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn verdicts_follow_the_counts_of_reported_deaths(
        deaths in prop::collection::vec(prop::sample::select(&[Unknown, Innocent, Running, Running, Running, Aborted]), 1..40),
    ) {
        let (mut case, mut aborts, mut in_a_row) = (Case::after(&[]), 0, 0);
        for evidence in deaths {
            case.set_state(RoomState::Live);
            case.die(evidence);
            aborts += u32::from(evidence == Aborted);
            in_a_row = if evidence == Innocent { 0 } else { in_a_row + u32::from(evidence != Unknown) };
            let expected = match evidence {
                Aborted if aborts >= 2 => Some(Verdict::Aborts),
                Aborted | Running if in_a_row >= 4 => Some(Verdict::Deaths),
                _ => None,
            };
            prop_assert_eq!(case.verdict(), expected);
            if expected.is_some() {
                let pause_ms = case.pause();
                prop_assert!(pause_ms <= 10_000 || aborts >= 2 || in_a_row > 4);
            }
        }
    }

    #[test]
    fn saved_room_is_always_retried_across_restores(steps in prop::collection::vec(0..9_usize, 1..30)) {
        let mut case = Case::after(&[]);
        for step in steps {
            match step {
                0..4 => case.die([Unknown, Innocent, Running, Aborted][step]),
                4 => _ = case.fail(),
                5 => _ = case.park(MINUTE),
                6 => case.restart(),
                7 => case.set_state(RoomState::Parked),
                _ => _ = case.internal(InternalOperation::EndProbation(case.run())),
            }
            let (verdict, deadline) = (case.verdict(), case.world.registry.next_deadline());
            let image: Vec<_> = case.world.registry.records().collect();
            case.world.registry = Registry::restore(image).expect("an image");
            prop_assert_eq!((case.verdict(), case.world.registry.next_deadline()), (verdict, deadline));
            prop_assert!(case.wait_and_claim() <= 1440 * MINUTE);
        }
    }
}
