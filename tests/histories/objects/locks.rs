//! A lock: one holder at a time, for a limited time, with a token that only grows.
//!
//! Cluster time may stop while there is no leader, but never runs faster than real time. A lock may therefore expire
//! late, but never early. The earliest expiry counts from the start of the call that acquired or extended the lock,
//! since that call may have taken effect immediately.

use crate::{
    checker::Model,
    history::{Answer, Call, Request},
};

/// How much earlier than its TTL a lock may expire, because cluster time is in whole milliseconds.
const ROUNDING_US: u64 = 1000;

/// The state of a lock.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lock {
    holder: Holder,
    /// The earliest time at which another client may acquire the lock.
    free_from_us: u64,
    /// The largest token so far.
    newest: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    #[default]
    Nobody,
    /// The lock was acquired by a call that got no answer. The lock's token is unknown, but larger than all earlier
    /// tokens.
    Unknown,
    Token(u64),
}

impl Lock {
    fn held_by(&self, holder: Holder, call: &Call, ttl_ms: u64) -> Self {
        let newest = if let Holder::Token(token) = holder { token } else { self.newest };
        Self { holder, free_from_us: (call.begin_us + ttl_ms * 1000).saturating_sub(ROUNDING_US), newest }
    }

    fn released(&self, token: u64) -> Self {
        Self { holder: Holder::Nobody, free_from_us: 0, newest: self.newest.max(token) }
    }

    fn may_be_free(&self, call: &Call) -> bool {
        self.free_from_us <= call.end_us()
    }

    fn acquired(&self, call: &Call, ttl_ms: u64) -> Option<Self> {
        match call.answer() {
            None => self.may_be_free(call).then(|| self.held_by(Holder::Unknown, call, ttl_ms)),
            Some(Answer::Acquired { token }) => (self.may_be_free(call) && *token > self.newest)
                .then(|| self.held_by(Holder::Token(*token), call, ttl_ms)),
            Some(Answer::Held) => (self.holder != Holder::Nobody).then(|| self.clone()),
            _ => None,
        }
    }

    /// Applies an `Extend` or `Release` call. `next` is the resulting state if `token` holds the lock.
    fn used(&self, call: &Call, token: u64, next: Self) -> Option<Self> {
        let is_holder = match self.holder {
            Holder::Nobody => false,
            Holder::Unknown => token > self.newest,
            Holder::Token(holder) => token == holder,
        };
        match call.answer() {
            // An extension with an unknown outcome matters only if it shortens the lock.
            None => (is_holder && next.free_from_us < self.free_from_us).then_some(next),
            Some(Answer::Done) => is_holder.then_some(next),
            Some(Answer::NotHeld) if is_holder => {
                self.may_be_free(call).then(|| Self { holder: Holder::Nobody, ..self.clone() })
            }
            Some(Answer::NotHeld) => Some(self.clone()),
            _ => None,
        }
    }
}

impl Model for Lock {
    fn after(&self, call: &Call) -> Option<Self> {
        match call.request {
            Request::Acquire { ttl_ms } => self.acquired(call, ttl_ms),
            Request::Extend { token, ttl_ms } => {
                self.used(call, token, self.held_by(Holder::Token(token), call, ttl_ms))
            }
            Request::Release { token } => self.used(call, token, self.released(token)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checker::{Verdict, check},
        history::{Made, Object, calls},
    };

    const SECOND: Request = Request::Acquire { ttl_ms: 1000 };

    fn verdict(made: &[Made]) -> Verdict {
        check::<Lock>(&calls(Object::Lock(1), made), 1000)
    }

    fn taken(begin_ms: u64, end_ms: u64, token: u64) -> Made {
        (begin_ms, SECOND, Some((end_ms, Answer::Acquired { token })))
    }

    #[test]
    fn lock_is_exclusive_until_it_expires() {
        let second_at = |end_ms| [taken(0, 5, 1), taken(10, end_ms, 2)];
        assert!(verdict(&second_at(900)).is_wrong());
        assert_eq!(verdict(&second_at(1001)), Verdict::Fine);
    }

    #[test]
    fn lock_may_outlast_its_ttl() {
        let late = [taken(0, 5, 1), (9000, SECOND, Some((9001, Answer::Held)))];
        assert_eq!(verdict(&late), Verdict::Fine);
        let nobody_has_it = [(9000, SECOND, Some((9001, Answer::Held)))];
        assert!(verdict(&nobody_has_it).is_wrong());
    }

    #[test]
    fn lock_is_free_once_released_and_stays_held_when_extended() {
        let after = |request, answer| [taken(0, 5, 1), (900, request, Some((905, answer))), taken(1100, 1105, 2)];
        assert_eq!(verdict(&after(Request::Release { token: 1 }, Answer::Done)), Verdict::Fine);
        let extended = Request::Extend { token: 1, ttl_ms: 1000 };
        assert!(verdict(&after(extended.clone(), Answer::Done)).is_wrong());
        assert!(verdict(&after(extended, Answer::NotHeld)).is_wrong(), "it was still held");
    }

    #[test]
    fn unanswered_call_may_have_acquired_the_lock() {
        let held_after = |first| [(0, SECOND, first), (100, SECOND, Some((101, Answer::Held)))];
        assert_eq!(verdict(&held_after(None)), Verdict::Fine);
        assert!(verdict(&held_after(Some((50, Answer::Failed("no leader".to_owned()))))).is_wrong());
    }

    #[test]
    fn lock_tokens_must_increase() {
        let second = |token| [taken(0, 5, 7), taken(2000, 2005, token)];
        assert_eq!(verdict(&second(8)), Verdict::Fine);
        assert!(verdict(&second(7)).is_wrong());
    }
}
