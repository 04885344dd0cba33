//! Compares this server's system clock with those of the cluster: the Raft voters, or Redis.
//!
//! The agreed time anchors the server's [`Clock`], which then ignores a system clock that differs from it. So a jump
//! takes effect only once a majority has confirmed it, and rooms need no check of their own.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, timeout_at};

use super::local_server::LocalServer;
use crate::{
    adapter::BackendNode,
    clock::{Clock, ClockReading, TOLERANCE_MS, millis},
    health::{HealthProblem, ProblemGuard, ProblemKind},
};

/// Interval between comparisons while the clocks agree.
const PERIOD: Duration = Duration::from_secs(15);
/// Interval for looking for a jump, and between comparisons while the clocks are not known to agree.
const SHORT_PERIOD: Duration = Duration::from_secs(1);
/// A later answer is too imprecise to count.
const ANSWER_MAX: Duration = Duration::from_secs(2);

pub(super) struct ClockCheck {
    local: Arc<LocalServer>,
    due: Instant,
    problem: Option<(&'static str, ProblemGuard)>,
}

impl ClockCheck {
    pub(super) fn new(local: Arc<LocalServer>) -> Self {
        Self { local, due: Instant::now(), problem: None }
    }

    pub(super) async fn run(mut self) {
        while self.local.options.clock.reading().is_some() {
            sleep(SHORT_PERIOD).await;
            if self.due <= Instant::now() || self.local.options.clock.reading().and_then(own_error).is_some() {
                self.compare().await;
            }
        }
    }

    /// Compares the clocks unless this server has an agreed time already.
    pub(super) async fn ensure_anchored(&mut self) {
        if self.local.options.clock.reading().is_some_and(|own| own.agreed_ms.is_none()) {
            self.compare().await;
        }
    }

    async fn compare(&mut self) {
        let clock = &self.local.options.clock;
        let Some(poll) = Poll::take(self.local.adapter.node(), clock).await else { return };
        if let Some(agreed_ms) = poll.agreed_ms() {
            clock.anchor(agreed_ms, poll.at);
        }
        let problem = clock.reading().and_then(own_error).or_else(|| poll.dispute());
        let is_settled = problem.is_none() && poll.majority_ms().is_some();
        self.due = Instant::now() + if is_settled { PERIOD } else { Duration::ZERO };
        self.report(problem);
    }

    /// Logs and lists a problem when it begins or changes.
    fn report(&mut self, problem: Option<Disagreement>) {
        let Some(Disagreement { text, by_ms }) = problem else {
            if self.problem.take().is_some() {
                tracing::info!("this server's clock agrees with the cluster again");
            }
            return;
        };
        if self.problem.as_ref().is_none_or(|(reported, _)| *reported != text) {
            let seconds = by_ms / 1000;
            let message =
                format!("this server's clock {text} by {seconds} s, and timers follow the last agreed time: check NTP");
            tracing::error!("{message}");
            let problem = HealthProblem { kind: ProblemKind::WrongClock, room_id: None, message };
            self.problem = Some((text, self.local.env.host.health.report(problem)));
        }
    }
}

/// How this server's system clock differs from another time.
#[derive(Debug, Clone, Copy)]
struct Disagreement {
    text: &'static str,
    by_ms: u64,
}

fn own_error(own: ClockReading) -> Option<Disagreement> {
    let agreed_ms = own.agreed_ms?;
    let text = if own.system_ms > agreed_ms { "is ahead of the cluster" } else { "is behind the cluster" };
    Some(Disagreement { text, by_ms: own.system_ms.abs_diff(agreed_ms) }).filter(|error| error.by_ms > TOLERANCE_MS)
}

/// The readings of the cluster's clocks, all converted to one moment.
#[derive(Debug)]
struct Poll {
    /// That moment, as the time since boot.
    at: Duration,
    own: ClockReading,
    others: Vec<ClockReading>,
    /// The number of clocks, including this server's and those that have not answered.
    clocks: usize,
}

impl Poll {
    /// Collects readings until a majority agrees, so that a dead node causes no delay.
    async fn take(node: &dyn BackendNode, clock: &Clock) -> Option<Self> {
        let at = clock.boot();
        let own = clock.reading()?;
        let deadline = Instant::now() + ANSWER_MAX;
        let mut answers: FuturesUnordered<_> = node.read_other_clocks().into_iter().collect();
        let mut poll = Self { at, own, others: Vec::new(), clocks: answers.len() + 1 };
        while poll.majority_ms().is_none()
            && let Ok(Some(answer)) = timeout_at(deadline, answers.next()).await
        {
            let round_trip = clock.boot().saturating_sub(at);
            let earlier = |ms: u64| ms.saturating_sub(millis(round_trip / 2));
            // A paused process can find an answer after its deadline.
            if let Some(ClockReading { system_ms, agreed_ms }) = answer.filter(|_| round_trip <= ANSWER_MAX) {
                poll.others.push(ClockReading { system_ms: earlier(system_ms), agreed_ms: agreed_ms.map(earlier) });
            }
        }
        Some(poll)
    }

    fn system_times(&self) -> impl Iterator<Item = u64> {
        std::iter::once(&self.own).chain(&self.others).map(|reading| reading.system_ms)
    }

    /// Returns a time that most system clocks agree with, preferably this server's.
    fn majority_ms(&self) -> Option<u64> {
        let agreeing = |ms: u64| self.system_times().filter(|other| other.abs_diff(ms) <= TOLERANCE_MS).count();
        self.system_times().find(|ms| 2 * agreeing(*ms) > self.clocks)
    }

    /// Returns the time to use from now on; `None` if nothing changes. Without a majority, an earlier agreement holds.
    /// If there is none either, the earliest clock wins, because it fires no timer early.
    fn agreed_ms(&self) -> Option<u64> {
        let is_new = self.own.agreed_ms.is_none() && !self.others.is_empty();
        let inherited = self.others.iter().filter_map(|other| other.agreed_ms).min();
        self.majority_ms().or(inherited.or_else(|| self.system_times().min()).filter(|_| is_new))
    }

    /// Reports another clock that differs, if there is no majority to tell which one is wrong.
    fn dispute(&self) -> Option<Disagreement> {
        let by_ms = self.system_times().map(|ms| ms.abs_diff(self.own.system_ms)).max()?;
        let text = "differs from that of Redis or another node";
        (by_ms > TOLERANCE_MS && self.majority_ms().is_none()).then_some(Disagreement { text, by_ms })
    }
}
