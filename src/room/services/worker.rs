//! Claims a service's calls from the backlog, and runs them on this server.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::FutureExt;
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout},
};

use super::{Caller, Service, claim::Claim, table::RUNNING_MAX};
use crate::{
    adapter::AdapterResult,
    health::{Health, HealthProblem, ProblemGuard, ProblemKind},
    util::task::{boxed, spawn},
};

/// How often a server looks for the calls that it has not added itself.
const POLL: Duration = Duration::from_secs(1);
/// How long a failed attempt counts as a health problem, if calls still wait. Longer than the longest pause.
const FAILURE_SHOWN: Duration = Duration::from_mins(2);

struct Worker {
    caller: Arc<Caller>,
    service: Arc<Service>,
    health: Health,
    problem: Option<ProblemGuard>,
    running: JoinSet<()>,
}

impl Caller {
    /// Starts a worker for each service.
    pub(in crate::room) async fn start(self: &Arc<Self>, health: &Health) {
        for service in self.table.all() {
            let (caller, health) = (Arc::clone(self), health.clone());
            let worker = Worker { caller, service, health, problem: None, running: JoinSet::new() };
            spawn(self.tasks.track_future(self.stopped.clone().run_until_cancelled_owned(worker.run())).map(drop));
        }
        // A server without such a service ends the reports. Any server that still has one resumes them.
        if let Ok(Some(backlog)) = self.adapter.writable().await
            && let Err(error) = backlog.report_room_ends(self.end_service.get()).await
        {
            tracing::warn!(%error, "the registry was not told whether to report the ends of rooms");
        }
    }

    /// Waits for the running calls, and for those of the rooms that have just ended.
    pub(in crate::room) async fn finish(&self, patience: Duration) {
        self.stopping.cancel();
        self.tasks.close();
        let _ = timeout(patience, self.tasks.wait()).await;
    }
}

impl Worker {
    async fn run(mut self) {
        let mut poll = interval(POLL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_due = false;
        loop {
            tokio::select! {
                biased;
                () = self.caller.stopping.cancelled() => return self.finish().await,
                // The backend reports its own outages.
                _ = poll.tick() => is_due |= self.survey().await.unwrap_or(false),
                () = self.service.added.notified() => is_due = true,
                Some(_) = self.running.join_next() => {}
            }
            is_due = is_due && self.claim().await.unwrap_or(false);
        }
    }

    async fn finish(&mut self) {
        let is_kept = !matches!(self.caller.adapter.writable().await, Ok(Some(backlog)) if !backlog.outlives_process());
        while self.claim().await.unwrap_or(false) && !is_kept {
            self.running.join_next().await;
        }
        while self.running.join_next().await.is_some() {}
    }

    /// Starts as many due calls as there are places. Returns whether more may be due.
    async fn claim(&mut self) -> AdapterResult<bool> {
        while self.running.try_join_next().is_some() {}
        let Ok(places @ 1..) = u32::try_from(RUNNING_MAX - self.running.len()) else { return Ok(true) };
        let Some(backlog) = self.caller.adapter.writable().await? else { return Ok(false) };
        for stored in backlog.claim_calls(&self.service.name, places).await? {
            let claim = Claim { caller: Arc::clone(&self.caller), service: Arc::clone(&self.service), stored };
            self.running.spawn(boxed(claim.run()));
        }
        Ok(self.running.len() == RUNNING_MAX)
    }

    /// Publishes the state of the backlog. Returns whether a call is due.
    async fn survey(&mut self) -> AdapterResult<bool> {
        let Some(backlog) = self.caller.adapter.writable().await? else {
            self.report_failures(false);
            return Ok(false);
        };
        let name = &self.service.name;
        if self.caller.end_service.get() == Some(name) {
            backlog.report_room_ends(Some(name)).await?;
        }
        let summary = backlog.backlogs().await?.remove(name).unwrap_or_default();
        self.service.is_full.store(summary.is_full, Ordering::Relaxed);
        for (state, count) in [("waiting", summary.waiting), ("failed", summary.failed)] {
            metrics::gauge!("roomraft_service_requests", "service" => name.to_string(), "state" => state)
                .set(u32::try_from(count).unwrap_or(u32::MAX));
        }
        self.report_failures(summary.waiting == 0);
        Ok(summary.is_due)
    }

    fn report_failures(&mut self, is_drained: bool) {
        let mut failed_at = self.service.failed_at.lock();
        failed_at.take_if(|failed_at| is_drained || Instant::now() > *failed_at + FAILURE_SHOWN);
        if failed_at.is_some() != self.problem.is_some() {
            let name = &self.service.name;
            let message = format!(
                "service {name} keeps failing, and its requests wait: the log and /admin/service-requests show why"
            );
            let problem = HealthProblem { kind: ProblemKind::FailingService, room_id: None, message };
            self.problem = failed_at.map(|_| self.health.report(problem));
        }
    }
}
