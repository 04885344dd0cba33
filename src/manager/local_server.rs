//! Server state shared by all parts of the manager: backend, lifecycle phase and registration.

use std::{
    sync::{Arc, OnceLock, atomic::Ordering},
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{ManagerOptions, OverloadPolicy, link::FailingLinks, refusal::refusal, room_types::RoomTypes};
use crate::{
    adapter::{AdapterError, AdapterResult, DistributedAdapter, Freshness, ServerList, retry_for},
    manager::entry::policy::SENDINGS_MAX,
    model::{Metadata, NewServer, ServerEpoch, ServerId, ServerLoad, ServerRegistration, ServerStatus, ServerUpdate},
    registry::Rejection,
    room::{Environment, JoinError},
    util::task::spawn,
};

/// How long after lease expiry a join waits for a renewal. Other servers take over the rooms soon afterwards.
pub(super) const LEASE_PATIENCE: Duration = Duration::from_millis(500);
/// The error that players get while this server has no lease.
pub(super) const NO_LEASE: &str =
    "this server has lost its connection to the cluster: try again, or connect to another one";
/// How long after the end of its lease a server still waits for the cluster.
const LEASE_LOST_AFTER: Duration = Duration::from_secs(5);
const STOP_POLL: Duration = Duration::from_millis(50);

/// Completes with whether a server answers on its relay port.
pub(crate) type RelayPing = Box<dyn Fn(ServerRegistration) -> BoxFuture<'static, bool> + Send + Sync>;

/// The lifecycle state of a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    New,
    Starting,
    Running,
    /// The server accepts no new players and migrates its rooms.
    Draining,
    Stopping,
    Stopped,
}

pub(crate) struct LocalServer {
    pub(super) adapter: Arc<dyn DistributedAdapter>,
    pub(super) options: ManagerOptions,
    /// The attributes with which this server registers.
    pub(super) attributes: Mutex<Metadata>,
    pub(super) env: Arc<Environment>,
    pub(super) types: RoomTypes,
    pub(super) phase: Mutex<Phase>,
    /// This server's current registration; `None` while it is not registered.
    pub(super) registered: watch::Sender<Option<ServerEpoch>>,
    pub(super) overload_policy: Mutex<OverloadPolicy>,
    /// The latest measure; `None` if this server takes none.
    pub(super) load: watch::Sender<Option<ServerLoad>>,
    /// Set while the rooms are saved and pause, because another node's stop takes the majority away.
    pub(super) majority_leaves: watch::Sender<bool>,
    pub(super) failing_links: watch::Sender<FailingLinks>,
    /// Unset on a server without a relay.
    pub(super) relay_ping: OnceLock<RelayPing>,
    /// Whether a partner has just confirmed that the cluster runs without this server.
    pub(super) is_cut_off: std::sync::atomic::AtomicBool,
    pub(super) cancel: CancellationToken,
}

impl LocalServer {
    pub(crate) fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Whether the manager has started and is not stopping.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.phase(), Phase::Running | Phase::Draining)
    }

    pub(crate) fn is_starting(&self) -> bool {
        matches!(self.phase(), Phase::New | Phase::Starting)
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.phase() == Phase::Running && self.registered.borrow().is_some() && self.env.host.lease.may_act()
    }

    /// Sets the phase to `to` if it is `from`; returns whether it did.
    pub(crate) fn change_phase(&self, from: Phase, to: Phase) -> bool {
        let mut phase = self.phase.lock();
        let turns = *phase == from;
        if turns {
            *phase = to;
        }
        turns
    }

    pub(crate) fn registration(&self) -> Option<ServerEpoch> {
        self.registered.borrow().clone()
    }

    /// Starts a task that is dropped when this server stops.
    pub(crate) fn spawn_until_stopped(&self, task: impl Future<Output = ()> + Send + 'static) {
        spawn(self.cancel.clone().run_until_cancelled_owned(task).map(drop));
    }

    /// How many rooms this server takes: its capacity, or fewer if its memory holds no more.
    pub(crate) fn capacity(&self) -> u32 {
        self.options.capacity.min(self.env.host.memory.fits().unwrap_or(u32::MAX))
    }

    /// Whether any link to this server is known to be cut.
    pub(super) fn is_cut_from(&self, server_id: &ServerId) -> bool {
        self.failing_links.borrow().cut().any(|link| link.server.server_id == *server_id)
    }

    /// Asks a server over the relay, and watches that link if no answer comes. True if either one has no relay.
    pub(super) async fn reaches_relay_of(&self, server: &ServerRegistration) -> bool {
        match self.relay_ping.get() {
            Some(ping) => ping(server.clone()).await,
            None => true,
        }
    }

    /// Builds this server's registration, including its room types.
    pub(crate) fn description(&self) -> NewServer {
        let metadata = self.attributes.lock().clone();
        NewServer { room_types: self.types.specs(), metadata, ..self.options.registration() }
    }

    /// Returns this server's registration if it accepts new players. Waits out a brief lease expiry, which can happen
    /// on a busy machine.
    pub(crate) async fn require_accepting(&self) -> Result<ServerEpoch, JoinError> {
        if self.phase() == Phase::Draining {
            return Err(JoinError::Unavailable("this server is draining: connect to another one".to_owned()));
        }
        self.require_serving().await
    }

    /// Like `require_accepting`, but also succeeds during a drain, so that players can reconnect.
    pub(crate) async fn require_serving(&self) -> Result<ServerEpoch, JoinError> {
        tokio::select! {
            biased;
            () = self.env.host.lease.renewed() => {}
            () = self.env.host.lease.over_for(LEASE_PATIENCE) => {}
        }
        let refuse = |why: &str| Err(JoinError::Unavailable(why.to_owned()));
        match self.phase() {
            Phase::New | Phase::Starting => refuse("this server has not started yet: try again shortly"),
            Phase::Stopping | Phase::Stopped => refuse("this server is stopping: connect to another one"),
            Phase::Running | Phase::Draining => match self.registration() {
                Some(server) if self.env.host.lease.may_act() => Ok(server),
                _ => refuse(NO_LEASE),
            },
        }
    }

    /// Waits for a call of the backend; gives up when this server's lease is lost.
    pub(crate) async fn unless_lease_lost(&self, call: impl Future<Output = AdapterResult<()>>) -> AdapterResult<()> {
        tokio::select! {
            outcome = call => outcome,
            () = self.lease_lost() => Err(AdapterError::Unavailable("this server's lease is over".to_owned())),
        }
    }

    /// Waits until this server's lease has been expired for longer than an election takes. At that point the cluster
    /// has no quorum or is unreachable, so waiting longer does not help. Waits less if the majority has announced its
    /// stop, and not at all once it has stopped, unless a room is still unsaved.
    pub(crate) async fn lease_lost(&self) {
        let mut majority_leaves = self.majority_leaves.subscribe();
        loop {
            let is_saved = *majority_leaves.borrow_and_update();
            let patience = if is_saved { LEASE_PATIENCE } else { LEASE_LOST_AFTER };
            tokio::select! {
                biased;
                () = self.env.host.lease.over_for(patience) => return,
                // A stop cancels after its rooms have ended.
                () = self.majority_stopped(), if is_saved || self.cancel.is_cancelled() => return,
                _ = majority_leaves.changed() => {}
            }
        }
    }

    /// Waits until the majority of the Raft nodes has stopped gracefully.
    pub(super) async fn majority_stopped(&self) {
        while !self.adapter.node().has_majority_stopped() {
            tokio::time::sleep(STOP_POLL).await;
        }
    }

    /// Pauses the rooms until a new heartbeat is sent and acknowledged.
    pub(crate) fn pause_until_confirmed(&self) {
        self.env.host.lease.revoke();
        self.env.host.lease.heartbeat_now.notify_one();
    }

    /// Sends a heartbeat at once if the error indicates that this server's registration is no longer valid.
    pub(crate) fn check_registration_after(&self, error: &AdapterError) {
        if matches!(error, AdapterError::Fenced { .. } | AdapterError::Rejected(Rejection::ServerUnknown(_))) {
            self.env.host.lease.heartbeat_now.notify_one();
        }
    }

    /// Sends a command, and repeats it while its outcome is unknown.
    pub(crate) async fn retry<T, F: Future<Output = AdapterResult<T>>>(
        &self,
        mut ask: impl FnMut() -> F,
    ) -> AdapterResult<T> {
        let mut answer = ask().await;
        for _ in 1..SENDINGS_MAX {
            // Without a lease a retry would fail as well: the player should try another server.
            if !matches!(answer, Err(AdapterError::Timeout(_))) || !self.env.host.lease.may_act() {
                break;
            }
            match ask().await {
                // The retry was not sent, so the outcome of the earlier attempt is still unknown.
                Err(AdapterError::Unavailable(_)) => break,
                known => answer = known,
            }
        }
        answer
    }

    pub(crate) async fn server_list(&self, freshness: Freshness) -> Result<ServerList, JoinError> {
        self.adapter.server_list(freshness).await.map_err(refusal)
    }

    /// Tells the cluster that this server is draining; tries for `migration_timeout` at most.
    pub(crate) async fn announce_draining(&self) {
        let update = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
        // A later registration announces it again.
        let Some(server) = self.registration() else { return };
        let announced =
            retry_for(self.options.migration_timeout, || self.adapter.update_server(&server, update.clone()));
        let outcome = self.unless_lease_lost(announced).await;
        self.env.host.lost_rooms.is_outage.store(outcome.is_err(), Ordering::Relaxed);
        if let Err(error) = outcome {
            tracing::warn!(%error, "the cluster could not be told that this server is draining");
        }
    }
}
