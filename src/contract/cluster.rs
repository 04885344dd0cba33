//! Fixtures for the cases: a connected backend, and servers that can be crashed.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::future::join_all;
use serde_json::json;

use super::{
    Backend,
    wait::{DEADLINE, until},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, EventItem, EventStream},
    model::{
        DistributedEvent, Metadata, NewRoom, NewServer, NodeId, PlayerId, RoomEpoch, RoomId, RoomRegistration,
        RoomSnapshot, RoomState, RoomType, RoomTypeSpec, SeatGrant, SeatId, SeatRequest, SeatTarget, ServerEpoch,
        ServerId, ServerStatus, TokenHash,
    },
    registry::Rejection,
};

/// A shared adapter for the backend under test.
pub(super) type Handle = Arc<dyn DistributedAdapter>;

/// The token hash of every test player.
pub(super) const TOKEN: TokenHash = TokenHash([7; 32]);

/// A running backend.
pub(super) struct Cluster {
    backend: Backend,
    next: AtomicUsize,
    /// A random number that makes names unique across runs.
    run: u32,
}

impl Cluster {
    pub(super) async fn connect(backend: Backend) -> Self {
        // Connect concurrently, since the nodes of a new cluster wait for each other.
        for connected in join_all(backend.handles.iter().map(|handle| handle.connect())).await {
            connected.expect("every handle connects");
        }
        Self { backend, next: AtomicUsize::new(0), run: rand::random() }
    }

    /// Picks adapters round-robin, so that consecutive calls seldom use the same one.
    pub(super) fn any(&self) -> &Handle {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        &self.backend.handles[turn % self.backend.handles.len()]
    }

    pub(super) fn handles(&self) -> &[Handle] {
        &self.backend.handles
    }

    pub(super) fn shards(&self) -> usize {
        self.backend.shards
    }

    pub(super) fn spare(&self) -> &Handle {
        &self.backend.spare
    }

    /// Stops every adapter, so that nothing writes to a folder that is being removed.
    pub(super) async fn stop(&self) {
        let all = self.backend.handles.iter().chain([&self.backend.spare]);
        for stopped in join_all(all.map(|handle| handle.disconnect())).await {
            stopped.unwrap();
        }
    }

    /// A name that no other test uses.
    pub(super) fn name(&self, stem: &str) -> String {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        format!("{stem}-{:08x}-{number}", self.run)
    }

    pub(super) fn room_type(&self) -> RoomType {
        RoomType::new(self.name("type")).unwrap()
    }

    /// Starts a server that hosts two-seat rooms of `room_type` until it is dropped. Adapters are assigned round-robin.
    pub(super) async fn server(&self, room_type: &RoomType, capacity: u32) -> Server {
        self.server_with(room_type, capacity, |_| {}).await
    }

    pub(super) async fn server_with(
        &self,
        room_type: &RoomType,
        capacity: u32,
        change: impl FnOnce(&mut NewServer),
    ) -> Server {
        let spec = RoomTypeSpec { max_players: 2, ..RoomTypeSpec::default() };
        let mut server = NewServer {
            server_id: ServerId::new(self.name("server")).unwrap(),
            address: "game.example".to_owned(),
            port: 3000,
            capacity,
            metadata: Metadata::default(),
            room_types: [(room_type.clone(), spec)].into(),
            node_id: NodeId(0),
        };
        change(&mut server);
        Server::start(Arc::clone(self.any()), server).await
    }

    pub(super) async fn room(&self, room_id: &RoomId) -> Option<RoomRegistration> {
        self.any().room(room_id, Consistency::Linearizable).await.unwrap()
    }

    /// Reads the room's current record. Panics if the room is gone.
    pub(super) async fn present(&self, room: &RoomRegistration) -> RoomRegistration {
        self.room(&room.room_id).await.expect("the room is registered")
    }
}

/// A test server that sends heartbeats until it crashes or is dropped.
pub(super) struct Server {
    pub(super) handle: Handle,
    pub(super) registered: NewServer,
    pub(super) epoch: ServerEpoch,
    heartbeats: Heartbeats,
}

struct Heartbeats(tokio::task::JoinHandle<()>);

impl Drop for Heartbeats {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Server {
    pub(super) async fn start(handle: Handle, server: NewServer) -> Self {
        let epoch = handle.register_server(server.clone()).await.unwrap();
        let epoch = ServerEpoch { server_id: server.server_id.clone(), epoch };
        let renewing = Arc::clone(&handle);
        let renewed = epoch.clone();
        let heartbeats = tokio::spawn(async move {
            let mut turns = tokio::time::interval(renewing.lease().renewal);
            loop {
                turns.tick().await;
                let _ = renewing.heartbeat(&renewed).await;
            }
        });
        Self { handle, registered: server, epoch, heartbeats: Heartbeats(heartbeats) }
    }

    pub(super) fn id(&self) -> &ServerId {
        &self.epoch.server_id
    }

    /// Stops the heartbeats, and returns once the cluster has noticed.
    pub(super) async fn crash(&self) {
        self.heartbeats.0.abort();
        until("a crashed server goes offline", async || {
            let server = self.handle.server(self.id()).await.map_err(|error| error.to_string())?;
            match server.map(|server| server.status) {
                Some(ServerStatus::Offline) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }

    pub(super) async fn room(&self, room_type: &RoomType) -> RoomRegistration {
        self.room_with(room_type, |_| {}).await
    }

    /// Registers a live room with two seats, after `change` has adjusted it.
    pub(super) async fn room_with(&self, room_type: &RoomType, change: impl FnOnce(&mut NewRoom)) -> RoomRegistration {
        let mut room = new_room(room_type);
        change(&mut room);
        self.handle.register_room(&self.epoch, room).await.unwrap()
    }

    /// A request for a seat by a new player who is connected to this server.
    pub(super) fn request(&self, target: SeatTarget) -> SeatRequest {
        let seat_id = SeatId::random();
        SeatRequest {
            seat_id,
            player_id: PlayerId::new(format!("player-{seat_id}")).unwrap(),
            target,
            caller: self.epoch.clone(),
            token: TOKEN,
            hold_ms: 60_000,
            address_hash: 0,
        }
    }

    pub(super) async fn join(&self, target: SeatTarget) -> AdapterResult<SeatGrant> {
        self.handle.reserve_seat(self.request(target)).await
    }
}

pub(super) fn new_room(room_type: &RoomType) -> NewRoom {
    NewRoom {
        state: RoomState::Live,
        ..NewRoom::new(room_type.clone(), RoomTypeSpec { max_players: 2, ..RoomTypeSpec::default() })
    }
}

/// Builds a join target that accepts any open room of the type, or creates a room on one of the `candidates`.
pub(super) fn any_room(room_type: &RoomType, candidates: &[&Server]) -> SeatTarget {
    SeatTarget::Type {
        room_type: room_type.clone(),
        metadata: Metadata::default(),
        candidates: candidates.iter().map(|server| server.id().clone()).collect(),
        options: String::new(),
    }
}

pub(super) fn by_id(room: &RoomRegistration) -> SeatTarget {
    SeatTarget::Room(room.room_id.clone())
}

pub(super) fn snapshot(room: &RoomRegistration, version: u64) -> RoomSnapshot {
    RoomSnapshot {
        room_id: room.room_id.clone(),
        room_type: room.room_type.clone(),
        state: json!({ "round": version }),
        players: Vec::new(),
        was_joined: false,
        version,
        timestamp: 0,
    }
}

/// Returns the rejection in `result`. Panics on any other result.
#[track_caller]
pub(super) fn rejection<T: std::fmt::Debug>(result: AdapterResult<T>) -> Rejection {
    match result {
        Err(AdapterError::Rejected(rejection)) => rejection,
        other => panic!("not rejected: {other:?}"),
    }
}

pub(super) fn is_fenced<T>(result: &AdapterResult<T>) -> bool {
    matches!(result, Err(AdapterError::Fenced { .. }))
}

/// Returns the next event that matches `wanted`, skipping the others.
pub(super) async fn next_event(
    stream: &mut EventStream,
    wanted: impl Fn(&DistributedEvent) -> bool,
) -> Arc<DistributedEvent> {
    let search = async {
        loop {
            match stream.next().await {
                Some(EventItem::Event(event)) if wanted(&event) => return event,
                Some(_) => {}
                None => panic!("the subscription ended"),
            }
        }
    };
    tokio::time::timeout(DEADLINE, search).await.expect("the event came in time")
}

/// The next event that concerns a room.
pub(super) async fn next_of_room(stream: &mut EventStream, room: &RoomEpoch) -> Arc<DistributedEvent> {
    next_event(stream, |event| event.room_id.as_ref() == Some(&room.room_id)).await
}

pub(super) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}
