//! Makes the rooms that run here match the registry.
//!
//! Events report changes at once; a regular comparison finds what they missed. Both lead to
//! the same few steps, and each step may be repeated safely.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    model::{
        Epoch, RoomEpoch, RoomId, RoomQuery, RoomRegistration, RoomState, RoomType, RoomTypeSpec, RoomUpdate,
        ServerEpoch, ServerUpdate,
    },
    registry::Rejection,
    room::{
        actor::Stop,
        manager::{Inner, Phase},
    },
    util::log_limit::log_limited,
};

/// Time between comparisons, unless the backend asks for more.
pub(in crate::room::manager) const PERIOD: Duration = Duration::from_secs(1);

/// What is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Comparison,
    /// Only its step of claiming rooms that have no owner.
    Claim,
}

/// When the next comparison is due.
struct Schedule {
    compared_at: Instant,
    /// When something first suggested that the rooms differ from the registry.
    doubted_at: Option<Instant>,
    check_at: Instant,
    /// From 0 to 1, so that servers do not all compare at once.
    jitter: f64,
}

impl Schedule {
    fn from_now() -> Self {
        let now = Instant::now();
        Self { compared_at: now, doubted_at: None, check_at: now + PERIOD, jitter: rand::random() }
    }

    /// A doubt shortens the backend's interval, but not to nothing: when Redis is overloaded, all servers have one.
    fn is_due(&self, interval: Duration) -> bool {
        let after_doubt = interval.mul_f64(self.jitter / 3.0).saturating_sub(PERIOD);
        self.compared_at.elapsed() >= interval.mul_f64(1.0 - self.jitter / 3.0)
            || self.doubted_at.is_some_and(|time| time.elapsed() >= after_doubt)
    }
}

/// The result of a comparison.
#[derive(Debug, Default, PartialEq)]
struct Differences {
    /// Rooms that this server owns and does not run.
    start: Vec<RoomRegistration>,
    /// Rooms that run and are not in the list, which may be out of date: the registry is asked about each.
    doubtful: Vec<RoomEpoch>,
}

/// Compares this server's rooms in the registry with those that run.
fn compare(listed: Vec<RoomRegistration>, mut running: BTreeMap<RoomId, Epoch>) -> Differences {
    let mut start = Vec::new();
    for record in listed {
        if running.get(&record.room_id).is_some_and(|epoch| *epoch >= record.epoch) {
            running.remove(&record.room_id);
        } else {
            start.push(record);
        }
    }
    let doubtful = running.into_iter().map(|(room_id, epoch)| RoomEpoch { room_id, epoch }).collect();
    Differences { start, doubtful }
}

impl Inner {
    pub(in crate::room::manager) async fn keep_reconciled(self: Arc<Self>) {
        let (mut due, mut schedule, mut failures) = (Some(Work::Comparison), Schedule::from_now(), 0);
        while let Some(work) = due {
            if let Err(error) = self.do_work(work).await {
                self.check_registration_after(&error);
                if work == Work::Comparison {
                    self.compare_soon();
                }
                tracing::debug!(%error, "the comparison with the registry failed");
            }
            if work == Work::Comparison {
                schedule = Schedule::from_now();
            }
            due = self.cancel.run_until_cancelled(self.next_work(&mut schedule, &mut failures)).await;
        }
    }

    /// Sends a heartbeat at once if the error says that this server's registration is over.
    pub(in crate::room::manager) fn check_registration_after(&self, error: &AdapterError) {
        if matches!(error, AdapterError::Fenced { .. } | AdapterError::Rejected(Rejection::ServerUnknown(_))) {
            self.heartbeat_now.notify_one();
        }
    }

    pub(in crate::room::manager) fn compare_soon(&self) {
        self.comparison_due.store(true, Ordering::Release);
    }

    async fn next_work(&self, schedule: &mut Schedule, failures: &mut u64) -> Work {
        loop {
            tokio::select! {
                () = self.wake.notified() => return Work::Comparison,
                () = self.claim_now.notified() => return Work::Claim,
                () = sleep_until(schedule.check_at) => schedule.check_at = Instant::now() + PERIOD,
            }
            let Some(remote) = self.adapter.remote_registry() else { return Work::Comparison };
            let has_failed = std::mem::replace(failures, remote.failed_requests()) != *failures;
            if self.comparison_due.swap(false, Ordering::AcqRel) || has_failed {
                schedule.doubted_at.get_or_insert_with(Instant::now);
            }
            if schedule.is_due(remote.comparison_interval()) {
                return Work::Comparison;
            }
            if self.has_reserved_place() {
                return Work::Claim;
            }
        }
    }

    async fn do_work(self: &Arc<Self>, work: Work) -> AdapterResult<()> {
        let is_active = matches!(*self.phase.borrow(), Phase::Running | Phase::Draining);
        let server = self.server.borrow().clone().filter(|_| is_active);
        match (server, work) {
            (Some(server), Work::Comparison) => self.reconcile(&server).await,
            (Some(server), Work::Claim) => self.take_orphans(&server).await,
            (None, _) => Ok(()),
        }
    }

    async fn reconcile(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        if self.types_changed.swap(false, Ordering::AcqRel) {
            let update = ServerUpdate { room_types: Some(self.room_types()), ..ServerUpdate::default() };
            if let Err(error) = self.adapter.update_server(server, update).await {
                self.types_changed.store(true, Ordering::Release);
                return Err(error);
            }
        }
        // A part of Redis that is silent must hold up no room of another part: each step is tried.
        let offered = if *self.phase.borrow() == Phase::Running { self.take_offers(server).await } else { Ok(()) };
        let orphans = self.take_orphans(server).await;
        offered.and(orphans).and(self.compare_rooms(server).await)
    }

    /// Starts the rooms that the registry says are here and that do not run, and looks into those of which it does not know.
    async fn compare_rooms(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        let query = RoomQuery { server_id: Some(server.server_id.clone()), ..RoomQuery::default() };
        let saved = self.saved_versions();
        let listed = self.adapter.rooms(&query, Consistency::Local).await?;
        saved.replace_lost(&listed);
        let freed = self.free_stale_seats(&listed).await;
        let differences = compare(listed, self.table.epochs());
        for record in differences.start {
            self.start_or_clear(server, &record).await?;
        }
        for room in differences.doubtful {
            self.check_ownership(server, &room, Consistency::Linearizable).await?;
        }
        freed
    }

    /// Starts a room that this server owns. If it has already ended here, the registry is told so: after a failover Redis
    /// may have forgotten it, and that another server has the room.
    pub(in crate::room::manager) async fn start_or_clear(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
    ) -> AdapterResult<()> {
        match self.ensure_running(server, record) {
            Ok(Some(_)) => Ok(()),
            Ok(None) => {
                // The list may be older than the room's end.
                let present = self.adapter.room(&record.room_id, Consistency::Linearizable).await?;
                let present = present.filter(|present| present.epoch == record.epoch && present.server_id.is_some());
                let Some(room) = present.map(|present| present.room_epoch()) else { return Ok(()) };
                if self.table.is_kept(&room) {
                    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
                    match self.adapter.update_room(&room, parked).await {
                        // Without a saved state there is nothing to keep.
                        Err(AdapterError::Rejected(_)) => {}
                        answer => return answer,
                    }
                }
                self.adapter.unregister_room(&room, "the room has ended").await
            }
            Err(error) => {
                log_limited!(warn, room = %record.room_id, %error, "a room of this server cannot be started");
                Ok(())
            }
        }
    }

    /// Stops a room that this server no longer owns.
    pub(in crate::room::manager) async fn check_ownership(
        &self,
        server: &ServerEpoch,
        room: &RoomEpoch,
        consistency: Consistency,
    ) -> AdapterResult<()> {
        let present = self.adapter.room(&room.room_id, consistency).await?;
        let own = present.is_some_and(|present| {
            present.server_id.as_ref() == Some(&server.server_id) && present.epoch == room.epoch
        });
        // A room that is moving to another server checks its record itself.
        let running = self.table.room(&room.room_id).filter(|running| !running.core().is_moving());
        if !own && let Some(running) = running.filter(|running| running.epoch() == room.epoch) {
            running.stop(Stop::Abandon("the room is no longer on this server".to_owned()));
        }
        Ok(())
    }

    /// The types of rooms that this server runs, those of private rooms included.
    pub(in crate::room::manager) fn room_types(&self) -> BTreeMap<RoomType, RoomTypeSpec> {
        let types = self.types.read();
        let names =
            |name: &RoomType| [Some(name.clone()), name.private().filter(|_| !name.is_single())].into_iter().flatten();
        types.iter().flat_map(|(name, of)| names(name).map(|name| (name, of.config.spec()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listed_room_that_does_not_run_starts_and_a_running_room_that_is_not_listed_is_doubtful() {
        let running = [("both", 3), ("older", 1), ("newer", 9), ("unlisted", 4)];
        let running = running.map(|(name, epoch)| (RoomRegistration::sample(name, epoch).room_id, Epoch(epoch)));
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
