//! Lets a few restores of one script at a time compute for longer than other hooks.
//!
//! If all computed at once, a release that loops in `onRestore` would keep each room for the longer limit times the
//! number of rooms, and miss the time in which a moved room can go back. This way only the first ones use that limit.
//!
//! A restore needs a permit beyond its first second. There is one for each core, and at least two. If no restore
//! finishes while others wait for a permit, those are stopped too. A room that has another server to go to gets less:
//!
//! | Room | Long restores of its script on this server | The room gets |
//! |---|---|---|
//! | It moves, and so can go back. | None has finished, or the last was stopped. | more than 1 s only once no other is running, and until two thirds of `--migration-timeout-ms` have passed |
//! | The same. | The last was stopped less than a minute ago. | 1 s |
//! | An online server with another release number has capacity for it, and may still try it. | One was stopped less than a minute ago, and none has ever finished. | 1 s; but 5 s if it is restored from a standby's copy, or was passed on in the last ten minutes |
//!
//! So while two releases run, one room that loops can delay a healthy slow room until the others have tried it. Any
//! other room has the 5 s, even after a drain has parked it.

mod queue;

use std::{
    num::NonZero,
    sync::Arc,
    thread::available_parallelism,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};

use self::queue::{Grant, Queue};
use crate::host::migration::Fallback;

pub(super) use self::queue::Refusal;

/// With a single permit, one room that loops would fail all that wait behind it.
const PERMITS_MIN: usize = 2;
/// How often a waiting restore checks its deadline and its fallback.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct LongRestores {
    queue: Mutex<Queue>,
    has_changed: Condvar,
}

/// Dropping it without [`finish`](Self::finish) counts its restore as stopped.
#[derive(Debug)]
pub(super) struct LongRestorePermit {
    restores: Arc<LongRestores>,
    fallback: Arc<Fallback>,
    grant: Grant,
    has_finished: bool,
}

impl LongRestores {
    pub(super) fn with_a_permit_for_each_core() -> Arc<Self> {
        let permits = available_parallelism().map_or(1, NonZero::get).max(PERMITS_MIN);
        Arc::new(Self { queue: Mutex::new(Queue::new(permits)), has_changed: Condvar::new() })
    }

    /// Blocks until the queue has an answer.
    pub(super) fn wait_for_permit(self: Arc<Self>, fallback: Arc<Fallback>) -> Result<LongRestorePermit, Refusal> {
        let mut queue = self.queue.lock();
        let ticket = queue.arrive(fallback.give_back_by, Instant::now());
        let answer = loop {
            if let Some(answer) = queue.answer(&ticket, fallback.exists(), Instant::now()) {
                break answer;
            }
            self.has_changed.wait_for(&mut queue, POLL_INTERVAL);
        };
        drop(queue);
        self.has_changed.notify_all();
        answer.map(|grant| LongRestorePermit { restores: self, fallback, grant, has_finished: false })
    }
}

impl LongRestorePermit {
    /// Says why the restore must stop before its time limit, if it must.
    pub(super) fn revocation(&self) -> Option<Refusal> {
        self.grant.revocation(self.fallback.exists(), Instant::now())
    }

    pub(super) fn finish(mut self) {
        self.has_finished = true;
    }
}

impl Drop for LongRestorePermit {
    fn drop(&mut self) {
        self.restores.queue.lock().end(self.has_finished, Instant::now());
        self.restores.has_changed.notify_all();
    }
}
