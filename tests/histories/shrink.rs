//! Shrinks a non-linearizable history to the calls that conflict.

use crate::{
    checker::Verdict,
    history::{Answer, Call},
    objects::check_object,
};

/// Search limit for each candidate history.
const EFFORT: usize = 30_000;

/// Shrinks a non-linearizable history by removing calls. After each removal, the check must still fail at the same
/// call, and no additional state may be reachable before the failing call. If the failing call loaded a snapshot, the
/// call that saved the snapshot is never removed.
pub fn shrink(calls: &[Call]) -> Vec<Call> {
    let Verdict::Wrong { call: wrong, before } = check_object(calls, usize::MAX) else { return calls.to_vec() };
    let answer = calls.iter().find(|call| call.number == wrong).and_then(Call::answer);
    let named = if let Some(Answer::Loaded(Some((_, saved_by)))) = answer { *saved_by } else { wrong };
    let is_as_wrong = |calls: &[Call]| match check_object(calls, EFFORT) {
        Verdict::Wrong { call, before: fewer } => {
            call == wrong && fewer.is_subset(&before) && calls.iter().any(|call| call.number == named)
        }
        _ => false,
    };
    let mut left = calls.to_vec();
    let mut size = left.len() / 2;
    while size > 0 {
        // Work backwards, because reads follow the writes that they depend on.
        for at in (0..left.len()).rev().step_by(size) {
            drop_if(&mut left, &(at..at + size).collect::<Vec<_>>(), is_as_wrong);
        }
        size /= 2;
    }
    // Pairs such as an acquire and its release can only be removed together.
    for first in (0..left.len()).rev() {
        for second in (first + 1..left.len()).rev() {
            if drop_if(&mut left, &[first, second], is_as_wrong) {
                break;
            }
        }
    }
    left
}

/// Removes the calls at the given indexes if the rest still satisfies `keep`.
fn drop_if(calls: &mut Vec<Call>, places: &[usize], keep: impl Fn(&[Call]) -> bool) -> bool {
    let left = calls.iter().enumerate().filter(|(place, _)| !places.contains(place));
    let smaller: Vec<Call> = left.map(|(_, call)| call.clone()).collect();
    let is_smaller = smaller.len() < calls.len() && keep(&smaller);
    if is_smaller {
        *calls = smaller;
    }
    is_smaller
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Answer, Object, Request, calls};

    #[test]
    fn history_with_a_stale_read_shrinks_to_that_read_and_two_saves() {
        let done = |end_ms| Some((end_ms, Answer::Done));
        let loaded = |end_ms, version, call| Some((end_ms, Answer::Loaded(Some((version, call)))));
        let save = |version| Request::Save { version };
        let made = [
            (0, save(1), done(10)),
            (5, Request::Load, loaded(15, 1, 0)),
            (20, save(2), done(30)),
            (25, save(3), None),
            (40, save(4), done(50)),
            (45, Request::Load, loaded(55, 4, 4)),
            (60, Request::Load, loaded(70, 2, 2)),
            (80, save(9), done(90)),
        ];
        let left = shrink(&calls(Object::Snapshot(1), &made));
        assert_eq!(left.iter().map(|call| call.number).collect::<Vec<_>>(), [2, 4, 6]);
    }

    #[test]
    fn shrinking_removes_acquire_release_pairs() {
        let acquire = || Request::Acquire { ttl_ms: 1000 };
        let acquired = |end_ms, token| Some((end_ms, Answer::Acquired { token }));
        let made = [
            (0, acquire(), acquired(10, 1)),
            (20, Request::Release { token: 1 }, Some((30, Answer::Done))),
            (40, acquire(), acquired(50, 2)),
            (60, acquire(), acquired(70, 3)),
        ];
        let left = shrink(&calls(Object::Lock(1), &made));
        assert_eq!(left.iter().map(|call| call.number).collect::<Vec<_>>(), [2, 3]);
    }
}
