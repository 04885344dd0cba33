//! Keeps a hook that blocks its thread from stalling other rooms, and names it while it runs.
//!
//! Each thread publishes the room and hook that it runs, and one thread of the process samples them (`sampler`).
//! Tokio does not give all work of a blocked worker to the others, so each kind needs its remedy:
//!
//! | left behind | remedy |
//! |---|---|
//! | timers and sockets, if all other workers sleep | the sampler spawns a task; a room with slow ticks wakes a worker first |
//! | batched socket writes | that task flushes them |
//! | rooms that have yielded | the sampler wakes all rooms |
//! | the task that was woken last | `util::lifo_slot` defers it, before hooks that are not [`FREQUENT`] |
//! | all of these, and the thread itself | `block_in_place`, once the hook is known to be slow (`slow_hooks`) |

mod own_time;
mod sampler;
mod slow_hooks;

use std::{
    cell::OnceCell,
    future::poll_fn,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::{JoinHandle, block_in_place},
};

use self::{own_time::ThreadStat, slow_hooks::SlowHooks};
use crate::{
    connection::write_batch::{self, Batch},
    health::Health,
    model::{RoomId, RoomType},
    room::RoomCore,
    util::{lifo_slot, task::spawn, threads},
};

/// A hook that takes longer than this is slow.
pub(in crate::room) const SLOW: Duration = Duration::from_millis(100);
/// The name under which the futures of `wait_for` are reported.
pub(in crate::room) const WORK: &str = "wait_for";
/// The name for game code outside any hook, such as `Drop`.
const NO_HOOK: &str = "code outside hooks";
/// The hooks that run too often to spawn a task for each call.
const FREQUENT: [&str; 5] = ["on_message", "on_tick", "view", "save", WORK];

thread_local! {
    /// Unset until this thread polls a room.
    static WORKER: OnceCell<Arc<Worker>> = const { OnceCell::new() };
}

/// The server's reactions to a blocked hook. The sampler's thread calls them, so they must not block.
pub(crate) trait Supervisor: Send + Sync {
    /// Wakes the tasks of all rooms.
    fn wake_rooms(&self);
    /// Called repeatedly while a hook blocks the room's task. The hook cannot return during this call.
    fn hook_blocks(&self, hook: &'static str, blocked_for: Duration);
}

/// A room as the watchdog sees it. Spawns all tasks that run the room's game code.
pub(crate) struct WatchedRoom {
    pub(crate) core: Arc<RoomCore>,
    health: Health,
    runtime: Handle,
    slow_hooks: SlowHooks,
    supervisor: Box<dyn Supervisor>,
}

/// A thread that polls rooms.
struct Worker {
    activity: Mutex<Activity>,
    writes: Arc<Batch>,
    stat: ThreadStat,
}

/// What a worker runs now. The counters tell one long poll or call from many short ones.
#[derive(Clone, Default)]
struct Activity {
    room: Option<Arc<WatchedRoom>>,
    hook: &'static str,
    /// Whether the hook runs in `block_in_place`.
    is_isolated: bool,
    polls: u64,
    calls: u64,
}

impl WatchedRoom {
    pub(crate) fn new(core: Arc<RoomCore>, health: Health, supervisor: Box<dyn Supervisor>) -> Arc<Self> {
        let slow_hooks = SlowHooks::of(&core.room_type);
        Arc::new(Self { core, health, runtime: Handle::current(), slow_hooks, supervisor })
    }

    /// Spawns a task whose polls are attributed to this room, if they block or crash the process.
    pub(crate) fn spawn<T: Send + 'static>(self: &Arc<Self>, mut task: BoxFuture<'static, T>) -> JoinHandle<T> {
        let room = Arc::clone(self);
        spawn(poll_fn(move |context| {
            let _marker = room.core.crash_marker.open();
            let _poll = PollGuard::enter(&room);
            let began = Instant::now();
            let progress = task.poll_unpin(context);
            room.core.usage.add_time(began.elapsed());
            progress
        }))
    }

    /// Whether another thread can take over tasks. Otherwise `block_in_place` panics.
    fn is_multi_threaded(&self) -> bool {
        self.runtime.runtime_flavor() == RuntimeFlavor::MultiThread
    }
}

/// Whether the next call of a hook would get a thread of its own.
pub(in crate::room) fn is_slow(room_type: &RoomType, hook: &str) -> bool {
    SlowHooks::of(room_type).is_marked(hook)
}

/// Gives the next calls of a hook threads of their own, without waiting for a slow one.
pub(in crate::room) fn mark_slow(room_type: &RoomType, hook: &str) {
    SlowHooks::of(room_type).mark(hook);
}

/// Runs one call or poll of a hook under the hook's name.
pub(crate) fn in_hook<T>(hook: &'static str, call: impl FnOnce() -> T) -> T {
    let guard = HookGuard::enter(hook);
    if !guard.is_isolated {
        return call();
    }
    // Hide the handover between threads from the sampler. Under load it is slow, and would prolong the isolation.
    let hidden = RoomSwap::new(None);
    let room = hidden.0.clone();
    block_in_place(|| {
        let _shown = RoomSwap::new(room);
        call()
    })
}

/// Replaces the room that this thread publishes, until dropped.
struct RoomSwap(Option<Arc<WatchedRoom>>);

impl RoomSwap {
    fn new(room: Option<Arc<WatchedRoom>>) -> Self {
        let previous = with_activity(|activity| std::mem::replace(&mut activity.room, room)).flatten();
        sampler::resume();
        Self(previous)
    }
}

impl Drop for RoomSwap {
    fn drop(&mut self) {
        with_activity(|activity| activity.room = self.0.take());
        sampler::resume();
    }
}

/// The room that this thread is polling.
pub(in crate::room) fn current_room() -> Option<RoomId> {
    with_activity(|activity| Some(activity.room.as_ref()?.core.room_id.clone())).flatten()
}

struct PollGuard;

impl PollGuard {
    fn enter(room: &Arc<WatchedRoom>) -> Self {
        // Real time must not influence a simulation.
        if !threads::is_everything_here() {
            WORKER.with(|worker| {
                let mut activity = worker.get_or_init(Worker::register).activity.lock();
                activity.room = Some(Arc::clone(room));
                activity.polls += 1;
                activity.begin(NO_HOOK);
            });
            sampler::resume();
        }
        Self
    }
}

impl Drop for PollGuard {
    fn drop(&mut self) {
        with_activity(|activity| activity.room = None);
    }
}

struct HookGuard {
    is_isolated: bool,
}

impl HookGuard {
    fn enter(hook: &'static str) -> Self {
        let isolation = with_activity(|activity| {
            activity.begin(hook);
            let room = activity.room.as_ref().filter(|room| room.is_multi_threaded())?;
            activity.is_isolated = room.slow_hooks.take_isolation(hook);
            Some(activity.is_isolated)
        });
        let isolation = isolation.flatten();
        match isolation {
            Some(true) => write_batch::write(),
            Some(false) if !FREQUENT.contains(&hook) => lifo_slot::defer_woken_task(),
            _ => {}
        }
        Self { is_isolated: isolation == Some(true) }
    }
}

impl Drop for HookGuard {
    fn drop(&mut self) {
        with_activity(|activity| activity.begin(NO_HOOK));
    }
}

impl Worker {
    fn register() -> Arc<Self> {
        let worker = Arc::new(Self {
            activity: Mutex::default(),
            writes: write_batch::of_this_thread(),
            stat: ThreadStat::of_this_thread(),
        });
        sampler::watch(&worker);
        worker
    }
}

impl Activity {
    fn begin(&mut self, hook: &'static str) {
        self.hook = hook;
        self.is_isolated = false;
        self.calls += 1;
    }
}

fn with_activity<T>(change: impl FnOnce(&mut Activity) -> T) -> Option<T> {
    WORKER.try_with(|worker| Some(change(&mut worker.get()?.activity.lock()))).ok().flatten()
}
