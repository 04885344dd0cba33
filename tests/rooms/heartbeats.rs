//! Lease renewal while hooks block all worker threads.

use std::{
    sync::{
        Arc, Condvar, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter, MemoryOptions},
    model::{RoomId, RoomType, ServerRegistration},
    room::{DistributedRoomManager, Player, RoomConfig, RoomContext, RoomError, RoomHooks},
};
use serde_json::{Value, json};
use tokio::{runtime::Runtime, sync::Semaphore};

use crate::fixtures::cluster::{bare, eventually, record};

/// Number of worker threads. The tests block each thread with one room.
const THREADS: usize = 2;
const LEASE: Duration = Duration::from_millis(1_200);

/// A latch that blocks threads until the test opens it.
#[derive(Default)]
struct Gate {
    opened: Mutex<bool>,
    changed: Condvar,
}

impl Gate {
    fn pass(&self) {
        let opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.changed.wait_while(opened, |opened| !*opened));
    }

    fn open(&self) {
        *self.opened.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.changed.notify_all();
    }
}

/// A room whose hook blocks its thread until the test opens `gate`.
struct Stubborn {
    gate: Arc<Gate>,
    begun: Arc<Semaphore>,
}

#[async_trait]
impl RoomHooks for Stubborn {
    async fn on_remote_message(
        &mut self,
        _: &mut RoomContext,
        _: &str,
        _: Value,
        _: Option<&roomraft::model::PlayerId>,
    ) -> Result<(), RoomError> {
        self.begun.add_permits(1);
        self.gate.pass();
        Ok(())
    }

    async fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(json!("kept"))
    }
}

/// A server on a separate runtime whose workers are all blocked in hooks.
struct Busy {
    backend: Arc<dyn DistributedAdapter>,
    server: DistributedRoomManager,
    types: [RoomType; THREADS],
    rooms: Vec<RoomId>,
    gate: Arc<Gate>,
    runtime: Option<Runtime>,
}

impl Busy {
    async fn new() -> Self {
        let options = MemoryOptions { server_ttl: LEASE, ..MemoryOptions::default() };
        let backend: Arc<dyn DistributedAdapter> = Arc::new(MemoryAdapter::new(options));
        // Connect on the test's runtime, so that blocked rooms cannot stall lease expiry.
        backend.connect().await.expect("memory");
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(THREADS).enable_all().build();
        let runtime = runtime.expect("threads");
        let (gate, begun) = (Arc::new(Gate::default()), Arc::new(Semaphore::new(0)));
        let types = [(); THREADS].map(|()| unique_type());
        let server = stubborn(&backend, "busy", &types, &gate, &begun);
        let (started, to_create) = (server.clone(), types.clone());
        let rooms = runtime.spawn(async move {
            started.start().await.expect("connected");
            let mut rooms = Vec::new();
            for room_type in &to_create {
                let room = started.create(room_type, Value::Null).await.expect("capacity");
                room.save().await.expect("a snapshot");
                rooms.push(room.id().clone());
            }
            rooms
        });
        let rooms = rooms.await.expect("no panic");
        for room in &rooms {
            backend.send_to_room(room, "compute", Value::Null, None).await.expect("it is there");
        }
        let all = u32::try_from(THREADS).expect("few");
        drop(begun.acquire_many(all).await.expect("every thread is busy"));
        Self { backend, server, types, rooms, gate, runtime: Some(runtime) }
    }

    async fn registration(&self) -> Option<ServerRegistration> {
        let servers = self.backend.servers(Consistency::Linearizable).await.expect("connected");
        servers.into_iter().find(|server| server.server_id.as_str() == "busy")
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.gate.open();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Returns a type that no other room has. A hook that was slow before would not block a worker.
fn unique_type() -> RoomType {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    RoomType::new(format!("stubborn{}", NEXT.fetch_add(1, Ordering::Relaxed))).expect("a valid type")
}

fn stubborn(
    backend: &Arc<dyn DistributedAdapter>,
    name: &str,
    types: &[RoomType],
    gate: &Arc<Gate>,
    begun: &Arc<Semaphore>,
) -> DistributedRoomManager {
    let server = bare(backend, name, |_| {});
    let (gate, begun) = (Arc::clone(gate), Arc::clone(begun));
    let room = move || Stubborn { gate: Arc::clone(&gate), begun: Arc::clone(&begun) };
    for room_type in types {
        server.define(room_type.as_str(), RoomConfig::default(), room.clone()).expect("a valid type");
    }
    server
}

#[tokio::test]
async fn lease_is_renewed_while_hooks_block_for_three_seconds() {
    let busy = Busy::new().await;
    let before = busy.registration().await.expect("it is registered");
    eventually("it is renewed for three seconds", async || {
        let now = busy.registration().await.expect("it stays registered");
        now.last_heartbeat >= before.last_heartbeat + 3_000
    })
    .await;
    assert_eq!(busy.server.server_epoch().map(|server| server.epoch), Some(before.epoch));
    assert_eq!(busy.registration().await.map(|server| server.epoch), Some(before.epoch));
}

#[tokio::test]
async fn rooms_whose_hooks_never_return_move_to_another_server() {
    let busy = Busy::new().await;
    let free = Arc::new(Gate::default());
    free.open();
    let heir = stubborn(&busy.backend, "heir", &busy.types, &free, &Arc::new(Semaphore::new(0)));
    heir.start().await.expect("connected");
    for room in &busy.rooms {
        eventually("it has a new owner", async || {
            let owner = record(&busy.backend, room).await.and_then(|row| row.server_id);
            owner.is_some_and(|owner| owner.as_str() == "heir")
        })
        .await;
    }
}
