//! Runs on the leader: renews and expires server leases, and proposes `Operation::Tick` when a registry deadline is
//! due.
//!
//! Heartbeats are not written to the Raft log: the leader keeps the leases in memory. After a heartbeat arrives, the
//! leader confirms its leadership with a quorum before renewing, so a deposed leader renews nothing. A new leader
//! grants every server one full lease. Expiry is a command in the log.
//!
//! The heartbeat response carries the lease length, and servers rely only on that value.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{applied::has_applied, leader::Leader, lease_watch::LeaseWatch, route::COMMIT_MAX};
use crate::{
    adapter::WITNESSED,
    clock::{Clock, millis},
    model::{ServerEpoch, ServerId, ServerRegistration, ServerStatus},
    raft::{
        heartbeats::Urgency,
        peers::messages::ApplicationRefusal,
        storage::{RaftHandle, state::shared_registry::SharedRegistry},
        timing::Timing,
        types::NodeNumber,
    },
    registry::{Operation, Registry, Rejection, Reply},
    util::{gather::Gather, task::boxed},
};

/// Maximum interval between lease checks.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// The same on the other nodes, which only observe the time.
const IDLE_CHECK_EVERY: Duration = Duration::from_millis(250);
/// Minimum interval between proposals.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// How long a heartbeat waits for the log to be applied.
const APPLY_MAX: Duration = Duration::from_secs(2);
/// The longest time without a command while a deadline exists. A new leader loses the time since the last command.
const STAMP_AGE_MAX_MS: u64 = 10_000;

/// The leader's answer to a heartbeat.
#[derive(Debug)]
pub(in crate::raft) enum Renewal {
    /// The lease is renewed for this long, counted from when the heartbeat was sent.
    Granted(Duration),
    /// The registration is no longer valid. The reply contains the reason.
    Over(Reply),
}

/// Renews and expires the servers' leases. Exists on every node, but is active only on the leader.
#[derive(Debug)]
pub(in crate::raft) struct Leases {
    raft: RaftHandle,
    registry: SharedRegistry,
    leader: Arc<Leader>,
    clock: Clock,
    timing: Timing,
    watch: Mutex<LeaseWatch>,
    /// Notified when a server's death is confirmed.
    reported: Notify,
}

impl Leases {
    pub(in crate::raft) fn new(
        raft: RaftHandle,
        registry: SharedRegistry,
        leader: Arc<Leader>,
        clock: Clock,
        timing: Timing,
    ) -> Self {
        let timeouts = timing.current();
        let watch = Mutex::new(LeaseWatch::new(timeouts.lease, timeouts.raft.heartbeat));
        Self { raft, registry, leader, clock, timing, watch, reported: Notify::new() }
    }

    /// Records a witness's death report. Returns whether the death is now confirmed.
    pub(super) fn report(&self, server: &ServerEpoch, witness: NodeNumber) -> bool {
        let is_known = self.watch.lock().report(server, witness, self.clock.boot());
        if is_known {
            self.reported.notify_one();
        }
        is_known
    }

    /// Renews the lease of a server.
    pub(in crate::raft) async fn heartbeat(&self, server: &ServerEpoch) -> Result<Renewal, ApplicationRefusal> {
        let arrived = self.clock.boot();
        let seen_ms = self.clock.wall_ms();
        let log_id = self.leader.confirm(Urgency::Soon).await?;
        if !has_applied(&self.raft, &self.registry, log_id, APPLY_MAX).await {
            return Err(ApplicationRefusal::NotReady("it has not applied its log in time".to_owned()));
        }
        // Hold the lock so that no expiry is proposed between the check and the renewal.
        let mut watch = self.watch.lock();
        let (refusal, limit) = self.registry.read(|registry| (refusal(registry, server), lease_limit(registry)));
        if let Some(refusal) = refusal {
            return Ok(Renewal::Over(refusal));
        }
        if limit.is_zero() {
            return Err(ApplicationRefusal::NotReady("the members have not agreed on leases yet".to_owned()));
        }
        if watch.renew(server, arrived, seen_ms) {
            return Ok(Renewal::Granted(watch.granted(limit)));
        }
        Err(ApplicationRefusal::NotReady(format!("the lease of {} has ended", server.server_id)))
    }

    /// Arrival time of each server's last heartbeat, in Unix milliseconds.
    pub(in crate::raft) fn last_heartbeats(&self) -> BTreeMap<ServerId, u64> {
        let servers: Vec<ServerEpoch> =
            self.registry.read(|registry| registry.servers().map(ServerRegistration::server_epoch).collect());
        let watch = self.watch.lock();
        let seen = servers.into_iter().filter_map(|server| Some((watch.seen_ms(&server)?, server.server_id)));
        seen.map(|(seen_ms, server_id)| (server_id, seen_ms)).gather()
    }

    /// Proposes commands for expired leases and registry deadlines while this node leads. Never returns. Keeps checking
    /// leases during a commit, which can take long on slow disks.
    pub(in crate::raft) async fn run(self: Arc<Self>) {
        let mut proposed = JoinSet::new();
        loop {
            self.leader.observe_time();
            let term = self.leader.term();
            let (period, until_due) = match term {
                None => {
                    self.watch.lock().step_down();
                    (IDLE_CHECK_EVERY, None)
                }
                Some(term) => {
                    let due = self.check(term);
                    if due.is_empty() {
                        (CHECK_EVERY, self.until_due(term))
                    } else {
                        if proposed.is_empty() {
                            proposed.spawn(boxed(propose(Arc::clone(&self.leader), due)));
                        }
                        (CHECK_EVERY, None)
                    }
                }
            };
            tokio::select! {
                Some(_) = proposed.join_next() => {}
                () = self.reported.notified() => {}
                () = self.leader.wait_for_term(), if term.is_none() => {}
                () = self.timing.next_check(period) => {}
                () = sleep(until_due.unwrap_or(period)), if until_due.is_some() => {}
            }
        }
    }

    /// Checks the leases and deadlines, and returns the operations to propose.
    fn check(&self, term: u64) -> Vec<Operation> {
        let boot = self.clock.boot();
        let now_ms = self.leader.now_ms(term);
        let answered = self.leader.quorum_silence().map(|silence| boot.saturating_sub(silence));
        let mut watch = self.watch.lock();
        let (alive, tick, limit) = self.registry.read(|registry| {
            let alive = registry.servers().filter(|server| server.status != ServerStatus::Offline);
            let alive: BTreeSet<ServerEpoch> = alive.map(ServerRegistration::server_epoch).gather();
            (alive, needs_tick(registry, now_ms), lease_limit(registry))
        });
        watch.adapt(term, self.timing.current().lease, limit, boot);
        let length = watch.length();
        let reason = || format!("no heartbeat within its lease of {} ms", length.as_millis());
        let ended = watch.check(term, boot, answered, limit, alive).into_iter();
        let expired = ended.map(|server| Operation::ExpireServer { server, reason: reason() });
        let witnessed = watch.witnessed().into_iter();
        let expired =
            expired.chain(witnessed.map(|server| Operation::ExpireServer { server, reason: WITNESSED.into() }));
        let limited = watch.next_limit(limit, boot).map(|limit| Operation::LimitLeases { lease_ms: millis(limit) });
        expired.chain(limited).chain(tick.then_some(Operation::Tick)).collect()
    }

    /// The time until a lease or a deadline ends, if the next check may be too late for it.
    fn until_due(&self, term: u64) -> Option<Duration> {
        let now_ms = self.leader.now_ms(term);
        let deadline = self.registry.read(Registry::next_deadline);
        let deadline = deadline.map(|deadline| Duration::from_millis(deadline.saturating_sub(now_ms)));
        let lease = self.watch.lock().next_end().map(|end| end.saturating_sub(self.clock.boot()));
        let soonest = deadline.into_iter().chain(lease).min().filter(|soonest| *soonest < CHECK_EVERY);
        soonest.map(|soonest| soonest.max(PAUSE_MIN))
    }
}

/// Proposes the due operations. If they do not commit, the next check finds them again.
async fn propose(leader: Arc<Leader>, due: Vec<Operation>) {
    let committed = matches!(timeout(COMMIT_MAX, leader.propose_internal(due)).await, Ok(Ok(_)));
    sleep(if committed { PAUSE_MIN } else { CHECK_EVERY }).await;
}

fn needs_tick(registry: &Registry, now_ms: u64) -> bool {
    let next_stamp_ms = registry.now_ms().saturating_add(STAMP_AGE_MAX_MS);
    registry.next_deadline().is_some_and(|deadline| deadline.min(next_stamp_ms) <= now_ms)
}

/// The longest lease that a leader may grant. Zero until a limit is committed.
fn lease_limit(registry: &Registry) -> Duration {
    Duration::from_millis(registry.lease_max_ms())
}

/// Returns the rejection to send if `server` is not registered with this epoch.
fn refusal(registry: &Registry, server: &ServerEpoch) -> Option<Reply> {
    match registry.server(&server.server_id).filter(|record| record.status != ServerStatus::Offline) {
        None => Some(Reply::Rejected(Rejection::ServerUnknown(server.server_id.clone()))),
        Some(record) if record.epoch != server.epoch => Some(Reply::Fenced { present: record.epoch }),
        Some(_) => None,
    }
}
