//! Decides what a witness makes of a connection that was closed without a close notice.
//!
//! Pure: the caller passes in what it has learnt, with the time since it asked. The close alone proves nothing, since
//! anything on the way can reset a connection. The process has ended only if it has lost its port and is silent over QUIC.

use std::time::Duration;

/// How long a live server may take to answer, beside the time on the network.
const ANSWER_MIN: Duration = Duration::from_millis(15);
/// How many round trips are added to that.
const ROUND_TRIPS: u32 = 3;
/// How much longer the check may take. A witness that was held up for longer knows nothing current.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// What a witness learns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The process has answered, over QUIC or at its port.
    Answered,
    /// Nothing listens at its port, or another process does.
    PortLost,
    /// The port cannot be asked.
    PortUnknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Alive,
    Ended,
    /// Left to the lease.
    Unclear,
    /// None before this time since the question, unless more is learnt.
    Pending(Duration),
}

#[derive(Debug)]
pub(super) struct LivenessCheck {
    round_trip: Duration,
    evidence: Vec<Evidence>,
}

impl LivenessCheck {
    /// `round_trip`: as QUIC has measured it.
    pub(super) fn new(round_trip: Duration) -> Self {
        Self { round_trip, evidence: Vec::new() }
    }

    pub(super) fn learn(&mut self, evidence: Evidence, elapsed: Duration) {
        // The port's answer is a newer sample of the round trip, with the time that this witness needed to see it.
        if evidence == Evidence::PortLost {
            self.round_trip = self.round_trip.max(elapsed / 2);
        }
        self.evidence.push(evidence);
    }

    pub(super) fn verdict(&self, elapsed: Duration) -> Verdict {
        let has = |evidence| self.evidence.contains(&evidence);
        let answer_max = ANSWER_MIN + self.round_trip * ROUND_TRIPS;
        if has(Evidence::Answered) {
            Verdict::Alive
        } else if has(Evidence::PortUnknown) || elapsed >= answer_max + DELAY_MAX {
            Verdict::Unclear
        } else if !has(Evidence::PortLost) {
            Verdict::Pending(answer_max + DELAY_MAX)
        } else if elapsed < answer_max {
            Verdict::Pending(answer_max)
        } else {
            Verdict::Ended
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Evidence::*, *};

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn verdict(round_trip_ms: u64, learnt: &[(Evidence, u64)], at_ms: u64) -> Verdict {
        let mut check = LivenessCheck::new(ms(round_trip_ms));
        for (evidence, elapsed_ms) in learnt {
            check.learn(*evidence, ms(*elapsed_ms));
        }
        check.verdict(ms(at_ms))
    }

    #[test]
    fn a_process_has_ended_once_it_has_lost_its_port_and_had_the_time_to_answer() {
        assert_eq!(verdict(1, &[(PortLost, 1)], 17), Verdict::Pending(ms(18)));
        assert_eq!(verdict(1, &[(PortLost, 1)], 18), Verdict::Ended);
    }

    #[test]
    fn the_wait_follows_the_round_trip() {
        assert_eq!(verdict(100, &[(PortLost, 1)], 200), Verdict::Pending(ms(315)));
        assert_eq!(verdict(1, &[(PortLost, 200)], 200), Verdict::Pending(ms(315)), "the link has become slow");
    }

    #[test]
    fn an_answer_outweighs_a_lost_port() {
        assert_eq!(verdict(1, &[(PortLost, 1), (Answered, 30)], 30), Verdict::Alive);
    }

    #[test]
    fn silence_alone_is_left_to_the_lease() {
        assert!(matches!(verdict(1, &[], 1_000), Verdict::Pending(_)));
        assert_eq!(verdict(1, &[], 1_018), Verdict::Unclear);
        assert_eq!(verdict(1, &[(PortUnknown, 1)], 20), Verdict::Unclear);
    }

    #[test]
    fn a_witness_that_was_held_up_reports_nothing() {
        assert_eq!(verdict(1, &[(PortLost, 1)], 5_000), Verdict::Unclear);
    }
}
