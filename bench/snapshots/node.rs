//! Child process that runs one Raft node, saves room snapshots and measures joins.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use bench_support::{
    figures::percentile,
    game_server::{self, live_room},
    raft_node,
};
use futures_util::{StreamExt, future::join_all, stream};
use roomraft::{
    adapter::DistributedAdapter,
    model::{
        Metadata, PlayerId, RoomRegistration, RoomSnapshot, RoomType, SeatId, SeatRelease, SeatRequest, SeatTarget,
        ServerEpoch, TokenHash,
    },
};
use serde_json::{Value, json};

use super::STATE_BYTES;

/// Concurrent saves per node.
const AT_ONCE: usize = 32;
/// Capacity of the lobby that the callers join.
const SEATS: u32 = 1000;

/// Handles commands until the parent exits.
pub fn serve(role: &Value) {
    let mut owner = None;
    raft_node::serve(role, async |adapter, order| {
        if let Some(rooms) = order["fill"].as_u64() {
            owner = Some(Owner::start(adapter, raft_node::name("server", role), rooms).await);
            return json!(rooms);
        }
        match &owner {
            Some(owner) => owner.work(&order).await,
            None => json!("done"),
        }
    });
}

/// A registered server that owns rooms and saves their snapshots.
struct Owner {
    adapter: Arc<dyn DistributedAdapter>,
    server: ServerEpoch,
    rooms: Vec<RoomRegistration>,
    /// The room that the callers join.
    lobby: RoomRegistration,
}

impl Owner {
    async fn start(adapter: Arc<dyn DistributedAdapter>, name: String, rooms: u64) -> Self {
        let arena = RoomType::new("arena").expect("a name");
        let server = game_server::online(Arc::clone(&adapter), name, arena.clone(), 4).await;
        let register = |room_type: RoomType, seats: u32| {
            let (adapter, server) = (Arc::clone(&adapter), server.clone());
            async move {
                let room = live_room(room_type, seats, Metadata::default());
                adapter.register_room(&server, room).await.expect("a room")
            }
        };
        let rooms =
            stream::iter(0..rooms).map(|_| register(arena.clone(), 4)).buffer_unordered(AT_ONCE).collect().await;
        let lobby = register(RoomType::new("lobby").expect("a name"), SEATS).await;
        Self { adapter, server, rooms, lobby }
    }

    /// Measures joins while saving all rooms. If `order` requests no save, measures joins for a fixed time.
    async fn work(&self, order: &Value) -> Value {
        let callers = order["join"].as_u64().unwrap_or_default();
        let over = AtomicBool::new(false);
        let saving = async {
            match order["save"].as_u64() {
                Some(version) => self.save(version).await,
                None => tokio::time::sleep(Duration::from_millis(order["ms"].as_u64().unwrap_or_default())).await,
            }
            over.store(true, Ordering::Relaxed);
        };
        let joining = join_all((0..callers).map(|_| self.joins(&over)));
        let (times, ()) = tokio::join!(joining, saving);
        let mut times: Vec<f64> = times.into_iter().flatten().collect();
        times.sort_by(f64::total_cmp);
        let at = |thousandth| percentile(&times, thousandth);
        json!({ "p50_ms": at(500), "p99_ms": at(990), "longest_ms": times.last() })
    }

    async fn save(&self, version: u64) {
        let state = json!("s".repeat(STATE_BYTES));
        let save = |room: &RoomRegistration| {
            let snapshot = RoomSnapshot {
                room_id: room.room_id.clone(),
                room_type: room.room_type.clone(),
                state: state.clone(),
                players: Vec::new(),
                was_joined: false,
                version,
                timestamp: 0,
            };
            let epoch = room.epoch;
            async move { self.adapter.save_snapshot(epoch, &snapshot).await.expect("it is kept") }
        };
        stream::iter(&self.rooms).map(save).buffer_unordered(AT_ONCE).collect::<Vec<()>>().await;
    }

    /// Reserves and releases seats until `over` is set. Returns the reservation latencies in milliseconds.
    async fn joins(&self, over: &AtomicBool) -> Vec<f64> {
        let mut times = Vec::new();
        while !over.load(Ordering::Relaxed) {
            let seat_id = SeatId::random();
            let request = SeatRequest {
                seat_id,
                player_id: PlayerId::new(format!("player-{seat_id}")).expect("a name"),
                target: SeatTarget::Room(self.lobby.room_id.clone()),
                caller: self.server.clone(),
                token: TokenHash([0; 32]),
                hold_ms: 60_000,
                address_hash: 0,
            };
            let began = Instant::now();
            self.adapter.reserve_seat(request).await.expect("a seat");
            times.push(began.elapsed().as_secs_f64() * 1000.0);
            let release = SeatRelease { room_id: self.lobby.room_id.clone(), seat_id, away_ms: 0 };
            self.adapter.release_seats(&self.server, vec![release]).await.expect("it is free");
        }
        times
    }
}
