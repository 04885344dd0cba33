use proptest::prelude::*;
use serde_json::json;

use super::{
    queue::{BURST_SECONDS, CREDIT_DIVISOR, SLACK},
    *,
};

const RATE: u32 = 20;
const CREDIT: u64 = (RATE / CREDIT_DIVISOR) as u64;
const BURST: u64 = (RATE * BURST_SECONDS) as u64;

/// A one-player room whose state is the list of applied inputs.
#[derive(Default, Serialize, Deserialize)]
struct Log {
    steps: Steps,
    inputs: Vec<Value>,
}

fn ada() -> PlayerId {
    PlayerId::new("ada").unwrap()
}

impl Log {
    fn send(&mut self, data: Value) {
        self.steps.receive(&ada(), data.into(), RATE, 0).unwrap();
    }

    fn send_next(&mut self, count: u64) {
        for _ in 0..count {
            let number = self.steps.next_number(&ada());
            self.send(json!([number, number]));
        }
    }

    fn tick(&mut self, periods: u8) -> Vec<Step> {
        let ticks = self.steps.due_ticks(f32::from(periods) / 20.0, RATE);
        let due: Vec<_> = (0..ticks).flat_map(|_| self.steps.advance(RATE)).collect();
        self.inputs.extend(due.iter().map(|(_, step)| step.input.value.clone()));
        due.into_iter().map(|(_, step)| step).collect()
    }

    fn restored(copy: &str) -> Self {
        let mut room: Self = serde_json::from_str(copy).unwrap();
        room.steps.allow_catching_up(RATE);
        room
    }

    fn copy(&self) -> String {
        serde_json::to_string(self).unwrap()
    }
}

#[derive(Debug, Clone)]
enum Event {
    /// Sends consecutive steps: the offset from the next expected number, and the count.
    Send(i64, u64),
    /// Runs a tick after this many tick periods have elapsed.
    Tick(u8),
    Copy,
    Crash,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        6 => (prop_oneof![Just(0), -5..3_i64], prop_oneof![1..3_u64, 1..100_u64])
            .prop_map(|(offset, count)| Event::Send(offset, count)),
        12 => Just(Event::Tick(1)),
        1 => (2..9_u8).prop_map(Event::Tick),
        2 => Just(Event::Copy),
        1 => Just(Event::Crash),
    ];
    prop::collection::vec(event, 0..200)
}

/// Applies `events` to a new room. After each event, calls `check` with the number of tick periods that elapsed.
fn play(events: &[Event], mut check: impl FnMut(&Event, &Log, u64)) {
    let mut room = Log::default();
    let mut copy = room.copy();
    for event in events {
        match *event {
            Event::Send(offset, count) => {
                let first = room.steps.next_number(&ada()).saturating_add_signed(offset);
                // The count also serves as an arbitrary size for the buffer.
                (first..first + count).for_each(|number| room.send(json!([number, number, null, false, count])));
            }
            Event::Tick(periods) => drop(room.tick(periods)),
            Event::Copy => copy = room.copy(),
            Event::Crash => room = Log::restored(&copy),
        }
        check(event, &room, if let Event::Tick(periods) = event { u64::from(*periods) } else { 0 });
    }
}

proptest! {
    #[test]
    fn inputs_apply_once_and_in_order_across_crashes(events in events()) {
        play(&events, |_, room, _| {
            let applied = room.steps.report(Some(&ada()), RATE, 0).get(2).copied().unwrap_or(0);
            assert_eq!(room.inputs, (1..=applied).map(Value::from).collect::<Vec<_>>());
        });
    }

    #[test]
    fn applied_inputs_outpace_ticks_only_by_a_bounded_amount(events in events()) {
        // Normally one input is applied per tick. `lead` is the largest excess of applied inputs over elapsed ticks in
        // any period that ends now.
        let mut lead = 0;
        let mut applied = 0;
        let mut allowed = CREDIT;
        play(&events, |event, room, periods| {
            let now_applied = room.inputs.len() as u64;
            if matches!(event, Event::Crash) {
                // A copy may include burst credit for inputs that are still queued.
                let waiting = room.steps.next_number(&ada()) - 1 - now_applied;
                lead = 0;
                allowed = CREDIT + BURST + waiting;
            } else {
                lead = (lead + now_applied - applied).saturating_sub(periods);
            }
            applied = now_applied;
            assert!(lead <= allowed, "{lead} steps ahead");
        });
    }

    #[test]
    fn input_queue_length_is_bounded(count in 0..1000_u64) {
        let mut room = Log::default();
        room.send_next(count);
        prop_assert_eq!(room.steps.next_number(&ada()) - 1, count.min(u64::from(RATE) + CREDIT));
    }
}

#[test]
fn queue_smooths_jitter_and_catches_up_after_gaps() {
    let mut room = Log::default();
    let mut applied = |arrivals: &[u64]| -> Vec<usize> {
        let tick = |count: &u64| {
            room.send_next(*count);
            room.tick(1).len()
        };
        arrivals.iter().map(tick).collect()
    };
    assert_eq!(applied(&[1, 0, 2, 0, 2, 1, 0]), [1, 0, 1, 1, 1, 1, 1]);
    assert_eq!(applied(&[0, 0, 0, 0, 6, 1]), [0, 0, 0, 0, 6 - SLACK, 1]);
}

#[test]
fn skipped_ticks_do_not_slow_a_player_down() {
    let mut room = Log::default();
    for _ in 0..100 {
        room.send_next(3);
        room.tick(3);
    }
    assert_eq!(room.inputs.len(), 300);
}

#[test]
fn burst_allowance_applies_only_to_the_first_inputs_after_a_restore() {
    let mut room = Log::default();
    room.send_next(1);
    room.tick(1);
    let copy = room.copy();

    let mut room = Log::restored(&copy);
    (0..100).for_each(|_| drop(room.tick(1)));
    room.send_next(BURST);
    assert_eq!(room.tick(1).len() + SLACK, 40, "also for a player who is back late");

    let mut room = Log::restored(&copy);
    for _ in 0..BURST {
        room.send_next(1);
        room.tick(1);
    }
    room.send_next(BURST);
    assert_eq!(room.tick(1).len() as u64, 1 + CREDIT);
}

#[test]
fn step_without_input_repeats_the_last_input_even_after_restore() {
    let mut room = Log::default();
    (0..10).for_each(|_| drop(room.tick(1)));
    room.send(json!([1, "left", 4.5, true]));
    let mut room = Log::restored(&room.copy());
    for data in [json!([2]), json!([3, "up", 1e9]), json!([4, "down"]), json!([5, null]), json!([6])] {
        room.send(data);
    }
    let steps: Vec<_> = (0..3).flat_map(|_| room.tick(1)).collect();
    let told: Vec<_> = steps.iter().map(|step| json!([step.input, step.seen(), step.is_repeated()])).collect();
    assert_eq!(
        json!(told),
        json!([["left", 4.5, true], ["left", 5.5, false], ["up", 11.0, false], ["down", 11.0, false]])
    );
    assert_eq!(room.steps.report(Some(&ada()), RATE, 70), [13, RATE.into(), 6, 0, 70]);
    assert_eq!(room.steps.report(None, RATE, 70), [13, RATE.into()]);
}

#[test]
fn oversized_input_is_acknowledged_and_skipped() {
    let mut room = Log::default();
    let mut refusal = |data: Value| room.steps.receive(&ada(), data.into(), RATE, 0).unwrap_err();
    assert!(refusal(json!({ "dx": 1 })).contains("[number, input"));
    assert!(refusal(json!([1, "x".repeat(255)])).contains("256 bytes"));
    room.send_next(1);
    (0..2).for_each(|_| drop(room.tick(1)));
    assert_eq!(room.inputs, [2]);
}
