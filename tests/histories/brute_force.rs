//! Compares the checker with a brute-force search on small histories.

use proptest::prelude::*;

use crate::{
    checker::{Model, Verdict, check},
    history::{Answer, Call, Object, Request},
    objects::{Lock, Seats, Snapshot},
};

const TOKENS: std::ops::Range<u64> = 1..4;
const VERSIONS: std::ops::Range<u64> = 1..4;

/// Whether the remaining calls can be linearized, starting from `state`.
fn has_order<M: Model>(state: &M, left: &[&Call]) -> bool {
    let first_end = left.iter().map(|call| call.end_us()).min().unwrap_or(u64::MAX);
    if first_end == u64::MAX {
        return true;
    }
    (0..left.len()).filter(|at| left[*at].begin_us <= first_end).any(|at| {
        let mut others = left.to_vec();
        let call = others.remove(at);
        let next =
            if matches!(call.answer(), Some(Answer::Failed(_))) { Some(state.clone()) } else { state.after(call) };
        next.is_some_and(|next| has_order(&next, &others))
    })
}

/// The generated timing and outcome of a call.
#[derive(Debug, Clone)]
struct Fate {
    begin_ms: u64,
    moment_ms: u64,
    end_ms: u64,
    /// Chooses one of the answers that are possible.
    choice: prop::sample::Index,
    is_known: bool,
    /// If set, the answer is arbitrary and may be invalid.
    lies: bool,
}

fn fate() -> impl Strategy<Value = Fate> {
    let times = (0_u64..20, 0_u64..8, 0_u64..8);
    let kind = (any::<prop::sample::Index>(), prop::bool::weighted(0.7), prop::bool::weighted(0.1));
    (times, kind).prop_map(|((begin_ms, wait, rest), (choice, is_known, lies))| {
        let moment_ms = begin_ms + wait;
        Fate { begin_ms, moment_ms, end_ms: moment_ms + rest, choice, is_known, lies }
    })
}

/// Builds a history by applying the calls in order of `moment_ms`. A call's answer is valid unless its `lies` flag is
/// set.
fn play<M: Model>(object: Object, answers: &[Answer], mut made: Vec<(Request, Fate)>) -> Vec<Call> {
    made.sort_by_key(|(_, fate)| fate.moment_ms);
    let mut state = M::default();
    let mut calls = Vec::new();
    for (number, (request, fate)) in (0..).zip(made) {
        let with = |answer: Option<&Answer>| Call {
            number,
            node: 0,
            object,
            request: request.clone(),
            begin_us: fate.begin_ms * 1000,
            answer: answer.map(|answer| (fate.end_ms * 1000, answer.clone())),
        };
        let is_right = |answer: &&Answer| state.after(&with(Some(answer))).is_some();
        let right: Vec<Answer> = answers.iter().filter(is_right).cloned().collect();
        let call = match () {
            () if fate.lies => with(Some(fate.choice.get(answers))),
            () if fate.is_known && !right.is_empty() => with(Some(fate.choice.get(&right))),
            () => with(None),
        };
        state = state.after(&call).unwrap_or(state);
        calls.push(call);
    }
    calls
}

fn agree<M: Model>(object: Object, answers: &[Answer], made: Vec<(Request, Fate)>) -> Result<(), TestCaseError> {
    let calls = play::<M>(object, answers, made);
    let verdict = check::<M>(&calls, 100_000);
    prop_assert_ne!(&verdict, &Verdict::Undecided);
    let all: Vec<&Call> = calls.iter().collect();
    prop_assert_eq!(has_order(&M::default(), &all), !verdict.is_wrong(), "{:#?}", calls);
    Ok(())
}

fn made(request: impl Strategy<Value = Request>) -> impl Strategy<Value = Vec<(Request, Fate)>> {
    prop::collection::vec((request, fate()), 1..8)
}

fn common_answers() -> Vec<Answer> {
    vec![Answer::Done, Answer::Failed(String::new())]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn checker_agrees_with_brute_force_on_locks(made in made(prop_oneof![
        (1_u64..10).prop_map(|ttl_ms| Request::Acquire { ttl_ms }),
        (TOKENS, 1_u64..10).prop_map(|(token, ttl_ms)| Request::Extend { token, ttl_ms }),
        TOKENS.prop_map(|token| Request::Release { token }),
    ])) {
        let mut answers = common_answers();
        answers.extend([Answer::Held, Answer::NotHeld]);
        answers.extend(TOKENS.map(|token| Answer::Acquired { token }));
        agree::<Lock>(Object::Lock(1), &answers, made)?;
    }

    #[test]
    fn checker_agrees_with_brute_force_on_snapshots(made in made(prop_oneof![
        VERSIONS.prop_map(|version| Request::Save { version }),
        Just(Request::Load),
        Just(Request::Delete),
    ])) {
        let mut answers = common_answers();
        answers.push(Answer::Loaded(None));
        answers.extend(VERSIONS.map(|kept| Answer::Outdated { kept }));
        answers.extend(VERSIONS.flat_map(|version| (0..8).map(move |call| Answer::Loaded(Some((version, call))))));
        agree::<Snapshot>(Object::Snapshot(1), &answers, made)?;
    }

    #[test]
    fn checker_agrees_with_brute_force_on_seats(made in made(prop_oneof![
        (0_u32..6, any::<bool>()).prop_map(|(seat, joined)| Request::Reserve { seat, joined }),
        (0_u32..6).prop_map(|seat| Request::Join { seat }),
        (0_u32..6).prop_map(|seat| Request::Leave { seat }),
        Just(Request::Count),
    ])) {
        let mut answers = common_answers();
        answers.extend([Answer::Full, Answer::NoSeat]);
        answers.extend((0..5).flat_map(|taken| (0..=taken).map(move |joined| Answer::Seats { taken, joined })));
        agree::<Seats>(Object::Seats(1), &answers, made)?;
    }
}
