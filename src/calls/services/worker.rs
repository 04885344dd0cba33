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

use super::{
    Caller, Service,
    claim::Claim,
    places::{Places, RETRIES_MAX},
};
use crate::{
    adapter::AdapterResult,
    health::{Health, HealthProblem, ProblemGuard, ProblemKind},
    util::task::{boxed, spawn},
};

/// How often a server looks for the calls that it has not added itself.
const POLL: Duration = Duration::from_secs(1);
/// How long a failed attempt counts as a health problem, if calls still wait. Longer than the longest pause.
const FAILURE_SHOWN: Duration = Duration::from_mins(2);
/// How long a stopping server takes to give its unfinished calls back.
const RELEASE_MAX: Duration = Duration::from_secs(1);

struct Worker {
    caller: Arc<Caller>,
    service: Arc<Service>,
    health: Health,
    problem: Option<ProblemGuard>,
    places: Places,
    first_attempts: JoinSet<bool>,
    retries: JoinSet<bool>,
}

impl Caller {
    /// Starts a worker for each service.
    pub(crate) fn start(self: &Arc<Self>, health: &Health) {
        for service in self.table.all() {
            let caller = Arc::clone(self);
            let health = health.clone();
            let (problem, places, first_attempts, retries) = Default::default();
            let worker = Worker { caller, service, health, problem, places, first_attempts, retries };
            spawn(self.tasks.track_future(self.stopped.clone().run_until_cancelled_owned(worker.run())).map(drop));
        }
    }

    /// A server without such a service ends the reports. Any server that still has one resumes them.
    pub(crate) async fn declare_end_service(self: Arc<Self>) {
        if let Err(error) = self.adapter.report_room_ends(self.end_service.get()).await {
            tracing::warn!(%error, "the registry was not told whether to report the ends of rooms");
        }
    }

    /// Waits for the running calls, and for those of the rooms that have just ended.
    pub(crate) async fn finish(&self, patience: Duration) {
        self.stopping.cancel();
        self.tasks.close();
        if timeout(patience, self.tasks.wait()).await.is_err() {
            self.given_up.cancel();
            let _ = timeout(RELEASE_MAX, self.tasks.wait()).await;
        }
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
                Some(ended) = self.first_attempts.join_next() => self.note_end(false, ended.unwrap_or(false)),
                Some(ended) = self.retries.join_next() => {
                    let had_no_place = count(&self.retries) + 1 >= RETRIES_MAX;
                    self.note_end(true, ended.unwrap_or(false));
                    is_due |= had_no_place || self.places.allows_early();
                }
            }
            is_due = is_due && self.claim().await.unwrap_or(false);
        }
    }

    async fn finish(&mut self) {
        let is_kept = self.caller.adapter.outlives_process();
        // A call that is given up is due again at once.
        while !self.caller.given_up.is_cancelled()
            && self.claim().await.unwrap_or(false)
            && !is_kept
            && self.join_next().await
        {}
        while self.join_next().await {}
    }

    async fn join_next(&mut self) -> bool {
        tokio::select! {
            Some(_) = self.first_attempts.join_next() => true,
            Some(_) = self.retries.join_next() => true,
            else => false,
        }
    }

    fn note_end(&mut self, was_retry: bool, has_succeeded: bool) {
        if has_succeeded { self.places.note_success(was_retry, Instant::now()) } else { self.places.note_failure() }
    }

    /// Starts as many calls as there are places. Returns whether more may be due.
    async fn claim(&mut self) -> AdapterResult<bool> {
        while let Some(ended) = self.first_attempts.try_join_next() {
            self.note_end(false, ended.unwrap_or(false));
        }
        while let Some(ended) = self.retries.try_join_next() {
            self.note_end(true, ended.unwrap_or(false));
        }
        let places = self.places.free(count(&self.first_attempts), count(&self.retries));
        let retries_before = count(&self.retries);
        if places.all == 0 {
            return Ok(true);
        }
        let calls = self.caller.adapter.claim_calls(&self.service.name, places).await?;
        let is_full = calls.len() == places.all as usize;
        for stored in calls {
            let running = if stored.attempts > 1 { &mut self.retries } else { &mut self.first_attempts };
            let claim = Claim { caller: Arc::clone(&self.caller), service: Arc::clone(&self.service), stored };
            running.spawn(boxed(claim.run()));
        }
        let lacks_places = is_full || count(&self.retries) + 1 >= RETRIES_MAX;
        // With places left, no call pauses.
        self.places.note_claim(if lacks_places { count(&self.retries) - retries_before } else { places.early });
        Ok(is_full)
    }

    /// Publishes the state of the backlog. Returns whether a call is due.
    async fn survey(&mut self) -> AdapterResult<bool> {
        if !self.caller.has_backlog {
            self.report_failures(false);
            return Ok(false);
        }
        let name = &self.service.name;
        if self.caller.end_service.get() == Some(name) {
            self.caller.adapter.report_room_ends(Some(name)).await?;
        }
        let summary = self.caller.adapter.backlogs().await?.remove(name).unwrap_or_default();
        self.service.is_full.store(summary.is_full, Ordering::Relaxed);
        for (state, count) in [("waiting", summary.waiting), ("failed", summary.failed)] {
            metrics::gauge!("roomraft_service_requests", "service" => name.to_string(), "state" => state)
                .set(u32::try_from(count).unwrap_or(u32::MAX));
        }
        self.report_failures(summary.waiting == 0);
        Ok(summary.is_due || (summary.postponed_ms > 0 && self.places.allows_early()))
    }

    fn report_failures(&mut self, is_drained: bool) {
        let mut failed_at = self.service.failed_at.lock();
        failed_at.take_if(|failed_at| is_drained || Instant::now() > *failed_at + FAILURE_SHOWN);
        if failed_at.is_some() != self.problem.is_some() {
            let name = &self.service.name;
            let message = format!(
                "service {name} keeps failing, and its requests wait: the log and `roomraft backlog {name}` show why"
            );
            let problem = HealthProblem { kind: ProblemKind::FailingService, room_id: None, message };
            self.problem = failed_at.map(|_| self.health.report(problem));
        }
    }
}

fn count(running: &JoinSet<bool>) -> u32 {
    u32::try_from(running.len()).unwrap_or(u32::MAX)
}
