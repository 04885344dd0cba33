//! Registers this server, and renews its lease on a thread of its own.
//!
//! Game code can block the rooms' threads. If heartbeats ran on those threads, two slow hooks on two cores would let a
//! healthy server's lease expire. Another server would take over the rooms and lose its lease in the same way.
//! Heartbeats stop only after the rooms' threads have made no progress for [`STUCK_AFTER`], so that other servers take
//! over.

mod pulse;

use std::{sync::Arc, time::Duration};

use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    time::{Instant, Interval, MissedTickBehavior},
};

use self::pulse::{Pulse, STUCK_AFTER, Threads};
use super::{
    hosting::Hosting,
    local_server::{LocalServer, Phase},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Lease},
    health::{HealthProblem, ProblemGuard, ProblemKind},
    model::{ServerEpoch, ServerStatus},
    registry::Rejection,
    room::actor::Stop,
    util::{log_limit::log_limited, task::spawn, threads::OwnThread},
};

/// Limits the startup wait when another node still holds a lease on this server id. Startup waits for two lease periods
/// or for this duration, whichever is shorter, but for at least one lease period.
const FORMER_LEASE_MAX: Duration = Duration::from_secs(30);
/// Retry interval for registration while another node still holds a lease on this server id.
const FORMER_LEASE_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct LeaseKeeper {
    pub(super) local: Arc<LocalServer>,
    pub(super) hosting: Arc<Hosting>,
    /// Listed while another process has this server's id.
    pub(super) displaced: Mutex<Option<ProblemGuard>>,
}

impl LeaseKeeper {
    pub(super) async fn register_first(&self) -> AdapterResult<Lease> {
        let began = Instant::now();
        let mut waiting = None;
        loop {
            match self.register().await {
                // A node that was replaced or lost its disk may start before its predecessor's lease has expired.
                Err(AdapterError::Rejected(Rejection::ServerIdTaken(server_id)))
                    if began.elapsed() < self.former_lease_wait().await =>
                {
                    if waiting.is_none() {
                        let problem = format!("this server waits until the lease of another {server_id} has ended");
                        waiting = Some(
                            self.local
                                .env
                                .host
                                .health
                                .report(HealthProblem::of_server(ProblemKind::WaitingServer, problem)),
                        );
                        tracing::info!(server = %server_id, "waiting until the lease of another node of this name has ended");
                    }
                    tokio::time::sleep(FORMER_LEASE_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// The predecessor's lease may be longer than this node's, which has not measured the network yet.
    async fn former_lease_wait(&self) -> Duration {
        let adapter = &self.local.adapter;
        let lease = adapter.lease().length.max(adapter.longest_lease().await.unwrap_or_default());
        (lease * 2).min(FORMER_LEASE_MAX.max(lease))
    }

    /// Registers this server, and returns its first lease.
    async fn register(&self) -> AdapterResult<Lease> {
        let options = &self.local.options;
        let (server, lease) = loop {
            let registered = async {
                let epoch = self.local.adapter.register_server(self.local.description()).await?;
                let server = ServerEpoch { server_id: options.server_id.clone(), epoch };
                let sent = Instant::now();
                let lease = self.renew(&server).await?;
                self.catch_up(&server, lease).await?;
                // The first regular heartbeat comes a whole period from now, which may be too late for this lease.
                if sent.elapsed() > lease.renewal {
                    self.local.env.host.lease.heartbeat_now.notify_one();
                }
                Ok((server, lease))
            };
            match registered.await {
                Err(AdapterError::Rejected(Rejection::ServerUnknown(_))) => {
                    tracing::warn!("the first lease ended before this server had heard of it: it registers again");
                }
                outcome => break outcome?,
            }
        };
        let epoch = server.epoch;
        tracing::info!(server = %server.server_id, %epoch, "registered");
        self.local.registered.send_replace(Some(server));
        self.hosting.compare_now.notify_one();
        Ok(lease)
    }

    /// Waits until the local copy of the registry lists this server. Otherwise the router would not find this server,
    /// and the first joins could fail. On a slow disk that takes longer than a lease, so it is renewed meanwhile.
    async fn catch_up(&self, server: &ServerEpoch, lease: Lease) -> AdapterResult<()> {
        let renewals = async {
            let mut beat = self.beat(lease);
            loop {
                beat.tick().await;
                // The first regular heartbeat deals with a failure.
                let _ = self.renew(server).await;
            }
        };
        tokio::select! {
            biased;
            caught_up = self.local.adapter.catch_up() => caught_up,
            never = renewals => never,
        }
    }

    /// Starts to send heartbeats, for as long as this server runs and the current runtime exists.
    pub(super) fn start_heartbeats(self: &Arc<Self>, lease: Lease) {
        let pulse = Pulse::new(Handle::current());
        if let Err(error) = OwnThread::start("heartbeats", Arc::clone(self).keep_alive(pulse, lease)) {
            tracing::warn!(%error, "no thread for heartbeats: they share the rooms' threads, and a slow hook delays them");
            spawn(Arc::clone(self).keep_alive(Pulse::new(Handle::current()), lease));
        }
    }

    /// Sends heartbeats; registers again if the registration is over.
    async fn keep_alive(self: Arc<Self>, mut pulse: Pulse, mut lease: Lease) {
        let mut beat = self.beat(lease);
        let mut stuck = false;
        loop {
            tokio::select! {
                () = self.local.cancel.cancelled() => return,
                _ = beat.tick() => {}
                () = self.local.env.host.lease.heartbeat_now.notified() => {}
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
            let server = self.local.registration();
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

    /// Creates the heartbeat timer for a lease. The first tick comes after one period.
    fn beat(&self, lease: Lease) -> Interval {
        let period = self.local.options.heartbeat_interval.min(lease.renewal).max(Duration::from_millis(1));
        let mut beat = tokio::time::interval_at(Instant::now() + period, period);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        beat
    }

    /// Renews this server's lease, counted from the start of the call.
    async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        let sent = self.local.options.clock.boot();
        let answer = self.local.adapter.heartbeat(server).await;
        let lease = answer.inspect_err(|_| self.local.env.host.lease.heartbeat_failed())?;
        self.local.env.host.lease.extend(sent, lease.length);
        Ok(lease)
    }

    /// Sends one heartbeat and returns the granted lease, if any. Registers again if the registration has ended.
    async fn send_heartbeat(&self, server: &ServerEpoch) -> Option<Lease> {
        match self.renew(server).await {
            Ok(lease) => Some(lease),
            Err(AdapterError::Fenced { .. } | AdapterError::Rejected(Rejection::ServerUnknown(_))) => {
                tracing::warn!(server = %server.server_id, "this server's registration is over: its rooms stop, and it registers again");
                counter!("roomraft_registrations_lost_total").increment(1);
                self.local.registered.send_replace(None);
                self.local.env.host.lease.end_registration();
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
        if !self.local.is_active() {
            return None;
        }
        let displacement = self.displacement().await;
        self.local.env.host.health.update(&mut self.displaced.lock(), ProblemKind::WaitingServer, displacement.clone());
        if let Some(problem) = displacement {
            log_limited!(error, server = %self.local.options.server_id, "{problem}");
            return None;
        }
        let registered = self.register().await;
        let lease =
            registered.inspect_err(|error| tracing::warn!(%error, "this server could not register again")).ok()?;
        if self.local.phase() == Phase::Draining {
            self.local.announce_draining().await;
        }
        Some(lease)
    }

    /// Describes another process that is registered with this server id. Without this check, each process would replace
    /// the other's registration at every heartbeat.
    async fn displacement(&self) -> Option<String> {
        let own = self.local.options.registration();
        let other = self.local.adapter.rival_of(&own.server_id).await?;
        let here = own.player_address();
        let there = other.player_address();
        (other.status != ServerStatus::Offline && here != there).then(|| {
            format!(
                "the processes at {here} and {there} have the same server id, and this one waits until the other stops: give \
                 each its own --server-id, and do not copy data directories"
            )
        })
    }

    fn abandon_rooms(&self, reason: &str) {
        for room in self.hosting.table.rooms() {
            room.stop(Stop::Abandon(reason.to_owned()));
        }
    }
}
