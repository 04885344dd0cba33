//! Another crate's `RegistryBackend` gets internal operations, but only once all its servers can decode them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use roomraft::{
    adapter::{AdapterResult, Consistency, EventHub, Lease, RegistryBackend, SnapshotTerms},
    async_trait,
    clock::Clock,
    game::hosted,
    model::{DistributedEvent, NodeId, ServerEpoch, ServerId},
    prelude::*,
    registry::{Command, Format, Operation, Registry, Reply},
};
use test_support::log::Captured;
use tokio::{sync::mpsc, time::timeout};

/// A registry for one server, whose log is JSON.
#[derive(Debug, Default)]
struct Logged {
    registry: Mutex<Registry>,
    log: Mutex<Vec<String>>,
    clock: Clock,
    hub: EventHub,
}

#[async_trait]
impl RegistryBackend for Logged {
    fn backend_name(&self) -> &'static str {
        "logged"
    }
    fn lease_terms(&self) -> Lease {
        Lease { length: Duration::from_mins(1), renewal: Duration::from_secs(1) }
    }
    fn snapshot_terms(&self) -> SnapshotTerms {
        SnapshotTerms::default()
    }
    fn clock(&self) -> &Clock {
        &self.clock
    }
    fn node_id(&self) -> NodeId {
        NodeId(1)
    }
    fn hub(&self) -> &EventHub {
        &self.hub
    }
    fn is_open(&self) -> bool {
        true
    }
    async fn open(&self) -> AdapterResult<()> {
        Ok(())
    }
    async fn close(&self) -> AdapterResult<()> {
        Ok(())
    }
    async fn propose(&self, operation: Operation) -> AdapterResult<Reply> {
        let entry = serde_json::to_string(&Command { time_ms: self.clock.wall_ms(), id: None, operation }).unwrap();
        let applied = self.registry.lock().apply(&serde_json::from_str(&entry).unwrap());
        self.log.lock().push(entry);
        self.hub.publish(applied.events);
        Ok(applied.reply)
    }
    async fn look<T: Send, F: FnOnce(&Registry) -> T + Send>(&self, _: Consistency, read: F) -> AdapterResult<T> {
        Ok(read(&self.registry.lock()))
    }
    async fn renew(&self, _: &ServerEpoch) -> AdapterResult<Lease> {
        Ok(self.lease_terms())
    }
    async fn last_heartbeats(&self, _: Consistency) -> AdapterResult<BTreeMap<ServerId, u64>> {
        Ok(BTreeMap::new())
    }
    async fn snapshot_bytes(&self, _: &RoomId) -> AdapterResult<Option<Bytes>> {
        Ok(None)
    }
    async fn broadcast(&self, event: DistributedEvent) -> AdapterResult<()> {
        self.hub.publish([event]);
        Ok(())
    }
    async fn deliver(&self, _: NodeId, event: DistributedEvent) -> AdapterResult<()> {
        self.broadcast(event).await
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Match {}

impl Room for Match {
    type Input = ();

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        ctx.request("results", "ended", &(), |_: &mut Self, _, _: Result<(), _>| {});
    }
}

async fn play(format: Format) -> (bool, bool) {
    let backend = Arc::new(Logged::default());
    backend.propose(Operation::RaiseFormat(format)).await.unwrap();
    play_on(&backend).await
}

/// Ends a match, whose result must reach its service. Returns whether the log got an internal operation, and whether
/// the server warned.
async fn play_on(backend: &Arc<Logged>) -> (bool, bool) {
    let log = Captured::start();
    let manager = DistributedRoomManager::new(backend.clone(), ManagerOptions::default());
    let (written, mut rows) = mpsc::unbounded_channel();
    manager.define("match", Match::CONFIG, hosted::<Match>).unwrap();
    manager.define_service("results", async move |request| Ok(written.send(request.sender().clone())?)).unwrap();
    manager.start().await.unwrap();
    let room = manager.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    room.dispose("over");
    assert_eq!(timeout(Duration::from_secs(9), rows.recv()).await.unwrap().as_ref(), Some(room.id()));
    manager.stop(false).await.unwrap();
    let has_internal = backend.log.lock().iter().any(|entry| entry.contains(r#""Internal""#));
    (has_internal, log.lines("this adapter lacks features") > 0)
}

#[tokio::test(start_paused = true)]
async fn own_backend_stores_requests_to_services() {
    assert_eq!(play(Format::NEWEST).await, (true, false));
}

#[tokio::test(start_paused = true)]
async fn backend_that_never_raises_the_format_gets_that_of_the_last_release() {
    let backend = Arc::new(Logged::default());
    assert_eq!(play_on(&backend).await, (true, false));
    assert_eq!(backend.registry.lock().format(), Format::Tenth);
    assert!(backend.log.lock()[0].contains("RaiseFormat"), "no command runs under older rules");
}
