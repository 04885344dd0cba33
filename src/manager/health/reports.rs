//! Shares each server's own problems with all servers.
//!
//! A server repeats an event for as long as it has problems; a healthy server sends nothing. Unlike a record in the
//! registry, an event still arrives when the problem is that writes fail.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{
    adapter::StoreStatus,
    calls::{
        health_finding::{HealthFinding, merge},
        peers::{HealthReport, PeerMessage},
        services::LastLoss,
    },
    clock::millis,
    health::{HealthProblem, ProblemKind},
    manager::local_server::LocalServer,
    model::ServerId,
    registry::limits,
};

/// Interval between a server's reports. It is longer in a large fleet on Redis.
const PERIOD: Duration = Duration::from_secs(1);
/// A report is valid for two intervals plus this time, so that a lost or late event hides no problem.
const MARGIN: Duration = Duration::from_secs(8);
/// How long a loss of data stays a problem. No server can tell when an operator has dealt with it.
const LOSS_SHOWN: Duration = Duration::from_mins(15);

/// The latest report of each other server that has problems, with its time of arrival.
#[derive(Default)]
pub(crate) struct HealthReports(Mutex<BTreeMap<ServerId, (Instant, HealthReport)>>);

impl HealthReports {
    /// Replaces a server's report. It has none when it goes offline.
    pub(crate) fn set(&self, server_id: &ServerId, report: Option<HealthReport>) {
        let mut reports = self.0.lock();
        reports.retain(|sender, received| sender != server_id && is_valid(received));
        reports.extend(report.map(|report| (server_id.clone(), (Instant::now(), report))));
    }

    pub(super) fn current(&self) -> Vec<HealthFinding> {
        let reports = self.0.lock();
        let valid = reports.values().filter(|received| is_valid(received));
        valid.flat_map(|(_, report)| report.findings.iter().chain(&report.failing_views)).cloned().collect()
    }
}

fn is_valid((arrived_at, report): &(Instant, HealthReport)) -> bool {
    millis(arrived_at.elapsed()) < report.valid_ms
}

/// Publishes this server's problems periodically, and one empty report when they are over. Never returns.
pub(crate) async fn publish_problems(local: Arc<LocalServer>) {
    let mut was_degraded = false;
    loop {
        let period = local.adapter.comparison_interval().max(PERIOD);
        let own = own(&local);
        let has_problems = !own.is_empty();
        let (failing_views, findings) = own.into_iter().partition(|finding| finding.kind == ProblemKind::FailingView);
        let report = HealthReport { findings, failing_views, valid_ms: millis(2 * period + MARGIN) };
        // When a large cluster loses its leader, all servers have a problem. They must not all connect to each other.
        let is_cut_off = local.adapter.is_batched() && !local.env.host.lease.may_act();
        if (has_problems || was_degraded)
            && !is_cut_off
            && let Err(error) = local.env.calls.peers.send(None, &PeerMessage::Health(report)).await
        {
            tracing::debug!(%error, "cannot tell the other servers about this server's health");
        }
        was_degraded = has_problems;
        sleep(period).await;
    }
}

/// Returns this server's own problems.
pub(super) fn own(local: &LocalServer) -> Vec<HealthFinding> {
    let problems = local.env.host.health.problems().into_iter().chain(local.env.restarts.problems());
    let problems = problems.chain(local.env.host.failed_admissions.problems());
    let problems = problems.chain(local.env.host.values.value::<LastLoss>().and_then(|last| last.problem()));
    let store = local.adapter.node().store_status();
    let problems = problems.chain(store.iter().flat_map(storage_problems)).chain(data_loss(local));
    let mut problems: Vec<_> = problems.chain(local.adapter.node().problems()).collect();
    if local.is_starting() && problems.iter().all(|problem| problem.kind != ProblemKind::WaitingServer) {
        problems.push(HealthProblem::of_server(ProblemKind::WaitingServer, "this server has not registered yet"));
    }
    let findings = problems.into_iter().map(|problem| HealthFinding {
        rooms: problem.room_id.into_iter().collect(),
        ..HealthFinding::new(problem.kind, limits::reason(&problem.message))
    });
    let findings = findings.chain(local.env.host.lost_rooms.finding());
    merge(findings.map(|finding| HealthFinding { servers: vec![local.options.server_id.clone()], ..finding }).collect())
}

fn data_loss(local: &LocalServer) -> Option<HealthProblem> {
    let seconds = local.adapter.time_since_loss().filter(|time| *time < LOSS_SHOWN)?.as_secs();
    let message = format!(
        "Redis lost data {seconds} s ago, so sleeping rooms may be outdated or gone: check its persistence, and consider restoring its backup"
    );
    Some(HealthProblem::of_server(ProblemKind::LostData, message))
}

fn storage_problems(store: &StoreStatus) -> impl Iterator<Item = HealthProblem> {
    let faults = (!store.problems.is_empty()).then(|| store.problems.join("; "));
    let messages = [(ProblemKind::SmallDisk, store.disk_warning()), (ProblemKind::FaultyStorage, faults)];
    messages.into_iter().filter_map(|(kind, message)| Some(HealthProblem::of_server(kind, message?)))
}
