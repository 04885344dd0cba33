//! Counts death reports for each server.
//!
//! Pure: the caller passes in the times. Every voter keeps a tally, since any of them may lead next.

use std::time::Duration;

use crate::{
    adapter::{REPORT_LIFETIME, WITNESSES},
    model::ServerEpoch,
    raft::types::NodeNumber,
};

/// How long a confirmed death is remembered, in case this node becomes the leader. An older confirmation is unreliable,
/// because another leader may since have received a heartbeat from the server. Failover then waits for lease expiry.
const KNOWN_FOR: Duration = Duration::from_secs(10);

/// Recent death reports, and the deaths that they confirm.
#[derive(Debug, Default)]
pub(super) struct DeathTally {
    /// The server, witness and arrival time of each report.
    reports: Vec<(ServerEpoch, NodeNumber, Duration)>,
    /// Confirmed deaths, each with the time of confirmation.
    known: Vec<(ServerEpoch, Duration)>,
}

impl DeathTally {
    /// Records a report. Returns whether the server's death is now confirmed.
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

    /// Handles a heartbeat from `server`: discards the reports of its death that were received before `arrived`.
    pub(super) fn refute(&mut self, server: &ServerEpoch, arrived: Duration) {
        self.reports.retain(|(reported, _, at)| reported != server || *at >= arrived);
        self.known.retain(|(ended, at)| ended != server || *at >= arrived);
    }

    /// Returns the servers that are confirmed dead.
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
    fn death_is_confirmed_when_two_witnesses_report_the_same_epoch() {
        let mut tally = DeathTally::default();
        assert!(!tally.report(&server(1), 7, ms(0)));
        assert!(!tally.report(&server(1), 7, ms(1)), "the same witness again");
        assert!(!tally.report(&server(2), 8, ms(2)), "another registration");
        assert!(tally.report(&server(1), 8, ms(3)));
        assert_eq!(tally.known(ms(4)).collect::<Vec<_>>(), [&server(1)]);
    }

    #[test]
    fn reports_and_confirmed_deaths_expire() {
        let mut tally = DeathTally::default();
        tally.report(&server(1), 7, ms(0));
        let late = REPORT_LIFETIME + ms(1);
        assert!(!tally.report(&server(1), 8, late));
        assert!(tally.report(&server(1), 7, late));
        assert_eq!(tally.known(late + KNOWN_FOR).count(), 1);
        assert_eq!(tally.known(late + KNOWN_FOR + ms(1)).count(), 0);
    }

    #[test]
    fn only_a_later_heartbeat_refutes_a_report() {
        let mut tally = DeathTally::default();
        tally.report(&server(1), 7, ms(10));
        tally.refute(&server(1), ms(9));
        assert!(tally.report(&server(1), 8, ms(11)));
        tally.refute(&server(1), ms(12));
        assert_eq!(tally.known(ms(12)).count(), 0);
        assert!(!tally.report(&server(1), 8, ms(13)));
    }
}
