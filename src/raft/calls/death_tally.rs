//! Counts the reports that a server's process has ended.
//!
//! Pure: the caller passes in the times. Every voter keeps a tally, since any of them may lead next.

use std::time::Duration;

use crate::{
    adapter::{REPORT_LIFETIME, WITNESSES},
    model::ServerEpoch,
    raft::types::NodeNumber,
};

/// How long a known end waits for this node to lead. A server that is still registered after that is left to its lease:
/// another leader may have heard from it.
const KNOWN_FOR: Duration = Duration::from_secs(10);

/// The recent reports, and the ends that follow from them.
#[derive(Debug, Default)]
pub(super) struct DeathTally {
    /// When each witness has reported each server.
    reports: Vec<(ServerEpoch, NodeNumber, Duration)>,
    /// When enough witnesses had agreed.
    known: Vec<(ServerEpoch, Duration)>,
}

impl DeathTally {
    /// Counts a report. Returns whether the server's end is known now.
    pub(super) fn report(&mut self, server: &ServerEpoch, witness: NodeNumber, now: Duration) -> bool {
        self.forget_old(now);
        self.reports.retain(|(reported, by, _)| reported != server || *by != witness);
        self.reports.push((server.clone(), witness, now));
        if self.reports.iter().filter(|(reported, ..)| reported == server).count() >= WITNESSES {
            self.known.retain(|(ended, _)| ended != server);
            self.known.push((server.clone(), now));
        }
        self.known.iter().any(|(ended, _)| ended == server)
    }

    /// A heartbeat that arrived after a report shows that the report was wrong.
    pub(super) fn refute(&mut self, server: &ServerEpoch, arrived: Duration) {
        self.reports.retain(|(reported, _, at)| reported != server || *at >= arrived);
        self.known.retain(|(ended, at)| ended != server || *at >= arrived);
    }

    /// The servers whose end is known.
    pub(super) fn known(&mut self, now: Duration) -> impl Iterator<Item = &ServerEpoch> {
        self.forget_old(now);
        self.known.iter().map(|(ended, _)| ended)
    }

    fn forget_old(&mut self, now: Duration) {
        self.reports.retain(|(.., at)| now.saturating_sub(*at) <= REPORT_LIFETIME);
        self.known.retain(|(_, at)| now.saturating_sub(*at) <= KNOWN_FOR);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, ServerId};

    fn server(epoch: u64) -> ServerEpoch {
        ServerEpoch { server_id: ServerId::new("s1").expect("a name"), epoch: Epoch(epoch) }
    }

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn an_end_needs_two_witnesses_of_one_registration() {
        let mut tally = DeathTally::default();
        assert!(!tally.report(&server(1), 7, ms(0)));
        assert!(!tally.report(&server(1), 7, ms(1)), "the same witness again");
        assert!(!tally.report(&server(2), 8, ms(2)), "another registration");
        assert!(tally.report(&server(1), 8, ms(3)));
        assert_eq!(tally.known(ms(4)).collect::<Vec<_>>(), [&server(1)]);
    }

    #[test]
    fn old_reports_and_old_ends_do_not_count() {
        let mut tally = DeathTally::default();
        tally.report(&server(1), 7, ms(0));
        let late = REPORT_LIFETIME + ms(1);
        assert!(!tally.report(&server(1), 8, late));
        assert!(tally.report(&server(1), 7, late));
        assert_eq!(tally.known(late + KNOWN_FOR).count(), 1);
        assert_eq!(tally.known(late + KNOWN_FOR + ms(1)).count(), 0);
    }

    #[test]
    fn only_a_heartbeat_from_after_a_report_refutes_it() {
        let mut tally = DeathTally::default();
        tally.report(&server(1), 7, ms(10));
        tally.refute(&server(1), ms(9));
        assert!(tally.report(&server(1), 8, ms(11)));
        tally.refute(&server(1), ms(12));
        assert_eq!(tally.known(ms(12)).count(), 0);
        assert!(!tally.report(&server(1), 8, ms(13)));
    }
}
