//! An adapter of your own, checked by the contract suite.
//!
//! The easiest way is to implement [`RegistryBackend`]: the library's [`Registry`] contains all rules, and the backend
//! only puts the commands in a total order. This example uses a mutex for that; a real backend would use a replicated
//! log. A backend with its own rules implements `DistributedAdapter` instead, and runs the same suite.
//!
//! ```text
//! $ cargo run --example own_adapter --features contract
//! lifecycle::calls_before_connect_say_so ... ok
//! …
//! offers::a_room_that_cannot_be_restored_goes_back ... ok
//! ```

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use roomraft::{
    adapter::{AdapterError, AdapterResult, Consistency, EventHub, Lease, RegistryBackend, SnapshotTerms},
    async_trait,
    clock::{Clock, millis},
    contract::{self, Backend},
    model::{DistributedEvent, NodeId, RoomId, ServerEpoch, ServerId, ServerRegistration, ServerStatus},
    registry::{Change, Command, Format, Operation, Registry, Rejection, Reply},
};

const LEASE: Lease = Lease { length: Duration::from_secs(2), renewal: Duration::from_millis(200) };

// Virtual time skips the waits for leases. A backend that does I/O needs real time.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() {
    contract::run(async || {
        let store = Store::start();
        Backend::new([Handle::new(&store), Handle::new(&store)], Handle::new(&store))
    })
    .await;
}

#[test]
fn adapter_passes_the_contract_suite() {
    main();
}

#[tokio::test(start_paused = true)]
async fn pause_of_the_store_starts_each_lease_again() -> Result<(), Box<dyn std::error::Error>> {
    use roomraft::{adapter::DistributedAdapter, model::NewServer};

    let adapter = Handle::new(&Store::start());
    adapter.connect().await?;
    adapter.register_server(NewServer::new("s1".parse()?, "127.0.0.1", 3000)).await?;
    tokio::time::advance(LEASE.length * 3).await;
    assert_eq!(adapter.servers(Consistency::Linearizable).await?.len(), 1);
    tokio::time::sleep(LEASE.length + LEASE.renewal).await;
    assert_eq!(adapter.servers(Consistency::Linearizable).await?.len(), 0, "it has stayed silent");
    Ok(())
}

/// The state that all servers share.
#[derive(Debug)]
struct Store {
    clock: Clock,
    registry: Registry,
    snapshots: BTreeMap<RoomId, Bytes>,
    heartbeats: BTreeMap<ServerId, u64>,
    hubs: BTreeMap<NodeId, EventHub>,
    /// When the leases were last checked.
    checked_ms: u64,
    /// When the store's last pause ended.
    resumed_ms: u64,
}

impl Store {
    fn start() -> Arc<Mutex<Self>> {
        let (snapshots, heartbeats, hubs) = Default::default();
        let clock = Clock::runtime();
        let registry = Registry::default();
        let mut store = Self { clock, registry, snapshots, heartbeats, hubs, checked_ms: 0, resumed_ms: 0 };
        // As a command, the format is in the log, so a later release replays old commands under the old rules.
        store.apply(Operation::RaiseFormat(Format::NEWEST));
        let store = Arc::new(Mutex::new(store));
        tokio::spawn(Self::keep_time(Arc::downgrade(&store)));
        store
    }

    async fn keep_time(store: Weak<Mutex<Self>>) {
        while let Some(store) = store.upgrade() {
            store.lock().expire();
            tokio::time::sleep(LEASE.renewal).await;
        }
    }

    fn apply(&mut self, operation: Operation) -> Reply {
        let applied = self.registry.apply(&Command { time_ms: self.clock.wall_ms(), id: None, operation });
        for change in applied.changes {
            if let Change::SnapshotSaved { room_id, bytes, .. } = change {
                self.snapshots.insert(room_id, bytes);
            }
        }
        self.snapshots.retain(|room_id, _| self.registry.snapshot_meta(room_id).is_some());
        self.hubs.values().for_each(|hub| hub.publish(applied.events.iter().cloned()));
        applied.reply
    }

    /// Notifies the registry of expired leases and deadlines, since the registry has no clock.
    fn expire(&mut self) {
        let now = self.clock.wall_ms();
        // No heartbeat could arrive while the store was paused or unreachable, so every lease starts again.
        if self.checked_ms + millis(LEASE.length / 2) < now {
            self.resumed_ms = now;
        }
        self.checked_ms = now;
        let is_silent = |server: &&ServerRegistration| {
            let seen = self.heartbeats.get(&server.server_id).copied().unwrap_or(0).max(server.last_heartbeat);
            server.status != ServerStatus::Offline && seen.max(self.resumed_ms) + millis(LEASE.length) < now
        };
        let silent: Vec<_> = self.registry.servers().filter(is_silent).map(ServerRegistration::server_epoch).collect();
        for server in silent {
            self.apply(Operation::ExpireServer { server, reason: "no heartbeat".to_owned() });
        }
        while self.registry.next_deadline().is_some_and(|due| due <= now) {
            self.apply(Operation::Tick);
        }
    }
}

/// One server's adapter.
#[derive(Debug)]
struct Handle {
    store: Arc<Mutex<Store>>,
    node_id: NodeId,
    clock: Clock,
    hub: EventHub,
    is_open: AtomicBool,
}

impl Handle {
    fn new(store: &Arc<Mutex<Store>>) -> Self {
        let mut shared = store.lock();
        let node_id = NodeId(shared.hubs.len() as u64 + 1);
        let hub = shared.hubs.entry(node_id).or_default().clone();
        Self { store: Arc::clone(store), node_id, clock: shared.clock.clone(), hub, is_open: AtomicBool::new(false) }
    }

    fn store(&self) -> AdapterResult<MutexGuard<'_, Store>> {
        let mut store = self.is_open().then(|| self.store.lock()).ok_or(AdapterError::Disconnected)?;
        store.expire();
        Ok(store)
    }
}

#[async_trait]
impl RegistryBackend for Handle {
    fn backend_name(&self) -> &'static str {
        "mutex"
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn lease_terms(&self) -> Lease {
        LEASE
    }

    fn snapshot_terms(&self) -> SnapshotTerms {
        SnapshotTerms::default()
    }

    fn clock(&self) -> &Clock {
        &self.clock
    }

    fn node_id(&self) -> NodeId {
        self.node_id
    }

    fn hub(&self) -> &EventHub {
        &self.hub
    }

    fn is_open(&self) -> bool {
        self.is_open.load(Ordering::SeqCst)
    }

    async fn open(&self) -> AdapterResult<()> {
        if !self.is_open.swap(true, Ordering::SeqCst) {
            self.hub.reopen();
        }
        Ok(())
    }

    async fn close(&self) -> AdapterResult<()> {
        self.is_open.store(false, Ordering::SeqCst);
        self.hub.close();
        Ok(())
    }

    async fn propose(&self, operation: Operation) -> AdapterResult<Reply> {
        Ok(self.store()?.apply(operation))
    }

    async fn look<T: Send, F: FnOnce(&Registry) -> T + Send>(&self, _: Consistency, read: F) -> AdapterResult<T> {
        Ok(read(&self.store()?.registry))
    }

    async fn renew(&self, server: &ServerEpoch) -> AdapterResult<Lease> {
        let mut store = self.store()?;
        let known = store.registry.server(&server.server_id).filter(|known| known.status != ServerStatus::Offline);
        let present = known.ok_or_else(|| Rejection::ServerUnknown(server.server_id.clone()))?.epoch;
        if present != server.epoch {
            return Err(AdapterError::Fenced { present });
        }
        store.heartbeats.insert(server.server_id.clone(), self.clock.wall_ms());
        Ok(LEASE)
    }

    async fn last_heartbeats(&self, _: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>> {
        Ok(self.store()?.heartbeats.clone())
    }

    async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
        Ok(self.store()?.snapshots.get(room_id).cloned())
    }

    async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()> {
        self.store()?.hubs.values().for_each(|hub| hub.publish([event.clone()]));
        Ok(())
    }

    async fn deliver(&self, node: NodeId, event: DistributedEvent) -> AdapterResult<()> {
        if let Some(hub) = self.store()?.hubs.get(&node) {
            hub.publish([event]);
        }
        Ok(())
    }
}
