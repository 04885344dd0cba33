//! The memory backend: the registry in this process's memory.
//!
//! For tests, development and games that need only one server. Several adapters of one backend
//! behave like several servers of a cluster. Nothing survives the process.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    AdapterError, AdapterResult, Consistency, EventHub, Lease, SnapshotTransform,
    leases::LeaseTable,
    registry_backend::{RegistryBackend, SnapshotTerms},
};
use crate::{
    bounds::{MEMORY_SERVER_TTL, TTL_CHECK_INTERVAL},
    clock::{Clock, millis},
    model::{DistributedEvent, NodeId, RoomId, ServerEpoch, ServerId, ServerRegistration, ServerStatus},
    registry::{Change, Command, Operation, Registry, Rejection, Reply},
    util::{gather::Gather, task::spawn},
};

/// Options of a [`MemoryAdapter`]. Any time may be `Duration::MAX`.
#[derive(Debug, Clone)]
pub struct MemoryOptions {
    /// How long a server counts as alive after its last heartbeat; 15 s by default. With less than 1 ms,
    /// `connect` fails.
    pub server_ttl: Duration,
    /// Whether a background task marks servers as offline when their leases expire; `true` by default.
    pub enable_ttl_check: bool,
    /// The maximum interval between background checks for expired leases; 5 s by default.
    pub ttl_check_interval: Duration,
    /// How large snapshots may be, and how long they are kept.
    pub snapshots: SnapshotTerms,
    /// Encrypts or compresses snapshots; `None` by default.
    pub snapshot_transform: Option<Arc<dyn SnapshotTransform>>,
    /// The source of time.
    pub clock: Clock,
}

impl Default for MemoryOptions {
    fn default() -> Self {
        Self {
            server_ttl: Duration::from_secs(15),
            enable_ttl_check: true,
            ttl_check_interval: Duration::from_secs(5),
            snapshots: SnapshotTerms::default(),
            snapshot_transform: None,
            clock: Clock::system(),
        }
    }
}

/// An adapter for an in-memory registry.
#[derive(Debug)]
pub struct MemoryAdapter {
    shared: Arc<MemoryStore>,
    node_id: NodeId,
    hub: EventHub,
    open: AtomicBool,
    check: Mutex<CancellationToken>,
}

#[derive(Debug)]
struct MemoryStore {
    options: MemoryOptions,
    started_wall_ms: u64,
    started_boot: Duration,
    inner: Mutex<Inner>,
    /// Wakes the background task when there is a new earliest deadline.
    sooner: Notify,
}

#[derive(Debug)]
struct Inner {
    registry: Registry,
    leases: LeaseTable,
    snapshots: BTreeMap<RoomId, Bytes>,
    hubs: BTreeMap<NodeId, EventHub>,
    handles: u64,
}

impl Default for MemoryAdapter {
    fn default() -> Self {
        Self::new(MemoryOptions::default())
    }
}

impl MemoryAdapter {
    /// Creates an empty registry and returns its first adapter.
    pub fn new(mut options: MemoryOptions) -> Self {
        options.server_ttl = MEMORY_SERVER_TTL.cap(options.server_ttl);
        options.ttl_check_interval = TTL_CHECK_INTERVAL.cap(options.ttl_check_interval);
        let inner = Inner {
            registry: Registry::newest(),
            leases: LeaseTable::new(options.server_ttl),
            snapshots: BTreeMap::new(),
            hubs: BTreeMap::new(),
            handles: 0,
        };
        let started_wall_ms = options.clock.wall_ms();
        let started_boot = options.clock.boot();
        let shared =
            MemoryStore { options, started_wall_ms, started_boot, inner: Mutex::new(inner), sooner: Notify::new() };
        Self::handle(Arc::new(shared))
    }

    /// Creates another adapter for the same registry, to act as another server of the cluster.
    #[must_use]
    pub fn sibling(&self) -> Self {
        Self::handle(Arc::clone(&self.shared))
    }

    /// Takes servers with expired leases offline, and processes all deadlines that are due. A background task does this
    /// automatically. Call this method if the task is disabled, or if a test sets the clock.
    pub fn expire(&self) {
        self.shared.expire();
    }

    fn handle(shared: Arc<MemoryStore>) -> Self {
        let hub = EventHub::default();
        let clock_of = Arc::downgrade(&shared);
        hub.convert_time(move |stamp_ms| clock_of.upgrade().map_or(stamp_ms, |shared| shared.wall_ms_of(stamp_ms)));
        let node_id = {
            let mut inner = shared.inner.lock();
            inner.handles += 1;
            hub.skip_to(inner.registry.last_index());
            let node_id = NodeId(inner.handles);
            inner.hubs.insert(node_id, hub.clone());
            node_id
        };
        Self { shared, node_id, hub, open: AtomicBool::new(false), check: Mutex::new(CancellationToken::new()) }
    }

    fn ready(&self) -> AdapterResult<()> {
        if self.is_open() { Ok(()) } else { Err(AdapterError::Disconnected) }
    }
}

impl MemoryStore {
    /// Returns a monotonic time in milliseconds: the wall-clock time at startup plus the elapsed time.
    fn now_ms(&self) -> u64 {
        self.started_wall_ms + millis(self.options.clock.boot().saturating_sub(self.started_boot))
    }

    fn wall_ms_of(&self, stamp_ms: u64) -> u64 {
        self.options.clock.correct_stamp(stamp_ms, i128::from(self.now_ms()) - i128::from(stamp_ms))
    }

    fn apply(&self, operation: Operation) -> Reply {
        let time_ms = self.now_ms();
        let mut inner = self.inner.lock();
        let due = inner.registry.next_deadline();
        let reply = inner.apply(&Command { time_ms, id: None, operation });
        if inner.registry.next_deadline().is_some_and(|next| due.is_none_or(|due| next < due)) {
            self.sooner.notify_one();
        }
        reply
    }

    /// Processes all deadlines that are due, then reads the registry.
    fn look<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        let time_ms = self.now_ms();
        let mut inner = self.inner.lock();
        inner.tick_if_due(time_ms);
        read(&inner.registry)
    }

    fn expire(&self) {
        let time_ms = self.now_ms();
        let boot = self.options.clock.boot();
        let mut inner = self.inner.lock();
        for server in inner.leases.ended(boot) {
            let reason = "no heartbeat within its time to live".to_owned();
            let operation = Operation::ExpireServer { server, reason };
            inner.apply(&Command { time_ms, id: None, operation });
        }
        inner.tick_if_due(time_ms);
        inner.watch(boot);
    }

    /// The time until the next deadline or the next regular check.
    fn next_check_in(&self) -> Duration {
        let now_ms = self.now_ms();
        let boot = self.options.clock.boot();
        let inner = self.inner.lock();
        let deadline = inner.registry.next_deadline().map(|due| Duration::from_millis(due.saturating_sub(now_ms)));
        let lease = inner.leases.next_end().map(|end| end.saturating_sub(boot));
        let soonest = deadline.into_iter().chain(lease).min().unwrap_or(Duration::MAX);
        // Wait at least 1 ms, or the background task would spin while a test's clock stands still.
        soonest.min(self.options.ttl_check_interval).max(Duration::from_millis(1))
    }

    async fn check_until(self: Arc<Self>, stop: CancellationToken) {
        let patience = self.options.server_ttl / 4;
        loop {
            let sooner = self.sooner.notified();
            let wait = self.next_check_in().min(patience);
            let planned = self.options.clock.boot() + wait;
            tokio::select! {
                () = stop.cancelled() => return,
                () = sooner => {}
                () = tokio::time::sleep(wait) => {
                    self.forgive_pause(planned + patience);
                    self.expire();
                }
            }
        }
    }

    /// Renews every lease if the background task woke up after `latest`. Such a delay means that the process was
    /// suspended and could not send heartbeats. Does nothing with a manual clock, where jumps are expected.
    fn forgive_pause(&self, latest: Duration) {
        let now = self.options.clock.boot();
        if now > latest && self.options.clock.manual_ms().is_none() {
            self.inner.lock().leases.renew_all(now);
        }
    }
}

impl Inner {
    fn apply(&mut self, command: &Command) -> Reply {
        let applied = self.registry.apply(command);
        for change in applied.changes {
            match change {
                Change::SnapshotSaved { room_id, bytes, .. } => drop(self.snapshots.insert(room_id, bytes)),
                Change::SnapshotDropped { room_id, .. } if self.registry.snapshot_meta(&room_id).is_none() => {
                    self.snapshots.remove(&room_id);
                }
                _ => {}
            }
        }
        for hub in self.hubs.values() {
            hub.publish_applied(self.registry.last_index(), applied.events.clone(), false);
        }
        applied.reply
    }

    fn tick_if_due(&mut self, time_ms: u64) {
        while self.registry.next_deadline().is_some_and(|due| due <= time_ms) {
            self.apply(&Command { time_ms, id: None, operation: Operation::Tick });
        }
    }

    /// Synchronizes the lease table with the registered servers.
    fn watch(&mut self, boot: Duration) {
        let alive = self.registry.servers().filter(|server| server.status != ServerStatus::Offline);
        let alive = alive.map(ServerRegistration::server_epoch);
        self.leases.watch(alive, boot);
    }

    fn renew(&mut self, server: &ServerEpoch, boot: Duration, seen_ms: u64) -> AdapterResult<()> {
        let present = self.registry.server(&server.server_id);
        match present.filter(|present| present.status != ServerStatus::Offline) {
            None => Err(Rejection::ServerUnknown(server.server_id.clone()).into()),
            Some(present) if present.epoch != server.epoch => Err(AdapterError::Fenced { present: present.epoch }),
            Some(_) => {
                self.leases.renew(server, boot, seen_ms);
                Ok(())
            }
        }
    }
}

#[async_trait]
impl RegistryBackend for MemoryAdapter {
    fn backend_name(&self) -> &'static str {
        "memory"
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn lease_terms(&self) -> Lease {
        let length = self.shared.options.server_ttl;
        Lease { length, renewal: (length / 3).max(Duration::from_millis(1)) }
    }

    fn snapshot_terms(&self) -> SnapshotTerms {
        self.shared.options.snapshots
    }

    fn snapshot_transform(&self) -> Option<&dyn SnapshotTransform> {
        self.shared.options.snapshot_transform.as_deref()
    }

    fn clock(&self) -> &Clock {
        &self.shared.options.clock
    }

    fn now_ms(&self, applied_ms: u64) -> u64 {
        applied_ms.max(self.shared.now_ms())
    }

    fn wall_ms_of(&self, stamp_ms: u64) -> u64 {
        self.shared.wall_ms_of(stamp_ms)
    }

    fn node_id(&self) -> NodeId {
        self.node_id
    }

    async fn open(&self) -> AdapterResult<()> {
        MEMORY_SERVER_TTL.check(self.shared.options.server_ttl).map_err(AdapterError::Startup)?;
        if !self.open.swap(true, Ordering::SeqCst) {
            self.hub.reopen();
            let stop = CancellationToken::new();
            *self.check.lock() = stop.clone();
            if self.shared.options.enable_ttl_check {
                spawn(Arc::clone(&self.shared).check_until(stop));
            }
        }
        Ok(())
    }

    async fn close(&self) -> AdapterResult<()> {
        if self.open.swap(false, Ordering::SeqCst) {
            self.check.lock().cancel();
            self.hub.close();
        }
        Ok(())
    }

    fn is_open(&self) -> bool {
        self.open.load(Ordering::SeqCst)
    }

    async fn propose(&self, operation: Operation) -> AdapterResult<Reply> {
        self.ready()?;
        Ok(self.shared.apply(operation))
    }

    async fn look<T, F>(&self, _: Consistency, read: F) -> AdapterResult<T>
    where
        T: Send,
        F: FnOnce(&Registry) -> T + Send,
    {
        self.ready()?;
        Ok(self.shared.look(read))
    }

    async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        self.ready()?;
        let boot = self.shared.options.clock.boot();
        let seen_ms = self.shared.options.clock.wall_ms();
        let mut inner = self.shared.inner.lock();
        let due = inner.leases.next_end();
        inner.renew(server, boot, seen_ms)?;
        if inner.leases.next_end() < due || due.is_none() {
            self.shared.sooner.notify_one();
        }
        Ok(self.lease_terms())
    }

    async fn last_heartbeats(&self, _: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>> {
        self.ready()?;
        let inner = self.shared.inner.lock();
        let seen = inner.registry.servers().filter_map(|server| {
            let seen = inner.leases.seen_ms(&server.server_epoch())?;
            Some((server.server_id.clone(), seen))
        });
        Ok(seen.gather())
    }

    async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
        self.ready()?;
        self.shared.inner.lock().tick_if_due(self.shared.now_ms());
        Ok(self.shared.inner.lock().snapshots.get(room_id).cloned())
    }

    fn hub(&self) -> &EventHub {
        &self.hub
    }

    async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()> {
        self.ready()?;
        let inner = self.shared.inner.lock();
        for hub in inner.hubs.values() {
            hub.publish([event.clone()]);
        }
        Ok(())
    }

    async fn deliver(&self, node: NodeId, event: DistributedEvent) -> AdapterResult<()> {
        self.ready()?;
        let hub = self.shared.inner.lock().hubs.get(&node).cloned();
        let hub = hub.ok_or_else(|| AdapterError::Unavailable(format!("node {node} is gone")))?;
        hub.publish([event]);
        Ok(())
    }
}

impl Drop for MemoryAdapter {
    fn drop(&mut self) {
        self.check.lock().cancel();
        self.shared.inner.lock().hubs.remove(&self.node_id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{adapter::DistributedAdapter, model::NewServer};

    #[tokio::test(start_paused = true)]
    async fn lease_survives_process_suspension_but_expires_without_heartbeats() {
        let adapter = MemoryAdapter::new(MemoryOptions { clock: Clock::runtime(), ..MemoryOptions::default() });
        adapter.connect().await.expect("memory");
        let registration = NewServer::new(ServerId::new("s1").expect("a name"), "game.example", 3000);
        let server_id = registration.server_id.clone();
        let epoch = adapter.register_server(registration).await.expect("a free name");
        let server = ServerEpoch { server_id, epoch };
        adapter.heartbeat(&server).await.expect("it is registered");
        // Let the background task start its sleep.
        tokio::time::sleep(Duration::from_millis(1)).await;
        tokio::time::advance(Duration::from_hours(1)).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        adapter.heartbeat(&server).await.expect("it is still registered");
        tokio::time::sleep(Duration::from_mins(1)).await;
        adapter.heartbeat(&server).await.expect_err("it was silent for too long");
    }
}
