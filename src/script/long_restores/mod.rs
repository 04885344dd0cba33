//! Lets a few restores of one script at a time compute for longer than other hooks, in order of arrival.
//!
//! If all computed at once, a release that loops in `onRestore` would keep each room for the longer limit times the
//! number of rooms, and miss the time in which a moved room can go back. This way only the first ones use that limit.
//!
//! Moved rooms get less, because a refusal costs them little: they go back, or are parked without a failed attempt.

use std::{
    num::NonZero,
    sync::Arc,
    thread::available_parallelism,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};

/// With a single permit, one room that loops would fail all that wait behind it.
const PERMITS_MIN: usize = 2;
/// How long moved rooms get no permit after a restore was stopped.
const MOVES_REFUSED_FOR: Duration = Duration::from_mins(1);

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
    /// Set if the latest to end was stopped.
    stopped_at: Option<Instant>,
}

impl Counts {
    fn may_loop(&self) -> bool {
        self.finished == 0 || self.stopped_at.is_some()
    }
}

/// Dropping it without [`finish`](Self::finish) counts its restore as stopped.
#[derive(Debug)]
pub(super) struct LongRestorePermit {
    restores: Arc<LongRestores>,
    has_finished: bool,
    /// On a busy machine, the CPU time of a restore that loops would outlast its move.
    expires_at: Option<Instant>,
}

impl LongRestores {
    pub(super) fn with_a_permit_for_each_core() -> Arc<Self> {
        Self::new(available_parallelism().map_or(1, NonZero::get).max(PERMITS_MIN))
    }

    fn new(permits: usize) -> Arc<Self> {
        Arc::new(Self { permits, counts: Mutex::default(), has_ended: Condvar::new() })
    }

    /// Blocks until a permit is free. Returns `None` if it had to wait, and all that ended meanwhile were stopped. A
    /// moved room also gets none soon after a stopped restore. Until one has finished, its permit ends at `give_back_by`.
    pub(super) fn wait_for_permit(self: Arc<Self>, give_back_by: Option<Instant>) -> Option<LongRestorePermit> {
        let is_moved = give_back_by.is_some();
        let mut counts = self.counts.lock();
        let before = *counts;
        if is_moved && before.stopped_at.is_some_and(|at| at.elapsed() < MOVES_REFUSED_FOR) {
            return None;
        }
        counts.arrived += 1;
        self.has_ended.wait_while(&mut counts, |counts| {
            // On one core, two restores that loop would both miss the deadline of their moves.
            let permits = if is_moved && counts.may_loop() { 1 } else { self.permits };
            counts.ended + permits <= before.arrived
        });
        let were_all_stopped = counts.ended > before.ended && counts.finished == before.finished;
        let expires_at = give_back_by.filter(|_| counts.may_loop());
        drop(counts);
        let permit = LongRestorePermit { restores: self, has_finished: false, expires_at };
        (!were_all_stopped).then_some(permit)
    }
}

impl LongRestorePermit {
    pub(super) fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= Instant::now())
    }

    pub(super) fn finish(mut self) {
        self.has_finished = true;
    }
}

impl Drop for LongRestorePermit {
    fn drop(&mut self) {
        let mut counts = self.restores.counts.lock();
        counts.ended += 1;
        counts.finished += usize::from(self.has_finished);
        counts.stopped_at = (!self.has_finished).then(Instant::now);
        self.restores.has_ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{JoinHandle, spawn, yield_now};

    use super::*;

    fn arrive(restores: &Arc<LongRestores>) -> JoinHandle<Option<LongRestorePermit>> {
        arrive_as(restores, false)
    }

    /// Returns once the new restore waits, or has its answer.
    fn arrive_as(restores: &Arc<LongRestores>, is_moved: bool) -> JoinHandle<Option<LongRestorePermit>> {
        let before = restores.counts.lock().arrived;
        let shared = Arc::clone(restores);
        let thread = spawn(move || shared.wait_for_permit(is_moved.then(Instant::now)));
        while restores.counts.lock().arrived == before && !thread.is_finished() {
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

    #[test]
    fn moved_rooms_have_one_permit_until_a_restore_has_finished() {
        let restores = LongRestores::new(2);
        let looping = permit_of(arrive_as(&restores, true)).unwrap();
        let waiting = arrive_as(&restores, true);
        drop(looping);
        assert!(permit_of(waiting).is_none());

        permit_of(arrive(&restores)).unwrap().finish();
        let permits = [(); 2].map(|()| permit_of(arrive_as(&restores, true)));
        assert!(permits.iter().all(Option::is_some));
    }

    #[test]
    fn only_a_moved_room_has_a_permit_that_expires_and_only_until_a_restore_has_finished() {
        let expires = |restores, is_moved| permit_of(arrive_as(restores, is_moved)).unwrap().has_expired();
        let [for_moved, for_parked, proven] = [(); 3].map(|()| LongRestores::new(2));
        permit_of(arrive(&proven)).unwrap().finish();
        assert!(expires(&for_moved, true) && !expires(&for_parked, false) && !expires(&proven, true));
    }

    #[test]
    fn moved_rooms_get_no_permit_for_a_minute_after_a_stopped_restore() {
        let restores = LongRestores::new(2);
        drop(permit_of(arrive(&restores)));
        assert!(permit_of(arrive_as(&restores, true)).is_none());

        restores.counts.lock().stopped_at = Instant::now().checked_sub(MOVES_REFUSED_FOR);
        assert!(permit_of(arrive_as(&restores, true)).is_some());
    }
}
