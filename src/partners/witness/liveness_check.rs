//! Decides whether a process has died after its connection closed without a close notice.
//!
//! The close alone proves nothing, since any middlebox can reset a connection. A process counts as dead only if it has
//! lost its TCP port and does not respond over QUIC. No I/O: the caller passes in the evidence and the elapsed time.

use std::time::Duration;

/// Response time allowed for a live server, excluding network latency.
const ANSWER_MIN: Duration = Duration::from_millis(15);
/// Number of round trips added to `ANSWER_MIN`.
const ROUND_TRIPS: u32 = 3;
/// Grace period after the response deadline. If a check takes longer, its evidence is stale and no death is reported.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The result of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The process has answered, over QUIC or at its port.
    Answered,
    /// The port is closed, or belongs to another process.
    PortLost,
    /// The probe of the port was inconclusive.
    PortUnknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Alive,
    Ended,
    /// Inconclusive: failover waits for the lease to expire.
    Unclear,
    /// No verdict until this much time has elapsed, unless new evidence arrives.
    Pending(Duration),
}

#[derive(Debug)]
pub(super) struct LivenessCheck {
    round_trip: Duration,
    evidence: Vec<Evidence>,
}

impl LivenessCheck {
    /// Starts a check. `round_trip` is QUIC's estimate of the round-trip time to the watched server.
    pub(super) fn new(round_trip: Duration) -> Self {
        Self { round_trip, evidence: Vec::new() }
    }

    pub(super) fn learn(&mut self, evidence: Evidence, elapsed: Duration) {
        // Raise the round-trip estimate if the port probe was slow: the network or this witness may be overloaded.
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
    fn process_is_dead_if_its_port_is_lost_and_it_does_not_respond() {
        assert_eq!(verdict(1, &[(PortLost, 1)], 17), Verdict::Pending(ms(18)));
        assert_eq!(verdict(1, &[(PortLost, 1)], 18), Verdict::Ended);
    }

    #[test]
    fn timeout_scales_with_round_trip_time() {
        assert_eq!(verdict(100, &[(PortLost, 1)], 200), Verdict::Pending(ms(315)));
        assert_eq!(verdict(1, &[(PortLost, 200)], 200), Verdict::Pending(ms(315)), "the link has become slow");
    }

    #[test]
    fn process_that_responds_is_alive_even_if_its_port_is_lost() {
        assert_eq!(verdict(1, &[(PortLost, 1), (Answered, 30)], 30), Verdict::Alive);
    }

    #[test]
    fn missing_response_alone_does_not_prove_that_a_process_died() {
        assert!(matches!(verdict(1, &[], 1_000), Verdict::Pending(_)));
        assert_eq!(verdict(1, &[], 1_018), Verdict::Unclear);
        assert_eq!(verdict(1, &[(PortUnknown, 1)], 20), Verdict::Unclear);
    }

    #[test]
    fn stalled_witness_does_not_report_a_death() {
        assert_eq!(verdict(1, &[(PortLost, 1)], 5_000), Verdict::Unclear);
    }
}
