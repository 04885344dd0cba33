//! Lets a few restores of one script at a time compute for longer than other hooks, in order of arrival.
//!
//! If all computed at once, a release that loops in `onRestore` would keep each room for the longer limit times the
//! number of rooms, and miss the time in which a moved room can go back. This way only the first ones use that limit.

use std::{num::NonZero, sync::Arc, thread::available_parallelism};

use parking_lot::{Condvar, Mutex};

/// With a single permit, one room that loops would fail all that wait behind it.
const PERMITS_MIN: usize = 2;

#[derive(Debug)]
pub(super) struct LongRestores {
    permits: usize,
    counts: Mutex<Counts>,
    has_ended: Condvar,
}

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    arrived: usize,
    ended: usize,
    /// Those that have ended within the limit.
    finished: usize,
}

/// Dropping it without [`finish`](Self::finish) counts its restore as stopped.
#[derive(Debug)]
pub(super) struct LongRestorePermit(Arc<LongRestores>);

impl LongRestores {
    pub(super) fn with_a_permit_for_each_core() -> Arc<Self> {
        Self::new(available_parallelism().map_or(1, NonZero::get).max(PERMITS_MIN))
    }

    fn new(permits: usize) -> Arc<Self> {
        Arc::new(Self { permits, counts: Mutex::default(), has_ended: Condvar::new() })
    }

    /// Blocks until a permit is free. Returns `None` if it had to wait, and all that ended meanwhile were stopped.
    pub(super) fn wait_for_permit(self: Arc<Self>) -> Option<LongRestorePermit> {
        let mut counts = self.counts.lock();
        let before = *counts;
        counts.arrived += 1;
        self.has_ended.wait_while(&mut counts, |counts| counts.ended + self.permits <= before.arrived);
        let were_all_stopped = counts.ended > before.ended && counts.finished == before.finished;
        drop(counts);
        let permit = LongRestorePermit(self);
        (!were_all_stopped).then_some(permit)
    }
}

impl LongRestorePermit {
    pub(super) fn finish(self) {
        self.0.counts.lock().finished += 1;
    }
}

impl Drop for LongRestorePermit {
    fn drop(&mut self) {
        self.0.counts.lock().ended += 1;
        self.0.has_ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{JoinHandle, spawn, yield_now};

    use super::*;

    /// Returns once the new restore waits, or has a permit.
    fn arrive(restores: &Arc<LongRestores>) -> JoinHandle<Option<LongRestorePermit>> {
        let before = restores.counts.lock().arrived;
        let shared = Arc::clone(restores);
        let thread = spawn(move || shared.wait_for_permit());
        while restores.counts.lock().arrived == before {
            yield_now();
        }
        thread
    }

    fn permit_of(restore: JoinHandle<Option<LongRestorePermit>>) -> Option<LongRestorePermit> {
        restore.join().unwrap()
    }

    #[test]
    fn all_that_wait_fail_when_the_first_is_stopped_and_a_later_one_gets_a_permit() {
        let restores = LongRestores::new(2);
        let [first, _second] = [(); 2].map(|()| permit_of(arrive(&restores)).unwrap());
        let waiting = [(); 5].map(|()| arrive(&restores));
        drop(first);
        assert!(waiting.into_iter().all(|restore| permit_of(restore).is_none()));
        assert!(permit_of(arrive(&restores)).is_some());
    }

    #[test]
    fn one_that_loops_fails_no_other_while_these_finish() {
        let restores = LongRestores::new(2);
        let [looping, first] = [(); 2].map(|()| permit_of(arrive(&restores)).unwrap());
        let [second, third, fourth] = [(); 3].map(|()| arrive(&restores));
        first.finish();
        let second = permit_of(second).unwrap();
        assert!(!third.is_finished());
        drop(looping);
        let _third = permit_of(third).unwrap();
        second.finish();
        assert!(permit_of(fourth).is_some());
    }
}
