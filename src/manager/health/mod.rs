//! Finds what keeps players from joining, and rooms from being saved or restored.
//!
//! The status, the operators' page and the metrics all show this one result. It has two sources: `symptoms` reads the
//! registry when somebody asks, and `reports` collects the problems that only one server can see.

pub(super) mod capacity_warning;
pub(super) mod reports;
mod symptoms;

use std::time::Duration;

use futures_util::future::try_join;
use tokio::time::timeout;

use super::DistributedRoomManager;
use crate::{
    adapter::{AdapterResult, Freshness, Overview},
    calls::health_finding::{HealthFinding, merge},
    health::ProblemKind,
};

impl DistributedRoomManager {
    /// Returns the problems that `GET /status` shows. This method may change with any release.
    #[doc(hidden)]
    pub async fn health(&self) -> Vec<HealthFinding> {
        self.health_within(Duration::from_secs(3)).await
    }

    /// Returns the problems of all servers. A registry that does not answer within `limit` is one of them.
    pub(crate) async fn health_within(&self, limit: Duration) -> Vec<HealthFinding> {
        if self.parts.local.is_starting() {
            return reports::own(&self.parts.local);
        }
        let unusable = |message| vec![HealthFinding::new(ProblemKind::UnusableRegistry, message)];
        let mut findings = match timeout(limit, self.registry_findings()).await {
            Ok(Ok(findings)) => findings,
            Ok(Err(error)) => unusable(error.to_string()),
            Err(_) => unusable(format!("the backend did not answer within {} s", limit.as_secs())),
        };
        findings.extend(self.adapter().node().store_status().as_ref().and_then(symptoms::of_store));
        findings.extend(reports::own(&self.parts.local));
        findings.extend(self.parts.events.health_reports.current());
        merge(findings)
    }

    /// The problems that this server itself has found.
    pub(crate) fn own_health(&self) -> &crate::health::Health {
        &self.parts.local.env.host.health
    }

    async fn registry_findings(&self) -> AdapterResult<Vec<HealthFinding>> {
        let adapter = self.adapter().as_ref();
        let options = self.options();
        let servers = adapter.server_list(Freshness::Cached);
        let (servers, Overview { surveys, backlogs, totals }) =
            try_join(servers, adapter.overview(&options.server_id)).await?;
        let of_rooms = surveys.iter().flat_map(|survey| symptoms::of_rooms(survey, &servers, options.enable_failover));
        let of_servers = symptoms::of_servers(&servers).into_iter().chain(symptoms::of_loads(&servers));
        Ok(symptoms::of_totals(&totals)
            .into_iter()
            .chain(of_rooms)
            .chain(of_servers)
            .chain(symptoms::of_services(&backlogs))
            .collect())
    }
}
