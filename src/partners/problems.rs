//! Reports what keeps this server's rooms from having a standby.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Partners;
use crate::health::ProblemKind;

const PERIOD: Duration = Duration::from_secs(1);
/// Longer than a restart or a failover leaves a server without a standby.
const PATIENCE: Duration = Duration::from_secs(10);

impl Partners {
    /// Never returns.
    pub(super) async fn report_problems(self) {
        let health = self.inner.manager.own_health();
        let mut worked_at = Instant::now();
        let mut standby = None;
        let mut certificate = None;
        loop {
            let problem = self.standby_problem();
            if problem.is_none() {
                worked_at = Instant::now();
            }
            health.update(&mut standby, ProblemKind::NoStandby, problem.filter(|_| worked_at.elapsed() >= PATIENCE));
            health.update(&mut certificate, ProblemKind::ExpiringCertificate, self.inner.endpoint.expiry_warning());
            sleep(PERIOD).await;
        }
    }

    fn standby_problem(&self) -> Option<String> {
        let chosen = self.inner.chosen.borrow();
        let cause = if chosen.iter().all(|partner| partner.round_trip().is_none()) {
            let (server, address) =
                chosen.first().map(|partner| (&partner.server().server_id, partner.peer().address()))?;
            let own = &self.inner.manager.options().server_id;
            format!(
                "{own} does not reach {server} at {address}: if it runs, both need a --relay address that is open for UDP"
            )
        } else {
            self.inner
                .copies
                .was_refused_within(3 * PERIOD)
                .then_some("its standby has no memory for more copies: add servers")?
                .to_owned()
        };
        Some(format!("a crash would return rooms to their last snapshots, because {cause}"))
    }
}
