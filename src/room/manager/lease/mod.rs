//! Renews this server's lease, on a thread of its own.
//!
//! The rooms' threads belong to the game: two hooks that compute for a second on two cores would otherwise end the lease
//! of a healthy server, and then that of the server that takes its rooms over. Heartbeats stop only once these threads
//! have done nothing at all for [`STUCK_AFTER`]: then other servers should have the rooms.

use std::{sync::Arc, time::Duration};

use metrics::counter;
use tokio::{
    runtime::Handle,
    task::JoinHandle,
    time::{Instant, Interval, MissedTickBehavior},
};

use super::{Inner, Phase};
use crate::{
    adapter::{AdapterError, AdapterResult, Lease},
    model::{ServerEpoch, ServerStatus},
    registry::Rejection,
    room::actor::Stop,
    util::{log_limit::log_limited, threads::OwnThread},
};

/// How long the rooms' threads may do nothing before this server sends no more heartbeats.
const STUCK_AFTER: Duration = Duration::from_secs(5);

/// What the rooms' threads have done since the last look.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Threads {
    /// They work, or have not been silent for long.
    Turn,
    /// They have done nothing for [`STUCK_AFTER`].
    Stuck,
    /// Their runtime was shut down.
    Gone,
}

/// Watches the runtime that the rooms run on: it is given an empty task, and the next one once that has run.
struct Pulse {
    rooms: Handle,
    probe: JoinHandle<()>,
    looked: Instant,
    silence: Duration,
}

impl Pulse {
    fn new(rooms: Handle) -> Self {
        let probe = rooms.spawn(async {});
        Self { rooms, probe, looked: Instant::now(), silence: Duration::ZERO }
    }

    /// Looks at the threads; called once in each `period`.
    async fn look(&mut self, period: Duration) -> Threads {
        let passed = self.looked.elapsed();
        self.looked = Instant::now();
        if !self.probe.is_finished() {
            self.silence = longer(self.silence, passed, period);
            return if self.silence < STUCK_AFTER { Threads::Turn } else { Threads::Stuck };
        }
        self.silence = Duration::ZERO;
        let ran = (&mut self.probe).await.is_ok();
        self.probe = self.rooms.spawn(async {});
        if ran { Threads::Turn } else { Threads::Gone }
    }
}

/// The silence after `passed` more time without a sign. While the whole process was paused nobody could give one, so a
/// long gap between two looks counts as two periods only.
fn longer(silence: Duration, passed: Duration, period: Duration) -> Duration {
    silence + passed.min(period * 2)
}

impl Inner {
    /// Starts to send heartbeats, for as long as this server runs and the current runtime exists.
    pub(super) fn start_heartbeats(self: &Arc<Self>, lease: Lease) {
        let pulse = Pulse::new(Handle::current());
        if let Err(error) = OwnThread::start("heartbeats", Arc::clone(self).keep_alive(pulse, lease)) {
            tracing::warn!(%error, "no thread for heartbeats: they share the rooms' threads, and a slow hook delays them");
            self.tasks.spawn(Arc::clone(self).keep_alive(Pulse::new(Handle::current()), lease));
        }
    }

    /// Sends heartbeats; registers again if the registration is over.
    async fn keep_alive(self: Arc<Self>, mut pulse: Pulse, mut lease: Lease) {
        let mut beat = self.beat(lease);
        let mut stuck = false;
        loop {
            tokio::select! {
                () = self.cancel.cancelled() => return,
                _ = beat.tick() => {}
                () = self.heartbeat_now.notified() => {}
            }
            match pulse.look(beat.period()).await {
                Threads::Gone => return,
                Threads::Stuck => {
                    if !std::mem::replace(&mut stuck, true) {
                        let seconds = STUCK_AFTER.as_secs();
                        tracing::error!(
                            "hooks have kept every thread of the rooms busy for {seconds} s: this server sends no heartbeats until one returns, and other servers take its rooms over"
                        );
                    }
                    continue;
                }
                Threads::Turn => stuck = false,
            }
            let server = self.server.borrow().clone();
            let granted = match server {
                Some(server) => self.send_heartbeat(&server).await,
                None => self.register_again().await,
            };
            if let Some(granted) = granted.filter(|granted| *granted != lease) {
                lease = granted;
                beat = self.beat(lease);
            }
        }
    }

    /// When heartbeats are due for a lease, the first after one period.
    fn beat(&self, lease: Lease) -> Interval {
        let period = self.options.heartbeat_interval.min(lease.renewal).max(Duration::from_millis(1));
        let mut beat = tokio::time::interval_at(Instant::now() + period, period);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        beat
    }

    /// Renews the lease of this server; it counts from before the call.
    pub(super) async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        let sent = self.options.clock.boot();
        let lease = self.adapter.heartbeat(server).await?;
        self.services.lease.extend(sent, lease.length);
        Ok(lease)
    }

    /// The lease that was granted, if any was.
    async fn send_heartbeat(&self, server: &ServerEpoch) -> Option<Lease> {
        match self.renew(server).await {
            Ok(lease) => Some(lease),
            Err(AdapterError::Fenced { .. } | AdapterError::Rejected(Rejection::ServerUnknown(_))) => {
                tracing::warn!(server = %server.server_id, "this server's registration is over: its rooms stop, and it registers again");
                counter!("roomraft_registrations_lost_total").increment(1);
                self.server.send_replace(None);
                self.abandon_rooms("this server is no longer registered in the cluster");
                self.register_again().await
            }
            Err(error) => {
                tracing::warn!(%error, "a heartbeat was not acknowledged");
                None
            }
        }
    }

    async fn register_again(&self) -> Option<Lease> {
        if !matches!(*self.phase.borrow(), Phase::Running | Phase::Draining) || self.is_displaced().await {
            return None;
        }
        let registered = self.register().await;
        let lease =
            registered.inspect_err(|error| tracing::warn!(%error, "this server could not register again")).ok()?;
        if *self.phase.borrow() == Phase::Draining {
            self.announce_draining().await;
        }
        Some(lease)
    }

    /// Whether another process is registered with this server id. A remote registry takes a process with a copied node id for
    /// a restart, so the two would displace each other at every heartbeat.
    async fn is_displaced(&self) -> bool {
        if self.adapter.remote_registry().is_none() {
            return false;
        }
        let own = self.options.registration();
        let Ok(Some(other)) = self.adapter.server(&own.server_id).await else { return false };
        if other.status == ServerStatus::Offline || (&other.address, other.port) == (&own.address, own.port) {
            return false;
        }
        let (here, there) = (format!("{}:{}", own.address, own.port), format!("{}:{}", other.address, other.port));
        log_limited!(
            error,
            server = %own.server_id,
            "the processes at {here} and {there} have the same server id, and this one waits until the other stops: give each \
             its own --server-id, and do not copy data directories"
        );
        true
    }

    fn abandon_rooms(&self, reason: &str) {
        for room in self.table.rooms() {
            room.stop(Stop::Abandon(reason.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_process_does_not_take_its_threads_for_stuck() {
        let period = Duration::from_millis(200);
        assert_eq!(longer(Duration::ZERO, Duration::from_mins(1), period), period * 2);
        let silence = (0..25).fold(Duration::ZERO, |silence, _| longer(silence, period, period));
        assert_eq!(silence, STUCK_AFTER);
    }
}
