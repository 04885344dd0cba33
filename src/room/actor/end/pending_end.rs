//! Decides why a room ends, if several reasons come up while it handles one item.

use crate::room::{Ended, MigrationError};

/// The reason for which the room will end after its current item.
#[derive(Debug, Default)]
pub(crate) struct PendingEnd(Option<Ended>);

impl PendingEnd {
    /// Replaces an earlier reason, unless the room [has left](Self::has_left).
    pub(crate) fn set(&mut self, ended: Ended) {
        if !self.has_left() {
            self.0 = Some(ended);
        }
    }

    /// Like [`set`](Self::set), but a room that was disposed of must not restart.
    pub(crate) fn set_panicked(&mut self, message: String) {
        if !matches!(self.0, Some(Ended::Disposed(_))) {
            self.set(Ended::Panicked(message));
        }
    }

    pub(crate) fn set_if_lost(&mut self, error: &MigrationError) {
        if let MigrationError::Lost(reason) = error {
            self.set(Ended::Lost(reason.clone()));
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Whether this server no longer owns the room. No hook may run here then.
    pub(crate) fn has_left(&self) -> bool {
        matches!(self.0, Some(Ended::Asleep | Ended::Moved(_) | Ended::Lost(_)))
    }

    /// Fails with the reason, if there is one.
    pub(crate) fn take(&mut self) -> Result<(), Ended> {
        self.0.take().map_or(Ok(()), Err)
    }

    /// Like [`take`](Self::take), but only for a reason that discards the queued effects.
    pub(crate) fn take_before_effects(&mut self) -> Result<(), Ended> {
        if self.has_left() || matches!(self.0, Some(Ended::Panicked(_))) { self.take() } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::RoomRegistration;

    /// In the order of the rows and columns below.
    fn reasons(text: &str) -> [Ended; 6] {
        let [disposed, panicked, lost] = [Ended::Disposed, Ended::Panicked, Ended::Lost].map(|make| make(text.into()));
        [
            Ended::Parked,
            disposed,
            panicked,
            Ended::Asleep,
            Ended::Moved(Box::new(RoomRegistration::sample("arena-1", 1))),
            lost,
        ]
    }

    fn after(reasons: &[Ended]) -> PendingEnd {
        let mut pending = PendingEnd::default();
        for reason in reasons.iter().cloned() {
            match reason {
                Ended::Panicked(message) => pending.set_panicked(message),
                other => pending.set(other),
            }
        }
        pending
    }

    #[test]
    fn each_pair_of_reasons_has_its_winner() {
        // A row is the first reason, and a column the second.
        let winners = [
            [2, 2, 2, 2, 2, 2], // parked
            [2, 2, 1, 2, 2, 2], // disposed
            [2, 2, 2, 2, 2, 2], // panicked
            [1, 1, 1, 1, 1, 1], // asleep
            [1, 1, 1, 1, 1, 1], // moved
            [1, 1, 1, 1, 1, 1], // lost
        ];
        for (first, row) in reasons("first").into_iter().zip(winners) {
            for (second, winner) in reasons("second").into_iter().zip(row) {
                let pair = [first.clone(), second];
                assert_eq!(after(&pair).take(), Err(pair[winner - 1].clone()), "{pair:?}");
            }
        }
    }

    #[test]
    fn only_some_reasons_discard_the_queued_effects() {
        let discards = reasons("any").map(|reason| after(&[reason]).take_before_effects().is_err());
        assert_eq!(discards, [false, false, true, true, true, true]);
    }
}
