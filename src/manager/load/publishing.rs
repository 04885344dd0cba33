//! Writes this server's load to its record, and lowers the capacity there to the rooms that fit into its memory.
//!
//! Takeovers and drains then respect the memory by themselves. A server at rest writes nothing.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    manager::{game_code::GameCode, hosting::Hosting},
    model::{
        LoweredCapacity, ServerEpoch, ServerLoad, ServerRegistration, ServerUpdate,
        encoding::server_keys::{CODE, LOAD},
    },
};

/// By how much the utilisation must change to be written again.
const UTILISATION_STEP: f64 = 0.05;
/// The same for other figures, as a share of the last one.
const TOLERANCE: f64 = 0.1;
const CAPACITY_TOLERANCE: f64 = 0.05;
const MEMORY_STEP: u64 = 16 << 20;
/// How often a lowered capacity is written in any case, since the user may have raised it.
const REFRESH: Duration = Duration::from_secs(30);
/// Every server reads what one writes, so a fleet writes only about one small change in this time.
const PAUSE_FOR_EACH_SERVER: Duration = Duration::from_millis(500);
/// During that pause, a measure must change by at least so many of its steps.
const STEPS_IN_PAUSE: f64 = 3.0;
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
struct Report {
    load: ServerLoad,
    /// How many rooms fit into the memory.
    capacity: Option<u32>,
}

struct Written {
    report: Report,
    server: ServerEpoch,
    at: Instant,
    /// The size of the fleet then.
    servers: u32,
}

pub(super) async fn run(hosting: Arc<Hosting>) {
    let local = &hosting.local;
    let mut loads = local.load.subscribe();
    loads.mark_changed();
    let mut written: Option<Written> = None;
    while loads.changed().await.is_ok() {
        let load = *loads.borrow_and_update();
        let Some((load, server)) = load.zip(local.registration().filter(|_| local.is_active())) else { continue };
        let report = Report { load, capacity: local.env.host.memory.fits() };
        let is_current = |last: &Written| {
            let is_due = report.rooms_max() < local.options.capacity && last.at.elapsed() >= REFRESH;
            let steps = steps_needed(last.at.elapsed(), last.servers);
            last.server == server && report.is_like(&last.report, hosting.room_count(), steps) && !is_due
        };
        if written.as_ref().is_some_and(is_current) {
            continue;
        }
        let last = written.take();
        let code = local.game_code();
        match hosting.change_record(&server, &|record| Some(report.update_of(record, &code))).await {
            Ok(()) => {
                let servers = local.adapter.server_count().await.unwrap_or(0);
                written = Some(Written { report, server, at: Instant::now(), servers });
            }
            Err(error) => {
                tracing::debug!(%error, "this server's load was not written");
                sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
        if last.is_some_and(|last| last.report.rooms_max() < report.rooms_max()) {
            hosting.claim_now.notify_one();
        }
    }
}

/// The sooner after a write, the larger a change must be. Otherwise a swing of the whole fleet would swamp the registry.
fn steps_needed(since_write: Duration, servers: u32) -> f64 {
    let pause = PAUSE_FOR_EACH_SERVER * servers;
    if since_write < pause { STEPS_IN_PAUSE.max(pause.div_duration_f64(since_write)) } else { 1.0 }
}

impl Report {
    fn rooms_max(&self) -> u32 {
        self.capacity.unwrap_or(u32::MAX)
    }

    /// Whether other servers and operators would learn nothing from it after `last`.
    #[expect(clippy::cast_precision_loss, reason = "the sizes are far below 2^53")]
    fn is_like(&self, last: &Self, rooms: u32, steps: f64) -> bool {
        let [new, old] = [self.load, last.load];
        let [new_bytes, old_bytes] = [new, old].map(|load| load.memory_bytes.unwrap_or(0));
        let [new_capacity, old_capacity] = [self, last].map(|report| report.capacity.map(f64::from));
        // The estimate comes and goes at one utilisation, which a server may cross every second.
        let is_estimate_optional = steps > 1.0 && new.fits.xor(old.fits).is_some();
        (new.is_overloaded, new.cores, new.memory_limit_bytes) == (old.is_overloaded, old.cores, old.memory_limit_bytes)
            && (new.utilisation - old.utilisation).abs() < steps * UTILISATION_STEP
            && (is_estimate_optional || is_close(new.fits, old.fits, steps * TOLERANCE))
            && (new_bytes.abs_diff(old_bytes) as f64) < steps * MEMORY_STEP.max(old_bytes / 10) as f64
            && is_close(new_capacity, old_capacity, CAPACITY_TOLERANCE)
            && (rooms < self.rooms_max()) == (rooms < last.rooms_max())
    }

    fn update_of(&self, record: &ServerRegistration, code: &GameCode) -> ServerUpdate {
        let chosen = record.chosen_capacity();
        let capacity = chosen.min(self.rooms_max());
        let lowered_capacity = (capacity < chosen).then_some(LoweredCapacity { from: chosen, to: capacity });
        let load = json!(ServerLoad { lowered_capacity, ..self.load });
        ServerUpdate {
            capacity: (capacity != record.capacity).then_some(capacity),
            metadata: Some(record.metadata.with(LOAD, Some(load)).with(CODE, self.load.cores.map(|_| json!(code)))),
            ..ServerUpdate::default()
        }
    }
}

fn is_close(new: Option<f64>, old: Option<f64>, tolerance: f64) -> bool {
    new.zip(old).map_or(new.is_none() && old.is_none(), |(new, old)| (new - old).abs() <= old * tolerance)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer, ServerId};

    fn report(utilisation: f64, capacity: Option<u32>) -> Report {
        Report { load: ServerLoad { utilisation, ..ServerLoad::default() }, capacity }
    }

    #[test]
    fn small_changes_are_written_only_if_they_fill_or_open_the_server() {
        let last = report(0.5, Some(100));
        assert!(report(0.53, Some(97)).is_like(&last, 50, 1.0));
        assert!(!report(0.53, Some(97)).is_like(&last, 97, 1.0));
        assert!(!report(0.6, Some(100)).is_like(&last, 50, 1.0));
        assert!(!report(0.5, Some(90)).is_like(&last, 50, 1.0));
        assert!(!report(0.5, None).is_like(&last, 50, 1.0));
    }

    /// How often a fleet writes in an hour, if each server has this load in each second.
    fn writes_of_fleet(servers: u32, load: impl Fn(u64) -> Report) -> u32 {
        let mut last = 0;
        let mut writes = 0;
        for second in 1..3600 {
            if !load(second).is_like(&load(last), 50, steps_needed(Duration::from_secs(second - last), servers)) {
                last = second;
                writes += servers;
            }
        }
        writes
    }

    #[test]
    fn fleet_of_any_size_writes_its_wildest_swings_at_most_forty_times_a_second() {
        for servers in [3, 100, 1000] {
            let writes = writes_of_fleet(servers, |second| report(if second % 2 == 0 { 0.0 } else { 1.0 }, None));
            assert!((3600..=40 * 3600).contains(&writes), "{writes} writes in an hour by {servers} servers");
        }
    }

    #[test]
    fn fleet_of_any_size_writes_its_noise_about_twice_a_second() {
        let noisy = |second: u64| {
            let utilisation = [0.35, 0.42, 0.47][usize::try_from(second % 3).unwrap()];
            let fits = (utilisation > 0.4).then_some(90.0 / utilisation);
            Report { load: ServerLoad { utilisation, fits, ..ServerLoad::default() }, capacity: None }
        };
        for servers in [3, 100, 1000] {
            let writes = writes_of_fleet(servers, noisy);
            assert!((3600..=2 * 3600).contains(&writes), "{writes} writes in an hour by {servers} servers");
        }
    }

    #[test]
    fn large_changes_and_a_lower_capacity_do_not_wait_for_the_pause() {
        let last = report(0.5, Some(100));
        let overloaded = Report { load: ServerLoad { is_overloaded: true, ..last.load }, ..last };
        for next in [report(0.7, Some(100)), report(0.5, Some(90)), overloaded] {
            assert!(!next.is_like(&last, 50, STEPS_IN_PAUSE), "{next:?}");
        }
    }

    #[test]
    fn capacity_returns_to_the_one_that_the_user_has_set_last() {
        let mut record = ServerRegistration::new(&NewServer::new(ServerId::random(), "host", 1), Epoch(1), 0);
        let mut write = |by_user: Option<u32>, fits| {
            record.capacity = by_user.unwrap_or(record.capacity);
            let update = report(0.0, fits).update_of(&record, &GameCode::default());
            record.capacity = update.capacity.unwrap_or(record.capacity);
            record.metadata = update.metadata.unwrap();
            record.capacity
        };
        assert_eq!([write(None, Some(40)), write(None, Some(60)), write(None, None)], [40, 60, 100]);
        assert_eq!([write(None, Some(40)), write(Some(7), Some(50)), write(None, None)], [40, 7, 7]);
        assert_eq!([write(Some(500), Some(40)), write(None, Some(900))], [40, 500]);
    }
}
