//! The thread that finds blocked hooks. It sleeps while no room runs.

use std::{
    sync::{
        Arc, LazyLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, Thread},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::{Activity, SLOW, WORK, WatchedRoom, Worker, own_time::OwnTime};
use crate::{
    health::{HealthProblem, ProblemGuard, ProblemKind},
    util::task::spawn,
};

const PERIOD: Duration = Duration::from_millis(20);
/// The most time that one sample counts for, so that no hook is blamed for a pause of the whole process.
const PERIOD_MAX: Duration = Duration::from_millis(50);
/// A hook is reported as blocked after this time.
const BLOCKED: Duration = Duration::from_secs(1);

static NEW_WORKERS: Mutex<Vec<Weak<Worker>>> = Mutex::new(Vec::new());
static IS_PARKED: AtomicBool = AtomicBool::new(false);
static SAMPLER: LazyLock<Option<Thread>> = LazyLock::new(|| {
    let started = thread::Builder::new().name("watchdog".to_owned()).spawn(run);
    let started = started.inspect_err(|error| tracing::warn!(%error, "no thread for the watchdog of blocked hooks"));
    Some(started.ok()?.thread().clone())
});

/// Samples a worker until its thread ends.
pub(super) fn watch(worker: &Arc<Worker>) {
    if SAMPLER.is_some() {
        NEW_WORKERS.lock().push(Arc::downgrade(worker));
    }
}

/// Wakes the sampler if it sleeps. Call after a worker has published a poll.
pub(super) fn resume() {
    if IS_PARKED.load(Ordering::SeqCst)
        && let Some(sampler) = &*SAMPLER
    {
        sampler.unpark();
    }
}

fn run() {
    let mut observers = Vec::new();
    loop {
        let began = Instant::now();
        thread::sleep(PERIOD);
        if !sample_all(&mut observers, began.elapsed().min(PERIOD_MAX)) {
            IS_PARKED.store(true, Ordering::SeqCst);
            // Look again: a poll that began just now has not seen the flag.
            if !sample_all(&mut observers, Duration::ZERO) {
                thread::park();
            }
            IS_PARKED.store(false, Ordering::SeqCst);
        }
    }
}

/// Returns whether any room has run since the last sample.
fn sample_all(observers: &mut Vec<Observer>, passed: Duration) -> bool {
    observers.extend(NEW_WORKERS.lock().drain(..).map(|worker| Observer { worker, ..Observer::default() }));
    let mut is_active = false;
    observers.retain_mut(|observer| {
        let Some(worker) = observer.worker.upgrade() else { return false };
        is_active |= observer.sample(&worker, passed);
        true
    });
    is_active
}

/// The last sample of one worker.
#[derive(Default)]
struct Observer {
    worker: Weak<Worker>,
    polls: u64,
    calls: u64,
    blocked_for: Duration,
    own_time: OwnTime,
    nudge: Option<JoinHandle<()>>,
    problem: Option<ProblemGuard>,
}

impl Observer {
    fn sample(&mut self, worker: &Worker, passed: Duration) -> bool {
        let activity = worker.activity.lock().clone();
        let is_same_poll = std::mem::replace(&mut self.polls, activity.polls) == activity.polls;
        let is_same_call = std::mem::replace(&mut self.calls, activity.calls) == activity.calls;
        if !is_same_call || activity.room.is_none() {
            self.blocked_for = Duration::ZERO;
            self.own_time = OwnTime::default();
            self.problem = None;
        }
        let Some(room) = &activity.room else { return !is_same_poll };
        let _runtime = room.runtime.enter();
        if is_same_poll && room.is_multi_threaded() && self.nudge.as_ref().is_none_or(JoinHandle::is_finished) {
            let writes = Arc::clone(&worker.writes);
            self.nudge = Some(spawn(async move { writes.write() }));
        }
        if is_same_call {
            self.escalate(worker, room, &activity, passed);
        }
        true
    }

    fn escalate(&mut self, worker: &Worker, room: &WatchedRoom, activity: &Activity, passed: Duration) {
        let was_slow = self.blocked_for >= SLOW;
        self.blocked_for += passed;
        if room.is_multi_threaded() {
            if self.own_time.add(passed, worker.stat.read()) >= SLOW {
                room.slow_hooks.mark(activity.hook);
            }
            if self.blocked_for >= SLOW && !was_slow && !activity.is_isolated {
                room.supervisor.wake_rooms();
            }
        }
        if self.blocked_for >= BLOCKED {
            self.problem.get_or_insert_with(|| report(room, activity.hook));
            let current = worker.activity.lock();
            // Background work has a task of its own, so its room goes on.
            if current.calls == activity.calls && current.room.is_some() && activity.hook != WORK {
                room.supervisor.hook_blocks(activity.hook, self.blocked_for);
            }
        }
    }
}

fn report(room: &WatchedRoom, hook: &'static str) -> ProblemGuard {
    let room_id = &room.core.room_id;
    let room_type = &room.core.room_type;
    tracing::warn!(room = %room_id, %room_type, hook, "a hook has blocked its thread for a second, and is still running");
    room.health.report(HealthProblem {
        kind: ProblemKind::BlockedHook,
        room_id: Some(room_id.clone()),
        message: format!("{hook} blocks a thread: if it does not return, restart this server to free the thread"),
    })
}
