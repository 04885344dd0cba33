use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

const START: Duration = Duration::ZERO;
const KEEP: Duration = Duration::from_secs(90);

fn from_player(player: &str, client: &str, id: u64, oldest: u64) -> Arrival {
    let key = RequestKey { sender: Sender(PlayerId::new(player).ok(), client.to_owned()), id };
    Arrival { key, oldest, may_roll_back: false, keep: Duration::ZERO, address: None }
}

fn from_room(client: &str, id: u64) -> Arrival {
    let key = RequestKey { sender: Sender(None, client.to_owned()), id };
    Arrival { key, oldest: id, may_roll_back: true, keep: KEEP, address: None }
}

fn handle(handled: &mut HandledRequests, arrival: &Arrival, answer: &str) {
    assert_eq!(handled.admit(arrival, START), Admission::Handle);
    handled.answer(&arrival.key, &Ok(answer.to_owned())).expect("it is open");
}

fn restored(handled: &HandledRequests, now: Duration) -> HandledRequests {
    let mut handled: HandledRequests = serde_json::from_value(serde_json::to_value(handled).unwrap()).unwrap();
    handled.restart(now);
    handled
}

fn repeat(answer: &str) -> Admission {
    Admission::Repeat(Ok(answer.to_owned()))
}

#[test]
fn the_same_id_of_another_player_or_client_is_another_request() {
    let mut handled = HandledRequests::default();
    handle(&mut handled, &from_player("ada", "a", 1, 1), "1");
    handle(&mut handled, &from_player("bob", "a", 1, 1), "2");
    handle(&mut handled, &from_player("ada", "b", 1, 1), "3");
    handle(&mut handled, &from_room("a", 1), "4");
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), repeat("1"));
}

#[test]
fn a_player_who_floods_loses_only_its_own_answers_and_takes_bounded_memory() {
    let mut handled = HandledRequests::default();
    let large = "7".repeat(ANSWER_BYTES_MAX);
    handle(&mut handled, &from_player("ada", "a", 1, 1), &large);
    for id in 0..2_000 {
        handle(&mut handled, &from_player("eve", &(id / 500).to_string(), id, 0), &large[..1_000]);
    }
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), repeat(&large));
    assert_eq!(handled.admit(&from_player("eve", "3", 1_500, 0), START), Admission::Forgotten);
    assert!(serde_json::to_vec(&handled).unwrap().len() < BYTES_MAX + 16 * 1024);
    handled.remove_player(&PlayerId::new("eve").unwrap());
    assert_eq!((handled.senders.len(), handled.bytes), (1, ENTRY_BYTES + ANSWER_BYTES_MAX));
}

#[test]
fn acknowledged_answers_are_dropped_except_for_rooms() {
    let mut handled = HandledRequests::default();
    for id in 1..=2 {
        handle(&mut handled, &from_player("ada", "a", id, id), "1");
        handle(&mut handled, &from_room("match", id), "2");
    }
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), Admission::Forgotten);
    assert_eq!(handled.admit(&from_room("match", 1), START), repeat("2"));
}

#[test]
fn a_slow_request_stays_open_behind_many_quick_ones() {
    let (mut handled, slow) = (HandledRequests::default(), from_player("ada", "a", 1, 1));
    assert_eq!(handled.admit(&slow, START), Admission::Handle);
    (2..1_000).for_each(|id| handle(&mut handled, &from_player("ada", "a", id, 1), "1"));
    assert_eq!(handled.admit(&slow, START), Admission::Wait);
}

#[test]
fn new_rooms_are_refused_at_the_limit_until_others_expire() {
    let mut handled = HandledRequests::default();
    (0..REMOTE_SENDERS_MAX).for_each(|room| handle(&mut handled, &from_room(&room.to_string(), 1), "null"));
    let later = KEEP * 10;
    let mut handled = restored(&handled, later);
    assert_eq!(handled.admit(&from_room("new", 1), later + KEEP / 2), Admission::TooManySenders);
    assert_eq!(handled.admit(&from_room("0", 1), later), repeat("null"));
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), later), Admission::Handle);
    assert_eq!(handled.admit(&from_room("new", 1), later + KEEP), Admission::Handle);
}

proptest! {
    #[test]
    fn no_request_is_handled_twice_or_gets_another_answer(
        steps in prop::collection::vec((0..3_u8, 0..600_u64, 0..400_u64, 0..40_000_usize, 0..100_u8), 0..800)
    ) {
        let (mut handled, mut names) = (HandledRequests::default(), BTreeSet::new());
        for (sender, id, oldest, bytes, chance) in steps {
            let oldest = if chance < 2 { oldest } else { 0 };
            let arrival = match sender {
                0 => Arrival { oldest, ..from_room("match", id) },
                _ => from_player(&sender.to_string(), "a", id, oldest),
            };
            let name = format!("{sender}:{id}:");
            match handled.admit(&arrival, START) {
                Admission::Handle => {
                    prop_assert!(names.insert(name.clone()));
                    handled.answer(&arrival.key, &Ok(name + &"x".repeat(if chance < 20 { bytes } else { 0 })));
                }
                Admission::Repeat(answer) => prop_assert!(answer.unwrap().starts_with(&name)),
                _ => {}
            }
            prop_assert!(handled.bytes <= BYTES_MAX);
            if chance == 99 {
                handled = restored(&handled, START);
            }
        }
    }
}
