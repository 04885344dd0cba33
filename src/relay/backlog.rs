//! Tracks which of a player's messages must be resent. Pure: no I/O and no clock.

use std::collections::{VecDeque, vec_deque::Drain};

/// A relayed player's messages that the room has not acknowledged yet.
///
/// Messages are numbered from 1 and kept until the room reports them as handled. If the room moves, it reports the last
/// handled number, and the rest is resent to the new owner. If the connection is lost, delivery is unknown, so only
/// messages remain that were never sent, or whose repetition the room may recognise.
#[derive(Debug)]
pub(super) struct Backlog<M> {
    /// Number of messages already removed. The first message in `kept` has the number `before + 1`.
    before: u64,
    kept: VecDeque<M>,
    is_over: bool,
    /// How many of `kept` the lost owner may have handled.
    doubtful: usize,
}

impl<M> Backlog<M> {
    pub(super) fn new() -> Self {
        Self { before: 0, kept: VecDeque::new(), is_over: false, doubtful: 0 }
    }

    /// Stores a message and returns its sequence number. Returns `None` if the session has ended, in which case the
    /// message waits for the room's next owner.
    pub(super) fn say(&mut self, message: M) -> Option<u64> {
        self.kept.push_back(message);
        (!self.is_over).then(|| self.before + self.kept.len() as u64)
    }

    /// Acknowledges all messages up to `number`, and returns them.
    pub(super) fn handled(&mut self, number: u64) -> Drain<'_, M> {
        let count = if self.is_over { 0 } else { number.saturating_sub(self.before).min(self.kept.len() as u64) };
        self.before += count;
        self.kept.drain(..usize::try_from(count).unwrap_or(usize::MAX))
    }

    /// Records that the room has moved. Acknowledge its last messages first.
    pub(super) fn room_moved(&mut self) {
        self.is_over = true;
    }

    /// Records the loss of the connection to the owner. Returns the messages whose delivery is unknown, except those
    /// that it keeps.
    pub(super) fn lost(&mut self, is_kept: impl Fn(&M) -> bool) -> VecDeque<M> {
        if std::mem::replace(&mut self.is_over, true) {
            return VecDeque::new();
        }
        let uncertain;
        (self.kept, uncertain) = std::mem::take(&mut self.kept).into_iter().partition(is_kept);
        self.doubtful = self.kept.len();
        uncertain
    }

    /// Whether the room has handled every message.
    pub(super) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    /// Removes and returns the messages for the next owner, in order, each with whether it may have been handled.
    pub(super) fn take_rest(&mut self) -> Vec<(M, bool)> {
        let doubtful = std::mem::take(&mut self.doubtful);
        self.kept.drain(..).enumerate().map(|(index, message)| (message, index < doubtful)).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Clone, Copy)]
    enum Step {
        Say,
        /// The owner reads one message and handles it.
        Handle,
        /// The owner acknowledges the handled messages.
        Report,
        Move,
        Lose,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            6 => Just(Step::Say),
            5 => Just(Step::Handle),
            3 => Just(Step::Report),
            1 => Just(Step::Move),
            1 => Just(Step::Lose),
        ]
    }

    /// Simulates a room's successive owners, and records the messages that they handle.
    struct Owners {
        /// Messages sent to the current owner but not handled yet.
        sent: VecDeque<u32>,
        count: u64,
        handled: Vec<u32>,
    }

    impl Owners {
        /// Switches to the next owner and resends the backlog.
        fn change(&mut self, backlog: &mut Backlog<u32>) {
            let rest = backlog.take_rest();
            *backlog = Backlog::new();
            self.count = 0;
            self.sent = VecDeque::new();
            for (message, _) in rest {
                self.hear(backlog.say(message), message);
            }
        }

        fn hear(&mut self, number: Option<u64>, message: u32) {
            if let Some(number) = number {
                assert_eq!(number, self.count + self.sent.len() as u64 + 1, "numbers have no gap");
                self.sent.push_back(message);
            }
        }
    }

    proptest! {
           #[test]
           fn delivery_is_exactly_once_unless_owner_is_lost(
               steps in prop::collection::vec(step(), 0..200)
           ) {
               let mut backlog = Backlog::new();
               let mut said = 0;
               let mut lost = Vec::new();
               let mut owners = Owners { sent: VecDeque::new(), count: 0, handled: Vec::new() };
               for step in steps.into_iter().chain([Step::Move]) {
                   match step {
                       Step::Say => {
                           said += 1;
                           let number = backlog.say(said);
                           owners.hear(number, said);
                       }
                       Step::Handle => {
                           if let Some(message) = owners.sent.pop_front() {
                               owners.handled.push(message);
                               owners.count += 1;
                           }
                       }
                       Step::Report => drop(backlog.handled(owners.count)),
                       Step::Move => {
                           drop(backlog.handled(owners.count));
    backlog.room_moved();
                           said += 1;
                           prop_assert_eq!(backlog.say(said), None, "it waits for the next owner");
                           owners.change(&mut backlog);
                       }
                       Step::Lose => {
                           lost.extend(owners.sent.iter().copied());
                           let uncertain = backlog.lost(|_| false);
                           prop_assert!(owners.sent.iter().all(|message| uncertain.contains(message)));
                           owners.change(&mut backlog);
                       }
                   }
               }
               owners.handled.extend(owners.sent);
               let expected: Vec<u32> = (1..=said).filter(|message| !lost.contains(message)).collect();
               prop_assert_eq!(owners.handled, expected);
           }
       }
}
