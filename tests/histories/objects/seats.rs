//! Model of a room's seats: capacity is never exceeded, and each player has one seat.

use std::collections::BTreeMap;

use crate::{
    checker::Model,
    history::{Answer, Call, Request},
};

/// How many seats a room has.
pub const SEATS_MAX: u32 = 4;

/// Maps each taken seat to whether its player has joined. Reservations never expire during a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seats(BTreeMap<u32, bool>);

impl Seats {
    fn with(&self, seat: u32, joined: bool) -> Self {
        let mut seats = self.clone();
        seats.0.insert(seat, joined);
        seats
    }

    fn is_full(&self) -> bool {
        self.0.len() == SEATS_MAX as usize
    }

    /// Returns the state after `request`, or `None` if it is rejected.
    fn changed_by(&self, request: &Request) -> Option<Self> {
        match request {
            // Reserving the same seat again changes nothing.
            Request::Reserve { seat, .. } if self.0.contains_key(seat) => Some(self.clone()),
            Request::Reserve { seat, joined } => (!self.is_full()).then(|| self.with(*seat, *joined)),
            Request::Join { seat } => self.0.contains_key(seat).then(|| self.with(*seat, true)),
            Request::Leave { seat } => {
                let mut seats = self.clone();
                seats.0.remove(seat);
                Some(seats)
            }
            Request::Count => Some(self.clone()),
            _ => None,
        }
    }

    fn counts(&self) -> Answer {
        let count = |seats: usize| u32::try_from(seats).expect("few seats");
        let joined = self.0.values().filter(|joined| **joined).count();
        Answer::Seats { taken: count(self.0.len()), joined: count(joined) }
    }
}

impl Model for Seats {
    fn after(&self, call: &Call) -> Option<Self> {
        let next = self.changed_by(&call.request);
        let Some(answer) = call.answer() else { return next };
        match (&call.request, answer) {
            (Request::Reserve { .. }, Answer::Full) | (Request::Join { .. }, Answer::NoSeat) => {
                next.is_none().then(|| self.clone())
            }
            (Request::Leave { .. }, Answer::Done) => next,
            (Request::Reserve { .. } | Request::Join { .. } | Request::Count, counts @ Answer::Seats { .. }) => {
                next.filter(|next| next.counts() == *counts)
            }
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

    /// Builds a successful `Reserve` call. `others` is the number of seats that were already taken.
    fn reserved(begin_ms: u64, seat: u32, others: u32) -> Made {
        let counts = Answer::Seats { taken: others + 1, joined: 0 };
        (begin_ms, Request::Reserve { seat, joined: false }, Some((begin_ms + 5, counts)))
    }

    fn verdict(made: &[Made]) -> Verdict {
        check::<Seats>(&calls(Object::Seats(1), made), 1000)
    }

    #[test]
    fn reservations_cannot_exceed_capacity() {
        let mut made: Vec<_> = (0..SEATS_MAX).map(|seat| reserved(0, seat, seat)).collect();
        made.push((20, Request::Reserve { seat: 8, joined: false }, Some((30, Answer::Full))));
        assert_eq!(verdict(&made), Verdict::Fine);
        made.push(reserved(40, 9, SEATS_MAX));
        assert!(verdict(&made).is_wrong());
    }

    #[test]
    fn duplicate_reservation_takes_one_seat() {
        assert_eq!(verdict(&[reserved(0, 1, 0), reserved(20, 1, 0)]), Verdict::Fine);
        assert!(verdict(&[reserved(0, 1, 0), reserved(20, 1, 1)]).is_wrong());
    }

    #[test]
    fn lost_reservation_is_a_violation() {
        let lost = (20, Request::Join { seat: 1 }, Some((30, Answer::NoSeat)));
        assert!(verdict(&[reserved(0, 1, 0), lost]).is_wrong());
    }
}
