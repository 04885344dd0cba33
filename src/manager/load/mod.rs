//! Measures this server's CPU and memory, tells the cluster, and moves rooms away from an overload.
//!
//! | file | job |
//! |---|---|
//! | `clocks` | reads how busy the rooms' threads and the process are |
//! | `meter` | PURE: decides when that is an overload, and how many rooms fit |
//! | `publishing` | writes the load and the lowered capacity to the server's record |
//! | `shedding` | PURE: decides which rooms go where |
//! | `moves` | carries those moves out |
//! | `trimming` | PURE: decides when the allocator must release freed memory |
//!
//! The rooms consult `shared::memory` themselves. Routers read the record through `model::ServerLoad`.

mod clocks;
#[cfg(test)]
mod fleet_tests;
mod meter;
mod moves;
mod publishing;
mod shedding;
mod trimming;

use std::{sync::Arc, time::Duration};

use metrics::gauge;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::{Instant, sleep, timeout_at},
};

use self::{clocks::Clocks, meter::Meter, trimming::Trimmer};
use super::{DistributedRoomManager, OverloadPolicy, hosting::Hosting, placement::Placement};
use crate::{
    model::ServerLoad,
    platform::{
        allocator,
        resources::{memory_limit, own_memory},
    },
    util::threads,
};

const PERIOD: Duration = Duration::from_secs(1);
/// While rooms start, the memory is read this often: a burst can fill it within a period.
const MEMORY_PAUSE: Duration = Duration::from_millis(100);

impl DistributedRoomManager {
    /// Chooses what this server does when it lacks CPU time or memory. It takes effect within a second. The default is
    /// `Avoid`, and `Move` in a [`Server`](crate::server::Server). With your own connections, choose `Move` only if they
    /// follow [moves](Self::migrate_room).
    pub fn set_overload_policy(&self, policy: OverloadPolicy) {
        *self.parts.local.overload_policy.lock() = policy;
    }
}

/// Does nothing on a runtime with one thread, whose time may be paused.
pub(super) fn start(hosting: &Arc<Hosting>, placement: &Arc<Placement>) {
    if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
        return;
    }
    let local = &hosting.local;
    let mut watcher = Watcher {
        hosting: Arc::clone(hosting),
        clocks: Clocks::read(),
        meter: Meter::default(),
        memory_limit: memory_limit(),
        trimmer: Trimmer::new(Instant::now()),
    };
    if cfg!(target_os = "linux") && own_memory().is_none() {
        tracing::warn!(
            "this server finds no measure of its memory (RssAnon in /proc/self/status), so only its capacity limits its rooms"
        );
    }
    // Before the first room starts.
    watcher.report();
    local.spawn_until_stopped(publishing::run(Arc::clone(hosting)));
    local.spawn_until_stopped(moves::run(Arc::clone(hosting), Arc::clone(placement)));
    local.spawn_until_stopped(async move { watcher.run().await });
}

struct Watcher {
    hosting: Arc<Hosting>,
    clocks: Clocks,
    meter: Meter,
    memory_limit: Option<u64>,
    trimmer: Trimmer,
}

impl Watcher {
    async fn run(&mut self) {
        let memory = Arc::clone(&self.hosting.local.env.host.memory);
        loop {
            let sample_at = Instant::now() + PERIOD;
            while Instant::now() < sample_at && timeout_at(sample_at, memory.room_started.notified()).await.is_ok() {
                self.trimmer.count(self.hosting.room_count());
                self.report();
                sleep(MEMORY_PAUSE).await;
            }
            self.sample();
            self.report();
            self.trim_if_due().await;
        }
    }

    async fn trim_if_due(&mut self) {
        let rooms = self.hosting.room_count();
        self.trimmer.count(rooms);
        if !self.trimmer.is_due(rooms, self.hosting.local.env.host.memory.fits(), Instant::now()) {
            return;
        }
        let began = Instant::now();
        let before = own_memory().unwrap_or(0);
        // It fails only if the runtime ends.
        let _ = threads::blocking(allocator::trim).await;
        let released = before.saturating_sub(own_memory().unwrap_or(before));
        tracing::debug!(released, took = ?began.elapsed(), "the allocator has released freed memory");
        self.trimmer.finish(rooms, released, self.memory_limit.unwrap_or(0), Instant::now());
        self.report();
    }

    fn sample(&mut self) {
        let before = std::mem::replace(&mut self.clocks, Clocks::read());
        let was_overloaded = self.meter.is_overloaded;
        self.meter.add(self.clocks.sample_since(&before, self.hosting.room_count()), Instant::now());
        self.memory_limit = memory_limit();
        match (was_overloaded, self.meter.is_overloaded) {
            (false, true) => tracing::warn!("this server is overloaded: its rooms answer late, and skip ticks"),
            (true, false) => tracing::info!("this server is no longer overloaded"),
            _ => {}
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "the sizes are far below 2^53")]
    fn report(&self) {
        let local = &self.hosting.local;
        let policy = *local.overload_policy.lock();
        let is_heeded = policy != OverloadPolicy::Ignore;
        let used = own_memory();
        local.env.host.memory.update(self.memory_limit.filter(|_| is_heeded), used);
        let hundredths = |number: f64| (number * 100.0).round() / 100.0;
        let load = ServerLoad {
            utilisation: hundredths(self.meter.utilisation),
            is_overloaded: self.meter.is_overloaded,
            fits: self.meter.fits.filter(|_| is_heeded).map(hundredths),
            cores: (policy == OverloadPolicy::Move).then(|| self.clocks.usable_cores()),
            memory_bytes: used,
            memory_limit_bytes: self.memory_limit,
            lowered_capacity: None,
        };
        local.load.send_replace(Some(load));
        gauge!("roomraft_utilisation").set(load.utilisation);
        if let Some((used, limit)) = used.zip(self.memory_limit) {
            gauge!("roomraft_memory_bytes").set(used as f64);
            gauge!("roomraft_memory_limit_bytes").set(limit as f64);
        }
    }
}
