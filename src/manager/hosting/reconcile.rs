//! Makes the rooms that run here match the registry.
//!
//! Events report changes at once, and a periodic reconciliation finds any missed changes. Both trigger the same
//! idempotent steps.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

use super::{Hosting, stale_seats::StaleSeats};
use crate::{
    adapter::{AdapterResult, Consistency},
    manager::local_server::{LocalServer, Phase},
    model::{RoomEpoch, RoomRegistration, ServerEpoch, ServerUpdate},
};

/// Interval between reconciliations, unless the backend specifies a longer one.
pub(crate) const PERIOD: Duration = Duration::from_secs(1);

/// Without a doubt, a server pauses between two lists of its rooms, for as long as the backend wants but at most this.
const LIST_PAUSE_MAX: Duration = Duration::from_secs(30);
/// After a sign of a failover or a loss of data, every reconciliation lists the rooms for this long.
const TROUBLE_LASTS: Duration = Duration::from_mins(1);

/// The reconciler's next job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Comparison,
    /// A comparison that nothing has asked for. It lists this server's rooms only if that is due.
    Routine,
    /// Only claim ownerless rooms.
    Claim,
}

/// Decides when the running rooms are next compared with the registry.
struct Schedule {
    compared_at: Instant,
    /// When a mismatch between the running rooms and the registry was first suspected.
    doubted_at: Option<Instant>,
    check_at: Instant,
    /// A random factor from 0 to 1 that keeps servers from all reconciling at once.
    jitter: f64,
}

impl Schedule {
    fn from_now() -> Self {
        let now = Instant::now();
        Self { compared_at: now, doubted_at: None, check_at: now + PERIOD, jitter: rand::random() }
    }

    /// Whether it is time to reconcile. A suspected mismatch shortens the interval. Jitter keeps servers from all
    /// hitting an overloaded Redis at once.
    fn is_due(&self, interval: Duration) -> bool {
        let after_doubt = interval.mul_f64(self.jitter / 3.0).saturating_sub(PERIOD);
        self.compared_at.elapsed() >= interval.mul_f64(1.0 - self.jitter / 3.0)
            || self.doubted_at.is_some_and(|time| time.elapsed() >= after_doubt)
    }
}

/// Decides whether a routine comparison lists this server's rooms.
struct LastList {
    at: Instant,
    pause: Duration,
}

impl LastList {
    fn new(rooms: usize, pause_per_room: Duration) -> Self {
        let pause = pause_per_room.saturating_mul(rooms.try_into().unwrap_or(u32::MAX));
        Self { at: Instant::now(), pause: pause.min(LIST_PAUSE_MAX) }
    }

    /// `interval` is the time until the next comparison.
    fn is_outdated(&self, interval: Duration, since_trouble: Option<Duration>) -> bool {
        self.at.elapsed() + interval >= self.pause || since_trouble.is_some_and(|time| time < TROUBLE_LASTS)
    }
}

/// The differences between the running rooms and the registry.
#[derive(Debug, Default, PartialEq)]
struct Differences {
    /// Rooms that this server owns and does not run.
    start: Vec<RoomRegistration>,
    /// Running rooms that are missing from the registry's list. The list may be stale, so each room is checked again.
    doubtful: Vec<RoomEpoch>,
}

/// Compares the rooms that the registry lists for this server with the running rooms. `running` must be sorted by id.
fn compare(listed: Vec<RoomRegistration>, running: Vec<RoomEpoch>) -> Differences {
    let mut start = Vec::new();
    let mut is_listed = vec![false; running.len()];
    for record in listed {
        match running.binary_search_by(|room| room.room_id.cmp(&record.room_id)) {
            Ok(index) if running[index].epoch >= record.epoch => is_listed[index] = true,
            _ => start.push(record),
        }
    }
    let doubtful =
        running.into_iter().zip(is_listed).filter_map(|(room, is_listed)| (!is_listed).then_some(room)).collect();
    Differences { start, doubtful }
}

/// The background task that reconciles the running rooms with the registry.
pub(crate) struct Reconciler {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    schedule: Schedule,
    /// The remote registry's count of failed requests at the last check.
    failures: u64,
    stale_seats: StaleSeats,
    last_list: LastList,
}

impl Reconciler {
    pub(crate) fn new(hosting: Arc<Hosting>) -> Self {
        let local = Arc::clone(&hosting.local);
        let last_list = LastList::new(0, Duration::ZERO);
        Self {
            local,
            hosting,
            schedule: Schedule::from_now(),
            failures: 0,
            stale_seats: StaleSeats::default(),
            last_list,
        }
    }

    pub(crate) async fn run(mut self) {
        let mut due = Some(Work::Comparison);
        let cancel = self.local.cancel.clone();
        while let Some(work) = due {
            if let Err(error) = self.do_work(work).await {
                self.local.check_registration_after(&error);
                if work != Work::Claim {
                    self.hosting.compare_soon();
                }
                tracing::debug!(%error, "the comparison with the registry failed");
            }
            if work != Work::Claim {
                self.schedule = Schedule::from_now();
            }
            due = cancel.run_until_cancelled(self.next_work()).await;
        }
    }

    async fn next_work(&mut self) -> Work {
        let Self { local, hosting, schedule, failures, .. } = self;
        loop {
            tokio::select! {
                () = hosting.compare_now.notified() => return Work::Comparison,
                () = hosting.claim_now.notified() => return Work::Claim,
                () = hosting.check_now.notified() => {}
                () = sleep_until(schedule.check_at) => schedule.check_at = Instant::now() + PERIOD,
            }
            let has_failed = std::mem::replace(failures, local.adapter.failed_requests()) != *failures;
            if hosting.comparison_due.swap(false, Ordering::AcqRel) || has_failed {
                schedule.doubted_at.get_or_insert_with(Instant::now);
            }
            if schedule.is_due(local.adapter.comparison_interval()) {
                return if schedule.doubted_at.is_some() { Work::Comparison } else { Work::Routine };
            }
            if hosting.has_reserved_place() {
                return Work::Claim;
            }
        }
    }

    async fn do_work(&mut self, work: Work) -> AdapterResult<()> {
        match (self.local.registration().filter(|_| self.local.is_active()), work) {
            (Some(server), Work::Comparison | Work::Routine) => self.reconcile(&server, work).await,
            (Some(server), Work::Claim) => self.hosting.take_orphans(&server).await,
            (None, _) => {
                // The doubt, if any, is not settled.
                self.last_list.pause = Duration::ZERO;
                Ok(())
            }
        }
    }

    async fn reconcile(&mut self, server: &ServerEpoch, work: Work) -> AdapterResult<()> {
        self.local.adapter.check_for_loss(&self.local.types.specs().into_keys().collect::<Vec<_>>()).await;
        if self.local.types.has_changed.swap(false, Ordering::AcqRel) {
            let update = ServerUpdate { room_types: Some(self.local.types.specs()), ..ServerUpdate::default() };
            if let Err(error) = self.local.adapter.update_server(server, update).await {
                self.local.types.has_changed.store(true, Ordering::Release);
                return Err(error);
            }
        }
        // Run every step even if one fails: an unresponsive Redis shard must not block the rooms of other shards.
        let offered =
            if self.local.phase() == Phase::Running { self.hosting.take_offers(server).await } else { Ok(()) };
        let orphans = self.hosting.take_orphans(server).await;
        let compared =
            if work == Work::Routine && !self.needs_list() { Ok(()) } else { self.compare_rooms(server).await };
        offered.and(orphans).and(compared)
    }

    fn needs_list(&self) -> bool {
        let adapter = &self.local.adapter;
        self.stale_seats.has_suspects()
            || self.last_list.is_outdated(adapter.comparison_interval().max(PERIOD), adapter.time_since_trouble())
    }

    /// Starts owned rooms that are not running, and checks the ownership of running rooms that are not listed.
    async fn compare_rooms(&mut self, server: &ServerEpoch) -> AdapterResult<()> {
        let saved = self.hosting.saved_versions();
        let (listed, is_complete) = self.local.adapter.reachable_rooms(&server.server_id).await?;
        self.last_list = LastList::new(listed.len(), self.local.adapter.list_pause_per_room());
        if saved.replace_lost(&listed, &*self.local.adapter) {
            // The save may fail, and more may be lost.
            self.hosting.compare_soon();
        }
        let freed = self.stale_seats.free(&self.hosting, &listed).await;
        let mut differences = compare(listed, self.hosting.table.epochs());
        // After a loss of data, the registry may list rooms here that have moved on.
        if !differences.start.is_empty() && self.local.adapter.awaits_recoveries() {
            differences.start.clear();
            self.hosting.compare_soon();
        }
        for record in differences.start {
            self.hosting.start_or_clear(server, &record).await?;
        }
        if !is_complete {
            // The rooms of a stalled shard are missing from the list, and cannot be checked.
            self.hosting.compare_soon();
            return freed;
        }
        for room in differences.doubtful {
            self.hosting.check_ownership(server, &room, Consistency::Linearizable).await?;
        }
        freed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PER_ROOM: Duration = Duration::from_millis(15);

    #[tokio::test(start_paused = true)]
    async fn pause_between_lists_grows_with_the_rooms_up_to_a_limit() {
        for (rooms, interval_s, expected_s) in [(60, 1, 1), (1_000, 1, 14), (100_000, 1, 29), (100_000, 30, 30)] {
            let (last, interval) = (LastList::new(rooms, PER_ROOM), Duration::from_secs(interval_s));
            tokio::time::advance(interval).await;
            while !last.is_outdated(interval, None) {
                tokio::time::advance(interval).await;
            }
            assert_eq!(last.at.elapsed().as_secs(), expected_s, "{rooms} rooms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn recent_trouble_ends_the_pause_between_lists() {
        let last = LastList::new(100_000, PER_ROOM);
        assert!(last.is_outdated(PERIOD, Some(TROUBLE_LASTS / 2)));
        assert!(!last.is_outdated(PERIOD, Some(TROUBLE_LASTS)));
    }

    #[test]
    fn reconciliation_finds_rooms_to_start_and_rooms_to_recheck() {
        let running = [("both", 3), ("newer", 9), ("older", 1), ("unlisted", 4)];
        let running = running.map(|(name, epoch)| RoomRegistration::sample(name, epoch).room_epoch());
        let listed = vec![
            RoomRegistration::sample("both", 3),
            RoomRegistration::sample("older", 2),
            RoomRegistration::sample("newer", 8),
            RoomRegistration::sample("missing", 5),
        ];
        let differences = compare(listed, running.into());
        let start: Vec<&str> = differences.start.iter().map(|record| record.room_id.as_str()).collect();
        assert_eq!(start, ["older", "missing"]);
        let doubtful: Vec<&str> = differences.doubtful.iter().map(|room| room.room_id.as_str()).collect();
        assert_eq!(doubtful, ["older", "unlisted"]);
    }
}
