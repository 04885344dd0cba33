use std::collections::BTreeSet;

use proptest::prelude::*;

use super::{super::history::ANSWER_BYTES_MAX, *};

const START: Duration = Duration::ZERO;
const KEEP: Duration = Duration::from_secs(90);

fn from_player(player: &str, client: &str, id: u64, oldest: u64) -> Arrival {
    let key = RequestKey { sender: Sender(PlayerId::new(player).ok(), client.to_owned()), id };
    Arrival { key, oldest, previous: None, may_roll_back: false, keep: Duration::ZERO, address: None }
}

fn from_room(client: &str, id: u64) -> Arrival {
    let key = RequestKey { sender: Sender(None, client.to_owned()), id };
    Arrival { key, oldest: id, previous: Some(0), may_roll_back: true, keep: KEEP, address: None }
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
fn request_ids_are_scoped_to_player_and_client() {
    let mut handled = HandledRequests::default();
    handle(&mut handled, &from_player("ada", "a", 1, 1), "1");
    handle(&mut handled, &from_player("bob", "a", 1, 1), "2");
    handle(&mut handled, &from_player("ada", "b", 1, 1), "3");
    handle(&mut handled, &from_room("a", 1), "4");
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), repeat("1"));
}

#[test]
fn request_flood_from_one_player_evicts_no_answers_of_other_players() {
    let mut handled = HandledRequests::default();
    let large = "7".repeat(ANSWER_BYTES_MAX);
    handle(&mut handled, &from_player("ada", "a", 1, 1), &large);
    for id in 0..2_000 {
        handle(&mut handled, &from_player("eve", &(id / 500).to_string(), id, 0), &large[..1_000]);
    }
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), repeat(&large));
    assert_eq!(handled.admit(&from_player("eve", "3", 1_500, 0), START), Admission::Forgotten);
    assert!(serde_json::to_vec(&handled).unwrap().len() < ANSWERS_BYTES_MAX + 16 * 1024);
    handled.remove_player(&PlayerId::new("eve").unwrap());
    assert_eq!((handled.senders.len(), handled.answer_bytes / 1_024, handled.shared_bytes), (1, 32, 0));
}

#[test]
fn acknowledged_answers_are_dropped_unless_the_sender_is_a_room() {
    let mut handled = HandledRequests::default();
    for id in 1..=2 {
        handle(&mut handled, &from_player("ada", "a", id, id), "1");
        handle(&mut handled, &from_room("match", id), "2");
    }
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), START), Admission::Forgotten);
    assert_eq!(handled.admit(&from_room("match", 1), START), repeat("2"));
}

#[test]
fn slow_request_stays_open_while_many_later_requests_are_answered() {
    let mut handled = HandledRequests::default();
    let slow = from_player("ada", "a", 1, 1);
    assert_eq!(handled.admit(&slow, START), Admission::Handle);
    (2..1_000).for_each(|id| handle(&mut handled, &from_player("ada", "a", id, 1), "1"));
    assert_eq!(handled.admit(&slow, START), Admission::Wait);
}

#[test]
fn new_remote_sender_is_rejected_at_the_limit_until_old_ones_expire() {
    let mut handled = HandledRequests::default();
    (0..REMOTE_SENDERS_MAX).for_each(|room| handle(&mut handled, &from_room(&room.to_string(), 1), "null"));
    let later = KEEP * 10;
    let mut handled = restored(&handled, later);
    assert_eq!(handled.admit(&from_room("new", 1), later + KEEP / 2), Admission::TooManySenders);
    assert_eq!(handled.admit(&from_room("0", 1), later), repeat("null"));
    assert_eq!(handled.admit(&from_player("ada", "a", 1, 1), later), Admission::Handle);
    assert_eq!(handled.admit(&from_room("new", 1), later + KEEP), Admission::Handle);
}

#[test]
fn new_clients_do_not_evict_recent_request_ids() {
    let mut handled = HandledRequests::default();
    (0..20).for_each(|client| handle(&mut handled, &from_player("ada", &client.to_string(), 1, 1), "1"));
    assert_eq!(handled.admit(&from_player("ada", "0", 1, 1), START), repeat("1"));
}

#[test]
fn sender_count_stays_bounded_after_repeated_client_reloads() {
    let mut handled = HandledRequests::default();
    for minute in 0..1_000 {
        let arrival = from_player("ada", &minute.to_string(), 1, 1);
        assert_eq!(handled.admit(&arrival, Duration::from_mins(minute)), Admission::Handle);
        handled.answer(&arrival.key, &Ok("1".to_owned()));
    }
    assert!(handled.senders.len() <= 12);
}

#[test]
fn flood_from_many_players_uses_bounded_space_and_does_not_block_others() {
    for says_oldest in [false, true] {
        let mut handled = HandledRequests::default();
        for (player, number) in (0..1_000).flat_map(|player| (0..40).map(move |number| (player, number))) {
            let client = format!("{}{}", "\0".repeat(player % 2 * 30), number * (player % 3) / 8);
            let id = 10_u64.pow(19) + 2 * number as u64;
            let arrival = from_player(&format!("player-{player:013}"), &client, id, says_oldest.into());
            if handled.admit(&arrival, START) == Admission::Handle && player % 5 == 0 {
                handled.answer(&arrival.key, &Err(crate::protocol::RequestError::Refused("\0".repeat(100))));
            }
        }
        let bytes = serde_json::to_vec(&handled).unwrap().len();
        assert!(bytes < 750_000, "{bytes}");
        (1..=10).for_each(|id| assert_eq!(handled.admit(&from_player("ada", "a", id, 1), START), Admission::Handle));
        (10..40).for_each(|page| handle(&mut handled, &from_player("ben", &format!("{page:012}"), 1, 1), "1"));
        assert_eq!(handled.admit(&from_player("ben", &format!("{:012}", 35), 1, 1), START), repeat("1"));
    }
}

#[test]
fn requests_are_not_postponed_if_the_client_never_acknowledges() {
    let mut handled = HandledRequests::default();
    for id in (1..5_000).map(|number| number * 1_000) {
        assert_eq!(handled.admit(&from_player("ada", "a", id, 0), START), Admission::Handle);
    }
    assert!(serde_json::to_vec(&handled).unwrap().len() < SENDER_BYTES_MAX + 100);
}

#[test]
fn receipt_drops_the_request_history_unless_retries_may_still_arrive() {
    let receipt = |last_id, has_repetitions| Receipt { client: "match".to_owned(), last_id, has_repetitions };
    let mut handled = HandledRequests::default();
    handle(&mut handled, &from_room("match", 2), "1");
    handled.take_receipt(receipt(1, false), START);
    assert!(!handled.is_empty());
    handled.take_receipt(receipt(2, false), START);
    assert!(handled.is_empty());

    handle(&mut handled, &from_room("match", 3), "1");
    handled.take_receipt(receipt(3, true), START);
    handled.expire(KEEP_MARGIN / 2);
    assert_eq!(handled.admit(&Arrival { keep: Duration::ZERO, ..from_room("match", 3) }, START), repeat("1"));
    handled.expire(KEEP_MARGIN);
    assert!(handled.is_empty());
}

#[test]
fn saved_ids_are_compatible_with_the_older_format() {
    let ids = serde_json::json!({ "7": { "answered": { "Ok": "1" } }, "8": "forgotten", "10": { "open": null } });
    let saved = serde_json::json!([[["ada", "a"], { "floor": 5, "ids": ids, "keep": 0 }]]);
    let mut handled: HandledRequests = serde_json::from_value(saved).unwrap();
    let written = &serde_json::to_value(&handled).unwrap()[0][1];
    assert_eq!((&written["floor"], &written["ids"]["7"], &written["ids"]["10"]), (&9.into(), &ids["7"], &ids["10"]));
    let admissions = [4, 5, 7, 8, 9, 10].map(|id| handled.admit(&from_player("ada", "a", id, 1), START));
    let new = || Admission::Handle;
    let forgotten = || Admission::Forgotten;
    assert_eq!(admissions, [forgotten(), new(), repeat("1"), forgotten(), new(), Admission::Wait]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// A room sends requests to several targets. Deliveries are lost or reordered, and one request stays open
    /// throughout.
    #[test]
    fn retried_requests_are_handled_exactly_once(
        steps in prop::collection::vec((0..3_u8, any::<prop::sample::Index>(), 0..100_u8), 0..3_000)
    ) {
        let mut handled = HandledRequests::default();
        let mut waiting = vec![(1, 0)];
        let mut last_id = 1;
        let sending = |(id, previous)| Arrival { oldest: 1, previous: Some(previous), ..from_room("match", id) };
        for (targets, index, chance) in steps {
            last_id += 1 + u64::from(targets);
            waiting.push((last_id, waiting[waiting.len() - 1].0));
            if chance > 2 || waiting.len() == 256 {
                let place = if chance < 10 { 1 + index.index(waiting.len() - 1) } else { waiting.len() - 1 };
                let arrival = sending(waiting.remove(place));
                handle(&mut handled, &arrival, "1");
                prop_assert_ne!(handled.admit(&arrival, START), Admission::Handle);
            }
            if chance == 99 {
                handled = restored(&handled, START);
            }
        }
        for request in waiting {
            handle(&mut handled, &sending(request), "1");
        }
    }

    #[test]
    fn no_request_is_handled_twice_or_gets_the_wrong_answer(
        steps in prop::collection::vec((0..3_u8, 0..600_u64, 0..400_u64, 0..40_000_usize, 0..100_u8), 0..800)
    ) {
        let mut handled = HandledRequests::default();
        let mut names = BTreeSet::new();
        for (sender, id, oldest, bytes, chance) in steps {
            let oldest = if chance < 2 { oldest } else { 0 };
            let arrival = match sender {
                0 => Arrival { oldest, previous: None, ..from_room("match", id) },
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
            prop_assert!(handled.answer_bytes <= ANSWERS_BYTES_MAX);
            if chance == 99 {
                handled = restored(&handled, START);
            }
        }
    }
}
