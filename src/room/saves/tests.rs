use proptest::prelude::*;

use super::*;
use crate::model::{RoomId, RoomType};

fn snapshot(state: u64) -> RawSnapshot {
    RawSnapshot {
        room_id: room_id(),
        room_type: RoomType::new("shop").expect("a name"),
        content: SnapshotContent { state: state.to_string().into(), players: "[]".into(), was_joined: true },
        version: 0,
        timestamp: 0,
        stays: false,
    }
}

fn room_id() -> RoomId {
    RoomId::new("shop-1").expect("an id")
}

fn outdated(kept: u64, offered: u64) -> AdapterError {
    AdapterError::Rejected(Rejection::SnapshotOutdated { room_id: room_id(), offered, kept })
}

/// A mock room whose state is a number. Its backend accepts only increasing snapshot versions. Each hook outputs the
/// new state.
#[derive(Default)]
struct Room {
    saves: Saves,
    state: u64,
    /// The backend's version and state.
    backend: (u64, u64),
    in_flight: Vec<(Reason, Box<Unsaved>)>,
    /// The output of each hook, and whether the hook requested a save.
    held: VecDeque<Vec<(u64, bool)>>,
    sent: Vec<u64>,
    dropped: usize,
    postponed: usize,
}

impl Room {
    fn perform(&mut self, steps: Vec<Step>) {
        let mut steps = VecDeque::from(steps);
        while let Some(step) = steps.pop_front() {
            match step {
                Step::Take(reason) => steps.extend(self.saves.taken(reason, Ok(snapshot(self.state)), Instant::now())),
                Step::Write(reason, unsaved) => self.in_flight.push((reason, unsaved)),
                Step::Hold => self.held.push_back(Vec::new()),
                Step::Release => {
                    self.held.pop_front().expect("a batch").into_iter().for_each(|output| self.send(output));
                }
                Step::Discard { .. } => self.dropped += self.held.drain(..).flatten().count(),
                Step::Postpone => self.postponed += 1,
                Step::Report(_) | Step::Warn(_) | Step::Lost(_) => {}
            }
        }
    }

    fn send(&mut self, (state, has_asked): (u64, bool)) {
        assert!(!has_asked || state <= self.backend.1, "{state} has left before it was stored");
        self.sent.push(state);
    }

    fn hook(&mut self, change: u64, asks: bool) {
        self.state += change;
        if asks {
            self.saves.request();
        }
        let steps = self.saves.hook_returned(Instant::now);
        self.perform(steps);
        self.saves.output_queued();
        match self.held.back_mut() {
            Some(last) => last.push((self.state, asks)),
            None => self.send((self.state, asks)),
        }
    }

    fn interval(&mut self) {
        self.perform(self.saves.interval_passed());
    }

    fn store(&mut self, snapshot: &RawSnapshot) -> AdapterResult<()> {
        if snapshot.version <= self.backend.0 {
            return Err(outdated(self.backend.0, snapshot.version));
        }
        self.backend = (snapshot.version, snapshot.content.state.parse().expect("a number"));
        Ok(())
    }

    fn answer(&mut self, index: usize, failure: Option<AdapterError>) {
        let (reason, unsaved) = self.in_flight.remove(index);
        let answer = failure.map_or_else(|| self.store(&unsaved.snapshot), Err);
        let steps = self.saves.written(reason, answer.map(|()| unsaved));
        self.perform(steps);
    }

    fn save_now(&mut self) -> Result<u64, RoomError> {
        let mut next = self.saves.save_now(snapshot(self.state))?;
        loop {
            next = match next {
                Awaited::Verify(unsaved) => self.saves.verified(unsaved, Some(self.backend.0)),
                Awaited::Write(unsaved) => {
                    let answer = self.store(&unsaved.snapshot);
                    self.saves.written_now(unsaved, answer)?
                }
                Awaited::Stored(version) => return Ok(version),
            };
        }
    }
}

fn failure() -> AdapterError {
    AdapterError::Unavailable("no answer".to_owned())
}

#[test]
fn saving_an_unchanged_state_sends_output_without_writing_a_snapshot() {
    let mut room = Room::default();
    assert_eq!(room.save_now().ok(), Some(1));
    room.interval();
    room.hook(0, true);
    assert_eq!((room.in_flight.len(), room.sent.len()), (0, 1));
    assert_eq!(room.save_now().ok(), Some(1));
}

#[test]
fn saves_requested_during_a_write_are_coalesced() {
    let mut room = Room::default();
    for asks in [true, false, true, true] {
        room.hook(1, asks);
    }
    assert!(room.sent.is_empty());
    room.answer(0, None);
    assert_eq!(room.sent, [1, 2]);
    room.answer(0, None);
    assert_eq!((room.sent, room.backend), (vec![1, 2, 3, 4], (2, 4)));
}

#[test]
fn only_periodic_saves_wait_for_a_write_in_flight() {
    let mut room = Room::default();
    room.interval();
    room.interval();
    room.hook(1, true);
    assert_eq!((room.in_flight.len(), room.postponed), (2, 1));
}

#[test]
fn failed_write_forces_the_next_save_even_if_the_state_has_reverted() {
    let mut room = Room::default();
    room.save_now().expect("stored");
    room.state = 1;
    room.interval();
    room.answer(0, Some(failure()));
    room.state = 0;
    room.hook(0, true);
    assert!(room.sent.is_empty() && room.saves.is_holding());
}

#[test]
fn a_snapshot_that_the_backend_has_lost_is_written_again() {
    let mut room = Room::default();
    room.save_now().expect("stored");
    room.backend = (0, 0);
    assert_eq!(room.save_now().ok(), Some(2));
    let steps = room.saves.snapshot_lost();
    room.perform(steps);
    assert_eq!(room.in_flight.len(), 1);
}

#[test]
fn new_snapshot_version_exceeds_the_version_stored_by_an_earlier_owner() {
    let mut room = Room { backend: (7, 0), ..Room::default() };
    room.hook(1, true);
    room.answer(0, None);
    assert!(room.sent.is_empty());
    room.answer(0, None);
    assert_eq!((room.sent.len(), room.saves.stored_version()), (1, Some(8)));
    room.backend.0 = 20;
    assert_eq!(room.save_now().ok(), Some(21));
}

#[test]
fn held_output_is_not_sent_if_ownership_is_lost_during_a_save() {
    let mut room = Room::default();
    room.hook(1, true);
    let steps = room.saves.written(Reason::Requested, Err(AdapterError::Disconnected));
    assert!(matches!(steps[..], [Step::Lost(_)]), "{steps:?}");
}

#[test]
fn panic_disables_saves_and_drops_output() {
    let mut saves = Saves::new(0);
    saves.end();
    assert!(matches!(saves.save_now(snapshot(1)), Err(RoomError::Ended)));
    let steps = saves.taken(Reason::Requested, Ok(snapshot(1)), Instant::now());
    assert!(matches!(steps[..], [Step::Hold, Step::Discard { with_last_hook: true, .. }]), "{steps:?}");
    assert!(!saves.is_holding());
}

#[test]
fn room_pauses_when_held_output_exceeds_a_limit() {
    let mut saves = Saves::new(0);
    let now = Instant::now();
    assert!(!saves.must_pause(|| now, || usize::MAX));
    saves.taken(Reason::Requested, Ok(snapshot(1)), now);
    assert!(!saves.must_pause(|| now + HELD_MAX, || HELD_BYTES_MAX));
    assert!(saves.must_pause(|| now + HELD_MAX * 2, || 0));
    assert!(saves.must_pause(|| now, || HELD_BYTES_MAX + 1));
}

proptest! {
    /// Runs hooks, saves and backend replies in random order. `Room::send` asserts that no output is sent before its
    /// save.
    #[test]
    fn output_is_sent_in_order_after_its_save(
        events in prop::collection::vec((0_u8..8, 0_u64..2, any::<bool>()), 0..80),
    ) {
        let mut room = Room::default();
        let mut hooks = 0;
        for (event, number, flag) in events {
            let index = usize::from(flag).min(room.in_flight.len().saturating_sub(1));
            match event {
                0..=2 => {
                    room.hook(number, flag);
                    hooks += 1;
                }
                3 => room.interval(),
                4 => {
                    let version = room.save_now().expect("stored");
                    prop_assert_eq!(room.backend, (version, room.state));
                }
                _ if room.in_flight.is_empty() => {}
                _ => room.answer(index, (event == 5 && number == 0).then(failure)),
            }
            let requested = room.in_flight.iter().filter(|(reason, _)| *reason == Reason::Requested).count();
            prop_assert_eq!(requested, usize::from(!room.held.is_empty()));
            prop_assert_eq!(room.saves.is_holding(), !room.held.is_empty());
            prop_assert_eq!(room.saves.is_writing(), !room.in_flight.is_empty());
            prop_assert_eq!(room.saves.stored_version().unwrap_or(0), room.backend.0);
            prop_assert!(room.held.len() <= 2 && room.in_flight.len() <= 2);
        }
        // At most four writes remain: two in flight, one retry of an outdated write, and one for the second batch.
        for _ in 0..4 {
            if !room.in_flight.is_empty() {
                room.answer(0, None);
            }
        }
        prop_assert!(room.sent.is_sorted());
        prop_assert_eq!(room.sent.len() + room.dropped, hooks);
    }
}

#[test]
fn refused_periodic_save_is_not_reported_while_a_requested_one_may_succeed() {
    let mut saves = Saves::new(0);
    saves.taken(Reason::Periodic, Ok(snapshot(1)), Instant::now());
    saves.taken(Reason::Requested, Ok(snapshot(2)), Instant::now());
    assert!(matches!(saves.written(Reason::Periodic, Err(Rejection::StoreFull.into()))[..], [Step::Warn(_)]));
}
