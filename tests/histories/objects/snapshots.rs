//! Model of a room's snapshot: a register that accepts only increasing versions until it is deleted.

use crate::{
    checker::Model,
    history::{Answer, Call, Request},
};

/// The snapshot that is kept: its version, and the number of the call that saved it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Snapshot(Option<(u64, u32)>);

impl Snapshot {
    fn takes(&self, version: u64) -> bool {
        self.0.is_none_or(|(kept, _)| version > kept)
    }
}

impl Model for Snapshot {
    fn after(&self, call: &Call) -> Option<Self> {
        let (next, is_possible) = match (&call.request, call.answer()) {
            (Request::Save { version }, None | Some(Answer::Done)) => {
                (Self(Some((*version, call.number))), self.takes(*version))
            }
            (Request::Save { version }, Some(Answer::Outdated { kept })) => {
                (self.clone(), !self.takes(*version) && self.0.is_some_and(|(present, _)| present == *kept))
            }
            (Request::Load, Some(Answer::Loaded(loaded))) => (self.clone(), self.0 == *loaded),
            (Request::Delete, None | Some(Answer::Done)) => (Self(None), true),
            _ => return None,
        };
        is_possible.then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checker::{Verdict, check},
        history::{Made, Object, calls},
    };

    fn verdict(made: &[Made]) -> Verdict {
        check::<Snapshot>(&calls(Object::Snapshot(1), made), 1000)
    }

    #[test]
    fn load_must_return_the_saved_snapshot() {
        let load = |loaded| {
            let save = (0, Request::Save { version: 5 }, Some((10, Answer::Done)));
            [save, (20, Request::Load, Some((30, Answer::Loaded(loaded))))]
        };
        assert_eq!(verdict(&load(Some((5, 0)))), Verdict::Fine);
        assert!(verdict(&load(None)).is_wrong());
    }

    #[test]
    fn unanswered_save_may_take_effect_late_but_is_never_undone() {
        let loads = |first, second| {
            [
                (0, Request::Save { version: 5 }, None),
                (20, Request::Load, Some((30, Answer::Loaded(first)))),
                (40, Request::Load, Some((50, Answer::Loaded(second)))),
            ]
        };
        assert_eq!(verdict(&loads(None, Some((5, 0)))), Verdict::Fine);
        assert!(verdict(&loads(Some((5, 0)), None)).is_wrong());
    }

    #[test]
    fn save_is_rejected_only_if_version_is_not_newer() {
        let second = |version, answer| {
            let first = (0, Request::Save { version: 5 }, Some((10, Answer::Done)));
            [first, (20, Request::Save { version }, Some((30, answer)))]
        };
        assert_eq!(verdict(&second(5, Answer::Outdated { kept: 5 })), Verdict::Fine);
        assert!(verdict(&second(6, Answer::Outdated { kept: 5 })).is_wrong());
        assert!(verdict(&second(5, Answer::Done)).is_wrong());
    }
}
